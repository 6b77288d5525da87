package rewrite

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// PushLimit lets each side of a UNION ALL give only its first rows in the order of q, if q does
// nothing but sort and limit that relation. Otherwise it returns r. All conditions of q must
// have been pushed into r.
func PushLimit(q *tree.Query, r *tree.Rel) *tree.Rel {
	if r.Set == nil || r.Set.Kind != ast.SetUnion || !r.Set.All || len(q.Sort) == 0 || q.Ties {
		return r
	}
	unsorted, limit := *q, rowsNeeded(q)
	unsorted.Sort, unsorted.Limit, unsorted.Offset = nil, nil, nil
	if _, single := q.From[0].(*tree.RelItem); !single || len(q.From) > 1 || !simple(&unsorted) || limit == nil {
		return r
	}
	first := func(side *tree.Query) *tree.Query {
		if !simple(side) || side.Volatile() {
			return side
		}
		out := *side
		out.Sort, out.Limit = slices.Clone(q.Sort), limit
		for i, k := range q.Sort {
			c, ok := q.Targets[k.Target].(*tree.Column)
			if !ok || c.Up > 0 || !standsFor(side.Targets[c.Attr], c) {
				return side
			}
			out.Sort[i].Target = c.Attr
		}
		return &out
	}
	out, set := *r, *r.Set
	set.Left, set.Right, out.Set = first(set.Left), first(set.Right), &set
	return &out
}

// rowsNeeded gives LIMIT plus OFFSET if they are small literals, or LIMIT alone is a
// parameter; otherwise nil.
func rowsNeeded(q *tree.Query) tree.Expr {
	uncast := func(e tree.Expr) tree.Expr {
		if c, ok := e.(*tree.Cast); ok {
			return c.Arg
		}
		return e
	}
	if _, ok := uncast(q.Limit).(*tree.Param); ok && q.Offset == nil {
		return q.Limit
	}
	count := func(e tree.Expr) int64 {
		if c, ok := uncast(e).(*tree.Const); ok {
			if n, ok := c.Value.(int32); ok {
				return int64(n)
			} else if n, ok := c.Value.(int64); ok && n <= math.MaxInt32 {
				return n
			}
		}
		return -1
	}
	limit, offset := count(q.Limit), count(q.Offset)
	if limit < 0 || offset < 0 && q.Offset != nil {
		return nil
	}
	return &tree.Const{T: types.Int8, Value: limit + max(offset, 0)}
}

// LimitNumbered ends a subquery early if a condition on it bounds row_number, rank or dense_rank of
// its only window, which has no partitions. Otherwise it returns r. r is relation number rel of the
// condition's query, which must still check the condition.
func LimitNumbered(r *tree.Rel, rel int, cond tree.Expr) *tree.Rel {
	q := r.Query
	c, ok := cond.(*tree.Call)
	if !ok || len(c.Args) != 2 || q == nil || len(q.Windows) != 1 || len(q.Windows[0].Partition) > 0 {
		return r
	}
	if q.Limit != nil || q.Offset != nil || len(q.Sort) > 0 || q.Distinct || len(q.SetCalls) > 0 || q.Volatile() {
		return r
	}
	for side, below := range [...]string{"<", ">"} {
		column, ok := c.Args[side].(*tree.Column)
		if !ok || column.Up > 0 || column.Rel != rel || c.Op != "=" && c.Op != below && c.Op != below+"=" {
			continue
		}
		number, ok := q.Targets[column.Attr].(*tree.WindowRef)
		if n := c.Args[1-side]; ok && fixedInteger(n) {
			return bounded(r, number.Index, n)
		}
	}
	return r
}

// bounded ends the query of r where its window call number i exceeds n. It returns r if the values
// of the call can fall.
func bounded(r *tree.Rel, i int, n tree.Expr) *tree.Rel {
	out, q, call := *r, *r.Query, *r.Query.WindowCalls[i]
	// GREATEST makes 0 of NULL and of a negative number.
	most := &tree.Extreme{T: types.Int8, Args: []tree.Expr{
		&tree.Cast{To: types.Int8, TypMod: types.NoTypmod, Arg: n}, &tree.Const{T: types.Int8, Value: int64(0)},
	}}
	switch call.Name {
	case "row_number":
		q.Limit = most
	case "rank", "dense_rank":
		call.Most, q.WindowCalls = most, slices.Clone(q.WindowCalls)
		q.WindowCalls[i] = &call
	default:
		return r
	}
	out.Query = &q
	return &out
}

// fixedInteger reports whether e is an integer that has one value in the whole statement.
func fixedInteger(e tree.Expr) bool {
	return slices.Contains([]types.OID{types.Int2, types.Int4, types.Int8}, e.Type()) &&
		tree.Reach(e) < 0 && !tree.Volatile(e) && !tree.Has[*tree.Subquery](e)
}
