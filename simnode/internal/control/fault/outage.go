package fault

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// An outage is derived from the actual states of the processes and the links, not from the nodes' heartbeats. So it begins
// and ends with its fault, without delay.

// writeQuorum is the number of storage nodes that a commit needs.
const writeQuorum = 4

// Outage says why the storage can take no commit, if the states of its parts show that. Otherwise it returns "".
func (s *Storage) Outage() string {
	if s.External {
		return ""
	}
	ready := 0
	for i := range address.StorageNodes {
		if n := s.Volume.Storage(message.StorageID(i + 1)); n.Running && !n.Refilling {
			ready++
		}
	}
	if ready < writeQuorum {
		return fmt.Sprintf("%d of %d storage nodes are running, and a commit needs %d", ready, address.StorageNodes, writeQuorum)
	}
	faults := s.Network.registry.Active()
	for i, h := range s.Volume.Heads() {
		isIsolated := slices.ContainsFunc(faults, func(f Injection) bool { return f.Kind == "isolate_head" && f.Part == i+1 })
		if !h.Killed && !h.Frozen && !isIsolated {
			return ""
		}
	}
	return "every head of the storage is killed, frozen or isolated"
}

// Outage says that no node can get the votes of a majority, or returns "" if one can.
func (n *Network) Outage() string {
	nodes, mostVotes := n.nodes(), 0
	for _, origin := range nodes {
		votes := 0
		for _, voter := range nodes {
			if n.connects(origin, voter) {
				votes++
			}
		}
		mostVotes = max(mostVotes, votes)
	}
	if majority := len(nodes)/2 + 1; mostVotes < majority {
		return fmt.Sprintf("a majority is %d of the %d nodes, and only %d can vote together", majority, len(nodes), mostVotes)
	}
	return ""
}

// connects reports whether two nodes run and can exchange messages.
func (n *Network) connects(a, b int) bool {
	from, to := address.OfNode(a), address.OfNode(b)
	return n.fabric.Runs(from) && n.fabric.Runs(to) && (a == b || !n.fabric.Severed(from, to))
}
