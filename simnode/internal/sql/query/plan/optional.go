package plan

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// shortcuts gives the paths that are better than the usual one for some values of the parameters.
func (t *table) shortcuts(conjuncts []tree.Expr, conds []condition, usual candidate, g goal) (out []Shortcut) {
	if usual.Sorted == 0 {
		g.order = nil
	}
	out = t.partialShortcuts(conjuncts, conds, usual, g)
	for _, e := range conjuncts {
		for _, r := range t.reductions(e) {
			own := t.conditions(r.to)
			if own == nil {
				continue
			}
			if c := t.choose(slices.Concat(own, conds), g); c.Cost < usual.Cost && c.Sorted >= usual.Sorted {
				out = append(out, Shortcut{r.unless, c.Path, c.Cost})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Shortcut) int { return cmp.Compare(a.cost, b.cost) })
	return out
}

// reduction is a simpler form of an expression. It applies unless a test that reads no row is true.
type reduction struct{ to, unless tree.Expr }

// reductions finds the optional filters in a conjunct: id = $1 in $1 IS NULL OR id = $1, in
// id = coalesce($1, id), and in the same with CASE.
func (t *table) reductions(e tree.Expr) (out []reduction) {
	switch e := e.(type) {
	case *tree.Logic:
		rest := slices.DeleteFunc(slices.Clone(e.Args), t.fixed)
		if len(rest) > 0 && len(rest) < len(e.Args) {
			unless := slices.DeleteFunc(slices.Clone(e.Args), func(e tree.Expr) bool { return !t.fixed(e) })
			out = append(out, reduction{anyOf(rest), anyOf(unless)})
		}
	case *tree.Call:
		for i, arg := range e.Args {
			for _, r := range t.branches(arg) {
				call := *e
				call.Args = slices.Clone(e.Args)
				// A branch that is not taken can decide the collation.
				if call.Args[i] = r.to; tree.ByBytes(&call) == tree.ByBytes(e) {
					out = append(out, reduction{&call, r.unless})
				}
			}
		}
	case *tree.AnyAll:
		for _, r := range t.branches(e.Array) {
			test := *e
			test.Array = r.to
			out = append(out, reduction{&test, r.unless})
		}
	default:
		return t.branches(e)
	}
	return out
}

// branches gives the branches of COALESCE or CASE that are chosen before the row is read.
func (t *table) branches(e tree.Expr) (out []reduction) {
	switch e := e.(type) {
	case *tree.Cast:
		for _, r := range t.branches(e.Arg) {
			cast := *e
			cast.Arg = r.to
			out = append(out, reduction{&cast, r.unless})
		}
	case *tree.Coalesce:
		if t.fixed(e.Args[0]) {
			out = append(out, reduction{e.Args[0], &tree.IsNull{Arg: e.Args[0]}})
		}
	case *tree.Case:
		const most = 16 // each branch repeats the tests before it
		var earlier []tree.Expr
		for i, w := range e.Whens {
			if i == most || !t.fixed(w.Cond) {
				return out
			}
			missed := &tree.IsBool{Arg: w.Cond, Want: true, Not: true}
			out = append(out, reduction{w.Result, anyOf(append(slices.Clip(earlier), missed))})
			earlier = append(earlier, w.Cond)
		}
		if e.Else != nil {
			out = append(out, reduction{e.Else, anyOf(earlier)})
		}
	}
	return out
}

func anyOf(es []tree.Expr) tree.Expr { return &tree.Logic{Or: true, Args: es} }
