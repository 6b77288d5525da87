package sqlfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// script is the statements of one file.
type script struct {
	name       string
	statements []statement
	atomic     bool // its migration tool would run it in one transaction
	dump       bool // pg_dump has written it
}

// statement is one command, and the line on which it begins.
type statement struct {
	sql  string
	line int
	// data is the rows of COPY FROM STDIN, which begin on dataLine. That is 0 for other commands.
	data     string
	dataLine int
}

var (
	// marker matches the lines by which migration tools divide a file. As in those tools, a line
	// counts wherever it stands.
	marker = regexp.MustCompile(`(?i)^--\s*(?:\+goose\s+|\+migrate\s+|migrate:)(up|down|statementbegin|statementend|no transaction)\b` +
		`|^---- (create above / drop below|tern: disable-tx) ----`)
	noTransaction = regexp.MustCompile(`(?i)no ?transaction|transaction:false|disable-tx`)
	// ownTransaction matches statements that control a transaction or can't run in one.
	ownTransaction = regexp.MustCompile(`(?is)^(begin|start|commit|end|rollback|vacuum|create\s+database)\b|^(create|drop|reindex)\b[^(]*\bconcurrently\b`)
	copyIn         = regexp.MustCompile(`(?is)^copy\b.*\bfrom stdin\b`)
	endOfData      = regexp.MustCompile(`(?m)^\\\.\r?$`)
	// harmless matches the commands of psql that don't change what a script does to a database.
	harmless = regexp.MustCompile(`^\\((un)?restrict|q?echo|timing|pset|set\s+(ON_ERROR_STOP|ECHO|QUIET|VERBOSITY))\b`)
)

// parse cuts the text of a file into the statements that migrate up.
func parse(name, text string) (*script, error) {
	if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") {
		return nil, &Error{File: name, Line: 1, Err: errors.New("the file is in UTF-16; save it as UTF-8")}
	}
	if strings.HasPrefix(text, "PGDMP") {
		return nil, &Error{File: name, Line: 1, Err: errors.New("the file is an archive of pg_dump; convert it with pg_restore --file")}
	}
	if i := strings.IndexByte(text, 0); i >= 0 {
		return nil, &Error{File: name, Line: 1 + breaks(text[:i]), Err: errors.New("the file has a zero byte, so it isn't SQL")}
	}
	text = strings.TrimPrefix(text, "\ufeff")
	s := &script{name: name, dump: strings.Contains(text, "pg_catalog.set_config('search_path', '', false)")}
	migration, optedOut, down := goes(name, "up"), false, false
	from, fromLine, at, number := 0, 1, 0, 0 // the part between two markers begins at from
	for line := range strings.Lines(text) {
		at, number = at+len(line), number+1
		line := strings.TrimLeft(line, " \t")
		if !strings.HasPrefix(line, "--") || !marker.MatchString(line) {
			continue
		}
		if !down {
			if err := s.add(text[from:at], fromLine); err != nil {
				return nil, err
			}
		}
		from, fromLine, migration = at, number+1, true
		switch words := marker.FindStringSubmatch(strings.ToLower(line)); words[1] + words[2] {
		case "up":
			down = false
		case "down", "create above / drop below":
			down = true
		}
		// Goose's line is for the whole file; the other tools have one for each direction.
		optedOut = optedOut || noTransaction.MatchString(line) && (!down || strings.Contains(line, "+goose"))
	}
	if !down {
		if err := s.add(text[from:], fromLine); err != nil {
			return nil, err
		}
	}
	s.atomic = migration && !optedOut && !s.dump && len(s.statements) > 1 &&
		!slices.ContainsFunc(s.statements, func(st statement) bool { return ownTransaction.MatchString(st.sql) })
	return s, nil
}

// add appends the statements of a part of the file that begins on a line.
func (s *script) add(text string, line int) error {
	for {
		start, end := stmtclass.First(text)
		if start == end {
			return nil
		}
		st := statement{sql: text[start:end], line: line + breaks(text[:start])}
		line, text = st.line+breaks(st.sql), text[end:]
		switch {
		case st.sql == ";" || st.sql[0] == '\\' && harmless.MatchString(st.sql):
			continue
		case st.sql[0] == '\\':
			return &Error{File: s.name, Line: st.line, Err: fmt.Errorf("%s is a command of psql, and only SQL can be loaded", strings.Fields(st.sql)[0])}
		case len(st.sql) > 4 && strings.EqualFold(st.sql[:4], "copy") && copyIn.MatchString(stmtclass.Tidy(st.sql)):
			_, st.data, _ = strings.Cut(text, "\n")
			st.dataLine, text = line+1, ""
			if at := endOfData.FindStringIndex(st.data); at != nil {
				st.data, text = st.data[:at[0]], st.data[at[1]:]
			}
			line = st.dataLine + breaks(st.data)
		}
		s.statements = append(s.statements, st)
	}
}

func breaks(text string) int { return strings.Count(text, "\n") }
