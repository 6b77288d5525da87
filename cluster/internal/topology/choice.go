package topology

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
)

// Choice is how a session's server connection was chosen, for Explain. The zero value
// is no choice.
type Choice struct {
	view    *view
	group   *group // of the chosen node, or the last that was tried
	index   int    // of the chosen candidate in group; None if there was none
	Began   int64
	hint    string
	read    bool
	avoid   balancer.Set // nodes
	spare   string       // of the Request
	failed  balancer.Set // nodes that gave no connection
	renewed bool         // a new connection of the same node was requested
	trace   balancer.Trace
}

// Made reports whether there has been a search for a node.
func (ch *Choice) Made() bool { return ch.view != nil }

// Hinted reports whether the request has named the node.
func (ch *Choice) Hinted() bool { return ch.hint != "" }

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

// Reason says why the node was chosen, completing "node: n, ...".
func (ch *Choice) Reason(now bool) string {
	switch {
	case ch.view == nil:
		return ""
	case !now:
		return "which the session has used before"
	case ch.hint != "":
		return "asked for by WithNode"
	case ch.renewed:
		return "for a new session where the last one had ended"
	case ch.group.picks.Panic():
		return ch.trace.String() + "; few nodes are well, so doubtful ones count, too"
	default:
		return ch.trace.String()
	}
}

// Candidates describes all nodes of the cluster as they were then.
func (ch *Choice) Candidates() []Candidate {
	if ch.view == nil {
		return nil
	}
	members := ch.view.members()
	out := make([]Candidate, len(members))
	for i, n := range members {
		r := reportOf(ch.view.health, n)
		out[i] = Candidate{Node: n.addr, State: r.State, Reason: r.Reason, Note: ch.outsider(n)}
		for k, candidate := range ch.group.nodes {
			if candidate == n {
				ch.describe(&out[i], n, k)
			}
		}
	}
	return out
}

// outsider says why a node isn't in the group among which the choice was made.
func (ch *Choice) outsider(n *Node) string {
	why := n.whyReadOnly()
	switch {
	case n.duplicateOf.Load() != nil:
		return "another name of a node in the list"
	case n.role.Load().Role == role.Superseded:
		return "left out, " + why
	case n.lagging():
		return "left out, it " + n.whyLagging()
	case ch.read && why != "":
		return "left out by read_from"
	case why != "":
		return "left out, it takes no writes: " + why
	case n.Worker():
		return "left out, it isn't the coordinator"
	case ch.view.inReserve(n):
		return "left out, " + inReserve
	case ch.read:
		return "left out by read_from"
	default:
		return "left out, it took no writes then"
	}
}

// describe completes the description of the k-th candidate of the group.
func (ch *Choice) describe(x *Candidate, n *Node, k int) {
	x.Chosen, x.Note = k == ch.index, ""
	candidate := ch.group.picks.Candidate(k)
	for _, d := range ch.trace.Drawn {
		if ch.trace.Compared && !ch.renewed && d.Index == k {
			x.Compared, x.InFlight = true, d.InFlight
			x.Latency = time.Duration(d.LatencyMicros * float64(time.Microsecond))
		}
	}
	switch {
	case x.Chosen:
	case ch.hint != "" && ch.hint != n.addr:
		x.Note = "not asked for by WithNode"
	case ch.avoid.Has(n.index):
		x.Note = "left out, " + cmp.Or(ch.spare, "an earlier attempt had failed there")
	case ch.failed.Has(n.index):
		x.Note = "left out, it gave no connection"
	case candidate.State != balancer.State(x.State):
		x.Note = "left out, it refuses this client"
	case candidate.BreakerOpen && !ch.group.picks.Pickable(k):
		x.Note = "left out, its breaker is open"
	case !ch.group.picks.Pickable(k):
		x.Note = "left out"
	case ch.renewed:
		x.Note = "not asked for"
	default:
		x.Note = ch.trace.Rule.Other(x.Compared)
	}
}
