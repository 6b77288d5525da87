package eval

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// scan reads a whole table. Every row must meet filter.
type scan struct {
	rel     int
	table   *catalog.Table
	reverse bool
	filter  Eval
	used    *columnSet
	// objects says that rows hold a regclass or its kin, which are stored without their names.
	objects bool
	// keyOrder says that the rows of a small table need not be put in the order of insertion. Otherwise
	// those are that agree in sortedBy.
	keyOrder bool
	sortedBy []sortExpr
}

func (c *Compiler) scan(n *plan.Scan) source {
	s := scan{rel: n.Rel, table: n.Table, filter: c.Expr(n.Filter), used: c.usedOf(0, n.Rel), keyOrder: n.KeyOrder}
	s.objects = slices.ContainsFunc(n.Table.ColumnTypes(), c.Values.HoldsObjects)
	out := c.path(s, n.Path)
	for _, short := range slices.Backward(n.Shortcuts) {
		out = &shortcut{unless: c.Expr(short.Unless), short: c.path(s, short.Path), usual: out}
	}
	return out
}

func (c *Compiler) path(s scan, p plan.Path) source {
	s.reverse = p.Reverse
	s.keyOrder = s.keyOrder || p.Point || p.NoTies
	for _, e := range p.SortedBy {
		s.sortedBy = append(s.sortedBy, sortExpr{Eval: c.Expr(e), of: c.orderType(e)})
	}
	switch {
	case p.Cursor != nil:
		return &currentScan{s, c.Expr(p.Cursor)}
	case p.Terms != nil:
		return c.termScan(s, p.Terms)
	case p.Index != nil:
		return c.indexScan(s, p)
	case p.Any != nil:
		out := &unionScan{scan: s}
		for _, part := range p.Any {
			out.parts = append(out.parts, c.path(scan{rel: s.rel, table: s.table, keyOrder: true}, part))
		}
		return out
	}
	whole := s
	return &whole
}

func (s *scan) each(f *Frame, yield func() (bool, error)) (more bool, err error) {
	if err := f.Tx.Unbuffer(f.Ctx, s.table); err != nil {
		return false, err
	}
	whole := mvcc.Search{Range: index.Range{Reverse: s.reverse}}
	switch {
	case !s.reorders(f):
		return s.walk(f, whole, yield)
	case s.sortedBy != nil:
		return s.offerByInsertion(f, []mvcc.Search{whole}, yield)
	}
	for row := range f.Tx.All(s.table) {
		if more, err := s.offerNext(row.Key, row.Row, f, yield); !more {
			return false, err
		}
	}
	return true, nil
}

// offerNext is offer for a loop over rows: it also fails if the statement is cancelled. more is false with an error.
func (s *scan) offerNext(key txlog.Key, row types.Row, f *Frame, yield func() (bool, error)) (more bool, err error) {
	if err := f.Alive(); err != nil {
		return false, err
	}
	more, err = s.offer(key, row, f, yield)
	return more && err == nil, err
}

// offer yields the row if it meets the condition, and reports whether to go on.
func (s *scan) offer(key txlog.Key, row types.Row, f *Frame, yield func() (bool, error)) (bool, error) {
	if s.objects {
		var err error
		if row, err = f.Values.Named(row); err != nil {
			return false, err
		}
	}
	f.Rows[s.rel], f.Keys[s.rel] = row, key
	ok, err := Test(s.filter, f)
	if err != nil || !ok {
		return err == nil, err
	}
	return yield()
}

// shortcut chooses between two paths when it runs.
type shortcut struct {
	unless       Eval
	short, usual source
}

func (s *shortcut) each(f *Frame, yield func() (bool, error)) (bool, error) {
	// An error is left to the filter, which raises it if a row gets that far.
	if barred, err := Test(s.unless, f); barred || err != nil {
		return s.usual.each(f, yield)
	}
	return s.short.each(f, yield)
}

// unionScan gives the rows that any of several paths finds, each once, in the table's order.
type unionScan struct {
	scan
	parts []source
}

func (s *unionScan) each(f *Frame, yield func() (bool, error)) (bool, error) {
	var found []keyedRow
	for _, part := range s.parts {
		if _, err := part.each(f, func() (bool, error) {
			found = append(found, f.shown(s.rel))
			return true, nil
		}); err != nil {
			return false, err
		}
	}
	if err := sortStable(f.Run, found, func(a, b keyedRow) int { return cmp.Compare(a.key, b.key) }); err != nil {
		return false, err
	}
	found = slices.CompactFunc(found, func(a, b keyedRow) bool { return a.key == b.key })
	sortByInsertion(f, &s.scan, found, func(r keyedRow) txlog.Key { return r.key })
	return s.offerAll(f, found, yield)
}

func (s *scan) offerAll(f *Frame, rows []keyedRow, yield func() (bool, error)) (bool, error) {
	for _, r := range rows {
		if more, err := s.offerNext(r.key, r.row, f, yield); !more {
			return false, err
		}
	}
	return true, nil
}

// ends gives the first row of each of its scans.
type ends []source

func (e ends) each(f *Frame, yield func() (bool, error)) (bool, error) {
	for _, in := range e {
		more := true
		if _, err := in.each(f, func() (_ bool, err error) {
			more, err = yield()
			return false, err
		}); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}
