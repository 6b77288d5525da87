package handles

import (
	"iter"
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/distance"
)

// LongLease is the age from which a lease no longer counts against its node's slots. With 16 slots,
// at least 320 operations begin each second. With 25 ms, a busy server that completes 550 a second
// got three times the connections. The price is that the last of 64 slow statements that begin together
// waits for 0.15 s.
const LongLease = 50 * time.Millisecond

// FullServerPause is how long a node earns no slot after its server has refused a login for lack of room.
// Its surplus connections have closed by then, and other programs have had time to connect instead.
const FullServerPause = time.Minute

// SlotFacts describes the nodes' slots, if the application has set no limit.
type SlotFacts struct {
	Now int64
	// Base is the number of slots that a node has without a long lease or an earned slot.
	Base int
	// Handles is the number of open handles.
	Handles int
	Nodes   []NodeSlots
	// Wanted has, for each kind of work that waits, the nodes that it can use.
	Wanted []balancer.Set
}

// NodeSlots describes one node.
type NodeSlots struct {
	// Index is the node's number in a balancer.Set.
	Index        int
	Slots, InUse int
	// LongLeases counts the leases that have a slot, and have had their connection for LongLease.
	LongLeases int
	// Conns counts the open connections, idle or in use.
	Conns int

	// Earning is that of the node's last Allotment.
	Earning Earning
	// Ended has the leases that have ended since then, while work waited or more than Base slots were in use.
	Ended LeaseTimes
	// MaxConnections is the server's limit. It is 0 until the server has been asked, and math.MaxInt if
	// the server tells none.
	MaxConnections int
	// RoundTrip is the node's distance, or 0.
	RoundTrip time.Duration
	// FoundFullAt is when the server last refused a login for lack of room, or 0.
	FoundFullAt int64
}

// ceiling returns the most slots that the node may earn. It stays just below half: two programs could
// otherwise fill the server without the refusal that makes them give slots back.
func (n *NodeSlots) ceiling() int { return (n.MaxConnections - 1) / 2 }

func (n *NodeSlots) atCeiling() bool { return n.MaxConnections != 0 && n.Slots >= n.ceiling() }

// Allotment is the result of NextSlots.
type Allotment struct {
	Slots   int
	Earning Earning
	// AtLimit is set if waiting work would earn the node no further slot soon.
	AtLimit bool
}

// NextSlots returns the slots that one of the nodes gets, up to the number of handles. Two rules add to
// Base, and the one that adds more counts:
//
//   - While work waits for the node, each long lease adds a slot. It lasts for as long as there is a long
//     lease for it.
//   - The node earns slots for as long as they don't make its leases slower, up to half of the server's
//     connections. They last for as long as their connections.
//
// Both rules would let a slow node hold all the work, so they compare it with the other nodes that the same
// work can use.
//
// A connection beyond the first 16 closes after 30 s without use, and its slot goes with it. If the callers
// become more while their work becomes much longer, the pool may stay too small for some seconds. Two busy
// programs can fill a server together, and do so again after FullServerPause.
func NextSlots(f SlotFacts, n NodeSlots) Allotment {
	a := f.earnedSlots(n)
	a.Slots = max(min(max(a.Slots, f.Base+f.slotsForLongLeases(n)), f.Handles), f.Base)
	return a
}

// wantedWith returns the sets of Wanted that include a node.
func (f SlotFacts) wantedWith(n NodeSlots) []balancer.Set {
	return slices.DeleteFunc(slices.Clone(f.Wanted), func(nodes balancer.Set) bool { return !nodes.Has(n.Index) })
}

// alternatives yields the nodes of a set that can take further work.
func (f SlotFacts) alternatives(nodes balancer.Set) iter.Seq[*NodeSlots] {
	return func(yield func(*NodeSlots) bool) {
		for i := range f.Nodes {
			if n := &f.Nodes[i]; nodes.Has(n.Index) && f.givesConns(n) && !yield(n) {
				return
			}
		}
	}
}

// givesConns reports whether a node has the connections for its slots, except for the earned ones and a few
// that are being replaced. A server that is full has few long leases too, but takes no further work.
func (f SlotFacts) givesConns(n *NodeSlots) bool {
	return n.Conns >= min(n.Slots, f.Base+n.LongLeases)-f.Base/4
}

// slotsForLongLeases returns the slots that long leases add. A slow node has more long leases than the
// others, so it gets only as many as the best node that the same work can use.
func (f SlotFacts) slotsForLongLeases(n NodeSlots) int {
	wanted := f.wantedWith(n)
	if len(wanted) == 0 {
		return min(n.Slots-f.Base, n.LongLeases)
	}
	extra := 0
	for _, nodes := range wanted {
		fewest := n.LongLeases
		for other := range f.alternatives(nodes) {
			fewest = min(fewest, other.LongLeases)
		}
		extra = max(extra, fewest)
	}
	return extra
}

// earnedSlots applies the second rule of NextSlots. The result's Slots may be below Base.
func (f SlotFacts) earnedSlots(n NodeSlots) Allotment {
	if n.FoundFullAt != 0 && f.Now-n.FoundFullAt < int64(FullServerPause) {
		return Allotment{AtLimit: true}
	}
	wanted := f.wantedWith(n)
	e := n.Earning.next(f, n, len(wanted) > 0)
	a := Allotment{Slots: min(e.slots, n.ceiling()), Earning: e}
	tooShort := e.last != measurement{} && e.last.mean < minEarningLease
	a.AtLimit = tooShort || n.atCeiling() || f.Now < e.pausedUntil

	needsNode := func(nodes balancer.Set) bool { return !f.hasFaster(nodes, n.RoundTrip, e.last.typical) }
	switch conns := max(n.Conns, n.InUse); {
	case len(wanted) == 0 && conns <= f.Base:
		a.Slots, a.Earning.slots = 0, 0
	case len(wanted) == 0:
		a.Slots = min(a.Slots, conns, n.Slots)
	case !slices.ContainsFunc(wanted, needsNode):
		a.Slots, a.AtLimit = 0, true
	}
	return a
}

// hasFaster reports whether one of some nodes has clearly shorter leases than a node with a round trip and a
// typical lease. A nearer node doesn't count once it can't grow: its distance explains the difference.
func (f SlotFacts) hasFaster(nodes balancer.Set, roundTrip, typical time.Duration) bool {
	for other := range f.alternatives(nodes) {
		nearerButFull := roundTrip > distance.Window(other.RoundTrip) && other.atCeiling()
		if theirs := other.Earning.last.typical; theirs != 0 && typical > distance.Window(theirs) && !nearerButFull {
			return true
		}
	}
	return false
}
