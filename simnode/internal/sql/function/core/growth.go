package core

import (
	"cmp"
	"iter"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Most functions give a result of about the size of their arguments. Those that can give far
// more, or double a value in a loop, ask for room before they run.

// Collector is an Accumulator that keeps something of every row.
type Collector interface {
	// Keeps estimates the bytes that it keeps for the arguments, and that its result takes for them.
	Keeps(args []types.Datum) int64
}

// Keeps implements Collector. The list of items grows by copying.
func (*collect) Keeps(args []types.Datum) int64 { return memory.Row(args) + 2*memory.DatumBytes }

// Keeps implements Collector. The text grows by copying, and the result is another copy.
func (*joined) Keeps(args []types.Datum) int64 { return 3 * shallowSum(nil, args) }

// growth estimates the bytes that a call will allocate. An argument may be NULL.
type growth func(c *Context, args []types.Datum) int64

// growthOf gives the estimate for a function, nil if it needs none.
func growthOf(p *pgdata.Proc) growth {
	switch p.Name {
	case "textcat", "anytextcat", "textanycat", "byteacat", "bitcat", "array_cat", "jsonb_concat", "concat", "overlay":
		return shallowSum
	case "repeat":
		return func(_ *Context, a []types.Datum) int64 { return asPostgres(memory.Shallow(a[0]) * whole(a[1])) }
	case "lpad", "rpad":
		return func(_ *Context, a []types.Datum) int64 { return asPostgres(4*whole(a[1])) / 2 }
	case "replace":
		return func(_ *Context, a []types.Datum) int64 {
			if more := memory.Shallow(a[2]) - memory.Shallow(a[1]); more > 0 && a[1] != "" {
				return memory.Shallow(a[0]) + occurrences(a[0], a[1])*more
			}
			return 0
		}
	case "string_to_array", "string_to_table", "split_part":
		return func(_ *Context, a []types.Datum) int64 { return 3 * memory.DatumBytes * occurrences(a[0], a[1]) }
	case "array_to_string":
		return func(_ *Context, a []types.Datum) int64 { return separated(a[:1], a[1]) }
	case "concat_ws":
		return func(_ *Context, a []types.Datum) int64 { return separated(a[1:], a[0]) }
	case "array_fill":
		return filled
	case "format":
		return formatted
	case "regexp_replace", "regexp_matches", "regexp_split_to_array", "regexp_split_to_table", "regexp_count":
		return matched(p.Name)
	case "to_jsonb", "jsonb_build_array", "jsonb_build_object", "jsonb_set", "jsonb_insert", "to_json", "json_build_array",
		"json_build_object", "array_to_json":
		return func(_ *Context, a []types.Datum) int64 { return memory.Row(a) + elements(a)*memory.JSONBytes }
	case "jsonb_pretty": // the text grows by copying, and the result is another copy
		return func(_ *Context, a []types.Datum) int64 { return 4 * a[0].(*jsonb.Value).Indentation(0) }
	case "encode", "quote_literal", "quote_ident", "quote_nullable":
		return func(_ *Context, a []types.Datum) int64 { return 3 * memory.Shallow(a[0]) }
	case "to_tsvector", "show_trgm":
		return func(_ *Context, a []types.Datum) int64 { return 32 * memory.Shallow(a[len(a)-1]) }
	}
	return nil
}

// bounded makes code ask for the room that it needs.
func bounded(code Code, needs growth) Code {
	fn, two, rows := code.Fn, code.Two, code.Rows
	switch {
	case two != nil:
		code.Two = func(c *Context, l, r types.Datum) (types.Datum, error) {
			if err := c.Fits(memory.Shallow(l) + memory.Shallow(r)); err != nil { // all operators only join
				return nil, err
			}
			return two(c, l, r)
		}
	case fn != nil:
		code.Fn = func(c *Context, args []types.Datum) (types.Datum, error) {
			if err := c.Fits(needs(c, args)); err != nil {
				return nil, err
			}
			return fn(c, args)
		}
	case rows != nil:
		code.Rows = func(c *Context, args []types.Datum) iter.Seq2[types.Datum, error] {
			if err := c.Fits(needs(c, args)); err != nil {
				return func(yield func(types.Datum, error) bool) { yield(nil, err) }
			}
			return rows(c, args)
		}
	}
	return code
}

// Fits is 53200 unless the statement has room for so many more bytes.
func (c *Context) Fits(bytes int64) error {
	if c == nil {
		return nil
	}
	return c.Memory.Fits(bytes)
}

// TextFits is Fits for the texts of some values.
func (c *Context) TextFits(values ...types.Datum) (err error) {
	for i := 0; c != nil && i < len(values) && err == nil; i++ {
		err = c.Memory.TextFits(values[i])
	}
	return err
}

// printsArguments reports whether a function writes arguments of any type as text.
func printsArguments(p *pgdata.Proc) bool {
	switch p.Name {
	case "anytextcat", "textanycat", "concat", "concat_ws", "format", "quote_literal", "quote_nullable", "array_to_string",
		"hstore", "pg_column_size":
		return true
	}
	return false
}

// withRoomForTexts makes code ask for the room that the texts of its arguments need.
func withRoomForTexts(code Code) Code {
	fn, two := code.Fn, code.Two
	if two != nil {
		code.Two = func(c *Context, l, r types.Datum) (types.Datum, error) {
			if err := c.TextFits(l, r); err != nil {
				return nil, err
			}
			return two(c, l, r)
		}
	}
	if fn != nil {
		code.Fn = func(c *Context, args []types.Datum) (types.Datum, error) {
			if err := c.TextFits(args...); err != nil {
				return nil, err
			}
			return fn(c, args)
		}
	}
	return code
}

// CastFits is Fits for a cast that writes a row or an array as text, or reads a long text as a value of many parts.
func (c *Context) CastFits(d types.Datum, to types.OID) error {
	switch d.(type) {
	case *types.Record, *types.Array:
		if c != nil && c.Values.Info(cmp.Or(c.Values.Elem(c.Values.BaseType(to)), to)).Category == types.CategoryString {
			return c.TextFits(d)
		}
	}
	const long = 1 << 12
	text, _ := d.(string)
	if document, ok := d.(jsonb.Text); ok {
		text = string(document)
	}
	if len(text) < long || to == types.Text || to == types.Varchar {
		return nil
	}
	each := int64(3 * memory.DatumBytes)
	if to == types.JSONB || to == jsonb.TextOID {
		each += memory.JSONBytes
	}
	return c.Fits(int64(len(text)) + each*int64(strings.Count(text, ",")))
}

func shallowSum(_ *Context, args []types.Datum) (n int64) {
	for _, d := range args {
		n += memory.Shallow(d)
	}
	return n
}

func whole(d types.Datum) int64 {
	n, _ := d.(int32)
	return int64(max(n, 0))
}

// asPostgres leaves a text that PostgreSQL refuses to the function, which gives its 54000.
func asPostgres(bytes int64) int64 {
	if bytes > maxTextBytes {
		return 0
	}
	return bytes
}

// occurrences counts a part in a text. NULL is between all characters, and an empty part nowhere.
func occurrences(text, part types.Datum) int64 {
	s, _ := text.(string)
	p, _ := part.(string)
	if part == "" {
		return 0
	}
	return int64(strings.Count(s, p))
}

// elements counts those of the arrays among some values.
func elements(values []types.Datum) (n int64) {
	for _, d := range values {
		if a, ok := d.(*types.Array); ok {
			n += int64(len(a.Items))
		}
	}
	return n
}

func separated(values []types.Datum, separator types.Datum) int64 {
	return memory.Row(values) + (elements(values)+int64(len(values)))*memory.Shallow(separator)
}

// filled counts the value for each element of array_fill: the array's text would have it as often.
func filled(_ *Context, args []types.Datum) int64 {
	dims, ok := args[1].(*types.Array)
	if !ok {
		return 0
	}
	count := int64(1)
	for _, n := range dims.Items {
		if count *= whole(n); count > types.MaxArrayItems {
			return 0 // 54000, as in PostgreSQL
		}
	}
	return count * memory.Row(args[:1])
}

// formatted takes the longest argument and the largest width for each specifier of format.
func formatted(_ *Context, args []types.Datum) (n int64) {
	var longest, widest int64
	for _, d := range args[1:] {
		longest = max(longest, memory.Value(d))
		if width, ok := d.(int32); ok {
			widest = max(widest, int64(width), -int64(width))
		}
	}
	rest, _ := args[0].(string)
	for found := true; ; {
		if _, rest, found = strings.Cut(rest, "%"); !found {
			return n
		}
		options := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789$-*"))]
		width, _ := strconv.ParseInt(options[strings.LastIndexAny(options, "$-")+1:], 10, 32)
		if strings.Contains(options, "*") {
			width = widest
		}
		n += max(longest, 2*width)
	}
}

// matched estimates a function that lists all matches of a regular expression. It counts them only
// if one at each byte would not fit.
func matched(name string) growth {
	return func(c *Context, args []types.Datum) int64 {
		text, _ := args[0].(string)
		pattern, _ := args[1].(string)
		each := int64(8 * memory.DatumBytes)
		if name == "regexp_replace" {
			each += memory.Shallow(args[2])
		}
		flags, _ := args[len(args)-1].(string)
		once := name == "regexp_replace" && len(args) < 5 || name == "regexp_matches"
		if c == nil || c.Memory == nil || each*int64(len(text)) < c.Memory.Limit() || once && !strings.Contains(flags, "g") {
			return 0
		}
		re, err := c.Patterns.Compile(pattern, "")
		if err != nil {
			return 0
		}
		c.Patterns.Watch(c.Ctx)
		found := re.All(text, 0, int(c.Memory.Limit()/each)+1)
		_ = c.Patterns.Err() // the function meets the cancel again
		return each * int64(len(found))
	}
}
