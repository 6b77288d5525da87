package plan

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// cheapQuery is a cost in rows below which running a subquery takes less than planning it again.
const cheapQuery = 200

// probing returns q with EXISTS in the place of each x IN (query) in WHERE that so few rows reach
// that a search for each is cheaper than reading the whole query.
func (pl *Planner) probing(q *tree.Query) *tree.Query {
	if q.Where == nil || !tree.Has[*tree.Subquery](q.Where) || pl.Varies(q) {
		return q // a query that runs many times reads the rows for IN only once
	}
	conjuncts := slices.Clone(tree.Conjuncts(q.Where))
	for i, e := range conjuncts {
		in, ok := e.(*tree.Subquery)
		if !ok {
			continue
		}
		exists := rewrite.Probe(in)
		if exists == nil || pl.plan(in.Query).Cost < cheapQuery {
			continue
		}
		changed := *q
		changed.Where = tree.And(slices.Concat(conjuncts[:i], conjuncts[i+1:]))
		if i < q.Guards {
			changed.Guards--
		}
		rest := &search{Planner: pl, q: &changed}
		runs := rest.join(q.From, rest.where(), 0, allRows()).Estimate().Cost
		if runs*pl.plan(pl.Needed(exists)).Cost < pl.plan(in.Query).Cost {
			conjuncts[i] = exists
			changed.Where, changed.Guards, q = tree.And(slices.Clone(conjuncts)), q.Guards, &changed
		}
	}
	return q
}
