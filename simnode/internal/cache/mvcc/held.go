package mvcc

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Held is the view of a statement that pauses while later ones run: the query of a cursor.
type Held struct {
	txn   *Txn
	view  View
	end   func()
	noted bool // see NoteHeld
}

// Hold keeps what the running command sees until Release. If the transaction finishes first, it
// calls end.
func (t *Txn) Hold(end func()) *Held {
	h := &Held{txn: t, view: View{t.command, t.snapshot, t.fixed}, end: end}
	t.held = append(t.held, h)
	return h
}

// NoteHeld comes at the end of a statement. A cursor that the statement leaves open may read any
// row later, as of now.
func (t *Txn) NoteHeld() {
	for _, h := range t.held {
		if !h.noted {
			h.noted = true
			t.log.Note(access.Everything, hook.Read)
		}
	}
}

// Enter makes the transaction read at the held view, and returns the view that Txn.Leave restores.
func (h *Held) Enter() View {
	before := h.txn.Enter(h.view.fixed)
	h.txn.command, h.txn.snapshot = h.view.command, h.view.snapshot
	return before
}

// Release gives the view up.
func (h *Held) Release() {
	h.txn.held = slices.DeleteFunc(h.txn.held, func(other *Held) bool { return other == h })
}

func (t *Txn) endHeld() {
	held := t.held
	t.held = nil
	for _, h := range held {
		h.end()
	}
}

// OnRollback calls undo if the transaction is rolled back to an earlier mark.
func (t *Txn) OnRollback(undo func()) { t.undo.Push(undoStep{other: undo}) }

// Follow returns the key under which the running command finds a row of the held view, or "" if
// the row has been deleted. locked says that key is that of the newest committed version.
func (h *Held) Follow(table *catalog.Table, key txlog.Key, locked bool) txlog.Key {
	t := h.txn
	if r := t.ownRowOf(table.Place(), key); !locked && (r == nil || r.before(h.view.command) == nil) {
		key = t.followCommitted(t.store.table(table.Place()), key, h.view.snapshot)
	}
	for since := h.view.command; ; {
		r := t.ownRowOf(table.Place(), key)
		if r == nil {
			return key
		}
		i := slices.IndexFunc(r.states, func(s ownState) bool { return s.row == nil && since <= s.command && s.command < t.command })
		if i < 0 {
			return key
		}
		if r.states[i].movedTo == nil {
			return ""
		}
		key, since = *r.states[i].movedTo, r.states[i].command+1
	}
}

// followCommitted follows a row through the commits between an LSN and the snapshot.
func (t *Txn) followCommitted(td *tableData, key txlog.Key, after txlog.LSN) txlog.Key {
	for td != nil {
		entry := td.find(key)
		if entry == nil {
			break
		}
		left := entry.firstEnd(after, t.snapshot)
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
