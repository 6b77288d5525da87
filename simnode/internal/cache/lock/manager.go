package lock

import (
	"context"
	"slices"
)

// Manager is the lock table of one node. NewManager and Cluster.Join make one. It is safe for
// concurrent use.
type Manager struct {
	cluster   *Cluster
	whyCutOff func() string // see Cluster.Join
	// fair makes a request wait behind the waiters that it excludes, as PostgreSQL does for tables.
	// A request for a row waits for holders only.
	fair bool

	// The fields below are guarded by the cluster's mutex.
	tables   map[string]*entry
	listing  []*Owner // that have keys without entries (many.go)
	spare    []*entry // up to fewLocks free ones: every statement locks its tables
	sessions map[*Session]struct{}
	missed   map[*Manager]int // in how many patrols in a row another node was cut off
	left     bool
}

// NewManager makes the lock table of a node that is alone.
func NewManager() *Manager { return NewCluster().Join(nil) }

// Wide gives the table of the keys that hold in the whole cluster. Any owner may lock keys in it.
func (m *Manager) Wide() *Manager { return m.cluster.wide }

// entry is one key that is held. An entry without holders and waiters is removed.
type entry struct {
	manager *Manager
	key     string
	stamp   *stamp // nil unless the key holds in the whole cluster
	holders []holder
	queue   []*waiter
}

type holder struct {
	owner *Owner
	mode  Mode
}

type waiter struct {
	owner *Owner
	entry *entry
	mode  Mode
	// passes says that it waits for holders only; optional, that it gives way in a deadlock.
	passes, optional bool
	// outlasts, if not nil, are the holders whose end it waits for. It gets no lock then, and no
	// other request waits behind it.
	outlasts []*Owner
	// done is closed, under the mutex, when the wait has ended. err is nil if it has succeeded.
	done chan struct{}
	err  error
}

// Acquire gives o the key in the mode, waiting until it is free. A weaker mode than
// the one held is a no-op. When ctx ends first, nothing has changed and the error is
// context.Cause(ctx). Other errors: 40P01 at once if waiting would close a cycle, 40001 if the
// session has lost its locks.
func (m *Manager) Acquire(ctx context.Context, o *Owner, key string, mode Mode) error {
	w, err := m.request(o, key, mode, false)
	if w == nil {
		return err
	}
	return m.await(ctx, w)
}

// Attempt is Acquire for a lock that the caller can do without. In a deadlock it is the one that
// gives up.
func (m *Manager) Attempt(ctx context.Context, o *Owner, key string, mode Mode) bool {
	w, err := m.request(o, key, mode, true)
	if w != nil {
		err = m.await(ctx, w)
	}
	return err == nil
}

// TryAcquire is Acquire without waiting; false means that it is held by another.
func (m *Manager) TryAcquire(o *Owner, key string, mode Mode) bool {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	return !(m.fair && o.session.Lost()) && (m.list(o, key, mode) || m.take(o, m.entryOf(key), mode))
}

// Outlast waits until those have released a key that now hold it in a mode that excludes mode.
// It takes no lock and delays no other request. Errors are those of Acquire.
func (m *Manager) Outlast(ctx context.Context, o *Owner, key string, mode Mode) error {
	m.cluster.mu.Lock()
	w := &waiter{owner: o, entry: m.find(key), mode: mode, passes: true, done: make(chan struct{})}
	if w.entry != nil {
		w.entry.opponents(o, mode, func(h *Owner) { w.outlasts = append(w.outlasts, h) })
	}
	needless := w.outlasts == nil
	if !needless {
		m.enqueue(w)
	}
	m.cluster.mu.Unlock()
	if needless {
		return nil
	}
	return m.await(ctx, w)
}

// request takes the lock or queues for it; a nil waiter without an error means that it is held.
func (m *Manager) request(o *Owner, key string, mode Mode, optional bool) (*waiter, error) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.fair && o.session.Lost() {
		return nil, errLost()
	}
	if m.list(o, key, mode) {
		return nil, nil
	}
	e := m.entryOf(key)
	if m.take(o, e, mode) {
		return nil, nil
	}
	w := &waiter{owner: o, entry: e, mode: mode, passes: !m.fair, optional: optional, done: make(chan struct{})}
	m.enqueue(w)
	return w, nil
}

func (m *Manager) enqueue(w *waiter) {
	w.entry.queue = slices.Insert(w.entry.queue, w.entry.place(w.owner), w)
	w.owner.head.waiting = w
	untangle(w)
}

func (m *Manager) await(ctx context.Context, w *waiter) error {
	select {
	case <-w.done: // in a deadlock it hasn't waited
	default:
		if s := w.owner.session; s != nil && s.OnWait != nil {
			s.OnWait()
		}
	}
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		m.withdraw(w)
		return context.Cause(ctx)
	}
}

func (m *Manager) entryOf(key string) *entry {
	e := m.find(key)
	if e != nil {
		return e
	}
	if last := len(m.spare) - 1; last >= 0 {
		e, m.spare = m.spare[last], m.spare[:last]
	} else {
		e = &entry{manager: m}
	}
	if e.key, m.tables[key] = key, e; m.fair {
		e.stamp = m.cluster.stampOf(key)
	}
	return e
}

