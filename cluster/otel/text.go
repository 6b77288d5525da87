package otel

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// maxTextBytes bounds a text in a span. A bulk INSERT can have megabytes.
const maxTextBytes = 4096

// clip returns a text that exporters accept: bounded, and valid UTF-8.
func clip(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], "")
}

// joined returns db.query.text for one text or a batch: what show makes of each, or of one
// if they are all the same.
func joined(texts []string, show func(string) string) string {
	if !slices.ContainsFunc(texts, func(sql string) bool { return sql != texts[0] }) {
		return show(texts[0])
	}
	all := show(texts[0])
	for i := 1; i < len(texts) && len(all) < maxTextBytes; i++ {
		all = strings.TrimSuffix(all, ";") + "; " + show(texts[i])
	}
	return clip(all)
}

// sanitize replaces each literal by ?, and comments and white space by one space.
func sanitize(sql string) string {
	var b strings.Builder
	var words wordReader
	for space := false; sql != "" && b.Len() < maxTextBytes; {
		shown, size := nextToken(sql)
		if shown != "" && space && b.Len() > 0 {
			b.WriteByte(' ')
		}
		if shown != "" && words.isLiteral(strings.ToLower(shown)) {
			shown = "?"
		}
		b.WriteString(shown)
		sql, space = sql[size:], shown == ""
	}
	return clip(b.String())
}

// wordReader finds the literals that look like names. The zero value is at the beginning of
// a text.
type wordReader struct {
	command, previous string
	values            bool // values is set after the = or TO of a SET command.
}

// isLiteral takes the next token, in lower case.
func (r *wordReader) isLiteral(token string) bool {
	previous := r.previous
	r.command, r.previous = cmp.Or(r.command, token), token
	switch {
	case token == ";":
		*r = wordReader{}
		return false
	case r.values:
		return isName(token)
	case token == "null": // IS NULL and NOT NULL are operators and constraints
		return previous != "is" && previous != "not"
	default:
		r.values = r.command == "set" && (token == "=" || token == "to" || token == "zone" || token == "role" || token == "authorization")
		return token == "true" || token == "false"
	}
}

// nextToken returns what may be shown of the first token of s, and the token's length.
func nextToken(s string) (shown string, size int) {
	switch kind, size := stmtclass.Scan(s); {
	case kind == stmtclass.Blank:
		return "", size
	case kind != stmtclass.Literal:
		return s[:size], size
	case s[0] != '$' && strings.Contains(s[:size], `\'`):
		// Whether \' ends a string can depend on the server's settings, so all that follows is hidden.
		return "?", len(s)
	default:
		return "?", size
	}
}

// isName reports whether s begins with a keyword or an identifier.
func isName(s string) bool {
	kind, _ := stmtclass.Scan(s)
	return kind == stmtclass.Name
}
