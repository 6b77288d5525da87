package search

import (
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// maxSteps bounds the steps of a run whose races are looked for, which takes quadratic time.
const maxSteps = 5000

// Options selects the faults of a search.
type Options struct {
	// Lag combines a lagging node with other faults and with orders. Without it, it is tried alone.
	Lag bool
	// Worker adds the faults that kill a copy. A worker meets a lagging node only with Lag.
	Worker bool
	// NoLagAlone leaves a lagging node out altogether, unless Lag is set.
	NoLagAlone bool
	// OnlyOrders tries no fault.
	OnlyOrders bool
}

// Coverage is what a search has tried, and what it had to leave out.
type Coverage struct {
	// Points counts the known single faults, and PointsTried those that have reached their statement.
	Points, PointsTried int
	// Orders counts the different orders that have run without a fault.
	Orders int
	// Unreached counts the faults that were given up, because their statement didn't come again.
	Unreached int
	// Diverged counts the runs that couldn't follow their planned order.
	Diverged int
	// TooLong is set if the orders around a run were left out because of its length.
	TooLong bool
	// Parallel is set if a copy has sent statements concurrently. The search doesn't reorder those.
	Parallel bool
}

// Search is the state of one exploration. Create it with New.
type Search struct {
	options  Options
	copies   int
	queue    queue
	current  *candidate // the last result of Next
	coverage Coverage
	tried    int
	// shallow is set by SetShallow, and postponed has the candidates that wait for its end.
	shallow   bool
	postponed []*candidate

	planned   map[record.Fault]bool
	firstAt   map[site][]record.Point // the first point of each copy at a site, in the order of discovery
	reactions map[record.Fault]uint64 // see isNewReaction
	orders    map[string]*orders      // by the faults of their plans
}

// New begins a search with the clean run.
func New(clean *record.Run, options Options) *Search {
	s := &Search{
		options: options, copies: len(clean.Copies), current: &candidate{plan: clean.Plan, extend: true},
		planned: map[record.Fault]bool{}, firstAt: map[site][]record.Point{}, reactions: map[record.Fault]uint64{}, orders: map[string]*orders{},
	}
	s.Saw(clean)
	return s
}

// SetShallow limits the search to the orders without a fault, and to the few single faults that show most
// bugs. The other plans wait until the limit is lifted, and still count as points.
func (s *Search) SetShallow(shallow bool) {
	waiting := slices.Concat(s.queue.lists[0], s.queue.lists[1], s.postponed)
	s.shallow, s.queue.lists, s.postponed = shallow, [2][]*candidate{}, nil
	for _, c := range waiting {
		s.push(c)
	}
}

// Postpone takes the last plan of Next back, instead of Saw. A shallow search doesn't return it again.
func (s *Search) Postpone() {
	s.current.essential = false
	s.push(s.current)
}

func (s *Search) push(c *candidate) {
	if s.shallow && !c.essential {
		s.postponed = append(s.postponed, c)
		return
	}
	s.queue.push(c)
}

// Tried counts the plans that have run, apart from the clean one.
func (s *Search) Tried() int { return s.tried }

// HasNext reports whether Next would return a plan.
func (s *Search) HasNext() bool { return s.Peek(1) != nil }

// HasPostponed reports whether plans wait for the end of SetShallow.
func (s *Search) HasPostponed() bool { return len(s.postponed) > 0 }

// Next returns the next plan that may end in a new way. Plans with and without faults alternate. ok is
// false when none is left. The plan's run must be given to Saw before Next is called again.
func (s *Search) Next() (_ record.Plan, ok bool) {
	if s.current = s.queue.pop(s.needed); s.current == nil {
		return record.Plan{}, false
	}
	return s.current.plan, true
}

// Peek returns up to n plans that Next will return unless the runs in between add or cover plans. It
// doesn't change what Next returns.
func (s *Search) Peek(n int) (plans []record.Plan) {
	for q := s.queue; len(plans) < n; {
		c := q.pop(s.needed)
		if c == nil {
			break
		}
		plans = append(plans, c.plan)
	}
	return plans
}

func (s *Search) needed(c *candidate) bool {
	return c.origin != reversedRace || !s.ordersOf(c.plan).covers(c.reversal)
}

// Saw takes the run of the last plan, and adds the plans that follow from it.
func (s *Search) Saw(run *record.Run) {
	c, struck := s.current, run.Struck()
	if !s.cover(c, run) || !c.extend || run.Hang != "" {
		return
	}
	switch {
	case s.options.OnlyOrders:
	case len(c.plan.Faults) == 0:
		s.addSingles(run, func(*record.Statement) bool { return true }, true)
	case c.origin == singleFault && !s.isNewReaction(c.plan.Faults[0], run):
		return
	case c.origin == singleFault:
		s.addPairs(run, struck[0])
	}
	if s.copies > 1 {
		s.addOrders(run)
	}
}

// cover counts the run of a candidate. It reports false if the run has missed the fault that it was made for.
func (s *Search) cover(c *candidate, run *record.Run) bool {
	if c.origin != cleanRun {
		s.tried++
	}
	s.coverage.Parallel = s.coverage.Parallel || run.Parallel && len(c.plan.Faults) == 0
	switch missed := len(run.Struck()) < len(c.plan.Faults); {
	case c.origin == reversedRace:
		if order := run.Order(); !slices.Equal(order[:min(len(order), len(c.plan.Order))], c.plan.Order) {
			s.coverage.Diverged++
		}
	case missed && c.origin == singleFault && c.priority != secondAttempt:
		c.priority = secondAttempt
		s.push(c)
		return false
	case missed:
		s.coverage.Unreached++
		return false
	case c.origin == singleFault:
		s.coverage.PointsTried++
	}
	return true
}

// Coverage returns what has been tried so far.
func (s *Search) Coverage() Coverage {
	c := s.coverage
	c.Points, c.Orders = len(s.planned), max(1, len(s.ordersOf(record.Plan{}).distinct))
	return c
}

// AddFaults adds the single faults of the statements that only selects in another run without faults.
// They aren't combined with other faults or with orders.
func (s *Search) AddFaults(run *record.Run, only func(*record.Statement) bool) {
	s.addSingles(run, only, false)
}

// addSingles adds each fault at each point that no earlier run has reached.
func (s *Search) addSingles(run *record.Run, only func(*record.Statement) bool, extend bool) {
	plan := run.Again()
	for _, t := range targetsOf(run) {
		if !only(t.Statement) {
			continue
		}
		if !slices.ContainsFunc(s.firstAt[t.site], func(p record.Point) bool { return p.Copy == t.At.Copy }) {
			s.firstAt[t.site] = append(s.firstAt[t.site], t.At)
		}
		cost, penalty := singleCost, priority(0)
		if s.firstAt[t.site][0] != t.At {
			penalty = repeated
		}
		if t.Maintenance {
			cost = maintenanceCost
		}
		for _, f := range t.faults(slices.Contains(s.firstAt[t.site], t.At), s.options) {
			if s.planned[f] {
				continue
			}
			s.planned[f] = true
			s.push(&candidate{
				plan: plan.With(f), origin: singleFault, cost: cost, priority: t.priority(f) + penalty, essential: t.isEssential(f),
				extend: extend && s.combines(t.Statement, f.Kind) && f.Kind != record.CutWithin && f.Ending != record.Kill,
			})
		}
	}
}

// isNewReaction reports whether the program reacts to a cut differently than to the same cut with each
// ending that has run before. Otherwise the pairs and orders on top of it would be repetitions.
func (s *Search) isNewReaction(f record.Fault, run *record.Run) bool {
	h := fnv.New64a()
	for i := range run.Statements {
		_, _ = fmt.Fprint(h, run.Statements[i].At, run.Statements[i].Committed)
	}
	for _, c := range run.Copies {
		_, _ = fmt.Fprint(h, c.Status)
	}
	s.reactions[f] = h.Sum64()
	return !slices.ContainsFunc([]record.Ending{record.Reset, record.Close, record.Shutdown}, func(ending record.Ending) bool {
		return ending != f.Ending && s.reactions[record.Fault{Kind: f.Kind, At: f.At, Ending: ending}] == h.Sum64()
	})
}

// addPairs adds a second fault at each statement with which a copy has answered the first.
func (s *Search) addPairs(run *record.Run, first *record.Statement) {
	after, switches := false, run.Switches()
	for i := range run.Statements {
		st := &run.Statements[i]
		for _, kind := range kindsOf(st, run.DSQL) {
			if after && st.At.Copy == first.At.Copy && s.combines(st, kind) {
				s.push(&candidate{plan: run.Plan.With(record.Fault{Kind: kind, At: st.At}), origin: secondFault, cost: 2 + switches})
			}
		}
		after = after || st == first
	}
}

func (s *Search) addOrders(run *record.Run) {
	if len(run.Steps) > maxSteps {
		s.coverage.TooLong = true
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
		s.push(&candidate{plan: plan, origin: reversedRace, cost: len(plan.Faults) + switches, reversal: r, extend: true, essential: len(plan.Faults) == 0})
	}
}

func (s *Search) ordersOf(p record.Plan) *orders {
	key := fmt.Sprint(p.Faults)
	if s.orders[key] == nil {
		s.orders[key] = &orders{having: map[uint64][]*trace{}, queued: map[reversal]bool{}, distinct: map[frontier]bool{}}
	}
	return s.orders[key]
}

// combines reports whether a fault is worth trying with another one. A cut after a statement that
// commits nothing leaves the same rows, and tells the client the same, as a cut before it.
func (s *Search) combines(st *record.Statement, kind record.FaultKind) bool {
	switch {
	case st.Maintenance:
		return false
	case kind == record.CutAfter:
		return st.MayCommit()
	case kind == record.Lag:
		return s.options.Lag
	default:
		return true
	}
}
