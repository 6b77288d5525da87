package balancer

import "math/bits"

// minLoadBound is the number of operations in flight that never overloads a node.
// Without it, a mostly idle client would send the second of two concurrent operations
// to another node. Four is a quarter of a node's connections by default.
const minLoadBound = 4

// Affinity sends operations with the same key to the same node, and uses [P2C] for operations
// without a key. It ranks the nodes by a hash of the key and the node's name (rendezvous hashing:
// D. Thaler, C. Ravishankar, "Using Name-Based Mappings to Increase Hit Rates", IEEE/ACM ToN 6(1),
// 1998). So clients that use the same node names choose the same node for a key, and adding or
// removing a node moves only that node's keys.
//
// Affinity skips a node and takes the next node in the ranking in these cases:
//   - The node has more than 1.25 × the average number of operations in flight (V. Mirrokni, M.
//     Thorup, M. Zadimoghaddam, "Consistent Hashing with Bounded Loads", SODA 2018).
//   - A connection to the node failed within the last second.
//   - The node is a latency outlier (see P2C), and [Candidate.Distant] is false.
//
// A node that has just recovered gets its keys back gradually; see [Candidate.Weight].
type Affinity struct{}

// Name returns "affinity".
func (Affinity) Name() string { return "affinity" }

// Pick returns the candidate for the operation's key.
func (Affinity) Pick(v *View, r Request) int {
	if !r.Keyed {
		return P2C{}.Pick(v, r)
	}
	i := v.pickByKey(r)
	accepted := v.acceptOrExcludeOutliers(i, &r)
	if !accepted {
		i = v.pickByKey(r)
		r.Trace.setRule(RuleNextForKey)
	}
	return i
}

// KeyOf returns the hash of a key for Request.Key. It is the same in every
// process: FNV-1a (G. Fowler, L. Noll, K.-P. Vo), followed by a mixing step.
func KeyOf(key string) uint64 {
	const offset, prime = 0xcbf29ce484222325, 0x100000001b3
	h := uint64(offset)
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * prime
	}
	return mix(h, 0, 0)
}

// score ranks a candidate for a key. Both arguments are results of KeyOf, so a
// folded multiplication as in wyhash (Wang Yi) mixes them well enough.
func score(key, name uint64) uint64 {
	high, low := bits.Mul64(key^name, golden)
	return high ^ low
}

// pickByKey returns the highest-ranked available candidate that can take the
// operation. If none can, it returns the highest-ranked one, or None.
func (v *View) pickByKey(r Request) int {
	bound, n := v.loadBound(&r.Excluded)
	first, taken := None, None
	var firstScore, takenScore uint64
	for _, i := range v.pickable {
		if r.Excluded.Has(i) {
			continue
		}
		c := &v.candidates[i]
		score := score(r.Key, c.hash)
		if first == None || score > firstScore {
			first, firstScore = i, score
		}
		if (taken == None || score > takenScore) && c.Load.InFlight() < bound &&
			c.admits(score) && !c.Load.Penalised(r.NowNanos) {
			taken, takenScore = i, score
		}
	}
	if taken == None || taken == first {
		r.Trace.record(RuleKey.among(int(n)))
		return first
	}
	r.Trace.record(RuleNextForKey)
	return taken
}

// loadBound returns the most operations that a candidate may have in flight, and the
// number of available candidates. The bound is 1.25 × the average, counting the new
// operation and rounded up.
func (v *View) loadBound(excluded *Set) (bound, n int64) {
	total := int64(1)
	for _, i := range v.pickable {
		if !excluded.Has(i) {
			n++
			total += v.candidates[i].Load.InFlight()
		}
	}
	return max((5*total+4*n-1)/max(4*n, 1), minLoadBound), n
}
