package main

import (
	"io"
	"strconv"
	"strings"
)

// redactor is a writer that leaves out arguments that may hold a password. Messages
// about a wrong command line, the flag package's among them, quote what was misplaced.
type redactor struct {
	w       io.Writer
	secrets *strings.Replacer
}

func newRedactor(w io.Writer, args []string) redactor {
	var pairs []string
	for _, arg := range args {
		name, value, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		for _, part := range []string{arg, name, value} {
			if strings.Contains(part, "@") || strings.Contains(strings.ToLower(part), "password") && strings.Contains(part, "=") {
				pairs = append(pairs, strconv.Quote(part), "(not shown)", part, "(not shown)")
			}
		}
	}
	return redactor{w, strings.NewReplacer(pairs...)}
}

func (r redactor) Write(p []byte) (int, error) {
	_, err := io.WriteString(r.w, r.secrets.Replace(string(p)))
	return len(p), err
}
