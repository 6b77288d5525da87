package discovery

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/dsn"
)

// peer is a node in the catalog of a server of a mesh. In a list, the server itself comes
// first, then the nodes whose changes it receives.
type peer struct {
	id, zone string
	addrs    []string
	disabled bool // disabled is true if the server's subscription to the peer is disabled.
}

// readPeers reads the rows of a mesh's query. Of the connection strings, which may hold
// passwords, it keeps only the addresses.
func readPeers(result *pgconn.Result) ([]peer, error) {
	var self, others []peer
	for _, row := range result.Rows {
		if len(row) != 5 {
			break
		}
		p := peer{addrs: dsn.Addresses(string(row[0])), zone: string(row[1]), id: string(row[2]), disabled: string(row[4]) == "f"}
		if string(row[3]) == "t" {
			self = append(self, p)
		} else {
			others = append(others, p)
		}
	}
	if len(self) == 0 {
		return nil, errors.New("its database isn't a node of a mesh")
	}
	return append(self, others...), nil
}

// peerMismatch returns why the server with the given catalog isn't the peer id of the node
// listerID, or "" if it is.
func peerMismatch(catalog []peer, id, listerID string) string {
	switch {
	case len(catalog) == 0 || catalog[0].id != id:
		return "another server answers at its address"
	case !slices.ContainsFunc(catalog, func(p peer) bool { return p.id == listerID }):
		return "it doesn't receive the changes of the node that lists it"
	default:
		return ""
	}
}

// disconnectedPeers returns the IDs to leave out, so that no subscription among the other nodes is
// disabled. responses has the catalog of each ID that has answered. The node with the most disabled
// subscriptions is left out first; a tie goes against the subscriber.
func disconnectedPeers(ids []string, responses []response) map[string]bool {
	out := map[string]bool{}
	for {
		score := map[string]int{}
		for i, id := range ids {
			for _, p := range responses[i].peers {
				if p.disabled && !out[id] && !out[p.id] && slices.Contains(ids, p.id) && slices.Index(ids, id) == i {
					score[id] += len(ids) + 1
					score[p.id] += len(ids)
				}
			}
		}
		if len(score) == 0 {
			return out
		}
		out[slices.MaxFunc(slices.Sorted(maps.Keys(score)), func(a, b string) int { return cmp.Compare(score[a], score[b]) })] = true
	}
}

// mesh returns those peers of the server from that subscribe to it in turn. The servers of a mesh
// share no identity, and a provider may be a separate database that only sends changes. A peer
// that can't be queried keeps its previous status.
//
// While a subscription between two nodes is disabled, one of them is left out. If a mesh is split, the list is the
// part of the server that was queried.
func (s *sqlSource) mesh(ctx context.Context, seeds Seeds, from dsn.Node, peers []peer, skipped skipReasons) (answer, error) {
	listed, ids := candidates(ctx, seeds, s.localityCheck(from), peers, skipped)
	nodes, _ := s.topology.Survey()
	responses, errs := callAll(ctx, len(listed), seeds.Settings.DialTimeout, func(ctx context.Context, i int) (response, error) {
		switch addr := listed[i].Name; {
		case addr == from.Name:
			return response{peers: peers}, nil
		case s.peers[addr] && failsProbes(nodes, addr):
			return response{}, errNotReady
		}
		return s.query(ctx, listed[i].Node, Seeds{}, false)
	})
	disconnected := disconnectedPeers(ids, responses)
	var out []entry
	self, found, confirmed := peers[0], false, make(map[string]bool)
	for i, e := range listed {
		if errs[i] != nil && !s.peers[e.Name] {
			skipped[e.Name] = pgerr.Text(errs[i])
		} else if why := peerMismatch(responses[i].peers, ids[i], self.id); errs[i] == nil && why != "" {
			skipped[e.Name] = why
		} else if disconnected[ids[i]] {
			skipped[e.Name], found = "subscriptions between it and the other nodes are disabled", found || ids[i] == self.id
		} else {
			out, found, confirmed[e.Name] = append(out, e), found || ids[i] == self.id, true
		}
	}
	s.peers = confirmed
	if found {
		return answer{list: out}, nil
	}
	// A server may know itself by an address that works only on its own machine.
	own, err := seeds.newEntries([]Node{{Addr: from.Name, Zone: self.zone}})
	return answer{list: append(out, s.localityCheck(from).filterLoopback(ctx, seeds, own, skipReasons{})...)}, err
}

var errNotReady = errors.New("the node fails its probes")

// failsProbes reports whether addr is a known node that isn't ready. A query to it may hang.
func failsProbes(nodes []topology.Status, addr string) bool {
	return slices.ContainsFunc(nodes, func(n topology.Status) bool { return n.Addr == addr && !n.Ready })
}

// candidates returns the peers' addresses with the ID that each should have. It adds the
// providers without a usable address to skipped.
func candidates(ctx context.Context, seeds Seeds, local localityCheck, peers []peer, skipped skipReasons) (listed []entry, ids []string) {
	for i, p := range peers {
		var found []entry
		for _, addr := range p.addrs {
			if e, err := seeds.newEntry(Node{Addr: addr, Zone: p.zone}); err == nil {
				found = append(found, e)
			}
		}
		refused := skipped
		if i == 0 {
			refused = skipReasons{} // the queried server keeps the address at which it has answered
		} else if len(found) == 0 {
			skipped[p.id] = "its connection string names no TCP host"
		}
		for _, e := range local.filterLoopback(ctx, seeds, found, refused) {
			listed, ids = append(listed, e), append(ids, p.id)
		}
	}
	return listed, ids
}
