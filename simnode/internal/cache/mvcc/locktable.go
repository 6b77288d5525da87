package mvcc

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Tables and descriptors are locked in the whole cluster, rows on their own node (docs/internals/protocol.md,
// rule 27). Certification mirrors the locks of tables with three keys for each: a statement touches
// the one for what it does, and a schema change locks those of the statements that it would break.

// The positions of granules that stand for a table's definition. Its writers share index.TableKey.
const (
	rowLockers          = -2 // shared by those that lock its rows, or refer to them
	serializableReaders = -3 // read by SERIALIZABLE: other granules lose their meaning with the indexes
)

// UseTable takes a statement's lock of a table. Errors: 40P01, 55P03, context.Cause(ctx), and 40001
// after a fault.
func (t *Txn) UseTable(ctx context.Context, u TableUse) error {
	if t.Locks.escalationTimeout > 0 {
		if err := t.Locks.escalate(ctx, u, t.reads.serializable()); err != nil {
			return err
		}
	}
	if err := t.Locks.use(ctx, u); err != nil {
		return err
	}
	return t.checkLayouts(u.oid)
}

// UseRelated is UseTable for a table that a foreign key leads the running statement to. It reports
// whether the snapshot still shows the table as it is.
func (t *Txn) UseRelated(ctx context.Context, table *catalog.Table, mode lock.Mode) (current bool, err error) {
	if err := t.Locks.use(ctx, TableUse{oid: table.OID, mode: mode}); err != nil {
		return false, err
	}
	return t.optimistic != nil || !t.Visibility.changedSince(table.OID, t.Visibility.snapshot), nil
}

// useRows takes the lock of a table whose rows a session locks or writes, if its statement hasn't.
func (t *Txn) useRows(ctx context.Context, table *catalog.Table, mode lock.Mode) error {
	if t.Locks.session == nil || t.Visibility.visiting || table.OID == catalog.RelationsOID || t.Locks.used(table.OID).mode >= mode {
		return nil
	}
	err := t.Locks.use(ctx, TableUse{oid: table.OID, mode: mode})
	if err == nil {
		t.TouchCatalog(table)
	}
	return err
}

// TouchCatalog notes that a statement uses a table, in the mode in which it has locked it. No schema
// change that excludes that mode may commit between the snapshot and the transaction.
func (t *Txn) TouchCatalog(table *catalog.Table) { t.TouchCatalogAt(table, t.Visibility.snapshot) }

// TouchCatalogAt is TouchCatalog for a table that was looked up at an older snapshot.
func (t *Txn) TouchCatalogAt(table *catalog.Table, at txlog.LSN) {
	if t.reads.serializable() {
		t.reads.granules[t.reads.granule(table, serializableReaders, "")] = txlog.ModePredicate
	}
	switch u := t.Locks.used(table.OID); u.mode {
	case lock.AccessShare:
	case lock.RowShare:
		t.writes.touch(t.reads.granule(table, rowLockers, ""), txlog.ModeShared, at)
	case lock.RowExclusive:
		t.writes.touch(u.key, txlog.ModeShared, at)
	default:
		t.writes.touch(index.TableKey(t.Visibility.database, table.OID), txlog.ModeShared, at)
	}
}

// ShareFence adds the key by which other nodes can keep a commit from happening (lock.Session).
func (t *Txn) ShareFence(key txlog.Key, base txlog.LSN) { t.writes.touch(key, txlog.ModeShared, base) }

// LockFence makes the transaction one that conflicts with a commit that shares the key.
func (t *Txn) LockFence(key txlog.Key) { t.writes.touch(key, txlog.ModeLocked, t.Visibility.snapshot) }
