package mvcc

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Txn is one transaction on this node. It may be used by one goroutine at a time.
// Every Txn must be finished, or its snapshot keeps garbage alive and its locks keep
// others waiting.
//
// Its state is in its parts, and its methods combine them. A part refers only to parts above it.
type Txn struct {
	store *Store

	Visibility    Visibility
	Locks         Locker
	Constraints   ConstraintQueue
	writes        writeSet
	reads         readSet
	notifications notifyQueue
	relations     relationCache
	unique        uniqueChecker
	onRollback    undoLog

	optimistic *optimistic // nil unless SetOptimistic was called
	readOnly   bool
	aurora     bool // see SetAurora
	pooled     *txnMemory
}

// txnMemory is the empty memory that a small transaction leaves to the next one.
type txnMemory struct {
	touched touchedKeys
	undo    stack.Of[touchStep]
	tables  []TableUse
	scratch []byte
}

// maxPooledSteps bounds a txnMemory: clearing more costs the next transaction more than allocating.
const maxPooledSteps = 16

// newTxn connects the parts of a transaction. The result can read, but pins no snapshot.
func newTxn(v Visibility) *Txn {
	t := &Txn{store: v.store, Visibility: v}
	vis := &t.Visibility
	t.Locks.vis, t.writes.vis, t.reads.vis = vis, vis, vis
	t.relations = relationCache{vis: vis, writes: &t.writes}
	t.unique = uniqueChecker{vis: vis, writes: &t.writes, reads: &t.reads}
	return t
}

// Begin starts a transaction in the database postgres, with the snapshot Applied. Take the LSN for
// SetSnapshot after it: from here on no version that a later snapshot sees is collected.
func (s *Store) Begin(iso Isolation, readOnly bool) *Txn {
	t := newTxn(Visibility{store: s, database: catalog.PostgresOID, iso: iso})
	m, _ := s.txnMemory.Get().(*txnMemory)
	if m == nil {
		m = new(txnMemory)
	}
	t.readOnly, t.pooled = readOnly, m
	t.writes.touched, t.writes.undo, t.Locks.tables, t.unique.scratch = m.touched, m.undo, m.tables, m.scratch
	t.Locks.rows = s.locks.NewOwner()
	t.Locks.wide = t.Locks.rows
	t.Visibility.open()
	return t
}

// Redefine changes what Begin was told, and undoes Serialize. Call it before the first read.
func (t *Txn) Redefine(iso Isolation, readOnly bool) {
	t.Visibility.iso, t.readOnly, t.reads.granules = iso, readOnly, nil
}

// Snapshot gives the LSN that the transaction reads at.
func (t *Txn) Snapshot() txlog.LSN { return t.Visibility.snapshot }

// ReadOnly reports whether writing is refused.
func (t *Txn) ReadOnly() bool { return t.readOnly }

// writable is 25006 in a read-only transaction.
func (t *Txn) writable() error {
	if t.readOnly {
		return sqlerr.New("25006", "cannot write in a read-only transaction")
	}
	return nil
}

// Serialize makes a REPEATABLE READ transaction SERIALIZABLE. Call it before the first read.
func (t *Txn) Serialize() { t.reads.granules = make(map[txlog.Key]txlog.Mode) }

// SetLog makes the transaction note its accesses, whenever the log is on.
func (t *Txn) SetLog(l *access.Log) { t.reads.log, t.Locks.log = l, l }

// SetSnapshot makes the transaction read at lsn from now on: before each statement
// in READ COMMITTED, once in REPEATABLE READ. A snapshot never goes back, and never
// lies above Applied.
func (t *Txn) SetSnapshot(lsn txlog.LSN) { t.Visibility.setSnapshot(lsn) }

// NextCommand begins a statement: it sees what earlier statements of the
// transaction wrote, and not what it writes itself.
func (t *Txn) NextCommand() { t.Visibility.nextCommand() }

// Notify sends a notification to the database when the transaction commits. One that equals an
// earlier one is left out.
func (t *Txn) Notify(n notify.Notification) {
	n.Database = t.Visibility.database
	t.notifications.add(n)
}

// HasWrites reports whether COMMIT needs a proposal: something was written, or
// locked (a locked row must not have changed elsewhere either).
func (t *Txn) HasWrites() bool {
	return len(t.notifications.list) > 0 || t.optimistic != nil && t.optimistic.sharesRows || t.writes.hasWrites()
}

// Large reports whether the transaction has written or touched so much that its commit takes a while.
func (t *Txn) Large() bool {
	m := t.Savepoint()
	steps := m.writes.undo + m.reads + m.constraints.undo + m.notifications + m.onRollback
	return max(m.writes.puts, steps, len(t.reads.granules)) > manyRows
}

// Finish ends the transaction, after its record was applied here or it was given up:
// its locks go to those who wait, its snapshot ends. More calls do nothing.
func (t *Txn) Finish() {
	if t.Visibility.closed {
		return
	}
	t.Visibility.close()
	t.Locks.rows.Release()
	if ws := &t.writes; ws.undo.Cap() <= maxPooledSteps {
		ws.touched.Clear()
		for ws.undo.Len() > 0 {
			ws.undo.Pop()
		}
		*t.pooled = txnMemory{ws.touched, ws.undo, t.Locks.tables[:0], t.unique.scratch}
		t.store.txnMemory.Put(t.pooled)
	}
	t.writes, t.Locks.tables, t.unique.scratch = writeSet{vis: &t.Visibility}, nil, nil
	t.reads.lookups, t.notifications = stack.Of[uniqueLookup]{}, notifyQueue{}
	t.Constraints.undo, t.onRollback = nil, nil
}
