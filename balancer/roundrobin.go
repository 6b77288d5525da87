package balancer

// RoundRobin picks the candidates in turn and ignores load and latency. Use it
// when all nodes are alike and all operations cost about the same. If a
// program's work repeats in the same rhythm, one node may get all its writes.
type RoundRobin struct{}

// Name returns "round_robin".
func (RoundRobin) Name() string { return "round_robin" }

// Pick returns the next available candidate whose slow start admits the operation.
func (RoundRobin) Pick(v *View, r Request) int {
	n := uint64(len(v.pickable))
	if n == 0 {
		r.Trace.record(RuleNone)
		return None
	}
	r.Trace.record(RuleTurn)
	first := None
	for k := range n {
		i := v.pickable[(r.Seq+k)%n]
		if r.Excluded.Has(i) {
			continue
		}
		if first == None {
			first = i
		}
		if c := &v.candidates[i]; c.Weight >= 1 || c.admits(mix(r.Seq, r.Seed, k)) {
			return i
		}
	}
	return first // All are in slow start, and one of them must do the work.
}
