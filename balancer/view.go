package balancer

import (
	"fmt"
	"iter"
	"slices"
)

// State is a candidate's health. The zero value is Unknown.
type State uint8

const (
	// Unknown means that no probe has finished yet, or that the node must get no work for another
	// reason than its health, such as a refused login. The candidate is never picked.
	Unknown State = iota
	// Up means that the candidate is healthy.
	Up
	// Suspect means that the candidate may be failing. It is picked only if fewer than half of the
	// candidates are healthy; see [View.Panic].
	Suspect
	// Down means that the candidate has failed. It is never picked.
	Down
	// Recovering means that the candidate is healthy again after a failure. It is in slow start:
	// its share of the work grows with [Candidate.Weight].
	Recovering
	// Draining means that the candidate is shutting down. It is never picked.
	Draining
)

// String returns the name of s.
func (s State) String() string {
	return enumName(s, "Unknown", "Up", "Suspect", "Down", "Recovering", "Draining")
}

// enumName returns names[v], or the name of the zero value if v is out of range.
func enumName[T ~uint8](v T, names ...string) string {
	if int(v) < len(names) {
		return names[v]
	}
	return names[0]
}

// Candidate is a node as a picker sees it. Its fields don't change within a View, but the figures
// that its Load reports do.
type Candidate struct {
	// Name identifies the candidate. Affinity hashes it, so clients agree on the
	// node for a key only if they use the same names.
	Name string
	// State decides whether the candidate may be picked.
	State State
	// BreakerOpen is true if the node's circuit breaker is open. The candidate is then picked only
	// in panic mode; see [View.Panic].
	BreakerOpen bool
	// Weight is the fraction of its normal share of the work that the candidate gets, in (0, 1]. It
	// is below 1 during slow start, the time just after a node has recovered. Zero means 1.
	Weight float64
	// Share is the configured weight that Weighted uses, from 1 to MaxShare. Zero means 1.
	Share int
	// Local is true if the candidate is in the client's zone; see Zone.
	Local bool
	// Distant is true if the candidate's probes are slow only because the node is far from this
	// client. [Affinity] then still sends the candidate its keys, so that clients in different
	// regions choose the same node for a key.
	Distant bool
	// Limit is the number of operations that the candidate can serve at once, or
	// zero for no limit. Of the built-in pickers, only Zone uses it.
	Limit int64
	// Load has the node's current latency and operations in flight. It must not be nil. All Views
	// that contain the node share the same Load.
	Load *Load

	// hash is KeyOf(Name).
	hash uint64
}

// MaxShare is the largest Share of a candidate.
const MaxShare = 1000

// Eligible reports whether c is healthy enough to be picked: it is Up or Recovering, and its
// breaker isn't open. In panic mode, some other candidates are picked too; see [View.Panic].
func (c *Candidate) Eligible() bool {
	return (c.State == Up || c.State == Recovering) && !c.BreakerOpen
}

// usableInPanic reports whether c may be picked in panic mode.
func (c *Candidate) usableInPanic() bool {
	return c.State == Up || c.State == Recovering || c.State == Suspect
}

// admits applies slow start: it returns true for the fraction Weight of all random values.
func (c *Candidate) admits(random uint64) bool {
	return c.Weight >= 1 || float64(random&0xfffff)/float64(1<<20) < c.Weight
}

// View is an immutable snapshot of the candidates, safe for concurrent use.
// Build a new one whenever a state, a breaker or a weight changes.
type View struct {
	candidates []Candidate
	// eligible is the number of candidates that are Eligible.
	eligible int
	// pickable holds the indices of the candidates that may be picked, in order.
	// local holds those of them that are Local and Eligible.
	pickable, local []int
	// weights and shares are the prefix sums over pickable of Weight and of Weight × Share.
	weights, shares []uint64
}

// NewView copies the candidates into a new View. It panics if there are more
// than MaxCandidates or if a candidate has no Load.
func NewView(candidates []Candidate) *View {
	n := len(candidates)
	if n > MaxCandidates {
		panic(fmt.Sprintf("balancer: %d candidates, at most %d are possible", n, MaxCandidates))
	}
	v := &View{
		candidates: slices.Clone(candidates), pickable: make([]int, 0, n),
		weights: make([]uint64, 0, n), shares: make([]uint64, 0, n),
	}
	for i := range v.candidates {
		c := &v.candidates[i]
		if c.Load == nil {
			panic(fmt.Sprintf("balancer: candidate %d (%s) has no Load", i, c.Name))
		}
		if c.Weight <= 0 || c.Weight > 1 {
			c.Weight = 1
		}
		c.Share = min(max(c.Share, 1), MaxShare)
		c.hash = KeyOf(c.Name)
		if c.Eligible() {
			v.eligible++
		}
		if c.Eligible() && c.Local {
			v.local = append(v.local, i)
		}
	}
	var weights, shares uint64
	for i, c := range v.candidates {
		if c.Eligible() || v.Panic() && c.usableInPanic() {
			weight := max(uint64(c.Weight*(1<<20)), 1)
			weights += weight
			shares += weight * uint64(c.Share)
			v.pickable, v.weights, v.shares = append(v.pickable, i), append(v.weights, weights), append(v.shares, shares)
		}
	}
	return v
}

// Len returns the number of candidates.
func (v *View) Len() int { return len(v.candidates) }

// Candidate returns the i-th candidate. The caller must not modify it.
func (v *View) Candidate(i int) *Candidate { return &v.candidates[i] }

// Eligible returns the number of healthy candidates, for which [Candidate.Eligible] is true.
func (v *View) Eligible() int { return v.eligible }

// Panic reports whether fewer than half of the candidates are [Candidate.Eligible]. As in Envoy,
// this is called panic mode. Pickers then also choose candidates that are Suspect or have an open
// breaker, so that the few healthy nodes aren't overloaded.
func (v *View) Panic() bool { return 2*v.eligible < len(v.candidates) }

// Available yields the index and the value of each candidate that a picker may
// return for r: those that are Pickable and not in r.Excluded, in index order.
// The caller must not modify the candidates.
func (v *View) Available(r Request) iter.Seq2[int, *Candidate] {
	return func(yield func(int, *Candidate) bool) {
		for _, i := range v.pickable {
			if !r.Excluded.Has(i) && !yield(i, &v.candidates[i]) {
				return
			}
		}
	}
}

// Pickable reports whether the health of the i-th candidate allows it to be picked.
func (v *View) Pickable(i int) bool { return slices.Contains(v.pickable, i) }
