package balancer

// LeastInFlight picks the candidate with the fewest operations in flight from this client, and
// breaks ties at random. Use it when operations differ so much in duration that latency is a poor
// measure of a node's load. If a program runs only one operation at a time, LeastInFlight behaves
// like Random.
//
// A node that failed within the last second ranks last, however idle it is. A
// latency outlier (see P2C) gets at most one operation a second.
type LeastInFlight struct{}

// Name returns "least_inflight".
func (LeastInFlight) Name() string { return "least_inflight" }

// Pick returns the candidate with the fewest operations in flight.
func (LeastInFlight) Pick(v *View, r Request) int {
	i := v.leastLoaded(r)
	accepted := v.acceptOrExcludeOutliers(i, &r)
	if !accepted {
		return v.leastLoaded(r)
	}
	return i
}

// These penalties are added to the operations in flight. They exceed any real count.
const (
	slowStartPenalty = 1 << 30
	failedPenalty    = 1 << 40
)

// leastLoaded returns the available candidate with the fewest operations in flight, or None.
func (v *View) leastLoaded(r Request) int {
	// A rank is the load followed by 16 random bits that break ties. The lowest rank wins.
	best, second := None, None
	var bestRank, secondRank int64
	for _, i := range v.pickable {
		if r.Excluded.Has(i) {
			continue
		}
		c, random := &v.candidates[i], mix(r.Seq, r.Seed, uint64(i))
		load := c.Load.InFlight()
		if !c.admits(random) {
			load += slowStartPenalty
		}
		if c.Load.Penalised(r.NowNanos) {
			load += failedPenalty
		}
		switch rank := load<<16 | int64(random>>48); {
		case best == None || rank < bestRank:
			second, secondRank = best, bestRank
			best, bestRank = i, rank
		case second == None || rank < secondRank:
			second, secondRank = i, rank
		}
	}
	switch {
	case best == None:
		r.Trace.record(RuleNone)
	case second == None:
		r.Trace.record(RuleOnly)
	case r.Trace != nil:
		r.Trace.recordPair(RuleLeast, v.snapshot(best, r), v.snapshot(second, r))
	}
	return best
}

// snapshot returns the current figures of candidate i for the trace.
func (v *View) snapshot(i int, r Request) Drawn {
	l := v.candidates[i].Load
	return Drawn{Index: i, LatencyMicros: l.latencyMicros(r.NowNanos), InFlight: l.InFlight()}
}
