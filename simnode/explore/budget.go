package explore

import (
	"math"
	"sync/atomic"
	"time"
)

// budget is what a search or a sweep has spent of a Budget. charge and runsLeft are safe for concurrent use.
type budget struct {
	limit Budget
	began time.Time
	runs  atomic.Int64
	// parent is the budget of the sweep that the search belongs to, or nil.
	parent *budget
}

func newBudget(limit Budget, parent *budget) *budget {
	return &budget{limit: limit, began: time.Now(), parent: parent}
}

// charge counts a run, also in the parent.
func (b *budget) charge() {
	for ; b != nil; b = b.parent {
		b.runs.Add(1)
	}
}

// refund takes back what confirming a finding or learning a queue has cost. The parent stays charged.
func (b *budget) refund(runs int, took time.Duration) {
	b.runs.Add(-int64(runs))
	b.began = b.began.Add(took)
}

// restart makes the whole limit available again.
func (b *budget) restart() {
	b.runs.Store(0)
	b.began = time.Now()
}

// runsLeft returns how many more runs are allowed.
func (b *budget) runsLeft() int {
	switch {
	case b.parent != nil && b.parent.runsLeft() <= 0:
		return 0
	case b.limit.Time > 0 && time.Since(b.began) >= b.limit.Time:
		return 0
	case b.limit.Runs > 0:
		return b.limit.Runs - int(b.runs.Load())
	default:
		return math.MaxInt
	}
}
