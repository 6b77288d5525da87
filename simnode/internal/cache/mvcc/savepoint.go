package mvcc

import (
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// putStep is the step that gave a row its newest state.
type putStep struct {
	own *ownTable
	row *ownRow // nil while it is buffered
}

// undoStep takes back anything else, as a rule the touch of a key.
type undoStep struct {
	key    txlog.Key
	before keyUse // zero: the key was not touched
	notice bool   // the newest notification
	other  func() // runs instead, if it is set
}

// Mark is a point in a transaction to which it can be rolled back. It belongs to
// one Txn; marks taken after one that was rolled back to are void.
type Mark struct {
	puts     int
	undo     int
	deferred int
	tables   int
	locks    lock.Mark
	wide     lock.Mark
}

// Savepoint marks the present state. It costs nothing to keep.
func (t *Txn) Savepoint() Mark {
	return Mark{t.puts.Len(), t.undo.Len(), len(t.deferred), len(t.tables), t.locks.Mark(), t.wide.Mark()}
}

// RollbackTo undoes everything since the mark: writes, touched keys, and, as
// PostgreSQL does, the locks that were taken after it.
func (t *Txn) RollbackTo(m Mark) {
	for t.puts.Len() > m.puts {
		p := t.puts.Pop()
		p.own.pop(p.row)
	}
	for t.undo.Len() > m.undo {
		step := t.undo.Pop()
		switch {
		case step.notice:
			last := len(t.notices) - 1
			delete(t.noticed, t.notices[last])
			t.notices = t.notices[:last]
		case step.other != nil:
			step.other()
		case step.before.Mode == txlog.ModeUnknown:
			t.touched.Remove(step.key)
		default:
			t.touched.Set(step.key, step.before)
		}
	}
	t.deferred, t.tables = t.deferred[:m.deferred], t.tables[:min(m.tables, len(t.tables))]
	t.locks.ReleaseTo(m.locks)
	if t.change == nil || !t.change.outdated { // its next run must not wait again
		t.wide.ReleaseTo(m.wide)
	}
}
