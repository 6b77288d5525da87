package runner

import (
	"context"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// startupWatch follows the start of one process of a service, which may listen before it has migrated
// its database. It is safe for concurrent use.
type startupWatch struct {
	classify func(sql string) record.Text

	mu       sync.Mutex
	progress profile.Boot
	// writes has the shapes of the writes so far.
	writes map[uint32]bool
	// unfinished has the sessions that have made progress, and are still in that statement or transaction.
	unfinished map[uint32]bool
	lastEvent  time.Time
}

func newStartupWatch(r *Runner) *startupWatch {
	return &startupWatch{classify: r.classify, writes: map[uint32]bool{}, unfinished: map[uint32]bool{}}
}

func (w *startupWatch) hooks() hook.Set {
	idle, closed := onTransactionEnd(w.finish)
	return hook.Set{Before: w.before, Idle: idle, Close: closed}
}

func (w *startupWatch) before(_ context.Context, st hook.Statement) (none hook.Action) {
	text, info := w.classify(st.SQL), stmtclass.Classify(st.SQL)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case info.Schema:
		w.progress.SchemaChanges++
	case info.Changes && !w.writes[text.Shape]:
		w.writes[text.Shape], w.progress.LastWrite = true, text.Shape
	default:
		return none
	}
	w.unfinished[st.PID] = true
	return none
}

func (w *startupWatch) finish(client hook.Session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unfinished[client.PID] {
		delete(w.unfinished, client.PID)
		w.lastEvent = time.Now()
	}
}

// state returns how far the start has come, and for how long it has made no progress.
func (w *startupWatch) state() (progress profile.Boot, quiet time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.unfinished) > 0 {
		return w.progress, 0
	}
	return w.progress, time.Since(w.lastEvent)
}

// hasReached reports whether the process has done what an earlier one did before it was ready.
func (w *startupWatch) hasReached(goal profile.Boot) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.unfinished) == 0 && w.progress.SchemaChanges >= goal.SchemaChanges && (goal.LastWrite == 0 || w.writes[goal.LastWrite])
}
