package mvcc

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A table can gain and lose columns and secondary indexes within its storage: see catalog.Layout and storedIndex.
// The transaction that changes the layout shuts the table's writers out, as one that writes the rows anew does.

// changeLayout makes a storage follow a descriptor with another layout; applyMu is held.
func (s *Store) changeLayout(td *tableData, table *catalog.Table, lsn txlog.LSN) {
	td.mu.Lock()
	defer td.mu.Unlock()
	var indexes []*storedIndex
	for _, described := range secondary(table) {
		ix := findIndex(td.indexes, described.OID)
		if ix == nil {
			ix = &storedIndex{oid: described.OID, table: td}
			td.added = append(td.added, ix)
		}
		indexes = append(indexes, ix)
	}
	for _, ix := range td.indexes {
		if !slices.Contains(indexes, ix) {
			td.dropped = append(td.dropped, ix)
			s.garbage = append(s.garbage, garbage{lsn: lsn, index: ix})
		}
	}
	td.indexes, td.ready = indexes, false
	td.layout.Store(table)
	s.begun = append(s.begun, td)
}

func findIndex(indexes []*storedIndex, oid uint32) *storedIndex {
	for _, ix := range indexes {
		if ix.oid == oid {
			return ix
		}
	}
	return nil
}

// layoutChange is a transaction's uncommitted change of a layout.
type layoutChange struct {
	table *catalog.Table
	// snapshot has all the rows that the change was checked against.
	snapshot txlog.LSN
	// indexes are the added ones. Only the transaction knows them, so Apply doesn't maintain them.
	indexes []*storedIndex
}

// MayChangeLayout reports whether a table has committed rows, and none that the transaction has written or that is
// newer than its snapshot. Otherwise a change of its columns or indexes needs a new storage.
func (t *Txn) MayChangeLayout(table *catalog.Table) bool {
	if own := t.writes.tables[table.Place()]; own != nil && own.len() > 0 {
		return false
	}
	td := t.store.table(table.Place())
	return td != nil && td.countAt(t.Visibility.snapshot) > 0 && td.lastWritten() <= t.Visibility.snapshot
}

// ChangeLayout follows the ReplaceTable that has given the table old another layout. The caller passes each row to
// the result, which is nil if no index was added. Errors are those of the indexes' compilation.
func (t *Txn) ChangeLayout(old, table *catalog.Table) (*IndexCheck, error) {
	if err := t.store.compute(table, t); err != nil {
		return nil, err
	}
	change := layoutChange{table: table, snapshot: t.Visibility.snapshot}
	check := &IndexCheck{txn: t, table: table}
	for i := range table.Indexes {
		if described := &table.Indexes[i]; old.Index(described.OID) == nil {
			ix := &storedIndex{oid: described.OID, table: t.store.table(table.Place())}
			ix.setSource(table)
			change.indexes = append(change.indexes, ix)
			check.indexes = append(check.indexes, checkedIndex{Index: described})
		}
	}
	before := t.writes.layouts
	t.writes.layouts = append(slices.Clip(before), change)
	t.OnRollback(func() { t.writes.layouts = before })
	if check.indexes == nil {
		return nil, nil
	}
	return check, nil
}

// checkLayouts returns 40001 if a table whose layout the transaction has changed was written or altered since.
// That happens only if a fault has cost the transaction its locks. It can't commit, and mustn't read those rows.
func (t *Txn) checkLayouts(oid uint32) error {
	if t.Visibility.snapshotOnly {
		return nil
	}
	for _, c := range t.writes.layouts {
		if c.table.OID != oid {
			continue
		}
		if td := t.store.table(c.table.Place()); td == nil || td.lastWritten() > c.snapshot || t.Visibility.changedSince(oid, c.snapshot) {
			return sqlerr.Conflict()
		}
	}
	return nil
}

// committedIndex returns the index at a position of secondary(table) over the committed rows, nil if the node
// has no such rows. It may have to build the index.
func (ws *writeSet) committedIndex(table *catalog.Table, position int) *storedIndex {
	td := ws.vis.store.table(table.Place())
	if td == nil {
		return nil
	}
	oid := secondary(table)[position].OID
	ix := td.index(oid)
	for i := 0; ix == nil && i < len(ws.layouts); i++ {
		ix = findIndex(ws.layouts[i].indexes, oid)
	}
	return ix.complete()
}

// committedTuples returns a version's tuples in the order of secondary(table).
func (ws *writeSet) committedTuples(table *catalog.Table, v *version) []string {
	if v.indexed != nil && v.indexed.LayoutID() == table.LayoutID() {
		return v.tuples
	}
	tuples := make([]string, len(secondary(table)))
	for i := range tuples {
		if ix := ws.committedIndex(table, i); ix != nil {
			tuples[i] = ix.tupleOf(v)
		}
	}
	return tuples
}

// IndexCheck finds out whether the existing rows of a table fit its added indexes.
type IndexCheck struct {
	txn     *Txn
	table   *catalog.Table
	indexes []checkedIndex
}

type checkedIndex struct {
	*catalog.Index
	// seen has the tuples of the rows so far, if the index is unique.
	seen map[string]struct{}
}

// Add checks the next row. Errors are those of Insert.
func (c *IndexCheck) Add(row types.Row) error {
	for i := range c.indexes {
		if err := c.checkKey(&c.indexes[i], row); err != nil {
			return err
		}
	}
	for i := range c.indexes {
		if err := c.txn.checkEntrySize(c.table, c.indexes[i].Index, row); err != nil {
			return err
		}
	}
	return nil
}

// checkKey fails if a row's key in an index can't be computed, or is a duplicate.
func (c *IndexCheck) checkKey(ix *checkedIndex, row types.Row) error {
	refusesDuplicates := (ix.Unique || ix.Primary) && !ix.Invalid
	if !refusesDuplicates && ix.Plain() || inverted.Keeps(c.table, ix.Index) {
		return nil
	}
	tuple, single, err := index.Tuple(c.table, ix.Index, row)
	if err != nil || !single || !refusesDuplicates {
		return err
	}
	if ix.seen == nil {
		ix.seen = make(map[string]struct{}, c.txn.CommittedRows(c.table))
	}
	if _, taken := ix.seen[tuple]; taken {
		return &UniqueViolation{Table: c.table, Index: ix.Index, Given: row}
	}
	ix.seen[tuple] = struct{}{}
	return nil
}
