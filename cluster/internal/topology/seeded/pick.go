package seeded

import (
	"cmp"
	"strconv"
	"sync/atomic"

	"github.com/anywriter/anywriter/balancer"
)

// concurrentThreshold operations in flight indicate a concurrent program. A sequential one may
// hold a transaction, an advisory lock and an open result when it begins another operation.
const concurrentThreshold = 4

// Picker places all operations of a topology. It leaves the choice to a balancer, until a simulated
// cluster reports a seed. It is safe for concurrent use.
type Picker struct {
	config Config
	seed   atomic.Uint64
	// reported is set once a simulated node has reported a seed.
	reported atomic.Bool
	// draws numbers the program's operations from then on. It omits the driver's own, whose
	// number depends on time.
	draws atomic.Uint64
}

// Config describes a Picker.
type Config struct {
	Balancer balancer.Picker
	// KeepBalancer is set if the program has chosen Balancer. A seed doesn't replace it then.
	KeepBalancer bool
	// Seed is the program's own seed, or 0. It overrides that of a cluster.
	Seed uint64
}

// NewPicker returns a Picker. It uses the seed random until it has another.
func NewPicker(config Config, random uint64) *Picker {
	p := &Picker{config: config}
	p.seed.Store(cmp.Or(config.Seed, random))
	return p
}

// Adopt follows the seed that a server has reported. It reports whether text is a seed.
func (p *Picker) Adopt(text string) bool {
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil || seed == 0 {
		return false
	}
	p.seed.Store(cmp.Or(p.config.Seed, seed))
	p.reported.Store(true)
	return true
}

// Seed returns the seed of all random choices.
func (p *Picker) Seed() uint64 { return p.seed.Load() }

// Reported reports whether a server has reported a seed.
func (p *Picker) Reported() bool { return p.reported.Load() }

// Active reports whether the seed replaces the balancer.
func (p *Picker) Active() bool { return p.reported.Load() && !p.config.KeepBalancer }

// Draw returns the Seq and the Seed of a balancer.Request. seq is the topology's count of all
// operations. With a reported seed only a fresh operation of the program gets a new number. A retry
// keeps the last, so that it doesn't matter whether a statement or a probe has found a dead node.
func (p *Picker) Draw(seq uint64, fresh bool) (number, seed uint64) {
	switch {
	case !p.reported.Load():
		return seq, p.Seed()
	case fresh:
		return p.draws.Add(1), p.Seed()
	default:
		return p.draws.Load(), p.Seed()
	}
}

// Group picks among the candidates of one view. It is safe for concurrent use.
type Group struct {
	balancer balancer.Picker
	actual   *balancer.View
	// ideal has the same names, but every candidate is up and idle. It is nil if the Picker wasn't active.
	ideal     *balancer.View
	latencies []*Latencies
}

// NewGroup returns the Group of a view. latencies has an element for each candidate. The
// candidates' names must be the same in every run.
func (p *Picker) NewGroup(v *balancer.View, latencies []*Latencies) *Group {
	g := &Group{balancer: p.config.Balancer, actual: v, latencies: latencies}
	if p.Active() {
		ideal, idle := make([]balancer.Candidate, v.Len()), new(balancer.Load)
		for i := range ideal {
			ideal[i] = balancer.Candidate{Name: v.Candidate(i).Name, State: balancer.Up, Load: idle}
		}
		g.ideal = balancer.NewView(ideal)
	}
	return g
}

// Pick returns the index of a candidate, or balancer.None.
func (g *Group) Pick(r balancer.Request) int {
	if g.Seeded() {
		return g.pickBySeed(r)
	}
	return balancer.Pick(g.balancer, g.actual, r)
}

// Seeded reports whether the seed decides the next pick. It does only while few operations are in
// flight: no seed can repeat the run of a concurrent program, which is better served by a balancer
// that looks at the load.
func (g *Group) Seeded() bool {
	if g.ideal == nil {
		return false
	}
	var inFlight int64
	for i := range g.actual.Len() {
		inFlight += g.actual.Candidate(i).Load.InFlight()
	}
	return inFlight < concurrentThreshold
}

// pickBySeed gives the same result whether a dead node is marked down or has just refused a
// connection, so the timing of probes doesn't matter.
func (g *Group) pickBySeed(r balancer.Request) int {
	for i := range g.actual.Len() {
		if !g.actual.Pickable(i) {
			r.Excluded = r.Excluded.With(i)
		}
	}
	if r.Excluded.Len() == g.actual.Len() {
		return balancer.Affinity{}.Pick(g.actual, r) // records the trace and returns None
	}
	r.Excluded = excludeSlow(r.Excluded, g.latencies, r.NowNanos)
	if r.Keyed {
		return balancer.Affinity{}.Pick(g.ideal, r)
	}
	if r.Trace != nil {
		*r.Trace = balancer.Trace{Rule: balancer.RuleRandom}
	}
	// Each round of n operations uses every node once.
	n := uint64(g.ideal.Len())
	var i int
	var earlier balancer.Set
	for range r.Seq%n + 1 {
		i = g.first(r.Seed, r.Seq/n*2, earlier)
		earlier = earlier.With(i)
	}
	if r.Excluded.Has(i) {
		return g.first(r.Seed, r.Seq*2+1, r.Excluded)
	}
	return i
}

// first returns the first candidate that isn't excluded, in the order that a seed and a number give.
func (g *Group) first(seed, number uint64, excluded balancer.Set) int {
	key := balancer.KeyOf(strconv.FormatUint(seed, 16) + " " + strconv.FormatUint(number, 16))
	return balancer.Affinity{}.Pick(g.ideal, balancer.Request{Key: key, Keyed: true, Excluded: excluded})
}
