package eval

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Subquery is a compiled query in an expression.
type Subquery struct {
	query    *Query
	alone    bool // alone is set if the subquery depends on no row around it, so that its result is kept for a run
	elem     types.OID
	left     []Eval
	leftKeys []int
	rowKeys  []int
	test     Eval
	// sides are both sides of each = of the test, if the rows can be hashed.
	sides  [2][]Eval
	types  []types.OID
	all    bool
	enough int // so many rows decide the result; 0: all
}

// keptRows is the result of a query that runs once.
type keptRows struct {
	rows    []types.Row
	table   *keyTable   // of rows without NULLs
	partial []types.Row // those with NULLs
	array   types.Datum // of ARRAY(…)
	keys    keyBuffer
}

// SubqueryOf compiles a query once, though the way to a table's rows may need it as well
// as the condition.
func (c *Compiler) SubqueryOf(e *tree.Subquery) *Subquery {
	if s := c.subqueries[e]; s != nil {
		return s
	}
	if c.subqueries == nil {
		c.subqueries = map[*tree.Subquery]*Subquery{}
	}
	s := c.newSubquery(e)
	c.subqueries[e] = s
	return s
}

func (c *Compiler) newSubquery(e *tree.Subquery) *Subquery {
	s := &Subquery{
		query: c.Query(c.Planner.Needed(e)), alone: !c.Planner.Varies(e.Query), left: c.Exprs(e.Left),
		leftKeys: e.LeftSlots, rowKeys: e.RowSlots, test: c.Expr(e.Test), all: e.Kind == tree.SubAll,
	}
	switch e.Kind {
	case tree.SubExists:
		s.enough = 1
	case tree.SubScalar, tree.SubCompare:
		s.enough = 2
	}
	if len(e.Query.Columns) > 0 {
		s.elem = e.Query.Columns[0].Type
		if info, ok := types.Lookup(e.T); ok && e.T == s.elem { // an array of arrays
			s.elem = info.Elem
		}
	}
	if !e.Equal || !s.alone {
		return s
	}
	pairs := []tree.Expr{e.Test}
	if r, ok := e.Test.(*tree.RowCompare); ok {
		pairs = r.Equal
	}
	var left, right []tree.Expr
	for _, p := range pairs {
		call := p.(*tree.Call)
		if !plan.Hashable(call.Args[0].Type(), call.Args[1].Type()) {
			return s
		}
		left, right = append(left, call.Args[0]), append(right, call.Args[1])
	}
	s.sides[0], s.sides[1], s.types = c.keyPairs(left, right)
	return s
}

func (c *Compiler) subquery(e *tree.Subquery) Eval {
	s := c.SubqueryOf(e)
	switch e.Kind {
	case tree.SubExists:
		return s.exists
	case tree.SubAny, tree.SubAll:
		return s.compare
	case tree.SubArray:
		return s.array
	case tree.SubCompare:
		return s.compareRow
	default:
		return s.scalar
	}
}

// each gives the rows: those kept if the query stands alone.
func (s *Subquery) each(f *Frame, yield func(types.Row) (bool, error)) error {
	if !s.alone {
		return s.query.Rows(f.Run, f, yield)
	}
	k, err := s.keep(f)
	if err != nil {
		return err
	}
	for _, row := range k.rows {
		if err := f.Alive(); err != nil {
			return err
		}
		if more, err := yield(row); err != nil || !more {
			return err
		}
	}
	return nil
}

func (s *Subquery) keep(f *Frame) (*keptRows, error) {
	if k := f.kept[s]; k != nil {
		return k, nil
	}
	k := &keptRows{}
	if err := s.query.Rows(f.Run, f, func(row types.Row) (bool, error) {
		k.rows = appendDoubling(k.rows, row)
		return len(k.rows) != s.enough, f.keep(&f.held, listed(row))
	}); err != nil {
		return nil, err
	}
	if f.kept == nil {
		f.Run.kept = map[*Subquery]*keptRows{}
	}
	f.kept[s] = k
	return k, nil
}

func (s *Subquery) exists(f *Frame) (types.Datum, error) {
	found := false
	err := s.each(f, func(types.Row) (bool, error) {
		found = true
		return false, nil
	})
	return found, err
}

func errManyRows() error {
	return sqlerr.New("21000", "more than one row returned by a subquery used as an expression")
}

func (s *Subquery) scalar(f *Frame) (types.Datum, error) {
	var out types.Datum
	n := 0
	err := s.each(f, func(row types.Row) (bool, error) {
		if n++; n > 1 {
			return false, errManyRows()
		}
		out = row[0]
		return true, nil
	})
	return out, err
}

