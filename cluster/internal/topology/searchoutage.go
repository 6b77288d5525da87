package topology

import (
	"cmp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/health"
)

// FailoverTimeout is how long after the beginning of an outage work without a deadline waits for a
// failover. It is the default lifetime of Patroni's leader key, and Aurora typically needs less.
const FailoverTimeout = 30 * time.Second

// outages has, for each route of a view, the time since which it has had no node to pick. That time
// is zero for a route with such a node. All operations share it, so that they don't pile up in an
// outage that no failover ends.
type outages [nodestate.NumScopes][nodestate.NumAccesses]time.Time

// recordOutages sets the outages of a view that has its routes.
func (v *view) recordOutages(previous *view, now time.Time) {
	for scope := range v.routes {
		for access, r := range v.routes[scope] {
			if r.firstGroup() == nil {
				v.outages[scope][access] = cmp.Or(previous.outages[scope][access], now)
			}
		}
	}
}

// failoverInSight returns for how long a kind of request has had no node. ok is false if it has
// one, or if nothing suggests that a failover will bring one.
func (t *Topology) failoverInSight(kind nodestate.Request) (outage time.Duration, ok bool) {
	since := t.view.Load().outages[kind.Scope][kind.Access]
	switch {
	case since.IsZero(), !t.worked.Load():
		return 0, false
	case kind.Scope == nodestate.Named:
		return 0, false // no other node may take over
	case t.Closing():
		return 0, false // Close doesn't wait for a node to come back
	}
	members := t.Members()
	isMissing := func(n *Node) bool { return !n.state().Reachable }
	if !t.hadWriter.Load() && !slices.ContainsFunc(members, isMissing) {
		return 0, false // the list has only standbys
	}
	return time.Since(since), slices.ContainsFunc(members, func(n *Node) bool { return mayTakeOver(n.state()) })
}

// mayTakeOver reports whether a failover or a restart may soon bring a writer to a node's address.
// That is so unless the address refuses connections, or leads to the wrong place.
func mayTakeOver(s *nodestate.State) bool {
	switch {
	case s.Mismatch.Found():
		return false
	case s.Reachable, s.Stalled():
		return true
	}
	switch health.KindOf(s.LastError) {
	case health.EventNotReady, health.EventNoServer: // a server that starts or stops, or a pooler without one
		return true
	case health.EventReset: // a proxy without a server accepts a connection and closes it
		return isUnreachable(s.LastError)
	default:
		return false
	}
}

// FailoverTimeLeft returns how much longer work without a deadline may wait for a node that takes
// writes. It isn't positive if there is such a node, or if no failover is in sight.
func (t *Topology) FailoverTimeLeft() time.Duration {
	if outage, ok := t.failoverInSight(nodestate.Request{Access: nodestate.Write}); ok {
		return FailoverTimeout - outage
	}
	return 0
}
