package mvcc

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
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

// SetSession makes the transaction one of a session, before it takes a lock. The session then has
// its locks of the cluster, and Finish doesn't release them.
func (t *Txn) SetSession(s *lock.Session) {
	s.Adopt(t.locks)
	t.session, t.wide = s, s.Tx()
}

// TableUse is a table, and the mode in which a statement locks it.
type TableUse struct {
	oid  uint32
	mode lock.Mode
	key  txlog.Key // made when it is needed, if it is empty
}

// Use prepares the argument of UseTable, for all transactions of the same database.
func (t *Txn) Use(table *catalog.Table, mode lock.Mode) TableUse {
	return TableUse{table.OID, mode, index.TableKey(t.database, table.OID)}
}

// TableOf tells which table a key of the lock table stands for; the zero value if for none.
func TableOf(key string) lock.Target {
	if table, database, _, _ := index.Split(txlog.Key(key)); txlog.Key(key) == index.TableKey(database, table) {
		return lock.Target{Database: database, Table: table}
	}
	return lock.Target{}
}

// UseTable takes a statement's lock of a table. Errors: 40P01, 55P03, context.Cause(ctx), and 40001
// after a fault.
func (t *Txn) UseTable(ctx context.Context, u TableUse) error {
	if t.insists > 0 {
		if err := t.insist(ctx, u); err != nil {
			return err
		}
	}
	return t.use(ctx, u)
}

// UseSequence takes the lock of nextval and its kin, which ALTER SEQUENCE and DROP exclude. The
// snapshot may be older than what they have committed. Errors are those of UseTable.
func (t *Txn) UseSequence(ctx context.Context, oid uint32) error {
	return t.use(ctx, TableUse{oid: oid, mode: lock.RowExclusive})
}

func (t *Txn) use(ctx context.Context, u TableUse) error {
	if t.used(u.oid).mode >= u.mode { // of the three modes that statements take, each includes the lower ones
		return nil
	}
	if u.key == "" {
		u.key = index.TableKey(t.database, u.oid)
	}
	if _, err := t.lockWide(ctx, u.key, u.mode, Block); err != nil {
		return err
	}
	// Catalogs are read at the snapshot, so a first statement that has waited for DDL needs a new one.
	if t.iso == RepeatableRead && !t.Started() && t.changedSince(u.oid, t.snapshot) {
		t.SetSnapshot(t.appliedNow())
	}
	t.tables = append(t.tables, u)
	return nil
}

// used gives the strongest use of a table, the zero value if there is none.
func (t *Txn) used(oid uint32) TableUse {
	for _, u := range slices.Backward(t.tables) {
		if u.oid == oid {
			return u
		}
	}
	return TableUse{}
}

// changedSince reports whether the node has applied a change of a table's descriptor after an LSN.
func (t *Txn) changedSince(oid uint32, lsn txlog.LSN) bool {
	entry := t.store.descriptor(t.database, oid)
	return entry != nil && entry.at(t.applied()) != entry.at(lsn)
}

// TablesUsed counts the locks that UseTable has taken.
func (t *Txn) TablesUsed() int { return len(t.tables) }

// RowsLocked counts the locks of rows and unique keys.
func (t *Txn) RowsLocked() int { return int(t.locks.Mark()) }

// UseRelated is UseTable for a table that a foreign key leads the running statement to. It reports
// whether the snapshot still shows the table as it is.
func (t *Txn) UseRelated(ctx context.Context, table *catalog.Table, mode lock.Mode) (current bool, err error) {
	if err := t.use(ctx, TableUse{oid: table.OID, mode: mode}); err != nil {
		return false, err
	}
	return t.optimistic != nil || !t.changedSince(table.OID, t.snapshot), nil
}

// useRows takes the lock of a table whose rows a session locks or writes, if its statement hasn't.
func (t *Txn) useRows(ctx context.Context, table *catalog.Table, mode lock.Mode) error {
	if t.session == nil || t.visiting || table.OID == catalog.RelationsOID || t.used(table.OID).mode >= mode {
		return nil
	}
	err := t.use(ctx, TableUse{oid: table.OID, mode: mode})
	if err == nil {
		t.TouchCatalog(table)
	}
	return err
}

// TouchCatalog notes that a statement uses a table, in the mode in which it has locked it. No schema
// change that excludes that mode may commit between the snapshot and the transaction.
func (t *Txn) TouchCatalog(table *catalog.Table) { t.TouchCatalogAt(table, t.snapshot) }

// TouchCatalogAt is TouchCatalog for a table that was looked up at an older snapshot.
func (t *Txn) TouchCatalogAt(table *catalog.Table, at txlog.LSN) {
	if t.serializable() {
		t.granules[t.granule(table, serializableReaders, "")] = txlog.ModePredicate
	}
	switch u := t.used(table.OID); u.mode {
	case lock.AccessShare:
	case lock.RowShare:
		t.touch(t.granule(table, rowLockers, ""), txlog.ModeShared, at)
	case lock.RowExclusive:
		t.touch(u.key, txlog.ModeShared, at)
	default:
		t.touch(index.TableKey(t.database, table.OID), txlog.ModeShared, at)
	}
}

// fewReads is up to how many granules Reads lists: it is called after each statement.
const fewReads = 64