// take gives the lock if nothing stands against it.
func (m *Manager) take(o *Owner, e *entry, mode Mode) bool {
	held, free, excluded := Unknown, true, mode.excluded()
	for _, h := range e.holders {
		if h.owner == o {
			held = h.mode
		} else if h.mode&excluded != 0 && h.owner.head != o.head {
			free = false
			h.owner.head.wanted = h.owner.head.wanted || m.fair
		}
	}
	if held.covers(mode) {
		o.grant = Grant{}
		return true
	}
	inTheWay := func(w *waiter) bool { return w.outlasts == nil && mode.Excludes(w.mode) }
	if !free || m.fair && len(e.queue) > 0 && slices.ContainsFunc(e.queue[:e.place(o)], inTheWay) {
		return false
	}
	e.give(o, mode, held)
	return true
}

// place gives where a request of o goes in the queue: before the first waiter that waits for its
// session anyway.
func (e *entry) place(o *Owner) int {
	held := Unknown
	for _, h := range e.holders {
		if h.owner.head == o.head {
			held |= h.mode
		}
	}
	if i := slices.IndexFunc(e.queue, func(w *waiter) bool { return w.outlasts == nil && w.mode.Excludes(held) }); i >= 0 {
		return i
	}
	return len(e.queue)
}

// give adds a mode to the one in which o has held the key before.
func (e *entry) give(o *Owner, mode, before Mode) {
	if before == Unknown {
		e.holders = append(e.holders, holder{o, mode})
	} else {
		e.holders[e.index(o)].mode = before.with(mode)
	}
	o.taken.Push(acquisition{entry: e, before: before})
	if e.stamp != nil {
		o.grant = Grant{After: e.stamp.before(mode)}
	}
}

// weaken leaves o only a mode, Unknown for none, and lets those go on that waited for that.
func (e *entry) weaken(o *Owner, mode Mode) {
	i := e.index(o)
	if e.stamp != nil && o.session != nil {
		e.stamp.set(e.holders[i].mode, o.session.committed())
	}
	if mode == Unknown {
		e.holders = slices.Delete(e.holders, i, i+1)
	} else if e.holders[i].mode != Unknown { // else the lock was lost
		e.holders[i].mode = mode
	}
	e.wake()
}

func (e *entry) index(o *Owner) int {
	return slices.IndexFunc(e.holders, func(h holder) bool { return h.owner == o })
}

func (e *entry) held(o *Owner) Mode {
	if i := e.index(o); i >= 0 {
		return e.holders[i].mode
	}
	return Unknown
}

// opponents calls f for the holders that don't allow o the mode.
func (e *entry) opponents(o *Owner, mode Mode, f func(*Owner)) {
	for _, h := range e.holders {
		if mode.Excludes(h.mode) && h.owner.head != o.head {
			f(h.owner)
		}
	}
}

// withdraw takes back a wait that its caller gave up. If the lock was granted in
// the meantime it is released again.
func (m *Manager) withdraw(w *waiter) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	select {
	case <-w.done:
		if w.err == nil && w.outlasts == nil {
			w.owner.undoLast()
		}
	default:
		w.fail(context.Canceled)
	}
}

// fail ends a wait without the lock.
func (w *waiter) fail(err error) {
	w.owner.head.waiting, w.err = nil, err
	close(w.done)
	w.entry.queue = slices.DeleteFunc(w.entry.queue, func(q *waiter) bool { return q == w })
	w.entry.wake()
}

// wake ends the waits that neither a holder nor an earlier waiter stands against.
func (e *entry) wake() {
	ahead := Unknown // the modes of those that go on waiting
	e.queue = slices.DeleteFunc(e.queue, func(w *waiter) bool {
		blocked := !w.passes && ahead.Excludes(w.mode)
		if w.outlasts != nil {
			w.outlasts = slices.DeleteFunc(w.outlasts, func(h *Owner) bool { return !w.mode.Excludes(e.held(h)) })
			blocked = len(w.outlasts) > 0
		} else if !blocked {
			e.opponents(w.owner, w.mode, func(*Owner) { blocked = true })
		}
		switch {
		case w.outlasts != nil:
		case blocked:
			ahead |= w.mode
		default:
			e.give(w.owner, w.mode, e.held(w.owner))
			w.owner.grant.Waited = true
		}
		if !blocked {
			w.owner.head.waiting = nil
			close(w.done)
		}
		return !blocked
	})
	if m := e.manager; len(e.holders) == 0 {
		delete(m.tables, e.key)
		if len(m.spare) < fewLocks {
			m.spare = append(m.spare, e)
		}
	}
}

// Len gives the number of keys that are held or waited for, on the node or in the whole cluster;
// 0 once every owner has released.
func (m *Manager) Len() int {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	n := len(m.tables)
	if !m.fair {
		n += len(m.cluster.wide.tables)
	}
	for _, o := range m.listing {
		for i := fewLocks; i < o.taken.Len(); i++ {
			if o.taken.At(i).entry == nil {
				n++
			}
		}
	}
	return n
}
