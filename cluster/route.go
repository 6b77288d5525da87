package cluster

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// route is what a session has learned about the node that its next attempt should get.
type route struct {
	// node is the address to which Begin or yieldConn has tied the session, or "".
	node string
	// avoid has the nodes that have failed the statement, and renew asks for a new connection to
	// one. Both hold for one search.
	avoid balancer.Set
	renew topology.Renewal
	// mustPing is set, for one search, after a lost run. The fault may have ended idle connections
	// too, and each of them would cost the work another of its maxLostRuns.
	mustPing bool
	// needsWriter is set once a node has refused the work, so that only one that takes writes will do.
	needsWriter bool
	// reserving is set while Cluster.Acquire gets a connection for statements that are still unknown.
	reserving bool
	// choice says how the current connection was chosen.
	choice topology.Choice
}

// pinned reports whether the session or the statement's context is tied to a node.
func (r *route) pinned(ctx context.Context) bool { return r.node != "" || hintsOf(ctx).node != "" }

// nodeNamed reports whether the program has chosen the current node with WithNode.
func (r *route) nodeNamed() bool { return r.choice.Hinted() && r.node == "" }

// follow directs the next attempt as the advice about a failure on node says.
func (r *route) follow(advice decision.Advice, node *topology.Node) {
	r.needsWriter = r.needsWriter || advice.Kind == sqlstate.NotWritable
	switch advice.Retry {
	case sqlstate.RetryFreshSession, sqlstate.RetryFreshCredential:
		r.renew = topology.Renewal{Node: node, Since: time.Now()}
	case sqlstate.RetryOtherNode:
		r.avoid = r.avoid.With(node.Index())
	}
}

// standbyMoves is how many cancellations lead to a node that takes writes. Other standbys
// replay the same changes, so one of them is worth a try, but not all.
const standbyMoves = 2

// leaveStandby directs the next attempt of work that standbys have cancelled to another node.
func (r *route) leaveStandby(ctx context.Context, t *topology.Topology, standby *topology.Node, times int) {
	r.avoid, r.renew = r.avoid.With(standby.Index()), topology.Renewal{}
	if times >= standbyMoves && !r.pinned(ctx) && t.Writable() {
		r.needsWriter = true
	}
}
