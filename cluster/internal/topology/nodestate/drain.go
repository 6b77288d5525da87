package nodestate

import "time"

// An operator drains a server before a planned switchover, by the temporary replication slot engine.DrainSlot.
// The server then gets no new work. It keeps its role, its health and its position among the writers, so a
// drain moves no writes of a mesh and starts no failover_delay.

// DrainChecked says that the node's server has answered the query for the drain's slot.
type DrainChecked struct {
	Draining bool
	SentAt   time.Time
}

func (e DrainChecked) apply(s *State, _ time.Time) Effects {
	if !e.SentAt.Before(s.DrainCheckedAt) { // calls and probes may ask at the same time
		s.Draining, s.DrainCheckedAt = e.Draining, e.SentAt
	}
	return Effects{}
}

// OnlyDraining reports whether nothing but a drain keeps work from the node.
func (s *State) OnlyDraining() bool { return s.Draining && isFit(s) }

// awaitingDrain returns the writers for work with a key on a mesh. While one of them is being drained, that work
// waits for it. The balancer would move that node's keys, although its open transactions may still write their rows.
func (r *Ranker) awaitingDrain(writers []int) []int {
	if draining := r.filter(writers, (*State).OnlyDraining); len(draining) > 0 {
		return draining
	}
	return writers
}

// SpreadsMeshByKey reports whether the program's keys choose among several writers of a mesh.
func (r *Ranker) SpreadsMeshByKey() bool { return r.mesh && r.policy.MaxWriters > 1 }
