package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Cursors is what WHERE CURRENT OF needs of Run.Owner.
type Cursors interface {
	// CurrentOf returns the key of the row of t that a cursor is on, "" if that row is gone.
	CurrentOf(cursor string, t *catalog.Table) (txlog.Key, error)
}

// currentScan finds the row that a cursor is on.
type currentScan struct {
	scan
	name Eval
}

func (s *currentScan) each(f *Frame, yield func() (bool, error)) (bool, error) {
	name, err := s.name(f)
	if err != nil {
		return false, err
	}
	if name == nil {
		return false, sqlerr.New("42704", "no value found for the cursor variable")
	}
	key, err := f.Owner.(Cursors).CurrentOf(string(name.(types.CursorName)), s.table)
	if key == "" {
		return err == nil, err
	}
	if row, ok := f.Tx.Get(s.table, key); ok {
		return s.offer(key, row, f, yield)
	}
	return true, nil
}

// Positions is Rows for a cursor. If a relation is Updatable, yield also gets the row keys of
// all relations, which it may keep.
func (q *Query) Positions(r *Run, yield func(types.Row, []txlog.Key) error) error {
	f, err := q.Begin(r, nil)
	if err != nil {
		return err
	}
	_, scans := q.simple().(*plan.Scan)
	f.positioned = scans || q.locks != nil
	return q.rowsIn(f, func(row types.Row) (bool, error) {
		if !f.positioned {
			return true, yield(row, nil)
		}
		return true, yield(row, slices.Clone(f.Keys))
	})
}

// simple returns the root of the plan if each row of the result is one of its rows, or else nil.
func (q *Query) simple() plan.Node {
	if q.group != nil || q.windows != nil || q.sets != nil || q.plan.Query.Distinct {
		return nil
	}
	return q.plan.Root
}

// Single reports whether the plan can't give more than one row.
func (q *Query) Single() bool {
	switch n := q.simple().(type) {
	case *plan.Result:
		return true
	case *plan.Scan:
		return n.Path.Point
	}
	return false
}

// Volatile reports whether the query calls a volatile function.
func (q *Query) Volatile() bool { return q.plan.Query.Volatile() }

// Updatable returns the relation whose row WHERE CURRENT OF means in a command on t. name is the
// cursor's, for messages.
func (q *Query) Updatable(name string, t *catalog.Table) (int, error) {
	rel := -1
	for _, l := range q.locks {
		if l.table.OID != t.OID || l.rel == rel {
			continue
		}
		if rel >= 0 {
			return 0, sqlerr.New("24000", "cursor \"%s\" has multiple FOR UPDATE/SHARE references to table \"%s\"", name, t.Name)
		}
		rel = l.rel
	}
	if n, ok := q.simple().(*plan.Scan); ok && n.Table.OID == t.OID {
		rel = n.Rel
	}
	nested := func(r *tree.Rel) bool { return r.Query != nil || r.Set != nil }
	switch {
	case rel >= 0:
		return rel, nil
	case q.simple() != nil && slices.ContainsFunc(q.plan.Query.Rels, nested):
		return 0, sqlerr.Unsupported("WHERE CURRENT OF a cursor over a union, inheritance or this subquery")
	case q.locks != nil:
		return 0, sqlerr.New("24000", "cursor \"%s\" does not have a FOR UPDATE/SHARE reference to table \"%s\"", name, t.Name)
	}
	return 0, sqlerr.New("24000", "cursor \"%s\" is not a simply updatable scan of table \"%s\"", name, t.Name)
}
