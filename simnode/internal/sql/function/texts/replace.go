package texts

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// replaceOne is regexp_replace with nothing or options behind the replacement.
func replaceOne(c *core.Context, args []types.Datum) (types.Datum, error) {
	s := &search{text: args[0].(string), replace: args[2].(string), nth: 1}
	options := ""
	if len(args) > 3 {
		if options = args[3].(string); options != "" && options[0] >= '0' && options[0] <= '9' {
			return nil, sqlerr.New("22023", "invalid regular expression option: \"%c\"", options[0]).
				WithHint("If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer explicitly.")
		}
	}
	if err := s.compile(c, args[1].(string), options, "", ""); err != nil {
		return nil, err
	}
	if s.global {
		s.nth = 0
	}
	return s.replaced(s.matches()), nil
}

// replaceNth is regexp_replace with a start, and perhaps the number of a match, 0 for all
// of them, and options.
func replaceNth(c *core.Context, args []types.Datum) (types.Datum, error) {
	s := &search{text: args[0].(string), replace: args[2].(string), nth: 1}
	if err := s.start(args[3].(int32)); err != nil {
		return nil, err
	}
	if len(args) > 4 {
		if n := args[4].(int32); n < 0 {
			return nil, parameter("n", n)
		}
		s.nth = int(args[4].(int32))
	}
	options := ""
	if len(args) > 5 {
		options = args[5].(string)
	}
	if err := s.compile(c, args[1].(string), options, "", ""); err != nil {
		return nil, err
	}
	found := s.matches()
	if s.nth > 0 {
		found = found[min(s.nth-1, len(found)):]
	}
	return s.replaced(found), nil
}

func (s *search) replaced(found [][]int) string {
	var out strings.Builder
	at := 0
	for _, m := range found {
		out.WriteString(s.text[at:m[0]])
		s.insert(&out, m)
		at = m[1]
	}
	out.WriteString(s.text[at:])
	return out.String()
}

// insert writes the replacement: \1 to \9 are groups, \& is the whole match.
func (s *search) insert(out *strings.Builder, m []int) {
	rest := s.replace
	for {
		before, after, ok := strings.Cut(rest, `\`)
		out.WriteString(before)
		if !ok {
			return
		}
		if after == "" {
			out.WriteByte('\\')
			return
		}
		group := -1
		switch c := after[0]; {
		case c >= '1' && c <= '9':
			group = int(c - '0')
		case c == '&':
			group = 0
		case c == '\\':
			out.WriteByte('\\')
		default:
			out.WriteByte('\\')
			rest = after
			continue
		}
		if group >= 0 && 2*group < len(m) && m[2*group] >= 0 {
			out.WriteString(s.text[m[2*group]:m[2*group+1]])
		}
		rest = after[1:]
	}
}
