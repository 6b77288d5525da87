package lock

import (
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Owner is a transaction in the lock table. Its methods may be called by one
// goroutine at a time, and not while it waits in Acquire.
type Owner struct {
	manager *Manager
	session *Session // nil for a transaction of no session
	// head stands for all owners of the session, which don't exclude each other. It is the owner
	// itself if there is no session.
	head *Owner

	// The fields below are guarded by the cluster's mutex.
	taken   stack.Of[acquisition]
	grant   Grant
	rising  int            // how many keys from fewLocks on are listed in rising order, and need no hash
	listed  *stack.Index   // of the other listed keys
	waiting *waiter        // of a head
	wanted  bool           // of a head: a request has found a lock of the cluster in its hands
	first   [2]acquisition // where taken begins
}

// acquisition is one step of taking locks: the entry and how it was held before.
type acquisition struct {
	entry  *entry // nil while the key is only listed
	key    string // that was listed
	mode   Mode   // in which it was listed
	before Mode
}

// NewOwner makes a transaction that can hold locks.
func (m *Manager) NewOwner() *Owner {
	o := &Owner{manager: m}
	o.head, o.taken = o, stack.On(o.first[:])
	return o
}

// Manager gives the lock table of the owner's node.
func (o *Owner) Manager() *Manager { return o.manager }

// Grant tells of a lock of the cluster that was just taken. It is zero if the lock was held before.
type Grant struct {
	// After includes the commits of the earlier holders that the lock excludes.
	After  txlog.LSN
	Waited bool
}

// Grant describes the last lock that the owner has taken in Manager.Wide.
func (o *Owner) Grant() Grant { return o.grant }

// Mark is a point in the sequence of an owner's acquisitions. The zero value is
// its beginning.
type Mark int

// Mark gives the present point. It needs no mutex: others add to taken only while the owner waits.
func (o *Owner) Mark() Mark { return Mark(o.taken.Len()) }

// ReleaseTo gives back every lock that was taken after the mark, and weakens those
// that were upgraded after it, as ROLLBACK TO SAVEPOINT does.
func (o *Owner) ReleaseTo(mark Mark) {
	mu := &o.manager.cluster.mu
	for o.Mark() > mark {
		mu.Lock()
		if mark <= fewLocks {
			o.manager.unlist(o)
		}
		o.undoTo(max(mark, o.Mark()-releasedAtOnce))
		mu.Unlock()
	}
}

// releasedAtOnce takes some 100 µs, during which no statement of any node gets a lock.
const releasedAtOnce = 4096

func (o *Owner) undoTo(mark Mark) {
	for o.Mark() > mark {
		o.undoLast()
	}
}

// Release gives back all locks.
func (o *Owner) Release() { o.ReleaseTo(0) }

// Holds gives the mode in which a key of the owner's node is held, or Unknown.
func (o *Owner) Holds(key string) Mode {
	o.manager.cluster.mu.Lock()
	defer o.manager.cluster.mu.Unlock()
	e := o.manager.find(key)
	if e == nil {
		return Unknown
	}
	return e.held(o)
}

// undoLast takes the newest acquisition back; the mutex is held.
func (o *Owner) undoLast() {
	a := o.taken.Pop()
	if o.rising > 0 && o.taken.Len() < fewLocks+o.rising {
		o.rising--
	} else if a.key != "" && o.listed != nil {
		o.listed.Remove(a.key, o.taken.Len())
	}
	if a.entry != nil {
		a.entry.weaken(o, a.before)
	}
}
