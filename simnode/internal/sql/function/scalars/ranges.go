package scalars

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/ranges"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

type (
	span = *ranges.Range
	set  = *ranges.Multi
)

// setOf gives a range or a multirange as a set.
func setOf(d types.Datum) set {
	if r, ok := d.(span); ok {
		return ranges.SetOf(r)
	}
	return d.(set)
}

// spanOf gives a range, or the smallest one that has all of a multirange.
func spanOf(d types.Datum) span {
	if m, ok := d.(set); ok {
		return m.Span()
	}
	return d.(span)
}

// rangeSets are the functions that compare ranges and multiranges as sets, in any
// combination.
func rangeSets() map[string]core.Code {
	out := map[string]core.Code{}
	for name, f := range map[string]func(a, b set) bool{
		"contains":     func(a, b set) bool { return a.Contains(b) },
		"contained_by": func(a, b set) bool { return b.Contains(a) },
		"overlaps":     func(a, b set) bool { return a.Overlaps(b) },
		"before":       func(a, b set) bool { return a.Before(b) },
		"after":        func(a, b set) bool { return b.Before(a) },
		"overleft":     func(a, b set) bool { return a.EndsWithin(b) },
		"overright":    func(a, b set) bool { return a.BeginsWithin(b) },
		"adjacent":     func(a, b set) bool { return a.Adjacent(b) },
	} {
		code := core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return f(setOf(l), setOf(r)), nil }}
		for _, key := range []string{"range_" + name, "range_" + name + "_multirange", "multirange_" + name + "_range", "multirange_" + name + "_multirange"} {
			out[key] = code
		}
	}
	for name, f := range map[string]func(a, b set) set{"union": set.Union, "intersect": set.Intersect, "minus": set.Minus} {
		what := name
		if name == "minus" {
			what = "difference"
		}
		out["multirange_"+name] = two(func(a, b set) (types.Datum, error) { return f(a, b), nil })
		out["range_"+name] = two(func(a, b span) (types.Datum, error) { return datum(f(ranges.SetOf(a), ranges.SetOf(b)).Single(what)) })
	}
	has := func(d, v types.Datum) bool { return setOf(d).Has(v) }
	for _, kind := range []string{"range", "multirange"} {
		out[kind+"_contains_elem"] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return has(l, r), nil }}
		out["elem_contained_by_"+kind] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return has(r, l), nil }}
	}
	return out
}

// rangeFunctions make ranges and take them apart.
func rangeFunctions() map[string]core.Code {
	out := map[string]core.Code{
		"range_constructor2": makeRange(),
		"range_constructor3": makeRange(),
		"range_merge": two(func(a, b span) (types.Datum, error) {
			return a.Kind.Set([]*ranges.Range{a, b}).Span(), nil
		}),
		"range_merge_from_multirange": one(func(m set) (types.Datum, error) { return m.Span(), nil }),
		"multirange_constructor0": {Bind: func(call core.Call) core.Code {
			return many(func([]types.Datum) (types.Datum, error) { return types.RangeKind(call.Result).Set(nil), nil })
		}},
		"multirange_constructor1": one(func(r span) (types.Datum, error) { return ranges.SetOf(r), nil }),
		"multirange_constructor2": {Bind: func(call core.Call) core.Code {
			return one(func(a *types.Array) (types.Datum, error) { return setOfArray(types.RangeKind(call.Result), a) })
		}},
		"multirange_unnest": {Rows: func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
			return func(yield func(types.Datum, error) bool) {
				for _, r := range args[0].(set).Ranges {
					if !yield(r, nil) {
						return
					}
				}
			}
		}},
	}
	for _, kind := range []string{"range", "multirange"} {
		part := func(name string, f func(r span) types.Datum) {
			out[kind+"_"+name] = core.Code{Two: func(_ *core.Context, d, _ types.Datum) (types.Datum, error) { return f(spanOf(d)), nil }}
		}
		part("lower", func(r span) types.Datum { return r.Lower.Value })
		part("upper", func(r span) types.Datum { return r.Upper.Value })
		part("empty", func(r span) types.Datum { return r.Empty })
		part("lower_inc", func(r span) types.Datum { return r.Lower.Inclusive })
		part("upper_inc", func(r span) types.Datum { return r.Upper.Inclusive })
		part("lower_inf", func(r span) types.Datum { return !r.Empty && r.Lower.Value == nil })
		part("upper_inf", func(r span) types.Datum { return !r.Empty && r.Upper.Value == nil })
	}
	return out
}

// makeRange is the function of a range type's name. A bound that is NULL means none.
func makeRange() core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		kind := types.RangeKind(call.Result)
		if kind == nil { // a user's type
			kind = types.NewRangeKind(call.Result, call.Args[0])
		}
		return many(func(args []types.Datum) (types.Datum, error) {
			flags := "[)"
			if len(args) > 2 {
				if args[2] == nil {
					return nil, sqlerr.New("22000", "range constructor flags argument must not be null")
				}
				flags = args[2].(string)
			}
			switch flags {
			case "[]", "[)", "(]", "()":
			default:
				return nil, sqlerr.New("42601", "invalid range bound flags").WithHint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\".")
			}
			lower := ranges.Bound{Value: args[0], Inclusive: flags[0] == '['}
			return datum(kind.New(lower, ranges.Bound{Value: args[1], Inclusive: flags[1] == ']'}))
		})
	}}
}

func setOfArray(kind *ranges.Kind, a *types.Array) (types.Datum, error) {
	if len(a.Dims) > 1 {
		return nil, sqlerr.New("21000", "multiranges cannot be constructed from multidimensional arrays")
	}
	parts := make([]*ranges.Range, len(a.Items))
	for i, d := range a.Items {
		if d == nil {
			return nil, sqlerr.New("22004", "multirange values cannot contain null members")
		}
		parts[i] = d.(span)
	}
	return kind.Set(parts), nil
}

// rangeAggregates are range_agg and range_intersect_agg, of ranges and of multiranges.
func rangeAggregates() map[string]core.Aggregate {
	return map[string]core.Aggregate{
		"range_agg": {Bind: func(call core.Call) core.NewAccumulator {
			return func(*core.Context, []types.Datum) core.Accumulator {
				return &gathered{kind: types.RangeKind(call.Result)}
			}
		}},
		"range_intersect_agg": {Bind: func(call core.Call) core.NewAccumulator {
			single := types.RangeKind(call.Result).OID == call.Result
			return func(*core.Context, []types.Datum) core.Accumulator { return &common{single: single} }
		}},
	}
}

type gathered struct {
	kind  *ranges.Kind
	any   bool
	parts []*ranges.Range
}

func (g *gathered) Add(args []types.Datum) error {
	if args[0] != nil {
		g.any, g.parts = true, append(g.parts, setOf(args[0]).Ranges...)
	}
	return nil
}

// Keeps implements core.Collector.
func (g *gathered) Keeps(args []types.Datum) int64 { return memory.Row(args) }

func (g *gathered) Result() (types.Datum, error) {
	if !g.any {
		return nil, nil
	}
	return g.kind.Set(g.parts), nil
}

type common struct {
	single bool
	sofar  set
}

func (c *common) Add(args []types.Datum) error {
	switch {
	case args[0] == nil:
	case c.sofar == nil:
		c.sofar = setOf(args[0])
	default:
		c.sofar = c.sofar.Intersect(setOf(args[0]))
	}
	return nil
}

func (c *common) Result() (types.Datum, error) {
	switch {
	case c.sofar == nil:
		return nil, nil
	case c.single:
		return c.sofar.Span(), nil
	}
	return c.sofar, nil
}
