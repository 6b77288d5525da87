package handles

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
)

// LongLease is the age from which a lease no longer counts against its node's slots. With 16 slots,
// at least 320 operations begin each second. With 25 ms, a busy server that completes 550 a second
// got three times the connections.
const LongLease = 50 * time.Millisecond

// SlotFacts describes the nodes' slots, if the application has set no limit.
type SlotFacts struct {
	// Base is the number of slots that a node has without a long lease.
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
	Index int
	Slots int
	// LongLeases counts the leases that have a slot, and have had their connection for LongLease.
	LongLeases int
	// Conns counts the open connections, idle or in use.
	Conns int
}

// NextSlots returns the number of slots that one of the nodes gets. While work waits for the node,
// each long lease adds a slot, up to the number of handles. A slot that was added lasts for as long
// as there is a long lease for it.
//
// A slow node has more long leases than the others, and would soon hold all the work. So it gets only
// as many further slots as the best node that the same work can use.
func NextSlots(f SlotFacts, n NodeSlots) int {
	extra := n.Slots - f.Base
	wantsNode := func(nodes balancer.Set) bool { return nodes.Has(n.Index) }
	if slices.ContainsFunc(f.Wanted, wantsNode) {
		extra = 0
	}
	for _, nodes := range f.Wanted {
		if wantsNode(nodes) {
			extra = max(extra, f.fewestLongLeases(nodes, n))
		}
	}
	return f.Base + max(min(extra, n.LongLeases, f.Handles-f.Base), 0)
}

// fewestLongLeases returns the lowest number of long leases of n and its alternatives among some nodes.
func (f SlotFacts) fewestLongLeases(nodes balancer.Set, n NodeSlots) int {
	fewest := n.LongLeases
	for _, other := range f.Nodes {
		if nodes.Has(other.Index) && f.givesConns(other) {
			fewest = min(fewest, other.LongLeases)
		}
	}
	return fewest
}

// givesConns reports whether a node has the connections for its slots, except for a few that are
// being replaced. A server that is full has few long leases too, but takes no further work.
func (f SlotFacts) givesConns(n NodeSlots) bool { return n.Conns >= n.Slots-f.Base/4 }
