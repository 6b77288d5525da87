package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/isolation"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// maxServersQueried bounds the members that one request queries. An error in the query
// itself would repeat on every node.
const maxServersQueried = 3

// sqlSource queries a server for the list.
type sqlSource struct {
	topology    *topology.Topology
	warn        func(string)
	lastQueried string          // lastQueried is the address of the server that was queried last.
	failed      bool            // failed is true if that query has failed.
	peers       map[string]bool // peers are the addresses that the last request found to be in the mesh.
	warned      skipReasons     // warned has the skipped nodes that have been logged.
}

// response is a server's result: nodes, or peers if the server is part of a mesh.
type response struct {
	nodes  []Node
	peers  []peer
	server topology.ServerInfo
}

func errNoQuery(p engine.Profile) error {
	return fmt.Errorf("no query for the nodes of engine %s is built in: set discover_query", p)
}

// list returns the answer of the first server that responds. While no member takes writes, it
// first dials the seeds again, because their names may lead to other servers by now.
func (s *sqlSource) list(ctx context.Context, seeds Seeds, unconfirmed bool) (answer, error) {
	var first error
	nodes, _ := s.topology.Survey()
	if awaitsWriter(nodes) {
		responses, errs := callAll(ctx, len(seeds.Nodes), seeds.Settings.DialTimeout, func(ctx context.Context, i int) (response, error) {
			if failsProbes(nodes, seeds.Nodes[i].Name) {
				return response{}, errNotReady
			}
			return s.query(ctx, seeds.Nodes[i], seeds, true)
		})
		if i := bestSeed(responses, errs); i >= 0 {
			a, err := s.entries(ctx, seeds, seeds.Nodes[i], responses[i])
			a.seedsMoved = err == nil && responses[i].server.Foreign
			return a, err
		}
	}
	for _, from := range serversToQuery(nodes, seeds, s.lastQueried, unconfirmed || s.failed) {
		responses, errs := callAll(ctx, 1, seeds.Settings.DialTimeout, func(ctx context.Context, _ int) (response, error) {
			return s.query(ctx, from, seeds, false)
		})
		s.lastQueried, s.failed = from.Name, errs[0] != nil
		if !s.failed {
			return s.entries(ctx, seeds, from, responses[0])
		}
		first = cmp.Or(first, fmt.Errorf("node %s: %w", from.Name, errs[0]))
	}
	return answer{}, first
}

// bestSeed returns the index of the seed whose response counts, or -1. It prefers a writer. A
// server of another cluster counts only if all seeds lead to another cluster.
func bestSeed(responses []response, errs []error) int {
	moved := !slices.ContainsFunc(responses, func(r response) bool { return !r.server.Foreign })
	best := -1
	for i, r := range responses {
		if errs[i] == nil && r.server.Foreign == moved && (best < 0 || r.server.Writer) {
			best = i
		}
	}
	return best
}

// entries converts a server's response, and logs the nodes that it skips.
func (s *sqlSource) entries(ctx context.Context, seeds Seeds, from dsn.Node, r response) (answer, error) {
	skipped := skipReasons{}
	defer s.warned.replace(skipped, s.warn)
	if r.peers != nil {
		return s.mesh(ctx, seeds, from, r.peers, skipped)
	}
	list, err := seeds.newEntries(r.nodes)
	if list = s.localityCheck(from).filterLoopback(ctx, seeds, list, skipped); len(list) == 0 && len(skipped) > 0 {
		err = fmt.Errorf("node %s is on another machine, and lists only loopback addresses", from.Name)
	}
	return answer{list: list}, err
}

// serversToQuery returns the members that take writes, or else the other working members, or
// else the seeds. The server named last stays first unless another is set, so that the list doesn't
// flap between servers that disagree.
func serversToQuery(nodes []topology.Status, seeds Seeds, last string, another bool) (out []dsn.Node) {
	hasWriter := slices.ContainsFunc(nodes, func(n topology.Status) bool { return n.Member && n.Writes })
	for _, n := range nodes {
		if n.Member && n.Ready && n.Writes == hasWriter {
			out = append(out, n.Origin)
		}
	}
	if len(out) == 0 {
		out = seeds.Nodes
	}
	i := slices.IndexFunc(out, func(n dsn.Node) bool { return n.Name == last })
	if another || i < 0 {
		i++
	}
	return slices.Concat(out[i:], out[:i])[:min(len(out), maxServersQueried)]
}

