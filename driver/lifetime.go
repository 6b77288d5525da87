package driver

import (
	"database/sql"
	"slices"
	"sync"
	"time"
	"weak"
)

const (
	// lifetimePollInterval is how soon a changed lifetime is noticed if no handle is opened. It is the
	// shortest interval at which database/sql itself looks for expired handles.
	lifetimePollInterval = time.Second
	// dbLookupInterval spaces the stack traces that look for further DBs of the same connector. A
	// trace takes some tens of microseconds, and a DB may open a handle for every statement.
	dbLookupInterval = 100 * time.Millisecond
)

// lifetimeWatcher reports the shortest SetConnMaxLifetime of the DBs that use one connector. It needs
// no Close: it forgets a DB without handles, and has a timer only while it knows a DB. It is safe
// for concurrent use.
type lifetimeWatcher struct {
	report   func(time.Duration)
	readable func() bool

	// mu is locked before a DB's mutex. database/sql may hold that while it closes a handle.
	mu sync.Mutex
	// dbs has the DBs that had a handle at the last poll. A poll is pending unless it is empty.
	dbs        []*sql.DB
	nextLookup time.Time
}

// newLifetimeWatcher returns a watcher that passes the lifetime to report, and 0 if there is none. report
// must not block.
func newLifetimeWatcher(report func(time.Duration)) *lifetimeWatcher {
	return &lifetimeWatcher{report: report, readable: sync.OnceValue(canReadLifetime)}
}

// connecting must be called by the connector's Connect, on the caller's goroutine.
func (w *lifetimeWatcher) connecting() {
	if !w.readable() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); !now.Before(w.nextLookup) {
		if db := callingDB(); db != nil {
			w.addLocked(db)
			w.nextLookup = now.Add(dbLookupInterval)
		}
		w.reportLocked()
	}
}

func (w *lifetimeWatcher) addLocked(db *sql.DB) {
	if len(w.dbs) == 0 {
		w.schedulePoll()
	}
	if !slices.Contains(w.dbs, db) {
		w.dbs = append(w.dbs, db)
	}
}

// schedulePoll sets a timer that doesn't keep a closed DB and its connector in memory.
func (w *lifetimeWatcher) schedulePoll() {
	watcher := weak.Make(w)
	time.AfterFunc(lifetimePollInterval, func() {
		if w := watcher.Value(); w != nil {
			w.poll()
		}
	})
}

func (w *lifetimeWatcher) poll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reportLocked()
	w.dbs = slices.DeleteFunc(w.dbs, func(db *sql.DB) bool { return db.Stats().OpenConnections == 0 })
	if len(w.dbs) > 0 {
		w.schedulePoll()
	} else {
		w.nextLookup = time.Time{}
	}
}

// reportLocked reports the shortest lifetime. Without a DB the last report stays valid.
func (w *lifetimeWatcher) reportLocked() {
	var shortest time.Duration
	for _, db := range w.dbs {
		if d := lifetimeOf(db); d > 0 && (shortest == 0 || d < shortest) {
			shortest = d
		}
	}
	if len(w.dbs) > 0 {
		w.report(shortest)
	}
}
