package mvcc

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// change is one run of a statement that changes the schema.
type change struct {
	snapshot txlog.LSN            // at which it began
	mode     lock.Mode            // in which it locks the tables and sequences that it changes
	modes    map[uint32]lock.Mode // exceptions to that
	// movable says that it may run again at a newer snapshot; outdated, that it must.
	movable, outdated bool
}

// outdatedBy ends a run that has got a lock whose earlier holders committed after its snapshot.
func (c *change) outdatedBy(lsn txlog.LSN) error {
	if c == nil || !c.movable || lsn <= c.snapshot {
		return nil
	}
	c.outdated = true
	return sqlerr.Conflict()
}

// Change runs a statement that changes the schema. It locks each table and sequence that the
// statement changes in mode; Unknown takes no such lock, and leaves their users alone.
//
// A statement looks names up before it has their locks. So if it gets a lock whose earlier holders
// have committed since, it is rolled back and run again at a new snapshot, and keeps its locks. A
// REPEATABLE READ transaction that has run a statement keeps its snapshot, and gets 40001 instead.
func (t *Txn) Change(mode lock.Mode, run func() error) error {
	defer func(outer *change) { t.Locks.change = outer }(t.Locks.change)
	for movable := (t.Visibility.iso == ReadCommitted || !t.Visibility.started()) && t.Visibility.limit == 0; ; t.Visibility.advance() {
		mark := t.Savepoint()
		t.Locks.change = &change{snapshot: t.Visibility.snapshot, mode: mode, movable: movable}
		if err := run(); !t.Locks.change.outdated {
			return err
		}
		t.RollbackTo(mark)
	}
}

// useDescriptor locks a table or a sequence whose descriptor is to be changed, in the statement's
// mode and at least in the given one.
func (t *Txn) useDescriptor(ctx context.Context, oid uint32, least lock.Mode) error {
	rel, ok := t.RelationByOID(oid)
	if !ok || rel.Table == nil && rel.Sequence == nil || t.CommittedRelation(oid) == nil {
		return nil
	}
	mode := lock.AccessExclusive
	if t.Locks.change != nil {
		if mode, ok = t.Locks.change.modes[oid]; !ok {
			mode = t.Locks.change.mode
		}
	}
	if mode = max(mode, least); mode == lock.Unknown {
		return nil
	}
	if rel.Table == nil {
		t.noteDescriptor(relationKey(t.Visibility.database, oid), rel)
		_, err := t.Locks.lockWide(ctx, index.TableKey(t.Visibility.database, oid), mode, Block)
		return err
	}
	// The topmost table has a partition's rows, and its writers lock only that.
	for _, table := range slices.Backward(rel.Table.Lineage(t)) {
		if err := t.shutOut(ctx, table, mode); err != nil {
			return err
		}
	}
	return nil
}

// shutOut locks a table, and certifies that none of those that the mode excludes commit meanwhile.
func (t *Txn) shutOut(ctx context.Context, table *catalog.Table, mode lock.Mode) error {
	if err := t.Locks.LockTable(ctx, table, mode, Block); err != nil {
		return err
	}
	descriptor := relationKey(t.Visibility.database, table.OID)
	if mode.Excludes(lock.RowExclusive) {
		t.writes.touchLocked(index.TableKey(t.Visibility.database, table.OID), descriptor)
		if t.optimistic != nil {
			t.optimistic.altered = append(t.optimistic.altered, table.OID)
		}
	}
	if mode.Excludes(lock.RowShare) {
		t.writes.touchLocked(t.reads.granule(table, rowLockers, ""), descriptor)
		t.writes.touch(t.reads.granule(table, serializableReaders, ""), txlog.ModeLocked, t.Visibility.snapshot)
	}
	return nil
}
