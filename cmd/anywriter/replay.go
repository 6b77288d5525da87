package main

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/internal/simsupport/shellword"
)

// replayLine returns the shell command that repeats the run of a token. It has no secrets: the
// password of --postgres is left to PGPASSWORD, and a secret in a command becomes a shell variable.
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
	variables := f.newSecretVariables()
	each, commandLines := quotedBy(shellword.Quote), quotedBy(func(script string) string { return variables.quote("", script) })
	texts := quotedBy(func(text string) string { return variables.quoteSpans(text, f.recorded.Find(text)) })
	when := func(on bool, more ...string) {
		if on {
			words = append(words, more...)
		}
	}
	when(f.config.DSQL, "--dsql")
	when(f.config.ServerVersion != 0, "--server-version", strconv.Itoa(f.config.ServerVersion))
	each("--database", f.config.Database)
	each("--init", f.schema.patterns...)
	each("--migration-tool", f.schema.tool)
	commandLines("--setup", f.schema.setup...)
	when(f.config.Worker, "--worker")
	commandLines("--serve", f.serve)
	when(f.config.EachRequest, "--each-request")
	texts("--error-pattern", f.config.ErrorPattern)
	when(f.config.Retry, "--retry")
	each("--stub", f.stubs...)
	when(f.copies > 1, "--copies", strconv.Itoa(f.copies))
	each("--ignore", strings.Join(f.config.Ignore, ","))
	texts("--invariant", f.invariants...)
	when(f.config.AllOrNothing, "--all-or-nothing")
	when(f.config.NoContention, "--no-contention")
	when(f.config.Lag, "--lag")
	when(f.config.KeepGoing, "--keep-going") // a replay then reports every finding of its run
	when(f.config.Timeout > 0, "--timeout", f.config.Timeout.String())
	each("--postgres", withoutPassword(f.config.Postgres))
	each("--replay", token)
	return strings.Join(words, " ") + " -- " + variables.command
}

// ownName returns how the user has called this program, unless that is a file of go run.
func ownName() string {
	if strings.Contains(os.Args[0], "go-build") {
		return "anywriter"
	}
	return os.Args[0]
}

// shownCommand returns the command as the replay line has it.
func (f exploreFlags) shownCommand() string { return f.newSecretVariables().command }

// secretVariables has the shell variable that stands for each secret of a command line.
type secretVariables struct {
	byValue  map[string]string
	recorded secret.Known
	// command is the quoted command.
	command string
}

// newSecretVariables names the secrets of the scripts and the command, in the order of the replay line.
func (f exploreFlags) newSecretVariables() secretVariables {
	v := secretVariables{byValue: map[string]string{}, recorded: f.recorded}
	for _, script := range append(slices.Clone(f.schema.setup), f.serve) {
		v.quote("", script)
	}
	var words []string
	previous := ""
	for _, arg := range f.command {
		words, previous = append(words, v.quote(previous, arg)), arg
	}
	v.command = strings.Join(words, " ")
	return v
}

// quote is shellword.Quote with a variable for each secret. previous is the argument before arg.
func (v secretVariables) quote(previous, arg string) string {
	return v.quoteSpans(arg, secret.InArgument(previous, arg, v.recorded))
}

func (v secretVariables) quoteSpans(arg string, spans []secret.Span) string {
	word, from := "", 0
	for _, s := range spans {
		if s.From > from {
			word += shellword.Quote(arg[from:s.From])
		}
		word, from = word+`"$`+v.variable(s.Name, arg[s.From:s.To])+`"`, s.To
	}
	if from < len(arg) || word == "" {
		word += shellword.Quote(arg[from:])
	}
	return word
}

// variable returns a name such as API_TOKEN, or API_TOKEN_2 if another secret has that name, or the
// environment has another value under it.
func (v secretVariables) variable(name, value string) string {
	base := cmp.Or(strings.Trim(strings.TrimLeft(notInVariable.ReplaceAllString(strings.ToUpper(name), "_"), "0123456789"), "_"), "SECRET")
	for n, candidate := 2, base; v.byValue[value] == ""; n, candidate = n+1, base+"_"+strconv.Itoa(n) {
		inherited := os.Getenv(candidate)
		if (inherited == "" || inherited == value) && !slices.Contains(slices.Collect(maps.Values(v.byValue)), candidate) {
			v.byValue[value] = candidate
		}
	}
	return v.byValue[value]
}

var (
	notInVariable = regexp.MustCompile(`\W+`)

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
