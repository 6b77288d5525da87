package ast

// Tables calls f with every table that a query names in FROM, at any depth.
func Tables(q *Select, f func(TableName)) {
	if q == nil {
		return
	}
	w := tableWalker{f}
	w.query(q)
}

type tableWalker struct{ f func(TableName) }

func (w tableWalker) query(q *Select) {
	if q == nil {
		return
	}
	if q.With != nil {
		for _, c := range q.With.CTEs {
			if inner, ok := c.Query.(*Select); ok {
				w.query(inner)
			}
		}
	}
	if q.Set != nil {
		w.query(q.Set.Left)
		w.query(q.Set.Right)
	}
	for _, f := range q.From {
		w.from(f)
	}
	for _, t := range q.Targets {
		w.expr(t.Expr)
	}
	for _, row := range q.Values {
		w.exprs(row)
	}
	w.exprs(q.GroupBy)
	w.exprs([]Expr{q.Where, q.Having, q.Limit, q.Offset})
}

func (w tableWalker) from(f FromItem) {
	switch f := f.(type) {
	case *FromTable:
		w.f(f.Table)
	case *FromQuery:
		w.query(f.Query)
	case *FromFunctions:
		for _, c := range f.Calls {
			w.expr(c.Call)
		}
	case *Join:
		w.from(f.Left)
		w.from(f.Right)
		w.expr(f.On)
	}
}

func (w tableWalker) exprs(es []Expr) {
	for _, e := range es {
		w.expr(e)
	}
}

func (w tableWalker) expr(e Expr) {
	if e == nil {
		return
	}
	if sub, ok := e.(*Subquery); ok {
		w.query(sub.Query)
	}
	w.exprs(Children(e))
}
