package stmtclass

import "strings"

// Tidy returns a text with single blanks, without comments and the last semicolon. Quoted texts
// stay as they are, except those in dollar quotes, which mostly are SQL too.
func Tidy(sql string) string { return strings.Trim(tidy(sql, true), "; ") }

func tidy(sql string, outer bool) string {
	var out strings.Builder
	for l := (lexer{text: sql}); ; {
		from := l.pos
		t := l.next()
		if t.start > from {
			out.WriteByte(' ')
		}
		switch word := sql[t.start:t.end]; {
		case t.kind == tokenEnd || t.kind == tokenInvalid:
			return out.String() + strings.Join(strings.Fields(sql[t.start:]), " ")
		case outer && t.kind == tokenString && word[0] == '$':
			tag := word[:strings.IndexByte(word[1:], '$')+2]
			out.WriteString(tag + tidy(word[len(tag):len(word)-len(tag)], false) + tag)
		default:
			out.WriteString(word)
		}
	}
}
