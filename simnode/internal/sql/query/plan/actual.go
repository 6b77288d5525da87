package plan

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// Actual is what EXPLAIN ANALYZE measures of a step, summed over its loops. The times leave out
// the steps that take its rows. It belongs to one goroutine.
type Actual struct {
	Loops, Rows    int
	Startup, Total time.Duration
}

// Measure runs one loop of the step, which passes each row on inside a call of row.
func (a *Actual) Measure(step func(row func(pass func()))) {
	var own time.Duration
	since, first := time.Now(), true
	pause := func() {
		if own += time.Since(since); first {
			a.Startup, first = a.Startup+own, false
		}
	}
	step(func(pass func()) {
		pause()
		a.Rows++
		pass()
		since = time.Now()
	})
	pause()
	a.Loops, a.Total = a.Loops+1, a.Total+own
}

// Actuals has the measurements of a statement, by Node or *Plan.
type Actuals map[any]*Actual

// Add gives the place for the measurements of a step, nil if the map is nil.
func (m Actuals) Add(step any) *Actual {
	if m == nil {
		return nil
	}
	if m[step] == nil {
		m[step] = &Actual{}
	}
	return m[step]
}

// Needed is rewrite.Needed with the same result each time, so that a subquery has one plan.
func (pl *Planner) Needed(e *tree.Subquery) *tree.Query {
	if pl.needed[e.Query] == nil {
		put(&pl.needed, e.Query, rewrite.Needed(e))
		if q := pl.needed[e.Query]; q != e.Query { // a simple EXISTS
			put(&pl.existence, q, len(q.Locks) == 0)
		}
	}
	return pl.needed[e.Query]
}
