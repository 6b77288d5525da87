package lock

import (
	"sync"
	"sync/atomic"
	"time"
)

// A statement that keeps losing to other nodes locks its tables first (docs/internals/protocol.md, rule 23).
// The client may repeat it on any connection and with other constants, so the cluster knows it by
// the shape of its text.

const (
	// losses is after how many conflicts in a row a statement escalates its locks.
	losses = 5
	// ManyRows make a statement escalate after the first: it loses to any steady writer, and each
	// attempt is expensive.
	ManyRows = 100
	// remembered is how long a loss counts: longer than the pauses of any retry loop.
	remembered = 10 * time.Second
	// maxLosers bounds the memory. Further statements aren't counted until some are forgotten.
	maxLosers = 1024
)

// losers has the statements whose last transaction ended in a conflict.
type losers struct {
	known, escalating atomic.Int32 // as a rule 0, and statements then leave the mutex alone

	mu      sync.Mutex
	byShape map[uint64]loser
}

type loser struct {
	losses, rows int
	last         time.Time
}

// shape is the FNV-1a hash of a statement without its numbers and strings.
func shape(sql string) uint64 {
	hash, quoted := uint64(14695981039346656037), false
	for i := range len(sql) {
		if c := sql[i]; c == '\'' {
			quoted = !quoted
		} else if !quoted && (c < '0' || c > '9') {
			hash = (hash ^ uint64(c)) * 1099511628211
		}
	}
	return hash
}

// set stores a loser, or with the zero value forgets one; mu is held.
func (l *losers) set(key uint64, now loser) {
	if l.byShape[key].losses >= losses {
		l.escalating.Add(-1)
	}
	if now.losses >= losses {
		l.escalating.Add(1)
	}
	if l.byShape[key] = now; now.losses == 0 {
		delete(l.byShape, key)
	}
	l.known.Store(int32(len(l.byShape)))
}

func (l *losers) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, old := range l.byShape {
		if time.Since(old.last) > remembered {
			l.set(key, loser{})
		}
	}
}

// Lose notes that a statement which has locked so many rows ended in a conflict. It counts only if
// its transaction began after the last loss: many clients that contend for a hot row lose together,
// and none of them is starved.
func (m *Manager) Lose(sql string, rows int, began time.Time) {
	l, key := &m.cluster.losers, shape(sql)
	l.mu.Lock()
	defer l.mu.Unlock()
	old, known := l.byShape[key]
	if !known && len(l.byShape) >= maxLosers {
		return
	}
	if l.byShape == nil {
		l.byShape = map[uint64]loser{}
	}
	now := loser{old.losses, max(old.rows, rows), old.last}
	if !began.Before(old.last) {
		now.losses, now.last = now.losses+1, time.Now().Truncate(time.Microsecond) // as coarse as began
	}
	if rows >= ManyRows {
		now.losses = max(now.losses, losses)
	}
	l.set(key, now)
}

// Win notes that a statement has committed. One with far fewer rows doesn't stand for the loser.
func (m *Manager) Win(sql string, rows int) {
	l := &m.cluster.losers
	if l.known.Load() == 0 {
		return
	}
	key := shape(sql)
	l.mu.Lock()
	defer l.mu.Unlock()
	if old, known := l.byShape[key]; known && (old.rows < ManyRows || rows >= old.rows/2) {
		l.set(key, loser{})
	}
}

// EscalationTimeout gives how long a statement waits to have its tables for itself, 0 if it doesn't. The time
// begins at a second and doubles with each further loss, so that it outlasts long writers too.
func (m *Manager) EscalationTimeout(sql string) time.Duration {
	l := &m.cluster.losers
	if l.escalating.Load() == 0 {
		return 0
	}
	key := shape(sql)
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.byShape[key].losses; n >= losses {
		return time.Second << min(n-losses, 6)
	}
	return 0
}
