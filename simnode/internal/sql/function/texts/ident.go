package texts

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// parseIdent takes a qualified name apart. What stands behind it is an error only in
// strict mode.
func parseIdent(_ *core.Context, args []types.Datum) (types.Datum, error) {
	whole, strict := args[0].(string), args[1].(bool)
	blanks := " \t\n\r\f\v"
	rest := strings.TrimLeft(whole, blanks)
	wrong := func(detail string, args ...any) error {
		err := sqlerr.New("22023", "string is not a valid identifier: \"%s\"", whole)
		if detail != "" {
			return err.WithDetail(detail, args...)
		}
		return err
	}
	var parts []types.Datum
	for afterDot := false; ; afterDot = true {
		part, after, problem := identifier(rest)
		switch {
		case problem != "":
			return nil, wrong("%s", problem)
		case part == "" && strings.HasPrefix(rest, "."):
			return nil, wrong("No valid identifier before \".\".")
		case part == "" && afterDot:
			return nil, wrong("No valid identifier after \".\".")
		case part == "":
			return nil, wrong("")
		}
		parts = append(parts, part)
		rest = strings.TrimLeft(after, blanks)
		if !strings.HasPrefix(rest, ".") {
			break
		}
		rest = strings.TrimLeft(rest[1:], blanks)
	}
	if rest != "" && strict {
		return nil, wrong("")
	}
	return types.NewArray(types.Text, parts), nil
}

// identifier reads one part of a name, "" if none begins here.
func identifier(s string) (part, rest, problem string) {
	if strings.HasPrefix(s, `"`) {
		var out strings.Builder
		for s = s[1:]; ; {
			before, after, ok := strings.Cut(s, `"`)
			if !ok {
				return "", "", "String has unclosed double quotes."
			}
			out.WriteString(before)
			if !strings.HasPrefix(after, `"`) {
				if out.Len() == 0 {
					return "", "", "Quoted identifier must not be empty."
				}
				return out.String(), after, ""
			}
			out.WriteByte('"')
			s = after[1:]
		}
	}
	end := 0
	for i, c := range s {
		letter := c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= utf8.RuneSelf
		if !letter && (i == 0 || c != '$' && (c < '0' || c > '9')) {
			break
		}
		end = i + utf8.RuneLen(c)
	}
	return lowerASCII(s[:end]), s[end:], ""
}

func lowerASCII(s string) string {
	return strings.Map(func(c rune) rune {
		if c < utf8.RuneSelf {
			return unicode.ToLower(c)
		}
		return c
	}, s)
}
