package core

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func addText(r *Registry) {
	r.operator("||", types.Text, types.Text, types.Text, func(_ *Context, a, b types.Datum) (types.Datum, error) {
		return a.(string) + b.(string), nil
	})
	r.operator("||", types.AnyNonArray, types.Text, types.Text, func(c *Context, a, b types.Datum) (types.Datum, error) {
		return c.castText(a) + b.(string), nil
	})
	r.operator("||", types.Text, types.AnyNonArray, types.Text, func(c *Context, a, b types.Datum) (types.Datum, error) {
		return a.(string) + c.castText(b), nil
	})
	r.operator("^@", types.Text, types.Text, types.Bool, func(_ *Context, a, b types.Datum) (types.Datum, error) {
		return strings.HasPrefix(a.(string), b.(string)), nil
	})
	for _, like := range []struct {
		name         string
		fold, negate bool
	}{{"~~", false, false}, {"!~~", false, true}, {"~~*", true, false}, {"!~~*", true, true}} {
		match := func(c *Context, a, b string) (types.Datum, error) {
			if like.fold {
				a, b = strings.ToLower(a), strings.ToLower(b)
			}
			ok, err := matchLike(c, a, b)
			if err != nil {
				return nil, err
			}
			return ok != like.negate, nil
		}
		if !like.fold {
			r.operator(like.name, types.Bytea, types.Bytea, types.Bool, func(c *Context, a, b types.Datum) (types.Datum, error) {
				return match(c, characters(a.([]byte)), characters(b.([]byte)))
			})
		}
		for _, left := range []types.OID{types.Text, types.Name, types.Bpchar} {
			r.operator(like.name, left, types.Text, types.Bool, func(c *Context, a, b types.Datum) (types.Datum, error) {
				return match(c, a.(string), b.(string))
			})
		}
	}
}

// characters makes one of each byte.
func characters(b []byte) string {
	out := make([]rune, len(b))
	for i, c := range b {
		out[i] = rune(c)
	}
	return string(out)
}

// matchLike matches a LIKE pattern with the escape character \. It walks both
// strings once and goes back only to the last %, so it is never exponential.
func matchLike(c *Context, s, pattern string) (bool, error) {
	var starPattern, starText string
	var effort Effort
	star := false
	for {
		switch {
		case pattern == "" && s == "":
			return true, nil
		case pattern != "" && pattern[0] == '%':
			pattern = pattern[1:]
			s = firstCandidate(s, pattern)
			star, starPattern, starText = true, pattern, s
			continue
		case pattern != "" && s != "":
			rest, after, ok, err := matchOne(s, pattern)
			if err != nil {
				return false, err
			}
			if ok {
				s, pattern = rest, after
				continue
			}
		}
		if !star || starText == "" {
			return false, nil
		}
		if err := effort.Spend(c, 1+len(starText)-len(s)); err != nil {
			return false, err
		}
		_, size := utf8.DecodeRuneInString(starText)
		starText = firstCandidate(starText[size:], starPattern)
		s, pattern = starText, starPattern
	}
}

// firstCandidate skips the characters of s at which the pattern behind a % can't begin to match.
func firstCandidate(s, pattern string) string {
	if pattern == "" {
		return ""
	}
	first := pattern[0]
	if first == '%' || first == '_' || first == '\\' || first >= utf8.RuneSelf {
		return s
	}
	if at := strings.IndexByte(s, first); at >= 0 {
		return s[at:]
	}
	return ""
}

// matchOne matches the first character of s with the first element of pattern,
// which is not %.
func matchOne(s, pattern string) (rest, after string, ok bool, err error) {
	_, size := utf8.DecodeRuneInString(s)
	if pattern[0] == '_' {
		return s[size:], pattern[1:], true, nil
	}
	if pattern[0] == '\\' {
		if pattern = pattern[1:]; pattern == "" {
			return "", "", false, escapeAtEnd()
		}
	}
	_, width := utf8.DecodeRuneInString(pattern)
	return s[size:], pattern[width:], s[:size] == pattern[:width], nil
}

func escapeAtEnd() error {
	return sqlerr.New("22025", "LIKE pattern must not end with escape character")
}

// runes gives the byte offset of character n, or the end of s.
func runes(s string, n int) int {
	if n <= 0 {
		return 0
	}
	for i := range s {
		if n == 0 {
			return i
		}
		n--
	}
	return len(s)
}

// substring is SQL's substring: 1-based, and characters before the first count
// against the length.
func substring(length func(int) int, total int, start int64, count *int64) (from, to int, err error) {
	end := int64(total) + 1
	if count != nil {
		if *count < 0 {
			return 0, 0, sqlerr.New("22011", "negative substring length not allowed")
		}
		end = min(end, start+*count)
	}
	start = max(start, 1)
	if start >= end {
		return 0, 0, nil
	}
	return length(int(start - 1)), length(int(end - 1)), nil
}

func substringText(s string, start int64, count *int64) (types.Datum, error) {
	from, to, err := substring(func(n int) int { return runes(s, n) }, utf8.RuneCountInString(s), start, count)
	if err != nil {
		return nil, err
	}
	return s[from:to], nil
}

// edge gives the byte offset behind n characters for left, counting from the
// right for a negative n.
func edge(s string, n int) int {
	if n < 0 {
		n = max(utf8.RuneCountInString(s)+n, 0)
	}
	return runes(s, n)
}

// inASCII gives the code of a function for the collation "C", in which only ASCII has letters.
func inASCII(source string, usual Code) Code {
	if change := map[string]func(string) string{"lower": strings.ToLower, "upper": strings.ToUpper, "initcap": initcap}[source]; change != nil {
		return Unary(func(s string) string { return changeASCII(s, change) })
	}
	if source != "texticlike" && source != "texticnlike" {
		return usual
	}
	return Code{Two: func(c *Context, a, b types.Datum) (types.Datum, error) {
		ok, err := matchLike(c, changeASCII(a.(string), strings.ToLower), changeASCII(b.(string), strings.ToLower))
		return ok == (source == "texticlike"), err
	}}
}

// changeASCII changes each run of ASCII in a text.
func changeASCII(s string, change func(string) string) string {
	var out strings.Builder
	for s != "" {
		wide := strings.TrimLeftFunc(s, func(c rune) bool { return c < utf8.RuneSelf })
		rest := strings.TrimLeftFunc(wide, func(c rune) bool { return c >= utf8.RuneSelf })
		out.WriteString(change(s[:len(s)-len(wide)]) + wide[:len(wide)-len(rest)])
		s = rest
	}
	return out.String()
}
