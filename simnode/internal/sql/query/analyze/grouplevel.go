package analyze

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// noLevel is further out than every query.
const noLevel = math.MaxInt

// levels are the innermost queries whose columns and aggregates some expressions read. 0 is the
// query of the expressions themselves.
type levels struct{ column, aggregate int }

func levelsOf(es ...tree.Expr) levels {
	out := levels{noLevel, noLevel}
	visit := func(e tree.Expr, depth int) {
		note := func(level *int, up int) {
			if up >= depth {
				*level = min(*level, up-depth)
			}
		}
		switch e := e.(type) {
		case *tree.Column:
			note(&out.column, e.Up)
		case *tree.WholeRow:
			note(&out.column, e.Up)
		case *tree.AggRef:
			note(&out.aggregate, e.Up)
		case *tree.GroupingRef:
			note(&out.aggregate, e.Up)
		}
	}
	for _, e := range es {
		tree.Walk(e, visit, nil)
	}
	return out
}

// aggregated returns the parts of an aggregate that are computed for each row.
func aggregated(g *tree.Aggregate) []tree.Expr {
	parts := append(slices.Clone(g.Args), g.Filter)
	for _, k := range g.Sort {
		parts = append(parts, k.Expr)
	}
	return parts
}

// aggregateLevel finds the query that an aggregate belongs to: the innermost one that it reads
// from, or else its own.
func aggregateLevel(g *tree.Aggregate) (int, error) {
	each, direct := levelsOf(aggregated(g)...), levelsOf(g.Direct...)
	level := min(each.column, each.aggregate)
	if level == noLevel {
		level = 0
	}
	switch {
	case direct.column < level:
		return 0, sqlerr.New("42803", "outer-level aggregate cannot contain a lower-level variable in its direct arguments")
	case each.aggregate == level || direct.aggregate <= level:
		return 0, sqlerr.New("42803", "aggregate function calls cannot be nested")
	}
	return level, nil
}

// readsCTE reports whether a subquery in an aggregate reads a WITH query of q.
func readsCTE(g *tree.Aggregate, q *tree.Query) (found bool) {
	if q == nil {
		return false
	}
	for _, e := range append(aggregated(g), g.Direct...) {
		tree.Walk(e, nil, func(inner *tree.Query) {
			found = found || slices.ContainsFunc(inner.Rels, func(r *tree.Rel) bool { return slices.Contains(q.CTEs, r.CTE) })
		})
	}
	return found
}
