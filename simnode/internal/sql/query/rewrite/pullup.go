package rewrite

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// maxMerged bounds the relations of a query that has taken in its subqueries: the search for
// a join order grows with their third power. information_schema.columns alone has twelve, and tools
// join it with as many catalogs.
const maxMerged = 25

// pullUp gives q with the relations of a subquery in the subquery's place, nil if that could
// change the result.
func pullUp(q *tree.Query, rel int, stopped func() bool) *tree.Query {
	r := q.Rels[rel]
	if r.Query == nil || stopped() || barrier(r) || !simple(r.Query) || r.Query.Correlated() || r.Query.Volatile() {
		return nil
	}
	sub, first := Query(r.Query, stopped), len(q.Rels)
	if len(sub.CTEs) > 0 || first+len(sub.Rels) > maxMerged {
		return nil
	}
	columns, ok := columnsRead(&tree.Subquery{Query: q}, 1, rel)
	kind := nullableBy(q.From, rel)
	if !ok || kind == ast.JoinFull || swells(sub, columns) {
		return nil
	}
	for _, c := range columns {
		// Only a column is sure to be NULL where an outer join finds no partner, or a
		// grouping set lacks it.
		_, plain := sub.Targets[c.Attr].(*tree.Column)
		if !standsFor(sub.Targets[c.Attr], c) || (kind == ast.JoinLeft || q.Sets != nil) && !plain {
			return nil
		}
	}
	sub = moving(func(up, rel int) (int, int) { return up, rel + first }).query(sub, 0)
	if sub.Rels[0].Set != nil {
		sub.Rels[0].Name = r.Name // for EXPLAIN: it has none of its own
	}
	item := renumbered(sub.From[0], first)
	for _, f := range sub.From[1:] {
		item = &tree.Join{Kind: ast.JoinInner, Left: item, Right: renumbered(f, first)}
	}
	out := replacing(0, rel, sub.Targets).query(q, 0)
	out.Rels[rel].Query = nil
	out.Rels = append(out.Rels, sub.Rels...)
	for i := range out.From {
		out.Where = both(graft(&out.From[i], rel, item, sub.Where), out.Where)
	}
	out.Locks = mapped(out.Locks, func(l tree.Lock) tree.Lock {
		if slices.Contains(l.Rels, rel) {
			l.Rels = slices.Concat(l.Rels, tree.Rels(item))
		}
		return l
	})
	return out
}

// simple reports whether a query only joins, filters and computes columns.
func simple(q *tree.Query) bool {
	return len(q.From) > 0 && !q.Grouped && q.Having == nil && !q.Distinct && q.Limit == nil && q.Offset == nil &&
		len(q.WindowCalls)+len(q.SetCalls)+len(q.Sort) == 0
}

// swells reports whether writing out the outputs of q for some references would repeat much.
// Expressions could otherwise double with each level of subqueries.
func swells(q *tree.Query, columns []*tree.Column) bool {
	const most = 200 // repeated parts
	seen, parts := map[int]bool{}, 0
	for _, c := range columns {
		if seen[c.Attr] {
			parts-- // the reference goes
			tree.Walk(q.Ungrouped(q.Targets[c.Attr]), func(tree.Expr, int) { parts++ }, nil)
		}
		seen[c.Attr] = true
	}
	return parts > most
}

// barrier reports whether a relation is a view whose hidden rows no function may see.
func barrier(r *tree.Rel) bool {
	return r.View != nil && r.View.View != nil && catalog.IsOn(r.View.With, "security_barrier")
}

// standsFor reports whether an output of a subquery is compared as the column that reads it.
func standsFor(e tree.Expr, c *tree.Column) bool {
	return e.Type() == c.T && tree.OrderType(e) == tree.OrderType(c)
}

// columnsRead gives the references in e to a relation of the query at some depth. ok is
// false if e reads the whole row or a system column.
func columnsRead(e tree.Expr, at, rel int) (columns []*tree.Column, ok bool) {
	ok = true
	tree.Walk(e, func(e tree.Expr, depth int) {
		switch e := e.(type) {
		case *tree.Column:
			if depth-e.Up == at && e.Rel == rel {
				columns, ok = append(columns, e), ok && e.Attr >= 0
			}
		case *tree.WholeRow:
			ok = ok && (depth-e.Up != at || e.Rel != rel)
		}
	}, nil)
	return columns, ok
}

// nullableBy gives the widest kind of join that may leave a relation without a row, and
// JoinInner for none.
func nullableBy(from []tree.FromItem, rel int) ast.JoinKind {
	for _, f := range from {
		j, ok := f.(*tree.Join)
		if !ok || !slices.Contains(tree.Rels(j), rel) {
			continue
		}
		below := nullableBy([]tree.FromItem{j.Left, j.Right}, rel)
		if j.Kind == ast.JoinFull || below == ast.JoinInner && slices.Contains(tree.Rels(j.Right), rel) {
			return j.Kind
		}
		return below
	}
	return ast.JoinInner
}

func renumbered(f tree.FromItem, by int) tree.FromItem {
	if j, ok := f.(*tree.Join); ok {
		return &tree.Join{Kind: j.Kind, Left: renumbered(j.Left, by), Right: renumbered(j.Right, by), On: j.On}
	}
	return &tree.RelItem{Rel: f.(*tree.RelItem).Rel + by}
}

// graft puts item in the place of a relation, and its condition into the nearest join that
// filters it. If there is no such join, graft returns the condition.
func graft(f *tree.FromItem, rel int, item tree.FromItem, where tree.Expr) tree.Expr {
	j, ok := (*f).(*tree.Join)
	if !ok {
		if (*f).(*tree.RelItem).Rel != rel {
			return nil
		}
		*f = item
		return where
	}
	left := graft(&j.Left, rel, item, where)
	j.On = both(graft(&j.Right, rel, item, where), j.On)
	if j.Kind != ast.JoinInner {
		return left
	}
	j.On = both(left, j.On)
	return nil
}
