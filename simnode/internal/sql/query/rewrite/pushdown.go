package rewrite

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// PushDown gives a subquery or a set operation that checks a condition on its result itself,
// nil if it can't. r is relation number rel of the condition's query. The result is lateral
// if the condition reads other relations.
//
// As in PostgreSQL, a volatile condition moves too. Below a sort it then runs for all rows, whatever the LIMIT above.
func PushDown(r *tree.Rel, rel int, cond tree.Expr) *tree.Rel {
	if r.Query == nil && (r.Set == nil || r.Set.Kind == ast.SetExcept) {
		return nil
	}
	columns, ok := columnsRead(cond, 0, rel)
	switch {
	case !ok:
		return nil
	case tree.Volatile(cond):
		if barrier(r) || tree.Has[*tree.Subquery](cond) {
			return nil
		}
	case len(columns) == 0, (barrier(r) || slices.ContainsFunc(columns, hasVariants)) && !Compares(cond, rel):
		return nil
	}
	out := *r
	if r.Query != nil {
		if out.Query = filtered(r.Query, rel, cond, columns); out.Query == nil {
			return nil
		}
		return &out
	}
	set := *r.Set
	set.Left, set.Right = filtered(set.Left, rel, cond, columns), filtered(set.Right, rel, cond, columns)
	if out.Set = &set; set.Left == nil || set.Right == nil {
		return nil
	}
	return &out
}

// hasVariants reports whether a condition might tell equal values of a column apart, as
// 1.0 and 1.00. It would then split groups.
func hasVariants(c *tree.Column) bool {
	switch c.T {
	case types.Int2, types.Int4, types.Int8, types.Text, types.Varchar, types.Name, types.OidOID, types.Bool,
		types.UUID, types.Bytea, types.DateOID, types.TimestampOID, types.Timestamptz:
		return c.Collation.Nondeterministic()
	}
	return true
}

// Compares reports whether a condition does nothing with a relation but compare its columns.
func Compares(cond tree.Expr, rel int) bool {
	c, ok := cond.(*tree.Call)
	if !ok || !slices.Contains([]string{"=", "<", "<=", ">", ">="}, c.Op) {
		return false
	}
	return !slices.ContainsFunc(c.Args, func(e tree.Expr) bool {
		_, plain := e.(*tree.Column)
		columns, _ := columnsRead(e, 0, rel)
		return !plain && len(columns) > 0
	})
}

// filtered gives q with a condition on its outputs, nil if it can't. As in PostgreSQL, the rows
// that the condition drops are not locked, and the volatile functions of q don't see them.
func filtered(q *tree.Query, rel int, cond tree.Expr, columns []*tree.Column) *tree.Query {
	if q.Limit != nil || q.Offset != nil || q.Sets != nil || (q.Grouped || q.Having != nil) && len(q.Groups) == 0 {
		return nil
	}
	if swells(q, columns) {
		return nil
	}
	if tree.Volatile(cond) {
		return filteredLast(q, rel, cond, columns)
	}
	by := make([]tree.Expr, len(q.Targets))
	for _, c := range columns {
		if by[c.Attr] = q.Ungrouped(q.Targets[c.Attr]); !decidesEarly(q, c.Attr) || !standsFor(by[c.Attr], c) {
			return nil
		}
	}
	out := *q
	out.Where, out.Having = liftHaving(q)
	// A lateral subquery never reads its own row, so the raised columns of rel are all cond's.
	out.Where = both(out.Where, replacing(1, rel, by).expr(raise(cond, 1), 0))
	return &out
}

// filteredLast is filtered for a volatile condition, which must run once for each row that q returns.
func filteredLast(q *tree.Query, rel int, cond tree.Expr, columns []*tree.Column) *tree.Query {
	if q.Distinct || len(q.WindowCalls)+len(q.SetCalls) > 0 {
		return nil
	}
	for _, c := range columns {
		if output := q.Targets[c.Attr]; tree.Volatile(output) || !standsFor(output, c) {
			return nil
		}
	}
	out, moved := *q, replacing(1, rel, q.Targets).expr(raise(cond, 1), 0)
	if q.Grouped || q.Having != nil {
		out.Having = both(q.Having, moved)
	} else {
		out.Where = both(q.Where, moved)
	}
	return &out
}

