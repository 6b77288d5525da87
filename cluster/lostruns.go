package cluster

import (
	"errors"
	"sync/atomic"
)

// maxLostRuns is the number of runs of one piece of work that may end with the loss of their
// connection. The work may be the cause: a query can exhaust a server's memory, or outlast a
// proxy's timeout. Three runs survive a stale connection and then the loss of a node.
const maxLostRuns = 3

// errLostRuns is in the error of a statement that has reached maxLostRuns.
var errLostRuns = errors.New(StopConnectionLost.String() + "; it may crash the server or outlast a proxy's timeout")

// lostRuns counts, for one call of Retry, the runs that have lost their connection. The
// statements and the calls of Retry in its function continue that count, so nested loops don't
// multiply the limit. It takes the highest of their counts and not the sum, because one fault may
// hit many statements at once. A nil *lostRuns stands for work outside of Retry. The methods are
// safe for concurrent use.
type lostRuns struct {
	// outer belongs to the Retry in whose function this one was called.
	outer *lostRuns
	// earlier is the count when the current attempt began, and total includes that attempt.
	earlier, total atomic.Int64
}

// startAttempt records that an attempt begins.
func (r *lostRuns) startAttempt() {
	if n := max(r.total.Load(), r.outer.inEarlierAttempts()); n > 0 {
		r.earlier.Store(n)
	}
}

// inEarlierAttempts returns the count when the current attempt began.
func (r *lostRuns) inEarlierAttempts() int64 {
	if r == nil {
		return 0
	}
	return r.earlier.Load()
}

// record notes that a part of the current attempt has lost n runs so far. It reports whether
// the work has reached maxLostRuns with them.
func (r *lostRuns) record(n int) (exhausted bool) {
	total := r.inEarlierAttempts() + int64(n)
	for ; r != nil; r = r.outer {
		for old := r.total.Load(); old < total && !r.total.CompareAndSwap(old, total); {
			old = r.total.Load()
		}
	}
	return total >= maxLostRuns
}

// exhausted reports whether the work has reached maxLostRuns.
func (r *lostRuns) exhausted() bool { return r.total.Load() >= maxLostRuns }
