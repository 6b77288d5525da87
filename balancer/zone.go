package balancer

// Zone applies P2C to the candidates in the client's zone. Use it if traffic between zones costs
// time or money. The nodes of a zone with more clients then get more load.
//
// Zone chooses among all zones if the local node that it has drawn is a latency outlier (see
// [P2C]), or if no local node can take the operation. A local node can't take it in these cases:
//   - The node is unhealthy.
//   - The node is in slow start, and its Weight doesn't admit the operation.
//   - The node's operations in flight have reached three quarters of its Limit.
//   - A connection to the node failed within the last second.
type Zone struct{}

// Name returns "zone".
func (Zone) Name() string { return "zone" }

// Pick returns a local candidate if possible, and any candidate otherwise.
func (Zone) Pick(v *View, r Request) int {
	near, admitted := r, false
	for _, i := range v.local {
		switch c := &v.candidates[i]; {
		case r.Excluded.Has(i):
		case !c.hasCapacity(r.NowNanos):
			near.Excluded.add(i)
		case c.admitsLocal(r, i):
			admitted = true
		}
	}
	if admitted {
		i := v.twoChoices(v.local, &near)
		if _, _, outlier := v.checkOutlier(i, &r); !outlier {
			r.Trace.setReach(ReachOwn)
			return i
		}
	}
	return v.pickAnyZone(r)
}

// pickAnyZone applies P2C to the candidates of all zones that have spare capacity.
func (v *View) pickAnyZone(r Request) int {
	far := r
	for _, i := range v.pickable {
		if c := &v.candidates[i]; !c.hasCapacity(r.NowNanos) || c.Local && !c.admitsLocal(r, i) {
			far.Excluded.add(i)
		}
	}
	if countAvailable(v.pickable, &far.Excluded) == 0 {
		far = r // A busy node is better than none.
	}
	i := P2C{}.Pick(v, far)
	if i != None {
		r.Trace.setReach(ReachSpilled)
	}
	return i
}

// hasCapacity reports whether c can probably serve another operation at once. A
// quarter of the limit is reserved for keys, node hints and open transactions.
func (c *Candidate) hasCapacity(nowNanos int64) bool {
	return (c.Limit <= 0 || 4*c.Load.InFlight() < 3*c.Limit) && !c.Load.Penalised(nowNanos)
}

// admitsLocal reports whether the slow start of c, which has index i, admits r.
func (c *Candidate) admitsLocal(r Request, i int) bool {
	return c.Weight >= 1 || c.admits(mix(r.Seq, r.Seed, uint64(2+i)))
}