// liftHaving gives WHERE and HAVING of a query with the conditions on groups alone moved into
// WHERE, as PostgreSQL does. They then still guard a condition from outside, such as a division.
func liftHaving(q *tree.Query) (where, having tree.Expr) {
	where = q.Where
	for _, cond := range tree.Conjuncts(q.Having) {
		if early := q.Ungrouped(cond); tree.Any(early, late) || tree.Volatile(early) {
			having = both(having, cond)
		} else {
			where = both(where, early)
		}
	}
	return where, having
}

// late reports whether an expression may have no value yet in WHERE.
func late(e tree.Expr) bool {
	switch e.(type) {
	case *tree.AggRef, *tree.GroupingRef, *tree.WindowRef, *tree.SetRef, *tree.Subquery:
		return true
	}
	return false
}

// decidesEarly reports whether an output is known in WHERE, and rows that differ in it have
// no effect on each other.
func decidesEarly(q *tree.Query, target int) bool {
	e := q.Targets[target]
	if tree.Any(e, late) || tree.Volatile(q.Ungrouped(e)) {
		return false
	}
	if q.Grouped && slices.ContainsFunc(q.Groups, tree.Has[*tree.SetRef]) {
		return false
	}
	if _, whole := e.(*tree.GroupRef); !whole && tree.Has[*tree.GroupRef](e) {
		return false // it might tell the rows of a group apart
	}
	for _, w := range q.Windows {
		if !slices.ContainsFunc(w.Partition, func(p tree.Expr) bool { return tree.Same(p, e) }) {
			return false
		}
	}
	return q.DistinctOn == nil || slices.Contains(q.DistinctOn, target)
}

// Candidates turns EXISTS (… WHERE inner = outer …) into outer IN (SELECT inner …), which is
// true at least where EXISTS is. Only Left and Query of the result are set. It is nil if there
// is no such equality.
func Candidates(exists *tree.Subquery) *tree.Subquery {
	if !simple(exists.Query) || exists.Query.Volatile() {
		return nil
	}
	q := *exists.Query
	q.Targets, q.Columns, q.Where = nil, nil, nil
	out := &tree.Subquery{Kind: tree.SubRow, Query: &q}
	for _, cond := range tree.Conjuncts(exists.Query.Where) {
		if tree.Reach(cond) <= 0 {
			q.Where = both(q.Where, cond)
			continue
		}
		c, ok := cond.(*tree.Call)
		if !ok || c.Op != "=" || len(c.Args) != 2 {
			continue
		}
		for i, arg := range c.Args {
			outer, inner := plainColumn(arg), plainColumn(c.Args[1-i])
			if outer != nil && inner != nil && outer.Up == 1 && inner.Up == 0 {
				out.Left = append(out.Left, raise(outer, -1))
				q.Targets, q.Columns = append(q.Targets, inner), append(q.Columns, tree.OutputColumn{Type: inner.T})
			}
		}
	}
	if out.Left == nil {
		return nil
	}
	return out
}

// Probe turns outer IN (SELECT inner …) into EXISTS (… AND outer = inner), which is false where
// IN is NULL. It returns nil unless both sides are columns and the query is simple.
func Probe(in *tree.Subquery) *tree.Subquery {
	q := *in.Query
	if in.Kind != tree.SubAny || !in.Equal || in.Not || !simple(&q) || len(q.CTEs) > 0 || q.Volatile() {
		return nil
	}
	held := map[int]tree.Expr{}
	for i, left := range in.Left {
		if plainColumn(left) == nil || plainColumn(q.Targets[i]) == nil {
			return nil
		}
		held[in.LeftSlots[i]], held[in.RowSlots[i]] = raise(left, 1), q.Targets[i]
	}
	q.Where = both(q.Where, tree.Map(in.Test, func(e tree.Expr) tree.Expr {
		if h, ok := e.(*tree.Held); ok && held[h.Slot] != nil {
			return held[h.Slot]
		}
		return e
	}))
	return &tree.Subquery{Kind: tree.SubExists, T: types.Bool, Query: &q}
}

// plainColumn gives the column that e is, also a varchar as text; otherwise nil.
func plainColumn(e tree.Expr) *tree.Column {
	if c, ok := e.(*tree.Cast); ok && c.To == types.Text && c.Arg.Type() == types.Varchar {
		e = c.Arg
	}
	c, _ := e.(*tree.Column)
	return c
}
