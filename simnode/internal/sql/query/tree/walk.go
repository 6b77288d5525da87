package tree

import "github.com/anywriter/anywriter/simnode/internal/value/types"

// Children gives the direct subexpressions of e, without those of its queries.
// The list must not be changed.
func Children(e Expr) []Expr {
	var out []Expr
	switch e := e.(type) { // the frequent ones, without the copies that MapChildren makes
	case *Call:
		return e.Args
	case *Logic:
		return e.Args
	case *In:
		out = append(make([]Expr, 0, 1+2*len(e.Tests)), e.Arg)
		for _, t := range e.Tests {
			out = append(out, t.Args...)
		}
		return out
	}
	MapChildren(e, func(c Expr) Expr {
		out = append(out, c)
		return c
	})
	return out
}

// Map gives e with every part replaced by what change makes of it, the inner ones first.
// Parts that change leaves alone are shared. Queries inside are left as they are.
func Map(e Expr, change func(Expr) Expr) Expr {
	if e == nil {
		return nil
	}
	return change(MapChildren(e, func(c Expr) Expr { return Map(c, change) }))
}

// MapAll gives a list with f applied to each; nil stays nil.
func MapAll(es []Expr, f func(Expr) Expr) []Expr {
	if es == nil {
		return nil
	}
	out := make([]Expr, len(es))
	for i, e := range es {
		out[i] = f(e)
	}
	return out
}

// MapOptional is f for an expression that may be absent.
func MapOptional(e Expr, f func(Expr) Expr) Expr {
	if e == nil {
		return nil
	}
	return f(e)
}

func mapCall(c *Call, f func(Expr) Expr) *Call {
	out := *c
	out.Args = MapAll(c.Args, f)
	return &out
}

// mapChildren gives e with f applied to its direct subexpressions.
func MapChildren(e Expr, f func(Expr) Expr) Expr {
	switch e := e.(type) {
	case *Call:
		return mapCall(e, f)
	case *Logic:
		return &Logic{Or: e.Or, Args: MapAll(e.Args, f)}
	case *Not:
		return &Not{Arg: f(e.Arg)}
	case *IsNull:
		return &IsNull{Arg: f(e.Arg), Not: e.Not, Row: e.Row}
	case *IsBool:
		return &IsBool{Arg: f(e.Arg), Want: e.Want, Not: e.Not}
	case *In:
		out := &In{Arg: f(e.Arg), Slot: e.Slot, Not: e.Not}
		for _, t := range e.Tests {
			out.Tests = append(out.Tests, mapCall(t, f))
		}
		return out
	case *Distinct:
		return &Distinct{Eq: mapCall(e.Eq, f), Not: e.Not}
	case *NullIf:
		return &NullIf{Arg: f(e.Arg), Eq: mapCall(e.Eq, f), Slot: e.Slot}
	case *Coalesce:
		return &Coalesce{T: e.T, Args: MapAll(e.Args, f)}
	case *Extreme:
		return &Extreme{T: e.T, Least: e.Least, Args: MapAll(e.Args, f)}
	case *Case:
		out := &Case{T: e.T, Arg: MapOptional(e.Arg, f), Slot: e.Slot}
		for _, w := range e.Whens {
			out.Whens = append(out.Whens, When{Cond: f(w.Cond), Result: f(w.Result)})
		}
		out.Else = MapOptional(e.Else, f)
		return out
	case *Cast:
		return &Cast{To: e.To, TypMod: e.TypMod, Arg: f(e.Arg), Explicit: e.Explicit, Keyword: e.Keyword}
	default:
		return mapCompound(e, f)
	}
}

func mapCompound(e Expr, f func(Expr) Expr) Expr {
	switch e := e.(type) {
	case *AnyAll:
		out := *e
		out.Arg, out.Array, out.Test = f(e.Arg), f(e.Array), f(e.Test)
		return &out
	case *Collate:
		return &Collate{Arg: f(e.Arg), Collation: e.Collation, Implicit: e.Implicit}
	case *Array:
		return &Array{T: e.T, Elem: e.Elem, Items: MapAll(e.Items, f), Nested: e.Nested}
	case *Row:
		return &Row{T: e.T, Fields: e.Fields, Items: MapAll(e.Items, f)}
	case *RowCompare:
		return &RowCompare{Op: e.Op, Equal: MapAll(e.Equal, f), Less: MapAll(e.Less, f)}
	case *Field:
		out := *e
		out.Arg = f(e.Arg)
		return &out
	case *Subscript:
		return &Subscript{T: e.T, Arg: f(e.Arg), Slice: e.Slice, Steps: mapBounds(e.Steps, f)}
	case *Store:
		out := *e
		out.Arg, out.Value, out.Steps = f(e.Arg), f(e.Value), mapBounds(e.Steps, f)
		return &out
	case *Subquery:
		out := *e
		out.Left, out.Test = MapAll(e.Left, f), MapOptional(e.Test, f)
		return &out
	default:
		return e
	}
}

// Any reports whether e or anything in it satisfies test. Queries inside count by their
// node only.
func Any(e Expr, test func(Expr) bool) bool {
	if e == nil {
		return false
	}
	if test(e) {
		return true
	}
	for _, c := range Children(e) {
		if Any(c, test) {
			return true
		}
	}
	return false
}

// raise gives e as an expression some levels further in sees it.
func Raise(e Expr, levels int) Expr {
	if levels == 0 {
		return e
	}
	return Map(e, func(e Expr) Expr {
		switch e := e.(type) {
		case *Column:
			out := *e
			out.Up += levels
			return &out
		case *WholeRow:
			out := *e
			out.Up += levels
			return &out
		default:
			return e
		}
	})
}

// typmodOf gives the type modifier that e's values are known to obey.
func TypmodOf(e Expr) int32 {
	switch e := e.(type) {
	case *Column:
		return e.TypMod
	case *Cast:
		return e.TypMod
	case *Call:
		if e.JSON != nil && e.JSON.Returning == e.T {
			return e.JSON.TypMod
		}
	case *Field:
		return e.TypMod
	case *Collate:
		return TypmodOf(e.Arg)
	case *NullIf:
		if _, ok := e.Eq.Args[0].(*Held); ok {
			return TypmodOf(e.Arg)
		}
		return TypmodOf(e.Eq.Args[0])
	case *Coalesce:
		return CommonTypMod(e.Args)
	case *Extreme:
		return CommonTypMod(e.Args)
	case *Case:
		var results []Expr
		for _, w := range e.Whens {
			results = append(results, w.Result)
		}
		return CommonTypMod(append(results, e.Else))
	case *Subquery:
		if e.Kind == SubScalar {
			return e.Query.Columns[0].TypMod
		}
	}
	return types.NoTypmod
}

// commonTypMod is the modifier that all of es have, NoTypmod if they differ.
func CommonTypMod(es []Expr) int32 {
	m := TypmodOf(es[0])
	for _, e := range es[1:] {
		if TypmodOf(e) != m || e.Type() != es[0].Type() {
			return types.NoTypmod
		}
	}
	return m
}
