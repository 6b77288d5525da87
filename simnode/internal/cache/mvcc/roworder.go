package mvcc

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Rows are stored by their keys, but PostgreSQL returns those of a small table in the order of their
// insertion, and tests rely on that. So each row has an Ordinal, by which readers sort what they find.

// Ordinal is a row's place in the order of insertion. An update keeps it. A descriptor has 0.
type Ordinal uint64

// MaxOrderedRows is the size up to which a table is read in the order of insertion. A query with
// LIMIT 1 may have to sort that many rows.
const MaxOrderedRows = 1000

// RowOrder numbers the inserted rows of a cluster. All nodes share it, as they share the counters of
// sequences. The zero value is ready, and it is safe for concurrent use.
type RowOrder struct {
	last  atomic.Uint64
	byKey atomic.Bool
}

// UseKeys makes all tables give their rows in the order of their keys. Call it before the first query.
func (o *RowOrder) UseKeys() { o.byKey.Store(true) }

func (o *RowOrder) next() Ordinal { return Ordinal(o.last.Add(1)) }

// advance makes all further ordinals greater than used.
func (o *RowOrder) advance(used Ordinal) {
	for last := o.last.Load(); last < uint64(used); last = o.last.Load() {
		o.last.CompareAndSwap(last, uint64(used))
	}
}

// SetRowOrder gives the store the RowOrder of its cluster. Call it before the first transaction begins.
func (s *Store) SetRowOrder(o *RowOrder) {
	o.advance(Ordinal(s.order.last.Load()))
	s.order = o
}

// HasInsertionOrder reports whether the running command reads a table in the order of insertion. That
// depends only on the rows that the command sees, so all nodes agree. It doesn't count as a read.
func (t *Txn) HasInsertionOrder(table *catalog.Table) bool {
	return !t.store.order.byKey.Load() && table.OID != catalog.RelationsOID && t.count(table) <= MaxOrderedRows
}

// All gives every row that the running command sees: in the order of insertion if the table
// HasInsertionOrder, and otherwise by key. The loop may write to the table and may be broken off.
func (t *Txn) All(table *catalog.Table) iter.Seq[Found] {
	t.NoteRead(table, Search{})
	if t.HasInsertionOrder(table) {
		return slices.Values(t.sortedRows(table))
	}
	return func(yield func(Found) bool) { t.Peek(table, Search{}, yield) }
}

// sortedRows returns the rows of a small table in the order of insertion. The result must not be changed.
func (t *Txn) sortedRows(table *catalog.Table) []Found {
	td := t.store.table(table.Place())
	onlyCommitted := td != nil && t.writes.inLayout(table) == nil
	if onlyCommitted {
		if rows := td.sortedAt(t.Visibility.snapshot, table.RowForm()); rows != nil {
			return rows
		}
	}
	rows := make([]Found, 0, max(t.count(table), 0))
	t.Peek(table, Search{}, func(row Found) bool {
		rows = append(rows, Found{Key: row.Key, Row: row.Row, ordinal: row.Ordinal()})
		return true
	})
	slices.SortFunc(rows, func(a, b Found) int { return cmp.Compare(a.ordinal, b.ordinal) })
	if onlyCommitted {
		td.keepSorted(t.Visibility.snapshot, table.RowForm(), rows)
	}
	return rows
}
