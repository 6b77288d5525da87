package tree

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
)

// Conjuncts takes an AND apart.
func Conjuncts(e Expr) []Expr {
	if e == nil {
		return nil
	}
	l, ok := e.(*Logic)
	if !ok || l.Or {
		return []Expr{e}
	}
	var out []Expr
	for _, a := range l.Args {
		out = append(out, Conjuncts(a)...)
	}
	return out
}

// And puts conjuncts together again.
func And(es []Expr) Expr {
	switch len(es) {
	case 0:
		return nil
	case 1:
		return es[0]
	default:
		return &Logic{Args: es}
	}
}

// Rels gives the relations of a FROM item.
func Rels(f FromItem) []int {
	if j, ok := f.(*Join); ok {
		return append(Rels(j.Left), Rels(j.Right)...)
	}
	return []int{f.(*RelItem).Rel}
}

// Volatile reports whether it matters how often an expression is evaluated: it calls a
// volatile function, or one of its queries locks rows.
func Volatile(e Expr) bool {
	found := false
	Walk(e, func(e Expr, _ int) {
		switch e := e.(type) {
		case *Call:
			found = found || e.Fn.Volatility == core.Volatile
		case *Nextval, *SequenceState:
			found = true
		}
	}, func(q *Query) { found = found || len(q.Locks) > 0 })
	return found
}

// Volatile is the function of that name for a query.
func (q *Query) Volatile() bool { return Volatile(&Subquery{Query: q}) }

// Reach tells how many levels up the farthest row is that an expression reads: 0 for a row of
// its own query, -1 for none.
func Reach(e Expr) int {
	reach := -1
	Walk(e, func(e Expr, depth int) {
		switch e := e.(type) {
		case *Column:
			reach = max(reach, e.Up-depth)
		case *WholeRow:
			reach = max(reach, e.Up-depth)
		case *AggRef:
			reach = max(reach, e.Up-depth)
		case *GroupingRef:
			reach = max(reach, e.Up-depth)
		case *GroupRef, *WindowRef, *SetRef:
			reach = max(reach, -depth)
		}
	}, nil)
	return reach
}

// Correlated reports whether a query reads a row of a query around it.
func (q *Query) Correlated() bool { return Reach(&Subquery{Query: q}) >= 0 }

// Has reports whether e has a part of type T outside its queries.
func Has[T Expr](e Expr) bool {
	return Any(e, func(e Expr) bool { _, ok := e.(T); return ok })
}

// Ungrouped gives an output of a grouped query with the grouping expressions written out.
func (q *Query) Ungrouped(e Expr) Expr {
	if !q.Grouped {
		return e
	}
	return Map(e, func(e Expr) Expr {
		if g, ok := e.(*GroupRef); ok {
			return q.Groups[g.Index]
		}
		return e
	})
}

// Rejects reports whether a condition cannot be true if the expressions for which null
// holds are NULL. False means that it isn't known.
func Rejects(cond Expr, null func(Expr) bool) bool {
	switch e := cond.(type) {
	case *Logic:
		if e.Or {
			return !slices.ContainsFunc(e.Args, func(a Expr) bool { return !Rejects(a, null) })
		}
		return slices.ContainsFunc(e.Args, func(a Expr) bool { return Rejects(a, null) })
	case *IsNull:
		return e.Not && becomesNull(e.Arg, null)
	case *Not:
		if test, ok := e.Arg.(*IsNull); ok && !test.Not {
			return becomesNull(test.Arg, null)
		}
	case *IsBool:
		return !e.Not && e.Want != nil && becomesNull(e.Arg, null)
	case *AnyAll:
		test, ok := e.Test.(*Call)
		return ok && test.Fn.Strict && !e.All && becomesNull(e.Arg, null)
	case *Subquery:
		test, ok := e.Test.(*Call)
		return ok && test.Fn.Strict && e.Kind == SubAny && !e.Not && becomesNull(e.Left[0], null)
	}
	return cond != nil && becomesNull(cond, null)
}

func becomesNull(e Expr, null func(Expr) bool) bool {
	if null(e) {
		return true
	}
	switch e := e.(type) {
	case *Call:
		return e.Fn.Strict && slices.ContainsFunc(e.Args, func(a Expr) bool { return becomesNull(a, null) })
	case *In:
		return becomesNull(e.Arg, null) && !slices.ContainsFunc(e.Tests, func(c *Call) bool { return !c.Fn.Strict })
	case *Cast:
		return becomesNull(e.Arg, null)
	case *Collate:
		return becomesNull(e.Arg, null)
	case *Not:
		return becomesNull(e.Arg, null)
	}
	return false
}
