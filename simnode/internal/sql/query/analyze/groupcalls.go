package analyze

import (
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// addAggregate returns the position of an aggregate among those of a query. It adds the aggregate
// unless an equal one is there, so that ORDER BY and HAVING share the select list's.
func addAggregate(q *tree.Query, g *tree.Aggregate) int {
	i := slices.IndexFunc(q.Aggregates, func(have *tree.Aggregate) bool {
		return have.Name == g.Name && have.OID == g.OID && have.JSON == g.JSON && have.Distinct == g.Distinct && sameValue(have.Filter, g.Filter) &&
			slices.EqualFunc(have.Args, g.Args, sameValue) && slices.EqualFunc(have.Direct, g.Direct, sameValue) &&
			slices.EqualFunc(have.Sort, g.Sort, func(a, b tree.SortExpr) bool {
				return a.Desc == b.Desc && a.NullsFirst == b.NullsFirst && sameValue(a.Expr, b.Expr)
			})
	})
	if i >= 0 && g.OID == 0 {
		return i
	}
	q.Aggregates = append(q.Aggregates, g)
	return len(q.Aggregates) - 1
}

func sameValue(a, b tree.Expr) bool {
	return tree.Same(a, b) && !tree.Any(a, func(e tree.Expr) bool {
		c, ok := e.(*tree.Call)
		return ok && c.Fn.Volatility == core.Volatile
	})
}

// readsSet reports whether one of the expressions reads set call i, or with -1 any.
func readsSet(list []tree.Expr, i int) bool {
	return slices.ContainsFunc(list, func(x tree.Expr) bool {
		return tree.Any(x, func(e tree.Expr) bool { ref, ok := e.(*tree.SetRef); return ok && (i < 0 || ref.Index == i) })
	})
}

// liftSets moves those set-returning calls into FROM that multiply the rows before a later step:
// the arguments of other such calls, and what the query groups by.
func liftSets(q *tree.Query) error {
	for slices.ContainsFunc(q.SetCalls, func(c *tree.Call) bool { return readsSet(c.Args, -1) }) {
		if q.Grouped || q.WindowCalls != nil || q.DistinctOn != nil {
			return sqlerr.Unsupported("a set-returning function in another, with groups or windows")
		}
		lift(q, func(i int) bool { return !readsSet(q.SetCalls[i].Args, -1) })
	}
	if readsSet(q.Groups, -1) {
		lift(q, func(i int) bool { return readsSet(q.Groups, i) })
	}
	return nil
}

// lift makes a lateral relation of the chosen set calls.
func lift(q *tree.Query, chosen func(i int) bool) {
	r := &tree.Rel{Name: "*SETS*", Lateral: true}
	values := make([]tree.Expr, len(q.SetCalls))
	replace := func(x tree.Expr) tree.Expr {
		return tree.Map(x, func(e tree.Expr) tree.Expr {
			if ref, ok := e.(*tree.SetRef); ok {
				return values[ref.Index]
			}
			return e
		})
	}
	var kept []*tree.Call
	for i, c := range q.SetCalls { // an argument comes before its call
		if !chosen(i) {
			values[i] = &tree.SetRef{T: c.T, Index: len(kept), Fields: c.Fields}
			kept = append(kept, replace(c).(*tree.Call))
			continue
		}
		values[i] = &tree.Column{T: c.T, TypMod: types.NoTypmod, Rel: len(q.Rels), Attr: len(r.Calls)}
		r.Calls = append(r.Calls, &tree.FromCall{Call: c, Width: 1})
		r.Columns = append(r.Columns, tree.OutputColumn{Name: c.Fn.Name + strconv.Itoa(i), Type: c.T, TypMod: types.NoTypmod})
	}
	q.Groups, q.Targets, q.SetCalls = tree.MapAll(q.Groups, replace), tree.MapAll(q.Targets, replace), kept
	q.From = append(q.From, &tree.RelItem{Rel: len(q.Rels)})
	q.Rels = append(q.Rels, r)
}
