package rewrite

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// copier copies expressions with their queries. change gets every part, the inner ones
// first, with the number of queries around it.
type copier struct {
	change func(e tree.Expr, depth int) tree.Expr
	ctes   map[*tree.CTE]*tree.CTE
}

func newCopier(change func(e tree.Expr, depth int) tree.Expr) *copier {
	return &copier{change: change, ctes: map[*tree.CTE]*tree.CTE{}}
}

// moving gives a copier that renumbers the references to the expression's own query (up 0)
// and to those around it.
func moving(move func(up, rel int) (int, int)) *copier {
	return newCopier(func(e tree.Expr, depth int) tree.Expr {
		to := func(up, rel int) (int, int) {
			if up < depth {
				return up, rel
			}
			up, rel = move(up-depth, rel)
			return up + depth, rel
		}
		switch e := e.(type) {
		case *tree.Column:
			out := *e
			out.Up, out.Rel = to(e.Up, e.Rel)
			return &out
		case *tree.WholeRow:
			out := *e
			out.Up, out.Rel = to(e.Up, e.Rel)
			return &out
		case *tree.GroupingRef:
			out := *e
			out.Up, _ = to(e.Up, 0)
			return &out
		case *tree.AggRef:
			out := *e
			out.Up, _ = to(e.Up, 0)
			return &out
		}
		return e
	})
}

// raise gives e as a query some levels further in sees it.
func raise(e tree.Expr, levels int) tree.Expr {
	if levels == 0 {
		return e
	}
	return moving(func(up, rel int) (int, int) { return up + levels, rel }).expr(e, 0)
}

// replacing gives a copier that puts expressions in the place of the columns of a relation
// that is up levels above.
func replacing(up, rel int, by []tree.Expr) *copier {
	return newCopier(func(e tree.Expr, depth int) tree.Expr {
		if c, ok := e.(*tree.Column); ok && c.Up == depth+up && c.Rel == rel {
			return raise(by[c.Attr], depth)
		}
		return e
	})
}

// Shift copies e for a query that is some levels further in, and adds rels to the numbers of the
// relations that e reads.
func Shift(e tree.Expr, levels, rels int) tree.Expr {
	return moving(func(up, rel int) (int, int) { return up + levels, rel + rels }).expr(e, 0)
}

// Substitute copies e, which reads one relation, with expressions in the place of its columns.
func Substitute(e tree.Expr, by []tree.Expr) tree.Expr {
	return newCopier(func(e tree.Expr, depth int) tree.Expr {
		if c, ok := e.(*tree.Column); ok && c.Up == depth {
			return Shift(by[c.Attr], depth, 0)
		}
		if w, ok := e.(*tree.WholeRow); ok && w.Up == depth {
			return Shift(&tree.Row{T: w.T, Fields: w.Fields, Items: by[:len(w.Fields)]}, depth, 0)
		}
		return e
	}).expr(e, 0)
}

// InVersion copies e so that it reads a version of the changed row, which is up levels above.
func InVersion(e tree.Expr, up int, version tree.RowVersion) tree.Expr {
	return newCopier(func(e tree.Expr, depth int) tree.Expr {
		if c, ok := e.(*tree.Column); ok && c.Up == depth+up {
			out := *c
			out.Version = version
			return &out
		}
		if w, ok := e.(*tree.WholeRow); ok && w.Up == depth+up {
			out := *w
			out.Version = version
			return &out
		}
		return e
	}).expr(e, 0)
}

func mapped[T any](list []T, f func(T) T) []T {
	out := slices.Clone(list)
	for i := range out {
		out[i] = f(out[i])
	}
	return out
}

// edited copies what the elements of a list point to, and lets edit change each copy.
func edited[T any](list []*T, edit func(*T)) []*T {
	return mapped(list, func(p *T) *T {
		out := *p
		edit(&out)
		return &out
	})
}

