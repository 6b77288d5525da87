package mvcc

import (
	"context"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// LockMode is the strength of a row lock.
type LockMode uint8

// The modes of SELECT … FOR.
const (
	LockUnknown LockMode = iota
	ForUpdate
	ForNoKeyUpdate
	ForShare
	ForKeyShare
)

// local gives the mode of the lock on this node.
func (m LockMode) local() lock.Mode {
	return [...]lock.Mode{ForUpdate: lock.Exclusive, ForNoKeyUpdate: lock.NoKeyExclusive, ForShare: lock.Shared, ForKeyShare: lock.KeyShared}[m]
}

// LockWait says what to do about a row that another local transaction has locked.
type LockWait uint8

// The ways: wait (the zero value), fail with 55P03, or pass over the row.
const (
	Block LockWait = iota
	NoWait
	SkipLocked
)

// LockOptions are the options of LockRow. The zero value is not legal: Mode must be
// set.
type LockOptions struct {
	Mode LockMode
	Wait LockWait
	// SameRow asks for the row that the snapshot shows. A later one with its key counts as Gone.
	SameRow bool
}

// State says what LockRow found.
type State uint8

// The states of a locked row.
const (
	StateUnknown State = iota
	// Unchanged: the row is as the statement sees it.
	Unchanged
	// Changed: a newer version was committed after the statement's snapshot; Row is
	// that version, and the statement's condition must be evaluated on it again.
	Changed
	// Gone: the row was deleted, or its primary key changed, after the snapshot.
	// Nothing is locked.
	Gone
	// SelfModified: the running statement itself wrote the row; it is left alone.
	SelfModified
	// Skipped: another transaction holds it and SkipLocked was asked for.
	Skipped
	// Overtaken: a statement that ran inside the running one wrote the row.
	Overtaken
)

// Locked is the answer of LockRow. Row is nil in the states Gone and Skipped.
type Locked struct {
	Row   types.Row
	State State
}

// errSerialize is what a transaction gets when something that it wants has changed
// behind the snapshot that it may use. Like a conflict at COMMIT it names table,
// key and winner, which is known here by its place in the log; 0 if it is not.
func (t *Txn) errSerialize(key txlog.Key, winner txlog.LSN) *sqlerr.Error {
	err := sqlerr.Conflict()
	what := index.Describe(key, t, time.UTC)
	if winner == 0 {
		return err.WithDetail("Conflict on %s: it was committed after LSN %d, which this transaction reads at.", what, t.Visibility.snapshot)
	}
	return err.WithDetail("Conflict on %s: the transaction at LSN %d committed it, and this one reads at LSN %d.", what, winner, t.Visibility.snapshot)
}

// Conflict is the error of a statement that cannot go on in REPEATABLE READ because
// of what now holds a key.
func (t *Txn) Conflict(key txlog.Key) error { return t.errSerialize(key, 0) }

// lsnOf is where a version stands in the log, 0 for none.
func lsnOf(v *version) txlog.LSN {
	if v == nil {
		return 0
	}
	return v.since()
}

// LockRow locks a row that the statement sees, waiting for a local transaction that
// holds it. In READ COMMITTED the row is then read again at the newest applied LSN,
// which becomes the base of the key (docs/internals/protocol.md, hole 4); in REPEATABLE READ a change
// is 40001. Other errors: 40P01 (deadlock), 55P03 (NoWait), context.Cause(ctx).
func (t *Txn) LockRow(ctx context.Context, table *catalog.Table, key txlog.Key, o LockOptions) (Locked, error) {
	own := t.writes.rowOf(table, key)
	if own != nil && (o.Mode != ForUpdate || own.base != never) { // an update may have taken a weaker lock
		return t.Visibility.ownRowState(own), nil
	}
	if err := t.useRows(ctx, table, lock.RowShare); err != nil {
		return Locked{}, err
	}
	mark := t.Savepoint()
	got, err := true, error(nil)
	if o.Mode == ForUpdate && len(table.Referencing) > 0 {
		got, err = t.lockReferred(ctx, table, key, o.Wait)
	}
	if got {
		got, err = t.lockKey(ctx, table, key, o.Mode.local(), o.Wait)
	}
	if err != nil {
		return Locked{}, err
	}
	if !got {
		t.RollbackTo(mark)
		return Locked{State: Skipped}, nil
	}
	if o.Mode == ForUpdate && table.OID != catalog.RelationsOID {
		t.writes.touch(referredRow(key), txlog.ModeLocked, t.Visibility.lockBase()) // what FOR KEY SHARE holds on other nodes
	}
	if own != nil {
		return t.Visibility.ownRowState(own), nil
	}
	return t.readLocked(table, key, o, mark)
}

// readLocked looks at a committed row that was locked after the mark.
func (t *Txn) readLocked(table *catalog.Table, key txlog.Key, o LockOptions, mark Mark) (Locked, error) {
	// Applied is read after the lock: a local predecessor's commit is in by now.
	// Everything below speaks of the row at that one LSN.
	at := t.Visibility.appliedNow()
	entry := t.store.find(table, key)
	if entry == nil {
		t.RollbackTo(mark)
		return Locked{State: Gone}, nil
	}
	v := entry.at(at)
	if o.SameRow && entry.firstEnd(t.Visibility.snapshot, at) != nil {
		v = nil
	}
	base, changed := at, v == nil || v.since() > t.Visibility.snapshot
	if changed && o.Mode == ForKeyShare && v != nil && (t.Visibility.iso == RepeatableRead || t.keepsKeys(table, entry, at)) {
		v, changed = entry.at(t.Visibility.snapshot), false // it asks only that the row is still there
	}
	if t.Visibility.iso == RepeatableRead {
		if base = t.Visibility.snapshot; changed {
			return Locked{}, t.errSerialize(key, lsnOf(v))
		}
	}
	if v == nil {
		t.RollbackTo(mark)
		return Locked{State: Gone}, nil
	}
	// Certification would refuse it in the end: say so at once.
	if use, ok := t.writes.touched.Get(key); ok && v.since() > use.Base {
		return Locked{}, t.errSerialize(key, v.since())
	}
	switch o.Mode {
	case ForKeyShare:
		t.writes.touch(referredRow(key), txlog.ModeShared, base)
		if t.optimistic != nil {
			t.optimistic.sharesRows = true
		}
	case ForShare:
		t.writes.touch(key, txlog.ModeShared, base)
	default:
		t.writes.touch(key, txlog.ModeLocked, base)
	}
	if changed {
		return Locked{v.row(table), Changed}, nil
	}
	return Locked{v.row(table), Unchanged}, nil
}

// keepsKeys reports whether a row of the snapshot is there at an LSN, with the same unique keys.
func (t *Txn) keepsKeys(table *catalog.Table, entry *rowEntry, at txlog.LSN) bool {
	seen := entry.at(t.Visibility.snapshot)
	if seen == nil || entry.firstEnd(t.Visibility.snapshot, at) != nil {
		return false
	}
	before, err := t.uniqueKeys(nil, table, seen.row(table), nil)
	now, err2 := t.uniqueKeys(nil, table, entry.at(at).row(table), nil)
	return err == nil && err2 == nil && slices.EqualFunc(before, now, func(a, b uniqueKey) bool { return a.key == b.key })
}

// lockKey takes the lock of a row; false means skipped.
func (t *Txn) lockKey(ctx context.Context, table *catalog.Table, key txlog.Key, mode lock.Mode, wait LockWait) (bool, error) {
	got, err := t.lockRowKey(ctx, key, mode, wait)
	if !got && err == nil && wait == NoWait {
		err = sqlerr.New("55P03", "could not obtain lock on row in relation \"%s\"", table.Name)
	}
	return got, err
}

// acquire waits for the lock of a row or a unique key.
func (t *Txn) acquire(ctx context.Context, key txlog.Key, mode lock.Mode) error {
	_, err := t.lockRowKey(ctx, key, mode, Block)
	return err
}

// lockRowKey locks a row or a unique key, and notes the request in the log.
func (t *Txn) lockRowKey(ctx context.Context, key txlog.Key, mode lock.Mode, wait LockWait) (bool, error) {
	if t.reads.log.On() {
		t.noteLock(key, mode)
	}
	return t.Locks.lockKey(ctx, key, mode, wait)
}

// MovedTo gives the key that an update has given a row since the statement's snapshot, or
// "" if the row has kept its key or is deleted. The error is 40001 if the row can't be told
// from others any more: it has moved twice, or to the key of another row of the snapshot.
func (t *Txn) MovedTo(table *catalog.Table, key txlog.Key) (txlog.Key, error) {
	at := t.Visibility.appliedNow()
	move := t.store.find(table, key).firstEnd(t.Visibility.snapshot, at)
	if !move.moves(key) {
		return "", nil
	}
	to := t.store.find(table, *move.movedTo)
	end := to.firstEnd(t.Visibility.snapshot, at)
	if to == nil || to.at(t.Visibility.snapshot) != nil || to.at(move.since()) == nil || end.moves(to.key) ||
		end != nil && end.since() <= move.since() {
		return "", t.errSerialize(key, move.since())
	}
	return to.key, nil
}
