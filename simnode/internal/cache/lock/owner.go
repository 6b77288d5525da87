package lock

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
)

// Owner is a transaction in the lock table. Its methods may be called by one
// goroutine at a time, and not while it waits in Acquire.
type Owner struct {
	// PID names the session in Claims. It is set before the first lock is taken.
	PID uint32

	manager *Manager
	// The fields below are guarded by the manager's mutex.
	taken   stack.Of[acquisition]
	rising  int          // how many keys from fewLocks on are listed in rising order, and need no hash
	listed  *stack.Index // of the other listed keys
	waiting *waiter
	first   [2]acquisition // where taken begins: a table and a row
}

// acquisition is one step of taking locks: the entry and how it was held before.
type acquisition struct {
	entry  *entry // nil while the key is only listed
	key    string // that was listed
	mode   Mode   // in which it was listed
	before Mode
}

// Mark is a point in the sequence of an owner's acquisitions. The zero value is
// its beginning.
type Mark int

// Mark gives the present point. It needs no mutex: others add to taken only while the owner waits.
func (o *Owner) Mark() Mark { return Mark(o.taken.Len()) }

// ReleaseTo gives back every lock that was taken after the mark, and weakens those
// that were upgraded after it, as ROLLBACK TO SAVEPOINT does.
func (o *Owner) ReleaseTo(mark Mark) {
	o.manager.mu.Lock()
	defer o.manager.mu.Unlock()
	if mark <= fewLocks {
		o.manager.unlist(o)
	}
	for o.taken.Len() > int(mark) {
		o.undoLast(o.manager)
	}
}

// Release gives back all locks.
func (o *Owner) Release() { o.ReleaseTo(0) }

// Holds gives the mode in which a key is held, or Unknown.
func (o *Owner) Holds(key string) Mode {
	o.manager.mu.Lock()
	defer o.manager.mu.Unlock()
	e := o.manager.find(key)
	if e == nil {
		return Unknown
	}
	return e.held(o)
}

// undoLast takes the newest acquisition back; the manager's mutex is held.
func (o *Owner) undoLast(m *Manager) {
	a := o.taken.Pop()
	if o.rising > 0 && o.taken.Len() < fewLocks+o.rising {
		o.rising--
	} else if a.key != "" && o.listed != nil {
		o.listed.Remove(a.key, o.taken.Len())
	}
	if a.entry == nil {
		return
	}
	if a.before == Unknown {
		a.entry.holders = slices.DeleteFunc(a.entry.holders, func(h holder) bool { return h.owner == o })
	} else {
		for i := range a.entry.holders {
			if a.entry.holders[i].owner == o {
				a.entry.holders[i].mode = a.before
			}
		}
	}
	m.wake(a.entry)
}
