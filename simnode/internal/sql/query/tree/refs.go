package tree

// Refs calls f with the columns that a query reads of the queries around it: Up is 0 for
// the nearest.
func Refs(q *Query, f func(*Column)) { (&refWalker{f: f}).query(q, 1) }

// ExprRefs calls f with every column that an expression reads, in its queries too. Up is
// as e itself sees it; columns of the queries inside are left out. f must not change them.
func ExprRefs(e Expr, f func(*Column)) { (&refWalker{f: f}).expr(e, 0) }

// Walk calls visit with every part of e, those in its queries too; depth counts the queries
// around the part. enter, if not nil, gets each of the queries. Walk doesn't follow a relation
// to its CTE.
func Walk(e Expr, visit func(e Expr, depth int), enter func(*Query)) {
	(&refWalker{visit: visit, enter: enter}).expr(e, 0)
}

type refWalker struct {
	f     func(*Column) // may be nil
	visit func(Expr, int)
	enter func(*Query)
}

func (w *refWalker) exprs(es []Expr, depth int) {
	for _, e := range es {
		w.expr(e, depth)
	}
}

func (w *refWalker) expr(e Expr, depth int) {
	if w.visit != nil && e != nil {
		w.visit(e, depth)
	}
	switch e := e.(type) {
	case nil:
		return
	case *Column:
		w.column(e, depth)
	case *WholeRow:
		if w.f != nil && e.Up >= depth {
			for i, field := range e.Fields {
				w.f(&Column{T: field.Type, Rel: e.Rel, Attr: i, Up: e.Up - depth, At: e.At})
			}
		}
	case *Subquery:
		w.query(e.Query, depth+1)
	}
	w.exprs(Children(e), depth)
}

func (w *refWalker) column(c *Column, depth int) {
	switch {
	case w.f == nil || c.Up < depth:
	case depth == 0:
		w.f(c)
	default:
		outside := *c
		outside.Up -= depth
		w.f(&outside)
	}
}

func (w *refWalker) query(q *Query, depth int) {
	if w.enter != nil {
		w.enter(q)
	}
	for _, c := range q.CTEs {
		if c.Query != nil {
			w.query(c.Query, depth+1)
		}
	}
	for _, r := range q.Rels {
		w.rel(r, depth)
	}
	for _, f := range q.From {
		w.from(f, depth)
	}
	for _, a := range q.Aggregates {
		w.aggregate(a, depth)
	}
	for _, win := range q.Windows {
		w.exprs(win.Partition, depth)
		w.sorts(win.Sort, depth)
		w.exprs([]Expr{win.Start, win.End}, depth)
	}
	for _, c := range q.WindowCalls {
		w.exprs(c.Args, depth)
		if c.Aggregate != nil {
			w.aggregate(c.Aggregate, depth)
		}
	}
	for _, c := range q.SetCalls {
		w.expr(c, depth)
	}
	w.exprs(q.Groups, depth)
	w.exprs(q.Targets, depth)
	w.exprs([]Expr{q.Where, q.Having, q.Limit, q.Offset}, depth)
}

func (w *refWalker) rel(r *Rel, depth int) {
	if r.Query != nil {
		w.query(r.Query, depth+1)
	}
	if r.Set != nil {
		w.query(r.Set.Left, depth+1)
		w.query(r.Set.Right, depth+1)
	}
	for _, c := range r.Calls {
		w.expr(c.Call, depth)
	}
	for _, row := range r.Values {
		w.exprs(row, depth)
	}
}

func (w *refWalker) from(f FromItem, depth int) {
	if j, ok := f.(*Join); ok {
		w.from(j.Left, depth)
		w.from(j.Right, depth)
		w.expr(j.On, depth)
	}
}

func (w *refWalker) sorts(keys []SortExpr, depth int) {
	for _, k := range keys {
		w.expr(k.Expr, depth)
	}
}

func (w *refWalker) aggregate(a *Aggregate, depth int) {
	w.exprs(a.Args, depth)
	w.exprs(a.Direct, depth)
	w.sorts(a.Sort, depth)
	w.expr(a.Filter, depth)
}

// Expressions calls f with every expression of a command, those of its queries too, in
// about the order in which PostgreSQL's planner looks at them. Some may be nil.
func Expressions(c Command, f func(Expr)) {
	w := &exprWalker{f}
	switch c := c.(type) {
	case *Query:
		w.query(c)
	case *Insert:
		w.ctes(c.CTEs)
		w.query(c.Source)
		w.exprs(c.Project)
		w.exprs(c.Returning)
		if c.Conflict != nil {
			w.set(c.Conflict.Set)
			w.expr(c.Conflict.Where)
		}
	case *Update:
		w.set(c.Set)
		w.exprs(c.Returning)
		w.query(c.Query)
	case *Delete:
		w.exprs(c.Returning)
		w.query(c.Query)
	case *Merge:
		for _, when := range c.Whens {
			w.expr(when.Cond)
			w.exprs(when.Insert)
			w.set(when.Set)
		}
		w.query(c.Query)
	}
}

type exprWalker struct{ f func(Expr) }

func (w *exprWalker) exprs(es []Expr) {
	for _, e := range es {
		w.expr(e)
	}
}

// expr gives an expression, then those of the queries in it.
func (w *exprWalker) expr(e Expr) {
	w.f(e)
	Any(e, func(e Expr) bool {
		if sub, ok := e.(*Subquery); ok {
			w.query(sub.Query)
		}
		return false
	})
}

func (w *exprWalker) set(set []SetColumn) {
	for _, s := range set {
		w.expr(s.Value)
	}
}

func (w *exprWalker) ctes(ctes []*CTE) {
	for _, c := range ctes {
		if c.Query != nil {
			w.query(c.Query)
		} else {
			Expressions(c.Command, w.f)
		}
	}
}

func (w *exprWalker) query(q *Query) {
	w.ctes(q.CTEs)
	w.exprs(q.Targets)
	for _, r := range q.Rels {
		for _, row := range r.Values {
			w.exprs(row)
		}
		for _, c := range r.Calls {
			w.expr(c.Call)
		}
		if r.Query != nil {
			w.query(r.Query)
		}
		if r.Set != nil {
			w.query(r.Set.Left)
			w.query(r.Set.Right)
		}
	}
	for _, c := range q.SetCalls {
		w.expr(c)
	}
	for _, a := range q.Aggregates {
		w.exprs(a.Args)
		w.expr(a.Filter)
	}
	for _, f := range q.From {
		w.from(f)
	}
	w.exprs([]Expr{q.Where, q.Having, q.Offset, q.Limit})
}

func (w *exprWalker) from(f FromItem) {
	if j, ok := f.(*Join); ok {
		w.from(j.Left)
		w.from(j.Right)
		w.expr(j.On)
	}
}
