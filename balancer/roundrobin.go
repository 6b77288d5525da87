package balancer

// RoundRobin picks the candidates in turn and ignores load and latency. Use it when all nodes are
// alike and all operations cost about the same. If a program repeats a fixed sequence of
// operations, one node may get all the writes. An example is two reads and a write on three nodes.
type RoundRobin struct{}

// Name returns "round_robin".
func (RoundRobin) Name() string { return "round_robin" }

// Pick returns the next available candidate in turn. It skips a candidate in slow start at random,
// so that the candidate gets only the fraction of its turns that its Weight allows.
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
