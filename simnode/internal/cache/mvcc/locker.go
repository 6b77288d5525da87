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

// Locker takes the locks of a transaction: those of rows on its node, and those of tables and
// descriptors in the whole cluster (docs/internals/protocol.md, rule 27).
//
// Each entry of tables stands for a lock that is held, and a table's later entries have stronger
// modes. A disabled Locker grants every request without a lock, and still lists the tables.
type Locker struct {
	vis     *Visibility
	log     *access.Log   // may be nil
	session *lock.Session // may be nil
	rows    *lock.Owner
	wide    *lock.Owner // wide has the locks of the cluster. It is the session's, or else rows.
	tables  []TableUse
	change  *change // change is the running schema change, or nil.

	disabled          bool          // disabled is set in an optimistic transaction.
	timeout           time.Duration // see SetTimeout
	escalationTimeout time.Duration // see SetEscalationTimeout
}

type lockMark struct {
	tables     int
	rows, wide lock.Mark
}

func (l *Locker) mark() lockMark { return lockMark{len(l.tables), l.rows.Mark(), l.wide.Mark()} }

func (l *Locker) rollbackTo(m lockMark) {
	l.tables = l.tables[:min(m.tables, len(l.tables))]
	l.rows.ReleaseTo(m.rows)
	if l.change == nil || !l.change.outdated { // its next run must not wait again
		l.wide.ReleaseTo(m.wide)
	}
}

// SetSession makes the transaction one of a session, before it takes a lock. The session then has
// its locks of the cluster, and Finish doesn't release them.
func (l *Locker) SetSession(s *lock.Session) {
	s.Adopt(l.rows)
	l.session, l.wide = s, s.Tx()
}

// SetTimeout limits each wait for a lock from now on; one that lasts
// longer is 55P03. 0, as at the beginning, is no limit.
func (l *Locker) SetTimeout(d time.Duration) { l.timeout = d }

// TableUse is a table, and the mode in which a statement locks it.
type TableUse struct {
	oid  uint32
	mode lock.Mode
	key  txlog.Key // made when it is needed, if it is empty
}

// TableOf tells which table a key of the lock table stands for; the zero value if for none.
func TableOf(key string) lock.Target {
	if table, database, _, _ := index.Split(txlog.Key(key)); txlog.Key(key) == index.TableKey(database, table) {
		return lock.Target{Database: database, Table: table}
	}
	return lock.Target{}
}

// Use prepares the argument of Txn.UseTable, for all transactions of the same database.
func (l *Locker) Use(table *catalog.Table, mode lock.Mode) TableUse {
	return TableUse{table.OID, mode, index.TableKey(l.vis.database, table.OID)}
}

// UseSequence takes the lock of nextval and its kin, which ALTER SEQUENCE and DROP exclude. The
// snapshot may be older than what they have committed. Errors are those of Txn.UseTable.
func (l *Locker) UseSequence(ctx context.Context, oid uint32) error {
	return l.use(ctx, TableUse{oid: oid, mode: lock.RowExclusive})
}

func (l *Locker) use(ctx context.Context, u TableUse) error {
	if l.used(u.oid).mode >= u.mode { // of the three modes that statements take, each includes the lower ones
		return nil
	}
	if u.key == "" {
		u.key = index.TableKey(l.vis.database, u.oid)
	}
	if _, err := l.lockWide(ctx, u.key, u.mode, Block); err != nil {
		return err
	}
	// Catalogs are read at the snapshot, so a first statement that has waited for DDL needs a new one.
	if l.vis.iso == RepeatableRead && !l.vis.started() && l.vis.changedSince(u.oid, l.vis.snapshot) {
		l.vis.advance()
	}
	l.tables = append(l.tables, u)
	return nil
}

// used gives the strongest use of a table, the zero value if there is none.
func (l *Locker) used(oid uint32) TableUse {
	for _, u := range slices.Backward(l.tables) {
		if u.oid == oid {
			return u
		}
	}
	return TableUse{}
}

// TablesUsed counts the locks that Txn.UseTable has taken.
func (l *Locker) TablesUsed() int { return len(l.tables) }

// RowsLocked counts the locks of rows and unique keys.
func (l *Locker) RowsLocked() int { return int(l.rows.Mark()) }

// ChangeIn sets the mode in which the running Change locks one table.
func (l *Locker) ChangeIn(table *catalog.Table, mode lock.Mode) {
	if l.change.modes == nil {
		l.change.modes = map[uint32]lock.Mode{}
	}
	l.change.modes[table.OID] = mode
}

// LockTable is LOCK TABLE. Errors are those of Txn.UseTable.
func (l *Locker) LockTable(ctx context.Context, table *catalog.Table, mode lock.Mode, wait LockWait) error {
	if mode.Strong() {
		l.noteTableLock(table)
	}
	got, err := l.lockWide(ctx, index.TableKey(l.vis.database, table.OID), mode, wait)
	if err == nil && !got {
		return sqlerr.New("55P03", "could not obtain lock on relation \"%s\"", table.Name)
	}
	return err
}

// noteTableLock notes a request for a lock that may keep any statement on a table waiting.
func (l *Locker) noteTableLock(table *catalog.Table) {
	if lasts(table) {
		l.log.Hold(access.Everything, hook.Write)
	}
}

