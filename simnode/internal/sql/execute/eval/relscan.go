package eval

import (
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

// scanned gives the rows that a scan has to test.
func (c *Compiler) scanned(n *plan.RelScan) producer {
	if n.Names.Names != nil && !c.MayRunDDL {
		return c.namedCatalogRows(n.Of.Table, n.Names)
	}
	if n.Of.Table != nil {
		return c.catalogRows(n.Of.Table, n.Keys)
	}
	return c.relation(n.Of)
}

func (c *Compiler) relation(r *tree.Rel) producer {
	switch {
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
