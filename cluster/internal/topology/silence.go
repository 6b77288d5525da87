package topology

import "github.com/anywriter/anywriter/cluster/internal/topology/nodestate"

// applyAndCut is apply for the events after which a node may be spared, or may replace a spared one.
func (n *Node) applyAndCut(e nodestate.Event) {
	t, effects := n.topology, n.apply(e)
	t.cutReplaced()
	if !effects.FindReplacement {
		return
	}
	n.pool.DestroyIdleIf(func(c *Conn) bool {
		if c.socket != nil {
			c.socket.Abort() // a Terminate would wait for the node
		}
		return true
	})
	if n.state().Spared() {
		for _, o := range t.all() { // their next probes may be far away
			o.perform(nodestate.Effects{ProbeNow: o != n && o.state().Available()})
		}
	}
}

// cutReplaced closes the sessions of silent nodes whose work another node can take. If that is so
// only for reads, it closes the connections on which a read waits for its first response. Close
// doesn't wait for a node to come back, so it needs no other node.
func (t *Topology) cutReplaced() {
	v := t.view.Load()
	for _, n := range v.nodes {
		s := n.state()
		if !s.Spared() {
			continue
		}
		switch readsMove := v.readRoute().replaces(s); {
		case v.writeRoute().replaces(s), readsMove && !s.IsPrimary(), t.Closing():
			n.apply(nodestate.Replaced{})
		case readsMove:
			n.counters.cuts.Add(int64(n.pool.sockets.AbortMovable(nodestate.ReasonDown)))
		}
	}
}

// replaces reports whether a node of the route can take the work of a spared node.
func (r *route) replaces(spared *nodestate.State) bool {
	for _, n := range r.available {
		if n.state().Replaces(spared) {
			return true
		}
	}
	return false
}
