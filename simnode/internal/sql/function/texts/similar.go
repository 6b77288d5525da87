package texts

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// escapeOf reads an escape character: 0 for none.
func escapeOf(text string) (rune, error) {
	if utf8.RuneCountInString(text) > 1 {
		return 0, sqlerr.New("22025", "invalid escape string").WithHint("Escape string must be empty or one character.")
	}
	if text == "" {
		return 0, nil
	}
	c, _ := utf8.DecodeRuneInString(text)
	return c, nil
}

// similar turns a pattern of SIMILAR TO into a regular expression. Two escaped quotes cut
// it into three parts, of which substring() gives the middle one.
func similar(_ *core.Context, args []types.Datum) (types.Datum, error) {
	pattern, ok := args[0].(string)
	if !ok {
		return nil, nil
	}
	escape := '\\'
	if len(args) > 1 && args[1] != nil {
		var err error
		if escape, err = escapeOf(args[1].(string)); err != nil {
			return nil, err
		}
	}
	out := &strings.Builder{}
	out.WriteString("^(?:")
	quotes, escaped, inSet := 0, false, false
	for _, c := range pattern {
		switch {
		case escaped && c == '"' && !inSet:
			if quotes++; quotes > 2 {
				return nil, sqlerr.New("2200C", "SQL regular expression may not contain more than two escape-double-quote separators")
			}
			out.WriteString([]string{"){1,1}?(", "){1,1}(?:"}[quotes-1])
			escaped = false
		case escaped:
			out.WriteByte('\\')
			out.WriteRune(c)
			escaped = false
		case escape != 0 && c == escape:
			escaped = true
		case inSet:
			if c == '\\' {
				out.WriteByte('\\')
			}
			out.WriteRune(c)
			inSet = c != ']'
		default:
			inSet = c == '['
			out.WriteString(similarSign(c))
		}
	}
	out.WriteString(")$")
	return out.String(), nil
}

func similarSign(c rune) string {
	switch c {
	case '%':
		return ".*"
	case '_':
		return "."
	case '(':
		return "(?:"
	case '\\', '.', '^', '$':
		return `\` + string(c)
	}
	return string(c)
}

// likeEscape makes the escape character of LIKE a backslash.
func likeEscape(_ *core.Context, args []types.Datum) (types.Datum, error) {
	escape, err := escapeOf(args[1].(string))
	if err != nil {
		return nil, err
	}
	pattern := args[0].(string)
	if escape == '\\' {
		return pattern, nil
	}
	var out strings.Builder
	escaped := false
	for _, c := range pattern {
		switch {
		case escape != 0 && c == escape && !escaped:
			out.WriteByte('\\')
			escaped = true
			continue
		case c == '\\' && !escaped:
			out.WriteString(`\\`)
		default:
			out.WriteRune(c)
		}
		escaped = false
	}
	return out.String(), nil
}

// similarSubstring is substring(text similar pattern escape character).
func similarSubstring(c *core.Context, args []types.Datum) (types.Datum, error) {
	pattern, err := similar(c, args[1:])
	if err != nil || pattern == nil || args[0] == nil {
		return nil, err
	}
	return textSubstring(c, []types.Datum{args[0], pattern})
}
