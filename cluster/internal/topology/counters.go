package topology

import (
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/histogram"
	"github.com/anywriter/anywriter/cluster/internal/pool"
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

// Usage is the sum of all nodes' pools. cluster.Stat describes the fields.
type Usage struct {
	pool.Usage
	Max, Picks, Waits, Canceled int64
	Waited                      time.Duration
}

// Usage returns a snapshot.
func (t *Topology) Usage() Usage {
	u := Usage{Canceled: t.canceled.Load()}
	for _, n := range t.all() {
		n.pool.AddTo(&u.Usage)
		u.Max += int64(t.settings.MaxConnsPerNode)
		u.Waits += n.counters.waits.Load()
		u.Waited += time.Duration(n.counters.waitedNanos.Load())
		for i := range n.counters.tallies {
			u.Picks += n.counters.tallies[i].picks.Load()
		}
	}
	return u
}
