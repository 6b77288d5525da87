package topology

import (
	"sync/atomic"

	"github.com/anywriter/anywriter/cluster/internal/histogram"
	"github.com/anywriter/anywriter/internal/outcome"
)

// counters are what a node counts since Open, but for what every operation changes.
type counters struct {
	conflicts, retries, cuts atomic.Int64
	waits, waitedNanos       atomic.Int64 // for leases that weren't ready at once

	// What the commit fence found out about work whose answer was lost here.
	foundCommitted, foundAborted, stayedUnknown atomic.Int64

	tallies [8]tally // the node's are their sums
	next    atomic.Uint32
}

// tally counts what every operation changes. Each connection has one of its node's:
// if there were only one, the processors would fetch its cache lines from each other
// in every operation.
type tally struct {
	picks, errors atomic.Int64
	unfinished    atomic.Int64 // exchanges without a latency; the histogram counts the others
	outcomes      [outcome.Committed + 1]atomic.Int64
	latency       histogram.Histogram
	_             [64]byte
}

// tally returns the one for the next connection.
func (c *counters) tally() *tally {
	return &c.tallies[c.next.Add(1)%uint32(len(c.tallies))]
}
