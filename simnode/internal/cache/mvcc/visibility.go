package mvcc

import (
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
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

// Visibility decides what a transaction sees: committed rows by their LSN, and its own writes by
// their command number. These orders always hold:
//
//	oldest <= pinned <= snapshot <= Store.Applied
//	snapshot <= limit, unless limit is 0
//	seen <= Store.Applied, on either side of snapshot
//	command <= lastCommand
type Visibility struct {
	store        *Store
	database     uint32
	visiting     bool // visiting is set while database isn't the session's own.
	iso          Isolation
	snapshotOnly bool // snapshotOnly hides newer commits even from locks and constraints.
	closed       bool // closed is set once the store keeps no versions for the transaction.

	// oldest is at or below the base of every key of the transaction. Store.snapMu guards it.
	oldest txlog.LSN
	// pinned is the LSN from which the store keeps versions. It trails snapshot while a cursor
	// or an outer statement needs an older view.
	pinned txlog.LSN
	// snapshot is where the running statement reads.
	snapshot txlog.LSN
	// seen is the newest LSN that was read past the snapshot, as after taking a lock.
	seen txlog.LSN
	// limit stands in for Store.Applied after Rewind. 0 is no limit.
	limit txlog.LSN

	command     int32   // command is the running one, which sees the writes of lower numbers.
	lastCommand int32   // lastCommand is the newest one, which may run inside the running one.
	depth       int     // depth counts the statements around the running one.
	fixed       bool    // fixed is set if the running statement shares the view of the one around it.
	held        []*Held // held has the views of open cursors.
}

// open takes the first snapshot, and pins it until close.
func (v *Visibility) open() {
	v.store.snapMu.Lock()
	defer v.store.snapMu.Unlock()
	v.snapshot = v.store.Applied()
	v.store.pins[v], v.pinned, v.oldest = v.snapshot, v.snapshot, v.snapshot
}

// close ends the held views, and lets the store collect what only the transaction could see.
func (v *Visibility) close() {
	v.closed = true
	held := v.held
	v.held = nil
	for _, h := range held {
		h.end()
	}
	v.store.snapMu.Lock()
	defer v.store.snapMu.Unlock()
	delete(v.store.pins, v)
}

// Isolation gives the isolation level.
func (v *Visibility) Isolation() Isolation { return v.iso }

// setSnapshot implements Txn.SetSnapshot.
func (v *Visibility) setSnapshot(lsn txlog.LSN) {
	if v.closed || lsn <= v.pinned {
		return
	}
	v.store.snapMu.Lock()
	defer v.store.snapMu.Unlock()
	v.snapshot = min(max(lsn, v.snapshot), v.applied())
	if v.depth == 0 && len(v.held) == 0 { // cursors and the statements around still need what they see
		v.store.pins[v], v.pinned = v.snapshot, v.snapshot
	}
}

// advance moves the snapshot to the newest LSN that the transaction may look at.
func (v *Visibility) advance() { v.setSnapshot(v.appliedNow()) }

// Rewind makes the transaction work as on a node that has applied the log only up to lsn, or up to
// Horizon if older versions are gone. 0 ends that from the next snapshot on.
func (v *Visibility) Rewind(lsn txlog.LSN) {
	if v.limit = 0; lsn == 0 || v.closed {
		return
	}
	s := v.store
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	horizon := v.pinned
	for _, pin := range s.pins {
		horizon = min(horizon, pin)
	}
	v.limit = max(lsn, horizon)
	v.snapshot = v.applied()
	v.pinned, v.oldest = min(v.pinned, v.snapshot), min(v.oldest, v.snapshot)
	s.pins[v] = v.pinned
}

// applied returns the newest LSN that the transaction may look at.
func (v *Visibility) applied() txlog.LSN {
	if v.limit != 0 {
		return min(v.limit, v.store.Applied())
	}
	return v.store.Applied()
}

// appliedNow reads the newest applied LSN and notes that the transaction looks at
// the rows as of it. An optimistic transaction looks no further than its snapshot.
func (v *Visibility) appliedNow() txlog.LSN {
	if v.snapshotOnly {
		return v.snapshot
	}
	at := v.applied()
	v.seen = max(v.seen, at)
	return at
}

// lockBase gives the base of a key that was just locked.
func (v *Visibility) lockBase() txlog.LSN {
	if v.iso == ReadCommitted {
		return v.appliedNow()
	}
	return v.snapshot
}

// Seen gives an LSN at or above every version that the transaction's statements
// have looked at: its newest snapshot, and what it read newer than that after
// taking a lock. What a statement returns may go to a client when this is stable
// (docs/internals/protocol.md, rule 15).
func (v *Visibility) Seen() txlog.LSN { return max(v.seen, v.snapshot) }

// changedSince reports whether the node has applied a change of a table's descriptor after an LSN.
func (v *Visibility) changedSince(oid uint32, lsn txlog.LSN) bool {
	entry := v.store.descriptor(v.database, oid)
	return entry != nil && entry.at(v.applied()) != entry.at(lsn)
}

// SchemaOutdated reports whether the node has applied any schema change after the snapshot.
func (v *Visibility) SchemaOutdated() bool {
	return txlog.LSN(v.store.schemaChanged.Load()) > v.snapshot
}

// nextCommand implements Txn.NextCommand.
func (v *Visibility) nextCommand() {
	if v.fixed {
		return
	}
	v.lastCommand++
	v.command = v.lastCommand
	if v.depth > 0 && v.iso == ReadCommitted {
		v.snapshot = max(v.snapshot, v.appliedNow())
	}
}

// started reports whether a statement has run in the transaction.
func (v *Visibility) started() bool { return v.lastCommand > 0 }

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
func (v *Visibility) Enter(fixed bool) View {
	outer := View{v.command, v.snapshot, v.fixed}
	v.depth++
	v.fixed = fixed
	return outer
}

// Nested reports whether the running statement is inside another one.
func (v *Visibility) Nested() bool { return v.depth > 0 }

// Leave ends what Enter began.
func (v *Visibility) Leave(outer View) {
	v.depth--
	v.command, v.snapshot, v.fixed = outer.command, outer.snapshot, outer.fixed
}

// Hold keeps what the running command sees until Release. If the transaction finishes first, it
// calls end.
func (v *Visibility) Hold(end func()) *Held {
	h := &Held{vis: v, view: View{v.command, v.snapshot, v.fixed}, end: end}
	v.held = append(v.held, h)
	return h
}

// NoteHeld comes at the end of a statement. A cursor that the statement leaves open may read any
// row later, as of now.
func (v *Visibility) NoteHeld(log *access.Log) {
	for _, h := range v.held {
		if !h.noted {
			h.noted = true
			log.Note(access.Everything, hook.Read)
		}
	}
}

// visibleRow picks between the committed row and the transaction's own states of it; either may be missing.
// It reports whether the command sees a row, and then sets out to it: a copy of that struct would slow every scan.
func (v *Visibility) visibleRow(out *Found, table *catalog.Table, c *item[txlog.Key, *rowEntry], o *item[txlog.Key, *ownRow]) bool {
	if o != nil {
		if state := o.value.before(v.command); state != nil {
			*out = state.found(o.key)
			return state.row != nil
		}
	}
	if c == nil {
		return false
	}
	committed := c.value.at(v.snapshot)
	if committed != nil {
		out.Key, out.Row, out.committed = c.key, committed.row(table), committed
	}
	return committed != nil
}

// ownRowState answers for a row that the transaction has written, and so has locked.
func (v *Visibility) ownRowState(r *ownRow) Locked {
	state := r.latest()
	switch {
	case state.command == v.command:
		return Locked{state.row, SelfModified}
	case state.command > v.command:
		return Locked{state.row, Overtaken}
	case state.row == nil:
		return Locked{State: Gone}
	}
	return Locked{state.row, Unchanged}
}

// followCommitted follows a row through the commits between an LSN and the snapshot.
func (v *Visibility) followCommitted(td *tableData, key txlog.Key, after txlog.LSN) txlog.Key {
	for td != nil {
		entry := td.find(key)
		if entry == nil {
			break
		}
		left := entry.firstEnd(after, v.snapshot)
		if left == nil {
			break
		}
		if !left.moves(key) {
			return ""
		}
		key, after = *left.movedTo, left.since()
	}
	return key
}
