package mvcc

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// WriteCheck can refuse a row that a statement has just inserted or updated, or with nil deleted.
// It doesn't see descriptors, or the rows that a schema change writes anew.
type WriteCheck func(table *catalog.Table, row types.Row) error

// optimistic is what only a transaction without locks has.
type optimistic struct {
	check WriteCheck
	// sharesRows is set after FOR KEY SHARE, which certification must judge even without a write.
	sharesRows bool
	// altered has the tables whose writers a schema change excludes.
	altered []uint32
}

// SetOptimistic makes a REPEATABLE READ transaction take no locks and look at nothing but its
// snapshot and its own writes. It touches the same keys as any other, so every conflict is left to
// certification. Call it before the first read.
func (t *Txn) SetOptimistic(check WriteCheck) {
	t.optimistic = &optimistic{check: check}
	t.Visibility.snapshotOnly, t.Locks.disabled = true, true
}

// checkWrite calls the WriteCheck of an optimistic transaction.
func (t *Txn) checkWrite(table *catalog.Table, row types.Row) error {
	if t.optimistic == nil || t.Locks.change != nil || table.OID == catalog.RelationsOID {
		return nil
	}
	return t.optimistic.check(table, row)
}

// changesKeyColumn reports whether an update changes a column of a unique index that is neither
// partial nor on an expression. With locks, the row's lock tells FOR KEY SHARE of such an update.
func changesKeyColumn(table *catalog.Table, old, row types.Row) bool {
	differs := func(c int) bool {
		if old[c] == nil || row[c] == nil {
			return old[c] != nil || row[c] != nil
		}
		return types.Compare(old[c], row[c], table.Columns[c].Type) != 0
	}
	for i := range table.Indexes {
		if ix := &table.Indexes[i]; ix.Unique && ix.Where == "" && len(ix.Exprs) == 0 && slices.ContainsFunc(ix.Columns, differs) {
			return true
		}
	}
	return false
}

// TablesOutdated reports whether the node has applied a change, after the snapshot, of a table that
// an optimistic transaction has used or altered.
func (t *Txn) TablesOutdated() bool {
	changed := func(oid uint32) bool { return t.Visibility.changedSince(oid, t.Visibility.snapshot) }
	return slices.ContainsFunc(t.optimistic.altered, changed) ||
		slices.ContainsFunc(t.Locks.tables, func(u TableUse) bool { return changed(u.oid) })
}

// ExcludesWriters reports whether an optimistic transaction has a schema change that loses to any
// write of its tables since the snapshot.
func (t *Txn) ExcludesWriters() bool { return len(t.optimistic.altered) > 0 }
