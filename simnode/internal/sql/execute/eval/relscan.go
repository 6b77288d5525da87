package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// node makes code of a plan's node.
func (c *Compiler) node(n plan.Node) source {
	if actual := c.Planner.Actuals.Add(n); actual != nil {
		return &measured{skippable(n, c.source(n)), actual}
	}
	return skippable(n, c.source(n))
}

// measured is a source under EXPLAIN ANALYZE.
type measured struct {
	source
	actual *plan.Actual
}

func (m *measured) each(f *Frame, yield func() (bool, error)) (more bool, err error) {
	m.actual.Measure(func(row func(func())) {
		more, err = m.source.each(f, func() (more bool, err error) {
			row(func() { more, err = yield() })
			return more, err
		})
	})
	return more, err
}

func (c *Compiler) source(n plan.Node) source {
	switch n := n.(type) {
	case *plan.Result:
		return &result{c.Expr(n.Filter)}
	case *plan.Scan:
		return c.scan(n)
	case *plan.RelScan:
		return &relScan{rel: n.Rel, filter: c.Expr(n.Filter), rows: c.scanned(n)}
	case *plan.Lookup:
		return c.lookup(n)
	case *plan.Ends:
		var out ends
		for _, in := range n.Inputs {
			out = append(out, c.node(in))
		}
		return out
	case *plan.MergeJoin:
		return c.mergeJoin(n)
	case *plan.Loop:
		return c.loop(n)
	case *plan.HashJoin:
		return c.hashJoin(n)
	}
	c.Fail(unknown(n))
	return nil
}

// result is one row of no relations.
type result struct{ filter Eval }

func (r *result) each(f *Frame, yield func() (bool, error)) (bool, error) {
	ok, err := Test(r.filter, f)
	if err != nil || !ok {
		return true, err
	}
	return yield()
}

// gated is a source that is read only if a condition holds.
type gated struct {
	gate Eval
	source
}

func (g *gated) each(f *Frame, yield func() (bool, error)) (bool, error) {
	if open, err := Test(g.gate, f); err != nil || !open {
		return true, err
	}
	return g.source.each(f, yield)
}

// producer gives the rows of a relation that is no stored table.
type producer func(f *Frame, yield func(types.Row) (bool, error)) error

type relScan struct {
	rel    int
	filter Eval
	rows   producer
}

func (s *relScan) each(f *Frame, yield func() (bool, error)) (bool, error) {
	more := true
	err := s.rows(f, func(row types.Row) (bool, error) {
		if err := f.Alive(); err != nil {
			return false, err
		}
		f.Rows[s.rel] = row
		ok, err := Test(s.filter, f)
		if err != nil || !ok {
			return err == nil, err
		}
		more, err = yield()
		return more, err
	})
	return more, err
}

// scanned gives the rows that a scan has to test. Where PostgreSQL would use an index of a system
// catalog, they are only those with the OID that the filter asks for.
func (c *Compiler) scanned(n *plan.RelScan) producer {
	t, all := n.Of.Table, c.relation(n.Of)
	column, value := wantedOID(n)
	if t == nil || value == nil {
		return all
	}
	key := c.Expr(value)
	return func(f *Frame, yield func(types.Row) (bool, error)) error {
		oid, err := key(f)
		if err != nil || f.catalogs != nil {
			return all(f, yield)
		}
		source := pgcatalog.Source{Classes: f.Session.Classes(f.Tx), Session: f.Session}
		rows, err := source.RowsWith(t, column, oid)
		for i, more := 0, true; i < len(rows) && more && err == nil; i++ {
			more, err = yield(rows[i])
		}
		return err
	}
}

// wantedOID finds column = value in a filter, with a value that is the same for the whole scan.
func wantedOID(n *plan.RelScan) (column int, value tree.Expr) {
	varies := func(e tree.Expr) bool {
		switch e := e.(type) {
		case *tree.Const, *tree.Param, *tree.Cast:
			return false
		case *tree.Column:
			return e.Up == 0 && e.Rel == n.Rel
		}
		return true
	}
	for _, e := range tree.Conjuncts(n.Filter) {
		call, ok := e.(*tree.Call)
		if !ok || call.Op != "=" || call.Args[0].Type() != types.OidOID || call.Args[1].Type() != types.OidOID {
			continue
		}
		for i, arg := range call.Args {
			if c, ok := arg.(*tree.Column); ok && c.Attr >= 0 && varies(c) && !tree.Any(call.Args[1-i], varies) {
				return c.Attr, call.Args[1-i]
			}
		}
	}
	return 0, nil
}

func (c *Compiler) relation(r *tree.Rel) producer {
	switch {
	case r.Table != nil:
		t := r.Table
		return func(f *Frame, yield func(types.Row) (bool, error)) error { return f.catalogRows(t, yield) }
	case r.Query != nil:
		q := c.Query(r.Query)
		return func(f *Frame, yield func(types.Row) (bool, error)) error { return q.Rows(f.Run, f, yield) }
	case r.CTE != nil:
		cte := r.CTE
		return func(f *Frame, yield func(types.Row) (bool, error)) error { return f.cteRows(cte, yield) }
	case r.Set != nil:
		return c.setOperation(r)
	case r.Values != nil:
		return c.valuesRows(r.Values)
	default:
		return c.functions(r)
	}
}

func (r *Run) catalog(t *catalog.Table) ([]types.Row, error) {
	if rows, ok := r.catalogs[t]; ok {
		return rows, nil
	}
	source := pgcatalog.Source{Classes: r.Session.Classes(r.Tx), Session: r.Session}
	return source.Rows(t)
}

// KeepCatalogs fixes the rows of the system catalogs that q reads. A snapshot doesn't do that:
// the rows are made of descriptors, and a transaction always sees its newest ones.
func (r *Run) KeepCatalogs(q *Query) (err error) {
	r.catalogs = map[*catalog.Table][]types.Row{}
	tree.Walk(&tree.Subquery{Query: q.plan.Query}, nil, func(q *tree.Query) {
		for _, rel := range q.Rels {
			if t := rel.Table; err == nil && t != nil && t.System() {
				r.catalogs[t], err = r.catalog(t)
			}
		}
	})
	return err
}

// catalogRows makes the rows of a system catalog.
func (f *Frame) catalogRows(t *catalog.Table, yield func(types.Row) (bool, error)) error {
	rows, err := f.catalog(t)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if more, err := yield(row); err != nil || !more {
			return err
		}
	}
	return nil
}

func (c *Compiler) valuesRows(values [][]tree.Expr) producer {
	var rows [][]Eval
	for _, row := range values {
		rows = append(rows, c.Exprs(row))
	}
	return func(f *Frame, yield func(types.Row) (bool, error)) error {
		for _, es := range rows {
			row, err := EvalRow(es, f)
			if err != nil {
				return err
			}
			if more, err := yield(row); err != nil || !more {
				return err
			}
		}
		return nil
	}
}
