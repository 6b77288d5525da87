package jsonpath

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Regexp compiles the pattern of LikeRegex. Errors are 2201B, and 0A000 for what Go's
// regular expressions lack.
func (n *Node) Regexp() (*regexp.Regexp, error) {
	has := func(flag string) bool { return strings.Contains(n.Flags, flag) }
	if has("x") && !has("q") {
		return nil, sqlerr.New("0A000", "XQuery \"x\" flag (expanded regular expressions) is not implemented")
	}
	pattern, flags := regexp.QuoteMeta(n.Str), ""
	if !has("q") {
		var err error
		if pattern, err = translate(n.Str, has("s")); err != nil {
			return nil, err
		}
		for _, f := range []string{"s", "m"} {
			if has(f) {
				flags += f
			}
		}
	}
	if has("i") {
		flags += "i"
	}
	if flags != "" {
		pattern = "(?" + flags + ")" + pattern
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, badPattern(err)
	}
	return re, nil
}

func badPattern(err error) error {
	what := ""
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		switch e.Code {
		case syntax.ErrMissingParen, syntax.ErrUnexpectedParen:
			what = "parentheses () not balanced"
		case syntax.ErrMissingBracket:
			what = "brackets [] not balanced"
		case syntax.ErrMissingRepeatArgument, syntax.ErrInvalidRepeatOp:
			what = "quantifier operand invalid"
		case syntax.ErrInvalidCharRange:
			what = "invalid character range"
		case syntax.ErrTrailingBackslash:
			what = "invalid escape \\ sequence"
		}
	}
	if what == "" {
		return sqlerr.Unsupported("this regular expression of a jsonpath")
	}
	return sqlerr.New("2201B", "invalid regular expression: %s", what)
}

// translate writes PostgreSQL's escapes as Go has them. Without dotAll a class that names
// what isn't in it leaves out line breaks.
func translate(s string, dotAll bool) (string, error) {
	var b strings.Builder
	class := false
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '\\' && i+1 < len(s):
			i++
			switch c := s[i]; {
			case c == 'y' && !class:
				b.WriteString(`\b`)
			case c == 'Y' && !class:
				b.WriteString(`\B`)
			case c == 'Z' && !class:
				b.WriteString(`\z`)
			case strings.IndexByte("dwsDWSntrfvA", c) >= 0, !isDigit(c) && (c|0x20 < 'a' || c|0x20 > 'z'):
				b.WriteByte('\\')
				b.WriteByte(c)
			default:
				return "", sqlerr.Unsupported(`the escape \` + string(c) + " in a regular expression of a jsonpath")
			}
			continue
		case c == '[' && !class:
			class = true
			b.WriteByte(c)
			if strings.HasPrefix(s[i+1:], "^") {
				i++
				b.WriteByte('^')
				if !dotAll {
					b.WriteString(`\n`)
				}
			}
			if strings.HasPrefix(s[i+1:], "]") {
				i++
				b.WriteString(`\]`)
			}
			continue
		case c == '[' && strings.HasPrefix(s[i+1:], ":"):
			if end := strings.Index(s[i:], ":]"); end > 0 {
				b.WriteString(s[i : i+end+2])
				i += end + 1
				continue
			}
		case c == '[':
			b.WriteByte('\\')
		case c == ']':
			class = false
		}
		b.WriteByte(c)
	}
	return b.String(), nil
}
