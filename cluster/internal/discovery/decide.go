package discovery

import (
	"slices"

	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sliceset"
)

// debouncer holds back a list that has lost most nodes until the next answer confirms the loss.
type debouncer struct {
	seeds       int      // seeds is the number of servers that the configuration names.
	nodes       []string // nodes are the addresses of the last accepted answer.
	unconfirmed bool     // unconfirmed is true if the last answer was held back.
	missing     []string // missing are the nodes that the unconfirmed answer lacked.
}

// observe returns the state after an answer. An answer that is empty, or lacks more than
// half of the nodes, is unconfirmed unless the previous answer lacked those nodes too.
func (d debouncer) observe(answer []string) debouncer {
	missing := sliceset.Without(d.nodes, answer)
	suspicious := len(answer) == 0 || 2*len(missing) > len(d.nodes)
	if len(d.nodes) == 0 { // seeds are often other names of the nodes, so only their number counts
		suspicious = suspicious || 2*len(answer) < d.seeds
	}
	if repeated := d.unconfirmed && len(sliceset.Without(missing, d.missing)) == 0; suspicious && !repeated {
		d.unconfirmed, d.missing = true, missing
		return d
	}
	return debouncer{seeds: d.seeds, nodes: answer}
}

// activeEntries returns the prefix of a list, which is sorted by priority, up to the first
// priority that has a writer. The next priority also waits for nodes that aren't probed yet and,
// during the grace period, for pending nodes.
func activeEntries(list []entry, nodes []topology.Status, inGrace bool) []entry {
	writer, undecided := false, false
	for i, e := range list {
		at := slices.IndexFunc(nodes, func(n topology.Status) bool { return n.Addr == e.Name })
		if (writer || undecided && at < 0) && e.priority != list[i-1].priority {
			return list[:i]
		}
		writer = writer || at >= 0 && mayWrite(nodes[at])
		undecided = undecided || at < 0 || inGrace && nodes[at].Pending
	}
	return list
}

func mayWrite(n topology.Status) bool { return n.Writes || n.Writer && n.Suspect }

// planChanges returns the nodes that join and leave now. During the grace period it waits for
// new nodes that haven't answered yet, so that the first one doesn't get all the load.
func planChanges(nodes []topology.Status, inGrace bool) (join, leave []topology.Status) {
	var ready, writes, hasIdentity, hasForeign bool
	for _, n := range nodes {
		if inGrace && n.Pending && !n.Member {
			return nil, nil
		}
		ready = ready || n.Listed && n.Ready
		writes = writes || n.Listed && n.Writes
		hasIdentity = hasIdentity || n.Member && n.Identified
		hasForeign = hasForeign || n.Foreign
	}
	// Members stay while no listed node works, because the list may be wrong. If no member has told
	// its identity and the listed nodes belong to two clusters, neither cluster is chosen.
	if !ready || hasForeign && !hasIdentity {
		return nil, nil
	}
	for _, n := range nodes {
		switch {
		case !n.Member && n.Ready:
			join = append(join, n)
		case n.Member && !n.Listed && (writes || !n.Writer):
			leave = append(leave, n)
		}
	}
	return join, leave
}