func (c *copier) expr(e tree.Expr, depth int) tree.Expr {
	return tree.Map(e, func(e tree.Expr) tree.Expr {
		if s, ok := e.(*tree.Subquery); ok {
			s.Query = c.query(s.Query, depth+1) // Map has made s
		}
		return c.change(e, depth)
	})
}

func (c *copier) exprs(es []tree.Expr, depth int) []tree.Expr {
	return mapped(es, func(e tree.Expr) tree.Expr { return c.expr(e, depth) })
}

// query copies a query. At depth 0 its CTEs are shared: they cannot read its relations.
func (c *copier) query(in *tree.Query, depth int) *tree.Query {
	if in == nil {
		return nil
	}
	q := *in
	if depth > 0 {
		q.CTEs = edited(in.CTEs, func(*tree.CTE) {})
		for i, cte := range q.CTEs {
			c.ctes[in.CTEs[i]] = cte
		}
		for _, cte := range q.CTEs {
			cte.Query = c.query(cte.Query, depth+1)
		}
	}
	q.Rels = edited(q.Rels, func(r *tree.Rel) { c.rel(r, depth) })
	q.From = mapped(q.From, func(f tree.FromItem) tree.FromItem { return c.from(f, depth) })
	q.Aggregates = edited(q.Aggregates, func(a *tree.Aggregate) { c.aggregate(a, depth) })
	q.Windows = edited(q.Windows, func(w *tree.Window) {
		w.Partition, w.Sort = c.exprs(w.Partition, depth), c.sorts(w.Sort, depth)
		w.Start, w.End = c.expr(w.Start, depth), c.expr(w.End, depth)
	})
	q.WindowCalls = edited(q.WindowCalls, func(w *tree.WindowCall) {
		if w.Args = c.exprs(w.Args, depth); w.Aggregate != nil {
			a := *w.Aggregate
			c.aggregate(&a, depth)
			w.Aggregate = &a
		}
	})
	q.SetCalls = edited(q.SetCalls, func(s *tree.Call) { s.Args = c.exprs(s.Args, depth) })
	q.Groups, q.Targets = c.exprs(q.Groups, depth), c.exprs(q.Targets, depth)
	q.Where, q.Having = c.expr(q.Where, depth), c.expr(q.Having, depth)
	q.Limit, q.Offset = c.expr(q.Limit, depth), c.expr(q.Offset, depth)
	return &q
}

func (c *copier) rel(r *tree.Rel, depth int) {
	r.Query, r.CTE = c.query(r.Query, depth+1), cmp.Or(c.ctes[r.CTE], r.CTE)
	if r.Set != nil {
		set := *r.Set
		set.Left, set.Right = c.query(set.Left, depth+1), c.query(set.Right, depth+1)
		r.Set = &set
	}
	r.Calls = edited(r.Calls, func(f *tree.FromCall) { f.Call = c.expr(f.Call, depth) })
	r.Values = mapped(r.Values, func(row []tree.Expr) []tree.Expr { return c.exprs(row, depth) })
}

func (c *copier) from(f tree.FromItem, depth int) tree.FromItem {
	if j, ok := f.(*tree.Join); ok {
		return &tree.Join{Kind: j.Kind, Left: c.from(j.Left, depth), Right: c.from(j.Right, depth), On: c.expr(j.On, depth)}
	}
	return f
}

func (c *copier) aggregate(a *tree.Aggregate, depth int) {
	a.Args, a.Direct = c.exprs(a.Args, depth), c.exprs(a.Direct, depth)
	a.Sort, a.Filter = c.sorts(a.Sort, depth), c.expr(a.Filter, depth)
}

func (c *copier) sorts(keys []tree.SortExpr, depth int) []tree.SortExpr {
	return mapped(keys, func(k tree.SortExpr) tree.SortExpr {
		k.Expr = c.expr(k.Expr, depth)
		return k
	})
}
