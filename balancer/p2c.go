package balancer

// Two latencies count as equal if the larger is at most similarFactor times the smaller
// plus similarMicros. Otherwise a client without concurrent operations would send most
// of them to the node that happens to be a few microseconds faster.
const (
	similarFactor = 1.5
	similarMicros = 1000
)

// P2C draws two candidates at random and picks the one with the lower cost, which is [Load.Latency]
// × (operations in flight + 1). This spreads load almost as well as comparing all nodes, and keeps
// all clients from rushing to the same best node (M. Mitzenmacher, "The Power of Two Choices in
// Randomized Load Balancing", IEEE TPDS 12(10), 2001).
//
// A node counts as very slow for a second after a connection failure. A node is a latency outlier
// if its round-trip time is above 5 ms and more than ten times that of the fastest node. An outlier
// gets at most one operation a second.
//
// The latency includes the time that queries take, so a node that runs long queries looks slow to
// P2C.
type P2C struct{}

// Name returns "p2c".
func (P2C) Name() string { return "p2c" }

// Pick returns the cheaper of two random candidates.
func (P2C) Pick(v *View, r Request) int {
	i := v.twoChoices(v.pickable, &r)
	fastest, _, outlier := v.checkOutlier(i, &r)
	if !outlier {
		return i
	}
	explored := v.tryExplore(i, &r)
	if explored {
		r.Trace.setRule(RuleExplore)
		return i
	}
	r.Trace.setRule(RuleFastest)
	return fastest
}

// twoChoices returns the cheaper of two random candidates in indices that are not
// excluded, or None.
func (v *View) twoChoices(indices []int, r *Request) int {
	n := countAvailable(indices, &r.Excluded)
	if n == 0 {
		r.Trace.record(RuleNone)
		return None
	}
	if n == 1 {
		r.Trace.record(RuleOnly)
		return nthAvailable(indices, &r.Excluded, 0)
	}
	random := mix(r.Seq, r.Seed, 0)
	a := int(random % uint64(n))
	b := (a + 1 + int((random>>32)%uint64(n-1))) % n
	return v.cheaper(nthAvailable(indices, &r.Excluded, a), nthAvailable(indices, &r.Excluded, b), r)
}

// countAvailable counts the indices that are not excluded.
func countAvailable(indices []int, excluded *Set) int {
	if excluded.Empty() {
		return len(indices)
	}
	n := 0
	for _, i := range indices {
		if !excluded.Has(i) {
			n++
		}
	}
	return n
}

// nthAvailable returns the k-th of the indices that are not excluded.
func nthAvailable(indices []int, excluded *Set, k int) int {
	if excluded.Empty() {
		return indices[k]
	}
	for _, i := range indices {
		if excluded.Has(i) {
			continue
		}
		if k == 0 {
			return i
		}
		k--
	}
	return None
}

// cheaper returns whichever of i and j costs less, and i if they cost the same.
func (v *View) cheaper(i, j int, r *Request) int {
	a, b := &v.candidates[i], &v.candidates[j]
	if a.Weight < 1 || b.Weight < 1 {
		random := mix(r.Seq, r.Seed, 1)
		if admitsA := a.admits(random); admitsA != b.admits(random>>20) {
			r.Trace.recordPair(RuleSlowStart, Drawn{Index: i}, Drawn{Index: j})
			if admitsA {
				return i
			}
			return j
		}
	}
	latencyA, latencyB := a.Load.latencyMicros(r.NowNanos), b.Load.latencyMicros(r.NowNanos)
	inFlightA, inFlightB := a.Load.InFlight(), b.Load.InFlight()
	drawnA, drawnB := Drawn{i, latencyA, inFlightA}, Drawn{j, latencyB, inFlightB}
	rule := RuleCheaper
	if max(latencyA, latencyB) <= min(latencyA, latencyB)*similarFactor+similarMicros {
		latencyA, latencyB, rule = 1, 1, RuleFewer
	}
	costA := max(latencyA, 1) * float64(inFlightA+1)
	costB := max(latencyB, 1) * float64(inFlightB+1)
	if costA == costB {
		rule = RuleDrawn
	}
	r.Trace.recordPair(rule, drawnA, drawnB)
	if costB < costA {
		return j
	}
	return i
}

// mix derives pseudorandom bits from an operation's sequence number. It is the
// finaliser of SplitMix64 (G. Steele et al., "Fast Splittable Pseudorandom Number
// Generators", OOPSLA 2014).
func mix(seq, seed, stream uint64) uint64 {
	z := seq*golden + seed + stream*0xd1342543de82ef95
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// golden is 2^64 divided by the golden ratio, rounded to an odd number.
const golden = 0x9e3779b97f4a7c15
