package texts

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/regex"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// search is what the arguments of a function of regular expressions say. All of them are
// a text, an expression and then some of these, in the order of its signature.
type search struct {
	text    string
	re      *regex.Regexp
	global  bool
	from    int // offset at which the search begins; behind the text: no match
	nth     int // 0: all
	after   bool
	group   int
	replace string
}

// options compiles the expression. once names a function that knows no option g.
func (s *search) compile(c *core.Context, expression, options, once, hint string) (err error) {
	if strings.Contains(options, "g") {
		if once != "" {
			err := sqlerr.New("22023", "%s does not support the \"global\" option", once)
			if hint != "" {
				return err.WithHint("Use the %s function instead.", hint)
			}
			return err
		}
		s.global = true
		options = strings.ReplaceAll(options, "g", "")
	}
	s.re, err = c.Patterns.Compile(expression, options)
	return err
}

func parameter(name string, value int32) error {
	return sqlerr.New("22023", "invalid value for parameter \"%s\": %d", name, value)
}

// start turns the number of the first character into an offset.
func (s *search) start(position int32) error {
	if position < 1 {
		return parameter("start", position)
	}
	s.from = 0
	for i := int32(1); i < position; i++ {
		if s.from >= len(s.text) {
			s.from = len(s.text) + 1
			break
		}
		_, size := utf8.DecodeRuneInString(s.text[s.from:])
		s.from += size
	}
	return nil
}

func (s *search) matches() [][]int {
	if s.from > len(s.text) {
		return nil
	}
	return s.re.All(s.text, s.from, s.nth)
}

// counted is regexp_count, regexp_instr and regexp_substr: the arguments after the
// expression stand in the order of their letters in form: s(tart), n, e(ndoption),
// f(lags), g(roup).
func counted(name, form string, result func(s *search, found [][]int) types.Datum) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		s := &search{text: args[0].(string), nth: 1}
		flags := ""
		for i, d := range args[2:] {
			var err error
			switch n, _ := d.(int32); form[i] {
			case 's':
				err = s.start(n)
			case 'n':
				if s.nth = int(n); n < 1 {
					err = parameter("n", n)
				}
			case 'e':
				if s.after = n == 1; n != 0 && n != 1 {
					err = parameter("endoption", n)
				}
			case 'f':
				flags = d.(string)
			case 'g':
				if s.group = int(n); n < 0 {
					err = parameter("subexpr", n)
				}
			}
			if err != nil {
				return nil, err
			}
		}
		if err := s.compile(c, args[1].(string), flags, name+"()", ""); err != nil {
			return nil, err
		}
		if name == "regexp_count" {
			s.nth = 0
		}
		return result(s, s.matches()), nil
	}}
}

// place gives the start and the end of what regexp_instr and regexp_substr ask for.
func (s *search) place(found [][]int) (start, end int, ok bool) {
	if len(found) < s.nth || s.group > s.re.Groups() {
		return 0, 0, false
	}
	m := found[s.nth-1]
	start, end = m[2*s.group], m[2*s.group+1]
	return start, end, start >= 0
}

func count(_ *search, found [][]int) types.Datum { return int32(len(found)) }

func instr(s *search, found [][]int) types.Datum {
	start, end, ok := s.place(found)
	if !ok {
		return int32(0)
	}
	if s.after {
		start = end
	}
	return int32(utf8.RuneCountInString(s.text[:start]) + 1)
}

func substr(s *search, found [][]int) types.Datum {
	start, end, ok := s.place(found)
	if !ok {
		return nil
	}
	return s.text[start:end]
}

// flagged gives the third argument, the options, or none.
func flagged(args []types.Datum) string {
	if len(args) > 2 {
		return args[2].(string)
	}
	return ""
}

func operator(options string, negate bool) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		re, err := c.Patterns.Compile(args[1].(string), options)
		if err != nil {
			return nil, err
		}
		return re.Match(args[0].(string)) != negate, nil
	}}
}

func like(c *core.Context, args []types.Datum) (types.Datum, error) {
	s := &search{}
	if err := s.compile(c, args[1].(string), flagged(args), "regexp_like()", ""); err != nil {
		return nil, err
	}
	return s.re.Match(args[0].(string)), nil
}

// found makes the array of a match: its groups, or all of it if there are none.
func (s *search) found(m []int) types.Datum {
	if len(m) > 2 {
		m = m[2:]
	}
	items := make([]types.Datum, len(m)/2)
	for i := range items {
		if m[2*i] >= 0 {
			items[i] = s.text[m[2*i]:m[2*i+1]]
		}
	}
	return types.NewArray(types.Text, items)
}

func match(c *core.Context, args []types.Datum) (types.Datum, error) {
	s := &search{text: args[0].(string)}
	if err := s.compile(c, args[1].(string), flagged(args), "regexp_match()", "regexp_matches"); err != nil {
		return nil, err
	}
	m := s.re.Find(s.text)
	if m == nil {
		return nil, nil
	}
	return s.found(m), nil
}

// series makes a function that gives a row for each value of a list.
func series(list func(c *core.Context, args []types.Datum) ([]types.Datum, error)) core.Code {
	return core.Code{Rows: func(c *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			c.Patterns.Watch(c.Ctx)
			values, err := list(c, args)
			if err = cmp.Or(c.Patterns.Err(), err); err != nil {
				yield(nil, err)
				return
			}
			for _, d := range values {
				if !yield(d, nil) {
					return
				}
			}
		}
	}}
}

