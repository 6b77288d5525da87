package session

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
)

// board has what the sessions of a node do, for pg_stat_activity. It is safe for concurrent
// use.
type board struct {
	mu       sync.Mutex
	sessions map[*activity]struct{}
}

// activity is a session's line on the board.
type activity struct {
	mu sync.Mutex
	core.Activity
}

// enter adds a session.
func (b *board) enter(a *activity, start *Startup, database uint32, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sessions == nil {
		b.sessions = map[*activity]struct{}{}
	}
	b.sessions[a] = struct{}{}
	a.Activity = core.Activity{
		PID: start.PID, User: start.User, Database: start.Database, DatabaseOID: database,
		Began: at, Changed: at, State: "idle",
	}
}

func (b *board) leave(a *activity) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.sessions, a)
}

// list gives all sessions by their numbers.
func (b *board) list() []core.Activity {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([]core.Activity, 0, len(b.sessions))
	for a := range b.sessions {
		a.mu.Lock()
		out = append(out, a.Activity)
		a.mu.Unlock()
	}
	slices.SortFunc(out, func(a, b core.Activity) int { return cmp.Compare(a.PID, b.PID) })
	return out
}

// setActive notes that a statement runs.
func (a *activity) setActive(sql, application string, began, txBegan time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.Query, a.State, a.Application = sql, "active", application
	if !a.TxBegan.Equal(txBegan) {
		a.Transactions++
	}
	a.QueryBegan, a.Changed, a.TxBegan = began, began, txBegan
}

// setTransaction notes the number of the session's transaction, or 0 at its end.
func (a *activity) setTransaction(number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.Transaction = number
}

// setIdle notes that the session waits for its client. status is the byte of ReadyForQuery.
func (a *activity) setIdle(status byte, now func() time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.State
	switch status {
	case 'I':
		a.State, a.TxBegan = "idle", time.Time{}
	case 'E':
		a.State = "idle in transaction (aborted)"
	default:
		a.State = "idle in transaction"
	}
	if a.State != before {
		a.Changed = now()
	}
}
