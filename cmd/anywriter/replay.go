package main

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/shellword"
)

// replayLine returns the shell command that repeats the run of a token. It has no password: that
// of --postgres is left to PGPASSWORD, and one in a command to the variable PASSWORD.
func (f exploreFlags) replayLine(token string) string {
	words := []string{shellword.Quote(ownName()), "explore"}
	quotedBy := func(quote func(string) string) func(string, ...string) {
		return func(name string, values ...string) {
			for _, value := range values {
				if value != "" {
					words = append(words, name, quote(value))
				}
			}
		}
	}
	each, commandLines := quotedBy(shellword.Quote), quotedBy(shellWordWithoutPassword)
	when := func(on bool, more ...string) {
		if on {
			words = append(words, more...)
		}
	}
	each("--init", f.schema.patterns...)
	each("--migration-tool", f.schema.tool)
	commandLines("--setup", f.setup...)
	when(f.config.Worker, "--worker")
	commandLines("--serve", f.serve)
	when(f.config.Retry, "--retry")
	each("--stub", f.stubs...)
	when(f.copies > 1, "--copies", strconv.Itoa(f.copies))
	each("--ignore", strings.Join(f.config.Ignore, ","))
	each("--invariant", f.invariants...)
	when(f.config.AllOrNothing, "--all-or-nothing")
	when(f.config.NoContention, "--no-contention")
	when(f.config.Lag, "--lag")
	when(f.config.KeepGoing, "--keep-going") // a replay then reports every finding of its run
	when(f.config.Timeout > 0, "--timeout", f.config.Timeout.String())
	each("--postgres", withoutPassword(f.config.Postgres))
	each("--replay", token)
	return strings.Join(words, " ") + " -- " + f.shownCommand()
}

// ownName returns how the user has called this program, unless that is a file of go run.
func ownName() string {
	if strings.Contains(os.Args[0], "go-build") {
		return "anywriter"
	}
	return os.Args[0]
}

// passwordInArgument has a group for each way to write a password in an argument or a command line.
// A value that begins with $ is a variable of a script.
var passwordInArgument = regexp.MustCompile(strings.Join([]string{
	`://[^\s:/@]*:([^\s/$][^\s/]*)@`,                 // a URL
	`(?i:^[\w-]*password)=([^\s$]\S*)$`,              // a whole argument
	`\b\w*PASSWORD=([^\s$'"][^\s;]*)`,                // a variable
	`\b\w*PASSWORD=["']([^$'"]+)`,                    // a quoted variable
	`(?:^|\s)--[\w-]*password[= ]([^\s$'"-][^\s;]*)`, // a flag
	`(?:^|\s)--[\w-]*password[= ]["']([^$'"]+)`,      // a quoted flag
	`[?&\s]password=([^\s&$'"]+)`,                    // a parameter or a keyword
}, "|"))

// shownCommand returns the command as a shell reads it, with "$PASSWORD" for each password.
func (f exploreFlags) shownCommand() string {
	var words []string
	for _, arg := range f.command {
		words = append(words, shellWordWithoutPassword(arg))
	}
	return strings.Join(words, " ")
}

// shellWordWithoutPassword is shellword.Quote with "$PASSWORD" for each password.
func shellWordWithoutPassword(arg string) string {
	word, from := "", 0
	for _, match := range passwordInArgument.FindAllStringSubmatchIndex(arg, -1) {
		group := 2 + slices.IndexFunc(match[2:], func(at int) bool { return at >= 0 })
		word, from = word+shellword.Quote(arg[from:match[group]])+`"$PASSWORD"`, match[group+1]
	}
	if from < len(arg) || word == "" {
		word += shellword.Quote(arg[from:])
	}
	return word
}

var (
	passwordInURL     = regexp.MustCompile(`^(\w+://[^:/]*):[^/]*@`)
	passwordParameter = regexp.MustCompile(`([?&])(?:ssl)?password=[^&]*&?`)
	passwordKeyword   = regexp.MustCompile(`(?:^|\s+)(?:ssl)?password\s*=\s*(?:'(?:\\.|[^'\\])*'|(?:\\.|\S)*)`)
)

// withoutPassword returns a URL or a keyword/value string without its passwords.
func withoutPassword(dsn string) string {
	if !strings.HasPrefix(dsn, "postgres://") && !strings.HasPrefix(dsn, "postgresql://") {
		return strings.TrimSpace(passwordKeyword.ReplaceAllString(dsn, ""))
	}
	for passwordParameter.MatchString(dsn) {
		dsn = passwordParameter.ReplaceAllString(dsn, "$1")
	}
	return strings.TrimRight(passwordInURL.ReplaceAllString(dsn, "$1@"), "?&")
}