// Fill puts the columns of the only row into their slots, NULLs without one.
func (s *Subquery) Fill(f *Frame) error {
	for _, slot := range s.rowKeys {
		f.Slots[slot] = nil
	}
	n := 0
	return s.each(f, func(row types.Row) (bool, error) {
		if n++; n > 1 {
			return false, errManyRows()
		}
		for i, slot := range s.rowKeys {
			f.Slots[slot] = row[i]
		}
		return true, nil
	})
}

func (s *Subquery) array(f *Frame) (types.Datum, error) {
	if !s.alone {
		return s.newArray(f)
	}
	k, err := s.keep(f)
	if err != nil {
		return nil, err
	}
	if k.array == nil {
		k.array, err = s.newArray(f)
	}
	return k.array, err
}

func (s *Subquery) newArray(f *Frame) (types.Datum, error) {
	items, err := s.column(f)
	if err != nil {
		return nil, err
	}
	if len(items) > 0 {
		if _, nested := items[0].(*types.Array); nested {
			for i := range items {
				if err := types.Stackable(items[:i+1]); err != nil {
					return nil, err
				}
			}
			return types.Stack(items[0].(*types.Array).Elem, items), nil
		}
	}
	return types.NewArray(s.elem, items), nil
}

// column gives the values of the first column.
func (s *Subquery) column(f *Frame) ([]types.Datum, error) {
	var out []types.Datum
	var held memory.Hold
	defer f.release(&held)
	err := s.each(f, func(row types.Row) (bool, error) {
		out = append(out, row[0])
		return true, f.Session.Memory.Collect(&held, 2*memory.DatumBytes+memory.Row(row[:1]))
	})
	return out, err
}

// compare is ANY and ALL, IN among them.
func (s *Subquery) compare(f *Frame) (types.Datum, error) {
	hasNull := false
	for i, e := range s.left {
		d, err := e(f)
		if err != nil {
			return nil, err
		}
		f.Slots[s.leftKeys[i]] = d
		hasNull = hasNull || d == nil
	}
	if s.sides[0] == nil {
		return s.one(f)
	}
	k, err := s.hashed(f)
	if err != nil {
		return nil, err
	}
	undecided := k.rows // those whose comparison may be NULL; none can be true
	if !hasNull {
		key, _, err := k.keys.hash(f, s.sides[0], s.types)
		if err != nil || k.table.has(key) {
			return true, err
		}
		undecided = k.partial
	}
	for _, row := range undecided {
		s.show(f, row)
		d, err := s.test(f)
		if err = cmp.Or(err, f.Alive()); err != nil || d == nil {
			return nil, err
		}
	}
	return false, nil
}

// compareRow compares with the only row; without one the result is NULL.
func (s *Subquery) compareRow(f *Frame) (types.Datum, error) {
	for i, e := range s.left {
		d, err := e(f)
		if err != nil {
			return nil, err
		}
		f.Slots[s.leftKeys[i]] = d
	}
	var result types.Datum
	n := 0
	err := s.each(f, func(row types.Row) (bool, error) {
		if n++; n > 1 {
			return false, errManyRows()
		}
		s.show(f, row)
		var err error
		result, err = s.test(f)
		return true, err
	})
	return result, err
}

// hashed keeps the rows in a table by what the test compares.
func (s *Subquery) hashed(f *Frame) (*keptRows, error) {
	k, err := s.keep(f)
	if err != nil || k.table != nil {
		return k, err
	}
	k.table = new(keyTable)
	for _, row := range k.rows {
		if err := f.Alive(); err != nil {
			return nil, err
		}
		s.show(f, row)
		key, ok, err := k.keys.hash(f, s.sides[1], s.types)
		if err = cmp.Or(err, f.keepKey(&f.held, len(key))); err != nil {
			return nil, err
		}
		if ok {
			k.table.add(key)
		} else {
			k.partial = append(k.partial, row)
		}
	}
	return k, nil
}

func (s *Subquery) show(f *Frame, row types.Row) {
	for i, slot := range s.rowKeys {
		f.Slots[slot] = row[i]
	}
}

// one compares with one row after the other.
func (s *Subquery) one(f *Frame) (types.Datum, error) {
	result := types.Datum(s.all)
	err := s.each(f, func(row types.Row) (bool, error) {
		s.show(f, row)
		d, err := s.test(f)
		switch {
		case err != nil:
			return false, err
		case d == nil:
			result = nil
		case d != s.all:
			result = d
			return false, nil
		}
		return true, nil
	})
	return result, err
}