// Outlast waits for the open transactions whose locks of a table a mode excludes, and delays no
// other. Errors are those of Txn.UseTable.
func (l *Locker) Outlast(ctx context.Context, table *catalog.Table, mode lock.Mode) error {
	l.noteTableLock(table)
	ctx, cancel := lock.WithTimeout(ctx, l.timeout)
	defer cancel()
	return l.rows.Manager().Wide().Outlast(ctx, l.wide, string(index.TableKey(l.vis.database, table.OID)), mode)
}

// The bounds of how long LockConcurrently lets new writers wait for those that have begun before
// them. The first outlasts an ordinary transaction, and doubles after each attempt.
const (
	firstPause   = 20 * time.Millisecond
	longestPause = 2 * time.Second
)

// LockConcurrently takes EXCLUSIVE for CONCURRENTLY. Unlike LockTable, it lets new writers go on
// while it waits for a long transaction.
func (l *Locker) LockConcurrently(ctx context.Context, table *catalog.Table) error {
	if err := l.LockTable(ctx, table, lock.ShareUpdateExclusive, Block); err != nil {
		return err
	}
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		if err := l.Outlast(ctx, table, lock.TableExclusive); err != nil {
			return err
		}
		if got, err := l.tryLockWide(ctx, index.TableKey(l.vis.database, table.OID), lock.TableExclusive, pause); got || err != nil {
			return err
		}
	}
}

// SetEscalationTimeout makes Txn.UseTable try for so long to keep all other writers out
// (docs/internals/protocol.md, rule 23). 0 ends that.
func (l *Locker) SetEscalationTimeout(timeout time.Duration) { l.escalationTimeout = timeout }

// escalate tries to lock a table in a mode that excludes its other writers.
func (l *Locker) escalate(ctx context.Context, u TableUse, serializable bool) error {
	mode := lock.TableExclusive
	if u.mode == lock.AccessShare {
		if !serializable {
			return nil
		}
		mode = lock.TableShare
	}
	got, err := l.tryLockWide(ctx, u.key, mode, l.escalationTimeout)
	if !got {
		l.escalationTimeout = 0 // the statement has waited enough
	} else if !l.vis.started() { // no statement has read at the snapshot yet
		l.vis.advance()
	}
	return err
}

// tryLockWide is lockWide that gives up without an error after a while, or in a deadlock.
func (l *Locker) tryLockWide(ctx context.Context, key txlog.Key, mode lock.Mode, timeout time.Duration) (bool, error) {
	if l.disabled {
		return true, nil
	}
	if err := l.mayLock(mode); err != nil {
		return false, err
	}
	l.log.Hold(access.Everything, hook.Write)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !l.rows.Manager().Wide().Attempt(limited, l.wide, string(key), mode) {
		return false, cmp.Or(context.Cause(ctx), l.session.Check())
	}
	return true, l.granted(ctx, mode)
}

// lockKey locks a key of the system table in the whole cluster, and any other on the node.
func (l *Locker) lockKey(ctx context.Context, key txlog.Key, mode lock.Mode, wait LockWait) (bool, error) {
	if l.disabled {
		return true, nil
	}
	if place, _, _, _ := index.Split(key); place == catalog.RelationsOID {
		return l.lockWide(ctx, key, mode, wait)
	}
	return l.lockIn(ctx, l.rows.Manager(), l.rows, key, mode, wait)
}

// lockWide takes a lock of the whole cluster; false means that it isn't free and wait isn't Block.
func (l *Locker) lockWide(ctx context.Context, key txlog.Key, mode lock.Mode, wait LockWait) (bool, error) {
	if l.disabled {
		return true, nil
	}
	if err := l.mayLock(mode); err != nil {
		return false, err
	}
	got, err := l.lockIn(ctx, l.rows.Manager().Wide(), l.wide, key, mode, wait)
	if !got || err != nil {
		return false, cmp.Or(err, l.session.Check())
	}
	return true, l.granted(ctx, mode)
}

// lockIn takes a lock. With Block it waits, at most as long as the lock timeout.
func (l *Locker) lockIn(ctx context.Context, m *lock.Manager, o *lock.Owner, key txlog.Key, mode lock.Mode, wait LockWait) (bool, error) {
	if wait != Block || l.timeout > 0 {
		if got := m.TryAcquire(o, string(key), mode); got || wait != Block {
			return got, nil // the usual case pays for no timer
		}
		var cancel context.CancelFunc
		ctx, cancel = lock.WithTimeout(ctx, l.timeout)
		defer cancel()
	}
	err := m.Acquire(ctx, o, string(key), mode)
	return err == nil, err
}

func (l *Locker) mayLock(mode lock.Mode) error {
	if l.session == nil || !mode.Strong() {
		return nil
	}
	return l.session.Reachable()
}

// granted waits until the node has what the earlier holders of a new lock committed. A reader that
// found the lock free doesn't: it may read a lagging cache, if the mode of the cluster allows that.
func (l *Locker) granted(ctx context.Context, mode lock.Mode) error {
	g := l.wide.Grant()
	if l.session == nil || g.After == 0 || mode == lock.AccessShare && !g.Waited {
		return nil
	}
	if err := l.session.CatchUp(ctx, g.After); err != nil {
		return err
	}
	return l.change.outdatedBy(g.After)
}
