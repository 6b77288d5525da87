package hedge

import (
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/histogram"
)

const (
	// window is the number of reads that count: 25 of them lie above the percentile, so
	// that a few outliers don't move it.
	window = 512
	// refresh is the number of reads after which the percentile is computed again.
	refresh = 64
)

// Latencies keeps the durations of a node's latest reads. The zero value is ready, and it
// is safe for concurrent use.
type Latencies struct {
	p95    atomic.Int64
	count  atomic.Uint64
	latest [window]atomic.Int64
}

// Record adds the duration of a read.
func (l *Latencies) Record(d time.Duration) {
	n := l.count.Add(1)
	l.latest[(n-1)%window].Store(int64(d))
	if n%refresh != 0 {
		return
	}
	var h histogram.Histogram
	for i := range min(n, window) {
		h.Record(time.Duration(l.latest[i].Load()))
	}
	var sum histogram.Sum
	sum.Add(&h)
	l.p95.Store(int64(sum.Quantiles(0.95)[0]))
}

// P95 returns the 95th percentile, or 0 while there are too few reads. It is rounded up
// by at most a quarter, which leaves some of the Budget for the reads that are really slow.
func (l *Latencies) P95() time.Duration { return time.Duration(l.p95.Load()) }

const (
	// readsPerHedge makes hedges 5 % of the reads at most.
	readsPerHedge = 20
	// burst is the number of hedges that can be saved up: enough for a stall of a node with
	// twice the default number of connections.
	burst = 32
)

// Budget allows one hedge for every 20 reads. The zero value is empty, and it is safe for
// concurrent use.
type Budget struct {
	reads atomic.Int64
}

// Deposit counts a read.
func (b *Budget) Deposit() { b.add(1) }

// Spend reports whether there may be another hedge, and counts it.
func (b *Budget) Spend() bool { return b.add(-readsPerHedge) }

// Refund undoes Spend for a hedge that wasn't sent.
func (b *Budget) Refund() { b.add(readsPerHedge) }

func (b *Budget) add(reads int64) bool {
	for {
		old := b.reads.Load()
		next := min(old+reads, burst*readsPerHedge)
		if next < 0 {
			return false
		}
		if next == old || b.reads.CompareAndSwap(old, next) {
			return true
		}
	}
}
