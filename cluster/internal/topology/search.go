package topology

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/admission"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
)

// search is one operation's search for a node. It proceeds in rounds, each with one view.
type search struct {
	Request
	topology *Topology
	// seq is the operation's number.
	seq uint64
	// calledAt is when Acquire was called, beganAt when the wait for the first probes ended, and
	// pickedAt when the present node was picked. They are by the topology's clock.
	calledAt, beganAt, pickedAt int64
	// kind is the request as far as the view's routes differ, and route is its route.
	kind  nodestate.Request
	view  *view
	route *route
	// group is the group in which a node was picked last.
	group *routeGroup
	draw  balancer.Request
	// failed has the nodes that gave no connection in this round, and errs has their errors.
	failed balancer.Set
	errs   []nodeError
	// full has the nodes that had no free slot in this round.
	full balancer.Set
	// broken has the nodes whose last failure was for another reason than being busy or slow.
	broken balancer.Set
	// ejects is set if this round leaves out the nodes of Request.Ejected.
	ejects bool
	// waiter is the place in the queue. It is nil until the search has to wait.
	waiter *admission.Waiter
	limit  waitLimit
	// lease is the result.
	lease Lease
	// earlyRounds counts the waits after failures since one has last taken the whole retryInterval.
	earlyRounds int
}

// nodeError is why a node gave a search no connection.
type nodeError struct {
	node *Node
	err  error
}

// beginRound begins a round with the present view.
func (s *search) beginRound(now int64) {
	s.view, s.pickedAt, s.draw.NowNanos = s.topology.view.Load(), now, now
	s.failed, s.full, s.errs = balancer.Set{}, balancer.Set{}, s.errs[:0]
	s.chooseRoute()
	s.group = s.route.groups[0] // the Choice names it if no group has a node
	s.ejects = !s.Ejected.Empty() && s.mayEject()
}

// mayEject reports whether the search can do without the nodes of Request.Ejected: it has an equally
// good node, and hasn't waited for that longer than it would for the home node. A key of the
// program's stays on its node if each server decides its own commits, because writes of one row on
// two of them could lose an update.
func (s *search) mayEject() bool {
	if s.Node != "" || s.OwnKey && s.view.divided != nil || s.homeTimeLeft() <= 0 {
		return false
	}
	best := s.route.firstGroup()
	for g, n := range s.route.available {
		if g == best && !s.Ejected.Has(n.index) {
			return true
		}
	}
	return false
}

// chooseRoute finds the request's route. It asks Work only if the answer makes a difference.
func (s *search) chooseRoute() {
	s.kind.Scope = nodestate.Default
	if s.Work != nil && s.view.hasWorkers {
		s.kind.Scope = s.Work.Scope()
	}
	if s.Node != "" {
		s.kind.Scope = nodestate.Named
	} else if s.OwnKey && s.kind.Scope == nodestate.Default {
		s.kind.Scope = nodestate.Keyed
	}
	routes := &s.view.routes[s.kind.Scope]
	alike := routes[nodestate.Write] == routes[nodestate.Read] && routes[nodestate.Write] == routes[nodestate.ReadWrite]
	if s.Work != nil && !alike && s.kind.Access != nodestate.Read {
		s.kind.Access = s.Work.Access()
	}
	s.route = routes[s.kind.Access]
}

// movable says whether the operation is a read that another node could take. s.kind doesn't show that
// while reads and writes have the same route.
func (s *search) movable() (m Movable) {
	switch {
	case s.Node != "":
	case s.kind.Access == nodestate.Read:
		m.Always = true
	case s.Work != nil:
		m = s.Work.Movable()
	}
	return m
}

// pick returns the index in s.group of the node to try next, or None.
func (s *search) pick() int {
	if n := s.Renew.Node; n != nil {
		if i := s.find(n); i != balancer.None && s.allows(n) {
			return i
		}
		s.Renew = Renewal{}
	}
	for _, s.group = range s.route.groups {
		s.draw.Excluded = s.excluded()
		if i := s.topology.pick(s.group, &s.draw); i != balancer.None {
			return i
		}
	}
	return balancer.None
}

// find returns a node's index in the first group in which it can be picked, or None. That group
// becomes s.group.
func (s *search) find(n *Node) int {
	for g, o := range s.route.available {
		if o == n {
			s.group = g
			return slices.Index(g.nodes, n)
		}
	}
	return balancer.None
}

// wants reports whether the request names no other node than n, and doesn't eject n.
func (s *search) wants(n *Node) bool {
	return (s.Node == "" || n.addr == s.Node) && !(s.ejects && s.Ejected.Has(n.index))
}

// allows reports whether this round may take a node.
func (s *search) allows(n *Node) bool {
	return s.wants(n) && !s.failed.Has(n.index) && !s.full.Has(n.index) && (s.Node != "" || !s.Avoid.Has(n.index))
}

// excluded returns the candidates of s.group that this round may not take.
func (s *search) excluded() (set balancer.Set) {
	if s.Node == "" && !s.ejects && s.Avoid.Empty() && s.failed.Empty() && s.full.Empty() {
		return set
	}
	for i, n := range s.group.nodes {
		if !s.allows(n) {
			set = set.With(i)
		}
	}
	return set
}

// suitable returns the nodes that could get the operation if they were healthy.
func (s *search) suitable() (nodes []*Node) {
	for _, g := range s.route.groups {
		for _, n := range g.nodes {
			if s.wants(n) && !slices.Contains(nodes, n) {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// anyAvailable reports whether a suitable node can be picked, and matches.
func (s *search) anyAvailable(match func(*Node) bool) bool {
	for _, n := range s.route.available {
		if s.wants(n) && match(n) {
			return true
		}
	}
	return false
}

// homeTimeout is how long a search waits for a connection of the home node before it takes any
// node. The connections may be held by work that waits for this search.
const homeTimeout = time.Second

// home returns the home node's index in s.group, or None if the search may take any node.
func (s *search) home() int {
	if s.Key != HomeKey || s.Node != "" || s.Renew.Node != nil || s.Spare != "" || s.homeTimeLeft() <= 0 {
		return balancer.None
	}
	for _, g := range s.route.groups {
		best, bestHash := balancer.None, uint64(0)
		for i, n := range g.nodes {
			hash := balancer.KeyOf(g.picks.Candidate(i).Name)
			if hash >= bestHash && g.picks.Pickable(i) && s.wants(n) && !s.failed.Has(n.index) && !s.Avoid.Has(n.index) {
				best, bestHash = i, hash
			}
		}
		if best == balancer.None {
			continue
		}
		s.group = g
		if s.draw.Trace != nil {
			*s.draw.Trace = balancer.Trace{Rule: balancer.RuleKey}
		}
		return best
	}
	return balancer.None
}

// homeTimeLeft returns for how much longer the search insists on the home node.
func (s *search) homeTimeLeft() time.Duration {
	timeout := homeTimeout
	if settings := &s.topology.settings; settings.AcquireLimited() {
		timeout = min(timeout, settings.AcquireTimeout/2)
	}
	return timeout - s.elapsed()
}

func (s *search) elapsed() time.Duration { return s.topology.clock.Since(s.beganAt) }
