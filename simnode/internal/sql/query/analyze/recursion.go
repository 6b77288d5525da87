package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// inOrder puts each query of WITH RECURSIVE after those that it reads.
func inOrder(w *ast.With) ([]*ast.CTE, error) {
	if !w.Recursive {
		return w.CTEs, nil
	}
	var out []*ast.CTE
	for left := slices.Clone(w.CTEs); len(left) > 0; {
		i := slices.IndexFunc(left, func(c *ast.CTE) bool {
			return !slices.ContainsFunc(left, func(other *ast.CTE) bool { return other.Name != c.Name && mentions(c.Query, other.Name) })
		})
		if i < 0 {
			return nil, sqlerr.New("0A000", "mutual recursion between WITH items is not implemented").At(left[0].Position())
		}
		out = append(out, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return out, nil
}

// checkRecursion checks that a query which reads itself does so once, and where more rows in can
// only mean more rows out. Otherwise the recursion need not end.
func checkRecursion(n *ast.CTE) error {
	q, ok := n.Query.(*ast.Select)
	switch {
	case !ok:
		return sqlerr.New("42P19", "recursive query \"%s\" must not contain data-modifying statements", n.Name).At(n.Position())
	case q.Set == nil || q.Set.Kind != ast.SetUnion:
		return sqlerr.New("42P19", "recursive query \"%s\" does not have the form non-recursive-term UNION [ALL] recursive-term", n.Name).At(n.Position())
	}
	for _, clause := range []struct {
		name  string
		given bool
	}{{"ORDER BY", q.OrderBy != nil}, {"OFFSET", q.Offset != nil}, {"LIMIT", q.Limit != nil}, {"FOR UPDATE/SHARE", q.Locks != nil}} {
		if clause.given {
			return sqlerr.New("0A000", "%s in a recursive query is not implemented", clause.name).At(n.Position())
		}
	}
	r := &references{name: n.Name}
	r.with(q.With, inSubquery)
	r.query(q.Set.Left, "within its non-recursive term")
	r.query(q.Set.Right, "")
	for i, ref := range r.found {
		if ref.within != "" || i > 0 {
			return sqlerr.New("42P19", "recursive reference to query \"%s\" must not appear %s", n.Name, cmp.Or(ref.within, "more than once")).At(ref.position)
		}
	}
	return nil
}

// aggregatesOver reports whether q, or a query in it, has aggregates and reads c in its FROM.
func aggregatesOver(q *tree.Query, c *tree.CTE) (found bool) {
	tree.Walk(&tree.Subquery{Query: q}, nil, func(q *tree.Query) {
		found = found || len(q.Aggregates) > 0 && slices.ContainsFunc(q.Rels, func(r *tree.Rel) bool { return r.CTE == c })
	})
	return found
}

// mentions reports whether a statement reads the WITH query of that name around it.
func mentions(n ast.Node, name string) bool {
	r := &references{name: name}
	r.statement(n, "")
	return r.found != nil
}

const inSubquery = "within a subquery"

// references finds the places that read a WITH query. Its methods take the construct around the
// place that forbids a recursive reference, "" if there is none.
type references struct {
	name  string
	found []reference
}

type reference struct {
	position int32
	within   string
}

// with searches an inner WITH, and reports whether that hides the name from its statement.
func (r *references) with(w *ast.With, within string) (hides bool) {
	if w == nil {
		return false
	}
	if w.Recursive && slices.ContainsFunc(w.CTEs, func(c *ast.CTE) bool { return c.Name == r.name }) {
		return true
	}
	for _, c := range w.CTEs {
		if r.statement(c.Query, within); c.Name == r.name {
			return true
		}
	}
	return false
}

// statement searches a query, or a command as if it were one.
func (r *references) statement(n ast.Node, within string) {
	switch n := n.(type) {
	case *ast.Select:
		r.query(n, within)
	case *ast.Insert:
		r.query(&ast.Select{With: n.With, From: []ast.FromItem{&ast.FromQuery{Query: n.Source}}, Targets: n.Returning}, within)
	case *ast.Update:
		targets := slices.Clone(n.Returning)
		for _, a := range n.Set {
			targets = append(targets, ast.Target{Expr: a.Value})
		}
		r.query(&ast.Select{With: n.With, From: n.From, Where: n.Where, Targets: targets}, within)
	case *ast.Delete:
		r.query(&ast.Select{With: n.With, From: n.Using, Where: n.Where, Targets: n.Returning}, within)
	}
}

func (r *references) query(q *ast.Select, within string) {
	if q == nil || r.with(q.With, within) {
		return
	}
	if set := q.Set; set != nil {
		left, right := within, within
		if set.Kind == ast.SetExcept || set.Kind == ast.SetIntersect && set.All {
			if right = cmp.Or(within, "within "+set.Kind.String()); set.All {
				left = right
			}
		}
		r.query(set.Left, left)
		r.query(set.Right, right)
	}
	for _, t := range q.Targets {
		r.exprs(t.Expr)
	}
	for _, f := range q.From {
		r.from(f, within)
	}
	r.exprs(slices.Concat(q.DistinctOn, q.GroupBy, slices.Concat(q.Values...), []ast.Expr{q.Where, q.Having, q.Limit, q.Offset})...)
	r.sorts(q.OrderBy)
	for _, w := range q.Windows {
		r.window(w)
	}
}

func (r *references) from(f ast.FromItem, within string) {
	switch f := f.(type) {
	case *ast.FromTable:
		if f.Table.Schema == "" && f.Table.Name == r.name {
			r.found = append(r.found, reference{f.Table.Position(), within})
		}
		r.exprs(f.Sample)
	case *ast.FromQuery:
		r.query(f.Query, within)
	case *ast.FromFunctions:
		for _, c := range f.Calls {
			r.exprs(c.Call)
		}
	case *ast.Join:
		left, right, outer := within, within, cmp.Or(within, "within an outer join")
		if f.Kind == ast.JoinRight || f.Kind == ast.JoinFull {
			left = outer
		}
		if f.Kind == ast.JoinLeft || f.Kind == ast.JoinFull {
			right = outer
		}
		r.from(f.Left, left)
		r.from(f.Right, right)
		r.exprs(f.On)
	}
}

func (r *references) exprs(es ...ast.Expr) {
	for _, e := range es {
		switch e := e.(type) {
		case *ast.Subquery:
			r.query(e.Query, inSubquery)
		case *ast.Func:
			r.window(e.Over)
		}
		r.exprs(ast.Children(e)...)
	}
}

func (r *references) sorts(keys []ast.SortBy) {
	for _, k := range keys {
		r.exprs(k.Expr)
	}
}

func (r *references) window(w *ast.Window) {
	if w == nil {
		return
	}
	r.exprs(w.Partition...)
	r.sorts(w.OrderBy)
	if w.Frame != nil {
		r.exprs(w.Frame.StartOffset, w.Frame.EndOffset)
	}
}
