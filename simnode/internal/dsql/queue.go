package dsql

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

const (
	// checkInterval is how often a queued commit checks the node of the commit that it waits for. It
	// outlasts a read lease, and the age at which a reservation counts as an orphan.
	checkInterval = 300 * time.Millisecond
	// maxChecks lets a schema change copy a table of a million rows.
	maxChecks = 30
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
	keys    []txlog.KeyRef // sorted
	node    session.Node
	earlier []*turn       // those that were in the queue when it arrived
	left    chan struct{} // closed when it has left the queue
}

// enter adds a commit to the end of the queue. The caller calls wait, and later leave.
func (q *commitQueue) enter(keys []txlog.KeyRef, node session.Node) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := &turn{keys: keys, node: node, earlier: slices.Clone(q.turns), left: make(chan struct{})}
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
// out of the queue if a fault keeps it from ending.
func (q *commitQueue) wait(ctx context.Context, t *turn) error {
	earlier := t.earlier
	t.earlier = nil // or each turn would keep all its predecessors in memory
	for _, other := range earlier {
		if !conflict(t.keys, other.keys) {
			continue
		}
		t.await(ctx, other)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		q.leave(other)
	}
	return nil
}

// await returns when other has left, when its node has stopped serving, after maxChecks, or with
// ctx. It counts by the cluster's clock, which a busy machine doesn't advance.
func (t *turn) await(ctx context.Context, other *turn) {
	for range maxChecks {
		interval, cancel := t.node.WithTimeout(ctx, checkInterval, nil)
		select {
		case <-other.left:
			cancel()
			return
		case <-interval.Done():
			cancel()
		}
		if ctx.Err() != nil || other.node.Ready() != nil {
			return
		}
	}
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
