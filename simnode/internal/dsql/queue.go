package dsql

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// How long a commit may keep later ones waiting. Only a fault makes a commit take that long.
const (
	// writePatience outlasts a read lease, and the age at which a reservation counts as an orphan.
	writePatience = 300 * time.Millisecond
	// definitionPatience is enough to copy a table of a million rows.
	definitionPatience = 10 * time.Second
)

// commitQueue orders the commits of a cluster that have conflicting keys, as DSQL's adjudicators
// do. Without it, two commits at the same moment can take each other's votes, so that both lose.
// Safety doesn't depend on it: certification still judges each commit.
//
// The zero value is an empty queue. It is safe for concurrent use.
type commitQueue struct {
	mu    sync.Mutex
	turns []*turn // in the order of their arrival
}

// turn is a commit's place in the queue.
type turn struct {
	keys     []txlog.KeyRef // sorted
	patience time.Duration
	earlier  []*turn       // those that were in the queue when it arrived
	started  chan struct{} // closed when it has stopped waiting
	left     chan struct{} // closed when it has left the queue
}

// timer limits a wait by the cluster's clock, which a busy machine doesn't advance.
type timer interface {
	WithTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc)
}

// enter adds a commit to the end of the queue. The caller calls wait, and later leave.
func (q *commitQueue) enter(keys []txlog.KeyRef, patience time.Duration) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := &turn{keys: keys, patience: patience, earlier: slices.Clone(q.turns), started: make(chan struct{}), left: make(chan struct{})}
	q.turns = append(q.turns, t)
	return t
}

// leave takes a commit out of the queue, unless it is out already.
func (q *commitQueue) leave(t *turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.turns, t); i >= 0 {
		q.turns = slices.Delete(q.turns, i, i+1)
		close(t.left)
	}
}

// wait returns when no earlier commit conflicts with t, or with the cause of ctx. It takes a commit
// that exceeds its patience out of the queue.
func (q *commitQueue) wait(ctx context.Context, t *turn, clock timer) error {
	defer close(t.started)
	earlier := t.earlier
	t.earlier = nil // or each turn would keep all its predecessors in memory
	for _, other := range earlier {
		if !conflict(t.keys, other.keys) {
			continue
		}
		select {
		case <-other.started:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		limited, cancel := clock.WithTimeout(ctx, other.patience, nil)
		select {
		case <-other.left:
		case <-limited.Done():
		}
		cancel()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		q.leave(other)
	}
	return nil
}

// conflict reports whether two sorted lists have a key in common that they don't both share.
func conflict(a, b []txlog.KeyRef) bool {
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].Key < b[0].Key:
			a = a[1:]
		case a[0].Key > b[0].Key:
			b = b[1:]
		case a[0].Mode != txlog.ModeShared || b[0].Mode != txlog.ModeShared:
			return true
		default:
			a, b = a[1:], b[1:]
		}
	}
	return false
}
