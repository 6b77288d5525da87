package extensions

import (
	"iter"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/texts"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// caseless is citext. Most of its functions are those of text with other arguments.
func caseless() table {
	code := table{
		"rtrim1": cast(types.Bpchar, citext.OID), "booltext": cast(types.Bool, citext.OID), "network_show": cast(types.Inet, citext.OID),
		"strpos": ofText("strpos", 2, func(args []types.Datum) []types.Datum {
			return []types.Datum{strings.ToLower(args[0].(string)), strings.ToLower(args[1].(string))}
		}),
		"replace": ofText("regexp_replace", 4, func(args []types.Datum) []types.Datum {
			return []types.Datum{args[0], regexp.QuoteMeta(args[1].(string)), args[2], "gi"}
		}),
		"split_part": {Bind: bindSplitPart}, "translate": {Bind: bindTranslate},
	}
	comparisons(code, "citext_", citext.Text.Compare)
	comparisons(code, "citext_pattern_", func(a citext.Text, b any) int { return strings.Compare(a.Lower(), b.(citext.Text).Lower()) })
	for _, name := range []string{"texticlike", "texticnlike", "texticregexeq", "texticregexne"} {
		code[name] = ofText(name, 2, func(args []types.Datum) []types.Datum { return args })
	}
	for name, count := range map[string]int{
		"regexp_match": 3, "regexp_matches": 3, "regexp_replace": 4, "regexp_split_to_array": 3, "regexp_split_to_table": 3,
	} {
		code[name] = ofText(name, count, func(args []types.Datum) []types.Datum {
			args = append(args, "")[:count]
			if flags := args[count-1].(string); !strings.Contains(flags, "c") {
				args[count-1] = flags + "i"
			}
			return args
		})
	}
	return code
}

var textCode = sync.OnceValue(texts.Table)

// textRoutine finds PostgreSQL's function of so many texts.
func textRoutine(name string, count int) *core.Routine {
	all, call := pgdata.ProcsNamed(name), core.Call{Args: slices.Repeat([]types.OID{types.Text}, count)}
	p := all[slices.IndexFunc(all, func(p *pgdata.Proc) bool { return slices.Equal(p.Args, call.Args) })]
	if code, ok := textCode().Code[p.Source]; ok {
		return core.NewRoutine(p, code, call)
	}
	r, _ := core.Bind(p, call)
	return r
}

// plain gives arguments with text in place of citext.
func plain(args []types.Datum) []types.Datum {
	out := slices.Clone(args)
	for i, d := range out {
		if t, ok := d.(citext.Text); ok {
			out[i] = string(t)
		}
	}
	return out
}

// ofText calls a function of texts with what change makes of the arguments.
func ofText(name string, count int, change func(args []types.Datum) []types.Datum) core.Code {
	return core.Code{Bind: func(core.Call) core.Code {
		r := textRoutine(name, count)
		if r.Rows != nil {
			return core.Code{Rows: func(c *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
				return r.Rows(c, change(plain(args)))
			}}
		}
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			return r.Value(c, change(plain(args)))
		}}
	}}
}

func bindSplitPart(core.Call) core.Code {
	split := textRoutine("regexp_split_to_array", 3)
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		args = plain(args)
		parts, err := split.Value(c, []types.Datum{args[0], regexp.QuoteMeta(args[1].(string)), "i"})
		if n := int(args[2].(int32)); err == nil && n >= 1 && n <= len(parts.(*types.Array).Items) {
			return parts.(*types.Array).Items[n-1], nil
		}
		return nil, err
	}}
}

func bindTranslate(core.Call) core.Code {
	translate := textRoutine("translate", 3)
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		args = plain(args)
		small, err := translate.Value(c, []types.Datum{args[0], strings.ToLower(args[1].(string)), args[2]})
		if err != nil {
			return nil, err
		}
		return translate.Value(c, []types.Datum{small, strings.ToUpper(args[1].(string)), args[2]})
	}}
}
