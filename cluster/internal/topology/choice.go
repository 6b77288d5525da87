package topology

import (
	"cmp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/health"
)

// Choice is how a session's server connection was chosen, for Explain. The zero value is no choice.
type Choice struct {
	// Began is when the search began, by the topology's clock.
	Began int64

	view *view
	// group has the chosen node at index. If index is None, it is the group that was tried last.
	group *routeGroup
	index int
	trace balancer.Trace
	// hint, spare and avoid are the Request's Node, Spare and Avoid.
	hint, spare string
	avoid       balancer.Set
	// ejected has the nodes of Request.Ejected if the search has left them out.
	ejected balancer.Set
	// failed has the nodes that gave no connection.
	failed balancer.Set
	// read is set for a read, and renewed if the Request asked for a new connection to one node.
	read, renewed bool
}

// Made reports whether there has been a search for a node.
func (c *Choice) Made() bool { return c.view != nil }

// Hinted reports whether the request has named the node.
func (c *Choice) Hinted() bool { return c.hint != "" }

// Candidate is one node in a Choice. It converts to cluster.Candidate.
type Candidate struct {
	Node     string
	State    health.State
	Reason   health.Reason
	Chosen   bool
	Note     string
	Compared bool
	Latency  time.Duration
	InFlight int64
}

// Reason says why the node was chosen, and completes "node: n, ...". now is false if the session
// had the connection already.
func (c *Choice) Reason(now bool) string {
	switch {
	case c.view == nil:
		return ""
	case !now:
		return "which the session has used before"
	case c.hint != "":
		return "asked for by WithNode"
	case c.renewed:
		return "for a new session where the last one had ended"
	case c.group.lastResort:
		return "as a last resort: no better node is available"
	case c.group.picks.Panic():
		return c.trace.String() + "; few nodes are well, so doubtful ones count, too"
	default:
		return c.trace.String()
	}
}

// Candidates describes all members as they were at the time of the choice.
func (c *Choice) Candidates() (candidates []Candidate) {
	if c.view == nil {
		return nil
	}
	for i, n := range c.view.nodes {
		s := &c.view.states[i]
		if !s.Membership.Active() {
			continue
		}
		candidate := Candidate{Node: n.addr, State: s.Health.State, Reason: s.Health.Reason}
		if k := slices.Index(c.group.nodes, n); k >= 0 {
			c.describe(&candidate, n, k)
		} else {
			candidate.Note = c.whyNotInGroup(n, s)
		}
		candidates = append(candidates, candidate)
	}
	return candidates
}

// whyNotInGroup says why a node isn't in the group among which the choice was made.
func (c *Choice) whyNotInGroup(n *Node, s *nodestate.State) string {
	why := s.WhyReadOnly()
	switch {
	case s.SameAs != "":
		return "another name of a node in the list"
	case s.Prohibition() == nodestate.Superseded:
		return "left out, " + why
	case s.Prohibition() == nodestate.ForeignCluster:
		return "left out, it belongs to another cluster"
	case s.Lagging:
		return "left out, it " + s.WhyLagging(n.topology.settings.MaxLag)
	case c.read && why != "":
		return "left out by read_from"
	case why != "":
		return "left out, it takes no writes: " + why
	case s.Identity.Worker:
		return "left out, it isn't the coordinator"
	case c.group.lastResort:
		return "left out"
	case c.view.inReserve(n):
		return "left out, " + inReserve
	case c.read:
		return "left out by read_from"
	default:
		return "left out, it took no writes then"
	}
}

// describe completes the description of the k-th candidate of the group.
func (c *Choice) describe(x *Candidate, n *Node, k int) {
	x.Chosen = k == c.index
	for _, d := range c.trace.Drawn {
		if c.trace.Compared && !c.renewed && d.Index == k {
			x.Compared, x.InFlight = true, d.InFlight
			x.Latency = time.Duration(d.LatencyMicros * float64(time.Microsecond))
		}
	}
	switch candidate, pickable := c.group.picks.Candidate(k), c.group.picks.Pickable(k); {
	case x.Chosen:
	case c.hint != "" && c.hint != n.addr:
		x.Note = "not asked for by WithNode"
	case c.ejected.Has(n.index):
		x.Note = "left out, such work has met only conflicts there"
	case c.avoid.Has(n.index):
		x.Note = "left out, " + cmp.Or(c.spare, "an earlier attempt had failed there")
	case c.failed.Has(n.index):
		x.Note = "left out, it gave no connection"
	case !pickable && candidate.State != balancer.State(x.State):
		x.Note = "left out, it refuses this client"
	case !pickable && candidate.BreakerOpen:
		x.Note = "left out, its breaker is open"
	case !pickable:
		x.Note = "left out"
	case c.renewed:
		x.Note = "not asked for"
	default:
		x.Note = c.trace.Rule.Other(x.Compared)
	}
}
