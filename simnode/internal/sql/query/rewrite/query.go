package rewrite

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Query rewrites one level of a query. Its relations keep their numbers; new ones follow.
// Once stopped returns true, subqueries stay as they are.
func Query(in *tree.Query, stopped func() bool) *tree.Query {
	if in.Having != nil && len(in.Groups) > 0 && in.Sets == nil && len(in.From) > 0 {
		lifted := *in
		lifted.Where, lifted.Having = liftHaving(in)
		in = &lifted
	}
	if len(in.CTEs) == 0 && (len(in.Rels) == 0 || len(in.Rels) == 1 && in.Rels[0].Query == nil && in.Rels[0].CTE == nil) {
		return in
	}
	copied := *in
	q := &copied
	q.CTEs = slices.DeleteFunc(slices.Clone(q.CTEs), func(c *tree.CTE) bool { return inlined(c) || c.Uses == 0 && c.Command == nil })
	q.Rels = edited(q.Rels, func(r *tree.Rel) {
		if r.CTE != nil && inlined(r.CTE) {
			r.Query, r.CTE = r.CTE.Query, nil
		}
	})
	reduceJoins(q)
	if len(q.Targets) == 0 && len(q.Locks) == 0 {
		return q // that of a command, whose own expressions read its relations
	}
	for rel := range in.Rels {
		if merged := pullUp(q, rel, stopped); merged != nil {
			q = merged
			reduceJoins(q)
		}
	}
	lockInside(q)
	return q
}

// inlined reports whether the readers of a CTE run its query themselves, by the rule of
// section 7.8.3 of the PostgreSQL manual. A correlated one is always kept.
func inlined(c *tree.CTE) bool {
	wanted := c.Uses == 1
	if c.Materialized != nil {
		wanted = !*c.Materialized
	}
	return wanted && c.Query != nil && !c.Recursive && !c.Query.Volatile() && !c.Query.Correlated()
}

func both(a, b tree.Expr) tree.Expr { return tree.And(append(tree.Conjuncts(a), tree.Conjuncts(b)...)) }

func reduceJoins(q *tree.Query) {
	q.From = mapped(q.From, func(f tree.FromItem) tree.FromItem { return reduce(f, q.Where) })
}

// reduce stops outer joins from making rows without a partner that the condition above
// would drop. It also turns right joins into left ones.
func reduce(f tree.FromItem, above tree.Expr) tree.FromItem {
	in, ok := f.(*tree.Join)
	if !ok {
		return f
	}
	needed := func(side tree.FromItem) bool {
		rels := tree.Rels(side)
		return tree.Rejects(above, func(e tree.Expr) bool {
			c, ok := e.(*tree.Column)
			return ok && c.Up == 0 && slices.Contains(rels, c.Rel)
		})
	}
	j := *in
	keepsLeft := (j.Kind == ast.JoinLeft || j.Kind == ast.JoinFull) && !needed(j.Right)
	keepsRight := (j.Kind == ast.JoinRight || j.Kind == ast.JoinFull) && !needed(j.Left)
	switch all := both(above, j.On); {
	case keepsLeft && keepsRight:
		j.Left, j.Right = reduce(j.Left, nil), reduce(j.Right, nil)
	case keepsLeft:
		j.Kind, j.Left, j.Right = ast.JoinLeft, reduce(j.Left, above), reduce(j.Right, j.On)
	case keepsRight:
		j.Kind, j.Left, j.Right = ast.JoinLeft, reduce(j.Right, above), reduce(j.Left, j.On)
	default:
		j.Kind, j.Left, j.Right = ast.JoinInner, reduce(j.Left, all), reduce(j.Right, all)
	}
	return &j
}

// Needed gives the query of a subquery, with LIMIT 1 if it is that of a simple EXISTS.
func Needed(e *tree.Subquery) *tree.Query {
	if e.Kind != tree.SubExists || !simple(e.Query) {
		return e.Query
	}
	q := *e.Query
	q.Limit = &tree.Const{T: types.Int8, Value: int64(1)}
	return &q
}
