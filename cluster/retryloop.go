package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/catalog"
	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// retryLoop is the state of one call of Retry.
type retryLoop struct {
	opts     *RetryOptions
	outer    *retryLoop              // the Retry in whose function this one runs, or nil
	caller   context.Context         // the context of Retry, without AttemptTimeout
	cluster  atomic.Pointer[Cluster] // set by the first transaction, unless it is known from the start
	start    time.Time
	attempts int // number of attempts so far

	work      contention.Work
	cancelled atomic.Pointer[cancellation]

	// begun counts the transactions that were begun with the attempt's context, except that of
	// RunTx. commits counts the requests to commit them.
	begun, commits atomic.Int64

	// effects is what the function has committed. It is never reset: a commit ends the loop.
	effects effects
	// ownsTx is set for RunTx. It answers only for its own transaction, and calls the function
	// again whatever that has done in other sessions.
	ownsTx atomic.Bool

	lostRuns lostRuns

	// raisedRefusals counts the attempts in which a function has raised the code of a read-only node.
	raisedRefusals int

	lost    error // the error that ended the session to which all attempts are pinned
	pacer   pacer
	earlier []Attempt
}

// contentionWork returns the contention state of the loop, or nil if l is nil.
func (l *retryLoop) contentionWork() *contention.Work {
	if l == nil {
		return nil
	}
	return &l.work
}

// lastCancellation returns the latest cancellation by a standby. It returns nil if there was
// none or l is nil.
func (l *retryLoop) lastCancellation() *cancellation {
	if l == nil {
		return nil
	}
	return l.cancelled.Load()
}

// cancellation records the standby that last cancelled an attempt, and the number of such
// cancellations. It is immutable.
type cancellation struct {
	cluster *Cluster
	node    *topology.Node
	times   int
}

// effects records what the function of a Retry has committed. An error describes only
// the work that has failed, so it can't show that the whole function is safe to call again.
// Sessions find the record through the context of a statement or of its transaction. It is safe
// for concurrent use.
type effects struct {
	// commits counts the writes that are committed, may be, or are still returning rows.
	commits atomic.Int64
	// calls is set once a read that has called a built-in name is committed.
	calls atomic.Pointer[committedCalls]
}

// committedCalls are the built-in names that committed reads have called. The application may
// have overloaded one with a function that writes. It is immutable.
type committedCalls struct {
	names     stmtclass.Names
	overloads *catalog.Overloads
	node      *topology.Node
	// since is when the first of the reads began, by the cluster's clock.
	since int64
}

var errCommittedEarlier = errors.New("the function isn't called again, because a write that it made before is committed or may be")

// amend replaces an error that allows another attempt by an unknown outcome if the function has
// committed anything. ctx is the context of Retry's caller.
func (e *effects) amend(ctx context.Context, err error) error {
	if !OutcomeOf(err).SafeToRepeat() || e.commits.Load() == 0 && !e.calledOverload(ctx) {
		return err
	}
	return endedError(decision.AfterPartialCommit, err, OpError{Err: withReason(errCommittedEarlier, err)})
}

const (
	// catalogRetryInterval is the pause between two lookups of overloads that get no answer.
	catalogRetryInterval = 100 * time.Millisecond
	// catalogTimeout is how long such lookups are repeated if the caller has no deadline. An
	// operation waits as long for a node.
	catalogTimeout = time.Second
)

// calledOverload reports whether a committed read may have written. It waits for the catalog as the
// next attempt would for a node. Once ctx has ended no attempt follows, and a catalog that doesn't
// answer at once counts as it does for a single statement.
func (e *effects) calledOverload(ctx context.Context) bool {
	c := e.calls.Load()
	if c == nil {
		return false
	}
	_, hasDeadline := ctx.Deadline()
	for began := time.Now(); ctx.Err() == nil; {
		switch answer := c.overloads.LookUp(c.names, c.node, c.since); {
		case answer == decision.No:
			return false
		case answer == decision.Yes, c.node.Closed(), !hasDeadline && time.Since(began) >= catalogTimeout:
			return true
		}
		select {
		case <-ctx.Done():
		case <-time.After(catalogRetryInterval):
		}
	}
	return c.overloads.LookUpQuickly(c.names, c.node) == decision.Yes
}

// addCommits adds n to the commits of l and of the loops around it. l may be nil.
func (l *retryLoop) addCommits(n int64) {
	for ; l != nil; l = l.outer {
		l.effects.commits.Add(n)
	}
}

// addCalls records a committed read in l and in the loops around it. l may be nil.
func (l *retryLoop) addCalls(read committedCalls) {
	for l != nil {
		all, last := read, l.effects.calls.Load()
		if last != nil {
			all = *last
			all.names |= read.names
		}
		if l.effects.calls.CompareAndSwap(last, &all) {
			l = l.outer
		}
	}
}