// query sends discover_query, or else the engine's query, to one server.
func (s *sqlSource) query(ctx context.Context, server dsn.Node, seeds Seeds, redial bool) (r response, err error) {
	query := seeds.Settings.DiscoverQuery
	err = s.topology.Visit(ctx, server, redial, func(conn *pgconn.PgConn, info topology.ServerInfo) (err error) {
		r.server = info
		members := engine.Members{Query: query}
		if query == "" {
			if members = info.Profile.Members(); members.Query == "" {
				return errNoQuery(info.Profile)
			}
		}
		switch result := isolation.Query(ctx, conn, members.Query); {
		case pgerr.Code(result.Err) == sqlstate.InsufficientPrivilege && members.Needs != "":
			return fmt.Errorf("%w; give the role %s, or set discover_query", result.Err, members.Needs)
		case result.Err != nil:
			return result.Err
		case members.Mesh:
			r.peers, err = readPeers(result)
		case members.ConnStrings:
			r.nodes, err = readConnStrings(result)
		case members.Instances:
			r.nodes, err = readInstances(ctx, conn, result, append([]dsn.Node{server}, seeds.Nodes...))
		default:
			r.nodes, err = readNodes(result)
			if members.Coordinator {
				r.nodes = s.withCoordinator(ctx, r.nodes, s.localityCheck(server))
			}
		}
		return err
	})
	return r, err
}

// withCoordinator replaces the node without an address by the members that are the
// coordinator or may turn out to be. They also stay if a remote server lists a loopback
// address, which is usually what the coordinator calls itself.
func (s *sqlSource) withCoordinator(ctx context.Context, nodes []Node, local localityCheck) []Node {
	listed := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Addr == "" })
	listsLoopback := slices.ContainsFunc(listed, func(n Node) bool {
		host, _, _ := splitAddr(n.Addr, 1) // a bad address fails the request later
		return isLoopback(host)
	})
	if len(listed) == len(nodes) && (!listsLoopback || local(ctx)) {
		return nodes
	}
	known, _ := s.topology.Survey()
	for _, n := range known {
		other := slices.ContainsFunc(listed, func(l Node) bool { return l.Addr == n.Addr })
		if n.Member && !other && (n.Coordinator || !n.Identified) {
			listed = append(listed, Node{Addr: n.Addr})
		}
	}
	return listed
}

// readConnStrings reads rows of one connection string each, and keeps only the addresses.
func readConnStrings(result *pgconn.Result) (out []Node, err error) {
	for i, row := range result.Rows {
		addrs := dsn.Addresses(string(row[0]))
		if len(addrs) == 0 {
			return nil, fmt.Errorf("row %d: the connection string names no TCP host; set discover_query", i+1)
		}
		for _, addr := range addrs {
			out = append(out, Node{Addr: addr})
		}
	}
	return out, nil
}

// readNodes reads the rows of a query. The first column has addresses, separated by
// commas; the others are known by their names.
func readNodes(result *pgconn.Result) ([]Node, error) {
	var out []Node
	for i, row := range result.Rows {
		if len(row) == 0 || len(row) != len(result.FieldDescriptions) {
			return nil, errors.New("the query gives no column with an address")
		}
		n, port, err := readColumns(result.FieldDescriptions[1:], row[1:])
		if err != nil {
			return nil, fmt.Errorf("row %d: %w", i+1, err)
		}
		for n.Addr = range strings.SplitSeq(string(row[0]), ",") {
			if port != "" {
				n.Addr = net.JoinHostPort(strings.Trim(n.Addr, "[] "), port)
			}
			out = append(out, n)
		}
	}
	return out, nil
}

func readColumns(fields []pgconn.FieldDescription, row [][]byte) (n Node, port string, err error) {
	for i, field := range fields {
		switch value := strings.TrimSpace(string(row[i])); field.Name {
		case "port":
			port = value
		case "zone":
			n.Zone = value
		case "server_name":
			n.ServerName = value
		case "weight":
			n.Weight, err = strconv.Atoi(cmp.Or(value, "0"))
		case "priority":
			n.Priority, err = strconv.Atoi(cmp.Or(value, "0"))
		default:
			return n, "", fmt.Errorf("column %q is unknown: want port, zone, weight, priority or server_name after the address", field.Name)
		}
		if err != nil {
			return n, "", fmt.Errorf("its %s isn't a whole number", field.Name)
		}
	}
	return n, port, nil
}
