package search

import (
	"cmp"
	"container/heap"
	"fmt"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// longestRun bounds the steps of a run whose races are looked for, which takes quadratic time.
const longestRun = 5000

// Search is the state of one exploration. Create it with New.
type Search struct {
	copies int
	lag    bool
	queue  queue
	added  int
	last   candidate // what Next has given
	tried  map[record.Fault]bool
	orders map[string]*orders // by the faults of their plans

	// Unreached counts the single faults whose point didn't come again.
	Unreached int
	// TooLong is set if the orders around a run were left out because of its length.
	TooLong bool
}

// candidate is a plan that waits for its run.
type candidate struct {
	plan     record.Plan
	switches int
	number   int
	// fertile is set if other faults and orders are tried on top of its fault.
	fertile bool
	// reversal is nil unless the plan is made to decide a race the other way.
	reversal *reversal
}

// New begins a search with the clean run. With lag, a lagging node also comes together with
// other faults and with orders.
func New(clean *record.Run, lag bool) *Search {
	s := &Search{copies: len(clean.Copies), lag: lag, tried: map[record.Fault]bool{}, orders: map[string]*orders{}}
	s.last = candidate{plan: clean.Plan, fertile: true}
	s.Saw(clean)
	return s
}

// Next returns the plan with the fewest faults and switches that may end in a new way. ok is
// false when the search is complete. Its run must be given to Saw before Next is called again.
func (s *Search) Next() (_ record.Plan, ok bool) {
	for s.queue.Len() > 0 {
		s.last = heap.Pop(&s.queue).(candidate)
		if r := s.last.reversal; r == nil || !s.ordersOf(s.last.plan).covers(*r) {
			return s.last.plan, true
		}
	}
	return record.Plan{}, false
}

// Saw takes the run of the last plan.
func (s *Search) Saw(run *record.Run) {
	plan, struck := s.last.plan, run.Struck()
	planned := s.last.reversal == nil
	if planned && len(plan.Faults) == 1 && len(struck) == 0 {
		s.Unreached++
		return
	}
	if !s.last.fertile || run.Hang != "" {
		return
	}
	switch {
	case len(plan.Faults) == 0:
		s.addSingles(run)
	case planned:
		s.addPairs(run, struck[0])
	}
	if s.copies > 1 {
		s.addOrders(run)
	}
}

// Orders counts the different orders that have run without a fault.
func (s *Search) Orders() int { return max(1, len(s.ordersOf(record.Plan{}).distinct)) }

// addSingles adds each fault at each point that no earlier order has reached.
func (s *Search) addSingles(run *record.Run) {
	plan := run.Again()
	for i := range run.Statements {
		st := &run.Statements[i]
		for _, kind := range faultsOf(st) {
			if f := (record.Fault{Kind: kind, At: st.At}); !s.tried[f] {
				s.tried[f] = true
				s.add(candidate{plan: plan.With(f), switches: run.Switches(), fertile: s.combines(st, kind) && kind != record.CutWithin})
			}
		}
	}
}

// addPairs adds a second fault at each statement with which a copy has answered the first.
func (s *Search) addPairs(run *record.Run, first *record.Statement) {
	after := false
	for i := range run.Statements {
		st := &run.Statements[i]
		for _, kind := range faultsOf(st) {
			if after && st.At.Copy == first.At.Copy && s.combines(st, kind) {
				s.add(candidate{plan: run.Plan.With(record.Fault{Kind: kind, At: st.At}), switches: run.Switches()})
			}
		}
		after = after || st == first
	}
}

func (s *Search) addOrders(run *record.Run) {
	if len(run.Steps) > longestRun {
		s.TooLong = true
		return
	}
	t, known := newTrace(run.Steps, s.copies), s.ordersOf(run.Plan)
	known.add(t)
	for _, race := range t.races {
		r, ok := t.reverse(race)
		if !ok || known.queued[r] {
			continue
		}
		known.queued[r] = true
		plan := record.Plan{Serial: run.Plan.Serial, Faults: run.Plan.Faults}
		var switches int
		plan.Order, switches = t.lead(r)
		s.add(candidate{plan: plan, switches: switches, fertile: true, reversal: &r})
	}
}

func (s *Search) ordersOf(p record.Plan) *orders {
	key := fmt.Sprint(p.Faults)
	if s.orders[key] == nil {
		s.orders[key] = &orders{having: map[uint64][]*trace{}, queued: map[reversal]bool{}, distinct: map[frontier]bool{}}
	}
	return s.orders[key]
}

func (s *Search) add(c candidate) {
	s.added++
	c.number = s.added
	heap.Push(&s.queue, c)
}

// faultsOf returns the ways in which a statement can fail.
func faultsOf(st *record.Statement) (kinds []record.FaultKind) {
	switch {
	case st.At.Nth == 0:
		return nil
	case st.Role == record.Setup, st.Role == record.RollsBack:
		kinds = []record.FaultKind{record.CutBefore}
	default:
		kinds = []record.FaultKind{record.CutAfter, record.Conflict, record.CutBefore}
	}
	if st.Rows > 1 { // first, since it explains an ignored error best
		kinds = append([]record.FaultKind{record.CutWithin}, kinds...)
	} else if st.Rows == 1 {
		kinds = append(kinds, record.CutWithin)
	}
	if st.MayLag {
		kinds = append(kinds, record.Lag)
	}
	return kinds
}

// combines reports whether a fault is worth trying with another one. A cut after a statement that
// commits nothing leaves the same rows, and tells the client the same, as a cut before it.
func (s *Search) combines(st *record.Statement, kind record.FaultKind) bool {
	switch kind {
	case record.CutAfter:
		return st.MayCommit()
	case record.Lag:
		return s.lag
	default:
		return true
	}
}

// queue is a heap of candidates.
type queue []candidate

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(c any)   { *q = append(*q, c.(candidate)) }

func (q *queue) Pop() any {
	last := len(*q) - 1
	c := (*q)[last]
	*q = (*q)[:last]
	return c
}

// Less puts first what has fewer faults and switches together; then orders alone, faults alone,
// and both.
func (q queue) Less(i, j int) bool {
	a, b := &q[i], &q[j]
	return cmp.Or(
		cmp.Compare(len(a.plan.Faults)+a.switches, len(b.plan.Faults)+b.switches),
		cmp.Compare(a.class(), b.class()),
		cmp.Compare(a.number, b.number),
	) < 0
}

func (c *candidate) class() int {
	switch {
	case len(c.plan.Faults) == 0:
		return 0
	case len(c.plan.Order) == 0:
		return 1
	default:
		return 2
	}
}
