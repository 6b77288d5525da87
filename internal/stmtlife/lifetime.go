package stmtlife

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// Lifetime is the time from the Prepare of a sql.Stmt to its Close. The statements that it has had prepared
// on server connections last as long, so the next sql.Stmt of the text gets the parameter types of its own
// time and session. It is safe for concurrent use. A Registry creates it.
//
// database/sql prepares a sql.Stmt of a DB again on each handle that runs it, and closes that copy with the
// handle. Such copies share the Lifetime. If no handle has a copy, the driver doesn't hear of Close, so the
// Lifetime then ends with the next Prepare of its text.
type Lifetime struct {
	// number is greater for a later Lifetime.
	number uint64
	// handles counts the handles that have a copy of the sql.Stmt.
	handles atomic.Int32
	// resumable is set while Registry.Resume would return it.
	resumable atomic.Bool
	closed    atomic.Bool
}

// Close ends the Lifetime, because the program has closed its sql.Stmt.
func (l *Lifetime) Close() { l.closed.Store(true) }

// Leave is called in place of Close if a handle is closed with its copy of the sql.Stmt.
func (l *Lifetime) Leave() { l.handles.Add(-1) }

// Resumable reports whether the Lifetime would go on without any handle.
func (l *Lifetime) Resumable() bool { return l.resumable.Load() }

// Ended reports whether no sql.Stmt will use the Lifetime's statements again.
func (l *Lifetime) Ended() bool { return l.closed.Load() || l.handles.Load() == 0 && !l.Resumable() }

// Open reports whether its sql.Stmt is known to be open. l may be nil.
func (l *Lifetime) Open() bool { return l != nil && !l.closed.Load() && l.handles.Load() > 0 }

// Serves reports whether a statement that was prepared for l may run for user. nil stands for a call
// without a sql.Stmt. As in pgx, such a call uses the statement of an open sql.Stmt, but not the reverse.
// Of two open ones, the later prevails.
func (l *Lifetime) Serves(user *Lifetime) bool {
	return l == user || l.Open() && (user == nil || user.number < l.number)
}

// Registry creates the Lifetimes of a cluster. It is safe for concurrent use. The zero value is ready.
type Registry struct {
	begun atomic.Uint64

	mu   sync.Mutex // mu guards the fields below.
	seed maphash.Seed
	// latest has the Lifetime that Resume returns, by the hash of the text. Texts with the same hash only
	// have their statements prepared more often.
	latest map[uint64]*Lifetime
	// pruneAt is the size of latest at which the Lifetimes without a handle are removed.
	pruneAt int
}

// minPruneAt is twice the default capacity of a connection's cache.
const minPruneAt = 1024

// Begin returns a new Lifetime, with one handle.
func (r *Registry) Begin() *Lifetime {
	l := &Lifetime{number: r.begun.Add(1)}
	l.handles.Store(1)
	return l
}

// SetLatest records that a DB has prepared a text. Resume then returns l.
func (r *Registry) SetLatest(sql string, l *Lifetime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setLatestLocked(r.keyLocked(sql), l)
}

// Resume adds a handle to the latest Lifetime of a text, or begins one if that has ended.
func (r *Registry) Resume(sql string) *Lifetime {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := r.keyLocked(sql)
	if l := r.latest[key]; l != nil && !l.Ended() {
		l.handles.Add(1)
		return l
	}
	l := r.Begin()
	r.setLatestLocked(key, l)
	return l
}

func (r *Registry) keyLocked(sql string) uint64 {
	if r.latest == nil {
		r.seed, r.latest = maphash.MakeSeed(), map[uint64]*Lifetime{}
	}
	return maphash.String(r.seed, sql)
}

func (r *Registry) setLatestLocked(key uint64, l *Lifetime) {
	if len(r.latest) >= max(r.pruneAt, minPruneAt) {
		r.pruneLocked()
	}
	if earlier := r.latest[key]; earlier != nil && earlier != l {
		earlier.resumable.Store(false)
	}
	l.resumable.Store(true)
	r.latest[key] = l
}

// pruneLocked ends the Lifetimes that no handle has. Its amortized cost is constant.
func (r *Registry) pruneLocked() {
	for key, l := range r.latest {
		if !l.Open() {
			l.resumable.Store(false)
			delete(r.latest, key)
		}
	}
	r.pruneAt = 2 * len(r.latest)
}
