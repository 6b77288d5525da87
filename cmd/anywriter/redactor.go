package main

import (
	"io"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

// redactor is a writer that leaves out arguments that may hold a password. Messages
// about a wrong command line, the flag package's among them, quote what was misplaced.
// It also replaces control characters but for line breaks and tabs, because errors quote servers.
type redactor struct {
	w       io.Writer
	secrets *strings.Replacer
}

func newRedactor(w io.Writer, args []string) redactor {
	var pairs []string
	for _, arg := range args {
		name, value, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		for _, part := range []string{arg, name, value} {
			if mayHoldPassword(part) {
				pairs = append(pairs, strconv.Quote(part), "(not shown)", part, "(not shown)")
				// The error for a missing file quotes a folder of its path.
				for dir := path.Clean(part); dir != path.Dir(dir); dir = path.Dir(dir) {
					pairs = append(pairs, strconv.Quote(dir), "(not shown)")
				}
			}
		}
	}
	return redactor{w, strings.NewReplacer(pairs...)}
}

// userAndPassword matches user:password@ with any password. It leaves out a command such as
// "npm run db:migrate -w @app/db", in which a later word has the colon and another begins with the @.
var userAndPassword = regexp.MustCompile(`(?s):(.*\S)?@|(^\S*:|://).*@`)

// mayHoldPassword also accepts a data source name that doesn't parse.
func mayHoldPassword(text string) bool {
	text = strings.TrimPrefix(text, filepath.VolumeName(text))
	return userAndPassword.MatchString(text) || strings.Contains(strings.ToLower(text), "password") && strings.Contains(text, "=")
}

var betweenBreaks = regexp.MustCompile(`[^\n\t]+`)

func (r redactor) Write(p []byte) (int, error) {
	_, err := io.WriteString(r.w, betweenBreaks.ReplaceAllStringFunc(r.secrets.Replace(string(p)), status.Printable))
	return len(p), err
}
