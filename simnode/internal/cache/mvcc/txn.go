package mvcc

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Isolation is the isolation level of a transaction.
type Isolation uint8

// The isolation levels. READ UNCOMMITTED is READ COMMITTED, as in PostgreSQL.
const (
	IsolationUnknown Isolation = iota
	ReadCommitted
	RepeatableRead
)

// String gives the level as SHOW transaction_isolation does.
func (i Isolation) String() string {
	switch i {
	case ReadCommitted:
		return "read committed"
	case RepeatableRead:
		return "repeatable read"
	default:
		return "unknown"
	}
}

// Txn is one transaction on this node. It may be used by one goroutine at a time.
// Every Txn must be finished, or its snapshot keeps garbage alive and its locks keep
// others waiting.
type Txn struct {
	store   *Store
	locks   *lock.Owner
	wide    *lock.Owner   // of the locks of the cluster: the session's, or without one the same as locks
	session *lock.Session // may be nil
	log     *access.Log   // may be nil
	change  *change       // the running schema change, if there is one
	// optimistic is nil unless SetOptimistic was called.
	optimistic *optimistic

	database uint32
	visiting bool // database isn't the session's own
	iso      Isolation
	readOnly bool
	finished bool
	aurora   bool // see SetAurora

	reinserting bool // see Reinsert

	lockTimeout time.Duration // 0: none
	insists     time.Duration // see Insist
	snapshot    txlog.LSN
	pinned      txlog.LSN // what the store keeps versions for
	began       txlog.LSN // no key of the transaction has an older base
	upTo        txlog.LSN // see Rewind
	seen        txlog.LSN
	command     int32   // the running command; a statement sees writes of earlier ones
	last        int32   // the newest command, which may run inside the running one
	inside      int     // how many statements stand around the running one
	fixed       bool    // the running one shares the view of the one around it
	held        []*Held // the views of open cursors
	writes      map[uint32]*ownTable
	notes
	puts     stack.Of[putStep]
	spare    *notes                   // where notes came from and go back to
	granules map[txlog.Key]txlog.Mode // nil unless SERIALIZABLE
	deferred []*deferral
	timing   timing
	notices  []notify.Notification
	noticed  map[notify.Notification]bool // those of notices
	// listed is what Relations found at the snapshot listedAt, with the own writes listedWith.
	listed     []*catalog.Relation
	listedAt   txlog.LSN
	listedWith []ownDescriptor
}

// notes are what every statement leaves in its transaction. Small ones are used again.
type notes struct {
	touched touchedKeys
	undo    stack.Of[undoStep]
	tables  []TableUse
	scratch []byte // for keys
}

// smallNotes is how many steps notes may have room for to be used again: clearing more costs
// the next transaction more than new ones.
const smallNotes = 16

// Begin starts a transaction in the database postgres, with the snapshot Applied. Take the LSN for
// SetSnapshot after it: from here on no version that a later snapshot sees is collected.
func (s *Store) Begin(iso Isolation, readOnly bool) *Txn {
	t := &Txn{store: s, locks: s.locks.NewOwner(), database: catalog.PostgresOID, iso: iso, readOnly: readOnly}
	if t.spare, _ = s.notes.Get().(*notes); t.spare == nil {
		t.spare = new(notes)
	}
	t.notes, t.wide = *t.spare, t.locks
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	t.snapshot = s.Applied()
	s.pins[t], t.pinned, t.began = t.snapshot, t.snapshot, t.snapshot
	return t
}

// Redefine changes what Begin was told, and undoes Serialize. Call it before the first read.
func (t *Txn) Redefine(iso Isolation, readOnly bool) {
	t.iso, t.readOnly, t.granules = iso, readOnly, nil
}

// SetLockTimeout limits each wait for a lock from now on; one that lasts
// longer is 55P03. 0, as at the beginning, is no limit.
func (t *Txn) SetLockTimeout(d time.Duration) { t.lockTimeout = d }

// Seen gives an LSN at or above every version that the transaction's statements
// have looked at: its newest snapshot, and what it read newer than that after
// taking a lock. What a statement returns may go to a client when this is stable
// (docs/internals/protocol.md, rule 15).
func (t *Txn) Seen() txlog.LSN { return max(t.seen, t.snapshot) }

// appliedNow reads the newest applied LSN and notes that the transaction looks at
// the rows as of it. An optimistic transaction looks no further than its snapshot.
func (t *Txn) appliedNow() txlog.LSN {
	if t.optimistic != nil {
		return t.snapshot
	}
	at := t.applied()
	t.seen = max(t.seen, at)
	return at
}

