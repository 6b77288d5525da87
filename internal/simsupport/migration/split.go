package migration

import (
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

var copyIn = re(`(?is)^copy\b.*\bfrom stdin\b`)

// splitter cuts the scripts of one session into statements. As psql does, it follows
// standard_conforming_strings, which decides where a string ends. The zero value is a new session.
type splitter struct {
	// backslashEscapes is true while the setting is off.
	backslashEscapes bool
	// escapesAfterCommit is the value of backslashEscapes once a SET LOCAL has expired.
	escapesAfterCommit bool
}

var (
	// setsStringSyntax matches a change of the setting. Group 1 is the scope, and group 2 the value.
	setsStringSyntax = re(`(?i)^(?:set (local |session )?"?standard_conforming_strings"?(?: ?= ?| to ?)['"]?(\w+)` +
		`|reset "?standard_conforming_strings\b|(?:reset|discard) all$)`)
	changesSetting = re(`(?i)^(set|reset|discard)\b`)
	falseValue     = re(`(?i)^(off?|f|false|n|no|0)$`)
)

// observe updates the setting after a statement.
func (s *splitter) observe(sql string) {
	if endsTransaction.MatchString(sql) {
		s.endTransaction()
	}
	if !changesSetting.MatchString(sql) {
		return
	}
	if set := setsStringSyntax.FindStringSubmatch(stmtclass.Tidy(sql)); set != nil {
		s.backslashEscapes = falseValue.MatchString(set[2])
		if !strings.EqualFold(set[1], "local ") {
			s.escapesAfterCommit = s.backslashEscapes
		}
	}
}

func (s *splitter) endTransaction() { s.backslashEscapes = s.escapesAfterCommit }

// split returns the statements and psql commands of a text that begins on the given line.
func (s *splitter) split(name, text string, line int) []Statement {
	var statements []Statement
	for {
		start, end := stmtclass.First(text, s.backslashEscapes)
		if start == end {
			return statements
		}
		line += LineBreaks(text[:start])
		if rest, ok := strings.CutPrefix(text[start:], byteOrderMark); ok { // files were concatenated
			text = rest
			continue
		}
		st := Statement{SQL: text[start:end], File: name, Line: line}
		line, text = line+LineBreaks(st.SQL), text[end:]
		switch {
		case st.SQL == ";":
			continue
		case len(st.SQL) > 4 && strings.EqualFold(st.SQL[:4], "copy") && copyIn.MatchString(stmtclass.Tidy(st.SQL)):
			_, text = cutLine(text)
			st.Data, text = cutCopyData(text)
			st.DataLine = line + 1
			line = st.DataLine + LineBreaks(st.Data)
		}
		s.observe(st.SQL)
		statements = append(statements, st)
	}
}

// cutCopyData returns the rows before the line "\.", and the text after that marker.
func cutCopyData(text string) (data, rest string) {
	data = text
	at := 0
	for line := range lines(text) {
		if strings.TrimRight(line, "\r\n") == `\.` {
			data, rest = text[:at], text[at+len(`\.`):]
			break
		}
		at += len(line)
	}
	if !strings.Contains(data, "\n") {
		data = strings.ReplaceAll(data, "\r", "\n")
	}
	return data, rest
}

// splitDrizzle cuts at each breakpoint, which ends a statement even without a semicolon.
func splitDrizzle(text string) []string {
	return strings.Split(text, "--> statement-breakpoint")
}

var atlasDelimiter = re(`^-- atlas:delimiter +([^\r\n]+)`)

// splitAtlas cuts at the delimiter that the file's first line chooses, except inside quotes.
func splitAtlas(text string) []string {
	directive := atlasDelimiter.FindStringSubmatch(text)
	if directive == nil {
		return []string{text}
	}
	delimiter := directive[1]
	if unescaped, err := strconv.Unquote(`"` + delimiter + `"`); err == nil {
		delimiter = unescaped
	}
	var pieces []string
	pending := ""
	for part := range strings.SplitAfterSeq(text[len(directive[0]):], delimiter) {
		pending += part
		if body, ok := strings.CutSuffix(pending, delimiter); ok && isComplete(body) {
			pieces, pending = append(pieces, body+strings.Repeat("\n", LineBreaks(delimiter))), ""
		}
	}
	return append(pieces, pending)
}

// isComplete reports whether a semicolon after the text would end a statement.
func isComplete(text string) bool {
	for text += "\n;x"; ; {
		start, end := stmtclass.First(text, false)
		if end == len(text) {
			return text[start:] == "x"
		}
		text = text[end:]
	}
}