// Reads gives what a SERIALIZABLE transaction that writes has read, as keys of a proposal. It gives
// nil for any other, if nothing was committed since the snapshot, or if there is much.
func (t *Txn) Reads() (keys []txlog.KeyRef) {
	if !t.serializable() || len(t.granules) > fewReads || t.store.Applied() == t.snapshot || !t.HasWrites() {
		return nil
	}
	for key, mode := range t.granules {
		keys = append(keys, txlog.KeyRef{Key: key, Mode: mode, Base: t.snapshot})
	}
	return keys
}

// hasRead reports whether a SERIALIZABLE transaction has looked for rows of a table.
func (t *Txn) hasRead(table *catalog.Table) bool {
	definition := t.granule(table, serializableReaders, "")
	for key := range t.granules {
		if key != definition && index.Header(key) == index.Header(definition) {
			return true
		}
	}
	return false
}

// LockTable is LOCK TABLE. Errors are those of UseTable.
func (t *Txn) LockTable(ctx context.Context, table *catalog.Table, mode lock.Mode, wait LockWait) error {
	if mode.Strong() {
		t.noteTableLock(table)
	}
	got, err := t.lockWide(ctx, index.TableKey(t.database, table.OID), mode, wait)
	if err == nil && !got {
		return sqlerr.New("55P03", "could not obtain lock on relation \"%s\"", table.Name)
	}
	return err
}

// Outlast waits for the open transactions whose locks of a table a mode excludes, and delays no
// other. Errors are those of UseTable.
func (t *Txn) Outlast(ctx context.Context, table *catalog.Table, mode lock.Mode) error {
	t.noteTableLock(table)
	ctx, cancel := t.patient(ctx)
	defer cancel()
	return t.locks.Manager().Wide().Outlast(ctx, t.wide, string(index.TableKey(t.database, table.OID)), mode)
}

// The bounds of how long LockConcurrently lets new writers wait for those that have begun before
// them. The first outlasts an ordinary transaction, and doubles after each attempt.
const (
	firstPause   = 20 * time.Millisecond
	longestPause = 2 * time.Second
)

// LockConcurrently takes EXCLUSIVE for CONCURRENTLY. Unlike LockTable, it lets new writers go on
// while it waits for a long transaction.
func (t *Txn) LockConcurrently(ctx context.Context, table *catalog.Table) error {
	if err := t.LockTable(ctx, table, lock.ShareUpdateExclusive, Block); err != nil {
		return err
	}
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		if err := t.Outlast(ctx, table, lock.TableExclusive); err != nil {
			return err
		}
		if got, err := t.attempt(ctx, index.TableKey(t.database, table.OID), lock.TableExclusive, pause); got || err != nil {
			return err
		}
	}
}

// Insist makes UseTable try for so long to keep all other writers out (docs/internals/protocol.md, rule 23).
// 0 ends that.
func (t *Txn) Insist(patience time.Duration) { t.insists = patience }

func (t *Txn) insist(ctx context.Context, u TableUse) error {
	mode := lock.TableExclusive
	if u.mode == lock.AccessShare {
		if !t.serializable() {
			return nil
		}
		mode = lock.TableShare
	}
	got, err := t.attempt(ctx, u.key, mode, t.insists)
	if !got {
		t.insists = 0 // the statement has waited enough
	} else if !t.Started() { // no statement has read at the snapshot yet
		t.SetSnapshot(t.appliedNow())
	}
	return err
}

// attempt is lockWide that gives up without an error after a while, or in a deadlock.
func (t *Txn) attempt(ctx context.Context, key txlog.Key, mode lock.Mode, patience time.Duration) (bool, error) {
	if t.optimistic != nil {
		return true, nil
	}
	if err := t.mayLock(mode); err != nil {
		return false, err
	}
	t.log.Hold(access.Everything, hook.Write)
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if !t.locks.Manager().Wide().Attempt(limited, t.wide, string(key), mode) {
		return false, cmp.Or(context.Cause(ctx), t.session.Check())
	}
	return true, t.granted(ctx, mode)
}

// lockWide takes a lock of the whole cluster; false means that it isn't free and wait isn't Block.
func (t *Txn) lockWide(ctx context.Context, key txlog.Key, mode lock.Mode, wait LockWait) (bool, error) {
	if t.optimistic != nil {
		return true, nil
	}
	if err := t.mayLock(mode); err != nil {
		return false, err
	}
	got, err := t.lockIn(ctx, t.locks.Manager().Wide(), t.wide, key, mode, wait)
	if !got || err != nil {
		return false, cmp.Or(err, t.session.Check())
	}
	return true, t.granted(ctx, mode)
}

func (t *Txn) mayLock(mode lock.Mode) error {
	if t.session == nil || !mode.Strong() {
		return nil
	}
	return t.session.Reachable()
}

// granted waits until the node has what the earlier holders of a new lock committed. A reader that
// found the lock free doesn't: it may read a lagging cache, if the mode of the cluster allows that.
func (t *Txn) granted(ctx context.Context, mode lock.Mode) error {
	g := t.wide.Grant()
	if t.session == nil || g.After == 0 || mode == lock.AccessShare && !g.Waited {
		return nil
	}
	if err := t.session.CatchUp(ctx, g.After); err != nil {
		return err
	}
	return t.change.outdatedBy(g.After)
}

// ShareFence adds the key by which other nodes can keep a commit from happening (lock.Session).
func (t *Txn) ShareFence(key txlog.Key, base txlog.LSN) { t.touch(key, txlog.ModeShared, base) }

// LockFence makes the transaction one that conflicts with a commit that shares the key.
func (t *Txn) LockFence(key txlog.Key) { t.touch(key, txlog.ModeLocked, t.snapshot) }
