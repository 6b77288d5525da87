package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/topology"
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