func matches(c *core.Context, args []types.Datum) ([]types.Datum, error) {
	s := &search{text: args[0].(string), nth: 1}
	if err := s.compile(c, args[1].(string), flagged(args), "", ""); err != nil {
		return nil, err
	}
	if s.global {
		s.nth = 0
	}
	var out []types.Datum
	for _, m := range s.matches() {
		out = append(out, s.found(m))
	}
	return out, nil
}

// split cuts a text at the matches. Empty ones at its ends, and right behind another one,
// do not count.
func split(name string) func(c *core.Context, args []types.Datum) ([]types.Datum, error) {
	return func(c *core.Context, args []types.Datum) ([]types.Datum, error) {
		s := &search{text: args[0].(string)}
		if err := s.compile(c, args[1].(string), flagged(args), name+"()", ""); err != nil {
			return nil, err
		}
		var out []types.Datum
		at, last := 0, 0
		for _, m := range s.matches() {
			if m[0] < len(s.text) && m[1] > last {
				out = append(out, s.text[at:m[0]])
				at = m[1]
			}
			last = m[1]
		}
		return append(out, s.text[at:]), nil
	}
}

// textSubstring is substring(text from pattern).
func textSubstring(c *core.Context, args []types.Datum) (types.Datum, error) {
	re, err := c.Patterns.Compile(args[1].(string), "")
	if err != nil {
		return nil, err
	}
	text := args[0].(string)
	m := re.Find(text)
	if len(m) > 2 {
		m = m[2:4]
	}
	if m == nil || m[0] < 0 {
		return nil, nil
	}
	return text[m[0]:m[1]], nil
}

func regexps() map[string]core.Code {
	table := map[string]core.Code{
		"textregexeq": operator("", false), "textregexne": operator("", true),
		"texticregexeq": operator("i", false), "texticregexne": operator("i", true),
		"nameregexeq": operator("", false), "nameregexne": operator("", true),
		"nameicregexeq": operator("i", false), "nameicregexne": operator("i", true),
		"regexp_like": {Fn: like}, "regexp_like_no_flags": {Fn: like},
		"regexp_match": {Fn: match}, "regexp_match_no_flags": {Fn: match},
		"regexp_matches": series(matches), "regexp_matches_no_flags": series(matches),
		"regexp_split_to_table":          series(split("regexp_split_to_table")),
		"regexp_split_to_table_no_flags": series(split("regexp_split_to_table")),
		"textregexsubstr":                {Fn: textSubstring},
		"textregexreplace_noopt":         {Fn: replaceOne}, "textregexreplace": {Fn: replaceOne},
		"regexp_count": counted("regexp_count", "sf", count),
		"regexp_instr": counted("regexp_instr", "snefg", instr), "regexp_substr": counted("regexp_substr", "snfg", substr),
	}
	toArray := core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		parts, err := split("regexp_split_to_array")(c, args)
		if err != nil {
			return nil, err
		}
		return types.NewArray(types.Text, parts), nil
	}}
	table["regexp_split_to_array"], table["regexp_split_to_array_no_flags"] = toArray, toArray
	// The shorter signatures only leave arguments out.
	for name, missing := range map[string]string{
		"regexp_count": "start flags", "regexp_instr": "start n endoption flags subexpr", "regexp_substr": "start n flags subexpr",
		"textregexreplace_extended": "flags n",
	} {
		if name == "textregexreplace_extended" {
			table[name] = core.Code{Fn: replaceNth}
		}
		for m := range strings.FieldsSeq(missing) {
			table[name+"_no_"+m] = table[name]
		}
	}
	for name, code := range table {
		table[name] = collated(watched(code))
	}
	return table
}

// watched lets a cancel end a search, whose time can grow faster than its text.
func watched(code core.Code) core.Code {
	if code.Rows != nil {
		return code // series does so
	}
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		c.Patterns.Watch(c.Ctx)
		d, err := code.Fn(c, args)
		return d, cmp.Or(c.Patterns.Err(), err)
	}}
}

// collated makes a function of regular expressions follow the collation of its call.
func collated(usual core.Code) core.Code {
	// For texts in ASCII the collations agree, and the usual matcher is faster.
	foreign := func(d types.Datum) bool {
		s, _ := d.(string)
		return utf8.RuneCountInString(s) != len(s)
	}
	ascii := core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		c.Patterns.ASCII = slices.ContainsFunc(args, foreign)
		defer func() { c.Patterns.ASCII = false }()
		return usual.Fn(c, args)
	}}
	if usual.Rows != nil {
		ascii = series(func(c *core.Context, args []types.Datum) (out []types.Datum, _ error) {
			c.Patterns.ASCII = slices.ContainsFunc(args, foreign)
			defer func() { c.Patterns.ASCII = false }()
			for d, err := range usual.Rows(c, args) {
				if err != nil {
					return nil, err
				}
				out = append(out, d)
			}
			return out, nil
		})
	}
	return core.Code{Bind: func(call core.Call) core.Code {
		if call.Collation.Bytes {
			return ascii
		}
		return usual
	}}
}