// SetSnapshot makes the transaction read at lsn from now on: before each statement
// in READ COMMITTED, once in REPEATABLE READ. A snapshot never goes back, and never
// lies above Applied.
func (t *Txn) SetSnapshot(lsn txlog.LSN) {
	if t.finished || lsn <= t.pinned {
		return
	}
	t.store.snapMu.Lock()
	defer t.store.snapMu.Unlock()
	t.snapshot = min(max(lsn, t.snapshot), t.applied())
	if t.inside == 0 && len(t.held) == 0 { // cursors and the statements around still need what they see
		t.store.pins[t], t.pinned = t.snapshot, t.snapshot
	}
}

// Snapshot gives the LSN that the transaction reads at.
func (t *Txn) Snapshot() txlog.LSN { return t.snapshot }

// Isolation gives the isolation level.
func (t *Txn) Isolation() Isolation { return t.iso }

// ReadOnly reports whether writing is refused.
func (t *Txn) ReadOnly() bool { return t.readOnly }

// NextCommand begins a statement: it sees what earlier statements of the
// transaction wrote, and not what it writes itself.
func (t *Txn) NextCommand() {
	if t.fixed {
		return
	}
	t.last++
	t.command = t.last
	if t.inside > 0 && t.iso == ReadCommitted {
		t.snapshot = max(t.snapshot, t.appliedNow())
	}
}

// Started reports whether a statement has run in the transaction.
func (t *Txn) Started() bool { return t.last > 0 }

// View is what a statement sees, kept while others run inside it.
type View struct {
	command  int32
	snapshot txlog.LSN
	fixed    bool
}

// Enter begins statements inside the present one, such as those of a function that it
// calls, and gives the view that Leave restores. With fixed they see what the present
// one sees, and may not write; otherwise each sees all that was written before it, by
// the present one too, and in READ COMMITTED what others have committed. What they write
// stays unseen by the present one, whose command has a lower number.
func (t *Txn) Enter(fixed bool) View {
	v := View{t.command, t.snapshot, t.fixed}
	t.inside++
	t.fixed = fixed
	return v
}

// Nested reports whether the running statement is inside another one.
func (t *Txn) Nested() bool { return t.inside > 0 }

// Leave ends what Enter began.
func (t *Txn) Leave(v View) {
	t.inside--
	t.command, t.snapshot, t.fixed = v.command, v.snapshot, v.fixed
}

// touch records the use of a key. The base is that of the first use and never
// rises; of two modes the stronger one counts.
func (t *Txn) touch(key txlog.Key, mode txlog.Mode, base txlog.LSN) {
	before, ok := t.touched.Get(key)
	if ok {
		if strength(before.Mode) >= strength(mode) {
			return
		}
		t.touched.Set(key, keyUse{Mode: mode, Base: before.Base})
	} else if place, _, _, _ := index.Split(key); t.ownRowOf(place, key) != nil {
		return // the row was inserted, and has its base
	} else {
		t.touched.Add(key, keyUse{Mode: mode, Base: base}, t.store.many)
	}
	t.undo.Push(undoStep{key: key, before: before})
}

// strength orders the modes: each conflicts with everything that the ones below it
// conflict with (docs/internals/protocol.md, rules 5 and 9).
func strength(m txlog.Mode) int {
	switch m {
	case txlog.ModeShared:
		return 1
	case txlog.ModeLocked:
		return 2
	case txlog.ModeWritten:
		return 3
	}
	return 0
}

// HasWrites reports whether COMMIT needs a proposal: something was written, or
// locked (a locked row must not have changed elsewhere either).
func (t *Txn) HasWrites() bool {
	if len(t.notices) > 0 || t.optimistic != nil && t.optimistic.sharesRows {
		return true
	}
	for _, own := range t.writes {
		if own.rows.Len() > 0 {
			return true
		}
	}
	return !t.touched.OnlyShared()
}

// Finish ends the transaction, after its record was applied here or it was given up:
// its locks go to those who wait, its snapshot ends. More calls do nothing.
func (t *Txn) Finish() {
	if t.finished {
		return
	}
	t.finished = true
	t.endHeld()
	t.store.snapMu.Lock()
	delete(t.store.pins, t)
	t.store.snapMu.Unlock()
	t.locks.Release()
	if t.undo.Cap() <= smallNotes {
		t.touched.Clear()
		for t.undo.Len() > 0 {
			t.undo.Pop()
		}
		*t.spare = notes{t.touched, t.undo, t.tables[:0], t.scratch}
		t.store.notes.Put(t.spare)
	}
	t.puts = stack.Of[putStep]{}
	t.writes, t.notes, t.notices, t.noticed = nil, notes{}, nil, nil
}

// writable is 25006 in a read-only transaction.
func (t *Txn) writable() error {
	if t.readOnly {
		return sqlerr.New("25006", "cannot write in a read-only transaction")
	}
	return nil
}
