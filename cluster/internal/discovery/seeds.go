package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/engine"
)

// maxWeight is the greatest value of the key weights.
const maxWeight = 1000

// Node is a node as a source names it.
type Node struct {
	// Addr is host:port, or a host alone for the port of the data source name.
	Addr string
	// Zone is for balancer=zone. It is empty if the zone isn't known.
	Zone string
	// Weight is for balancer=weighted: 1 to 1000, and 0 means 1.
	Weight int
	// Priority ranks the nodes: those with a greater value are used only while no node
	// with a smaller one takes writes.
	Priority int
	// ServerName is the name that the node's certificate must have. Empty means the host.
	ServerName string
}

// entry is a node of a list, with all that is needed to connect to it.
type entry struct {
	topology.Listed
	priority      int
	listerIsLocal localityCheck // listerIsLocal is nil unless a server has listed the node.
}

// Seeds are the hosts of the configuration. Discovery starts from them, and discovered
// nodes get their credentials and connection settings.
type Seeds struct {
	Nodes    []dsn.Node
	Settings dsn.Settings

	resolved bool // resolved is true if new entries are addresses of the first seed's name.
}

// Check returns an error if discovery is on and can't work with these seeds.
func (s Seeds) Check() error {
	if !s.Settings.Discovers() {
		return nil
	}
	for _, n := range s.Nodes {
		// pgx drops the TLS settings of a socket, so its copies would be unencrypted.
		if isSocket(n) {
			return fmt.Errorf("anywriter: discover=%s needs a host name or IP address in the data source name; %s is a Unix socket", s.Settings.Discover, n.Name)
		}
		if s.isService(n) != s.isService(s.Nodes[0]) {
			return errors.New("anywriter: with discover=dns either all hosts are names of SRV records or none")
		}
	}
	p, named := engine.ByName(s.Settings.Engine)
	if named && s.Settings.Discover == dsn.DiscoverBySQL && s.Settings.DiscoverQuery == "" && p.Members().Query == "" {
		return fmt.Errorf("anywriter: discover=sql: %w", errNoQuery(p))
	}
	return nil
}

func isSocket(n dsn.Node) bool {
	network, _ := pgconn.NetworkAddress(n.Conn.Host, n.Conn.Port)
	return network == "unix"
}

// Servers returns the seeds that can be connected to: none if they are names of SRV records.
func (s Seeds) Servers() []dsn.Node {
	if s.isService(s.Nodes[0]) {
		return nil
	}
	return s.Nodes
}

func (s Seeds) isService(n dsn.Node) bool {
	_, ok := serviceDomain(n.Conn.Host)
	return ok && s.Settings.Discover == dsn.DiscoverByDNS
}

// list returns the Servers as entries.
func (s Seeds) list() []entry {
	var out []entry
	for i := range s.Servers() {
		out = append(out, s.entry(i))
	}
	return out
}

// entry returns seed i with its zone, weight and position.
func (s Seeds) entry(i int) entry {
	e := entry{Node: s.Nodes[i], Weight: 1, Position: i + 1}
	if len(s.Settings.Weights) != 0 {
		e.Weight = s.Settings.Weights[i]
	}
	if len(s.Settings.Zones) != 0 {
		e.Zone = s.Settings.Zones[i]
	}
	return e
}

// ignoredOrder returns a warning if writer_order is listed, and no node of a list stands for the first
// seed. The seed's server doesn't inherit its position: a seed may be a load balancer, or be down
// when a program starts, and programs would then disagree.
func (s Seeds) ignoredOrder(list []entry) string {
	if !s.Settings.OrdersAsListed() || len(list) == 0 || slices.ContainsFunc(list, func(e entry) bool { return e.Position == 1 }) {
		return ""
	}
	return fmt.Sprintf("writer_order=listed: the first host %s isn't among the discovered nodes, so it doesn't decide the one writer; "+
		"write the hosts as discovery names them, such as %s", s.Nodes[0].Name, list[0].Name)
}

// newEntry returns the entry of a node. The entry has the settings of the seed with the same
// address, or else those of the first seed with the node's own line of the password file.
func (s Seeds) newEntry(n Node) (entry, error) {
	host, port, err := splitAddr(n.Addr, s.Nodes[0].Conn.Port)
	if err != nil {
		return entry{}, err
	}
	if n.Weight < 0 || n.Weight > maxWeight {
		return entry{}, errors.New("its weight isn't a whole number from 0 to 1000")
	}
	e := entry{Node: s.Nodes[0], Weight: 1}
	seed := slices.IndexFunc(s.Nodes, func(n dsn.Node) bool { return strings.EqualFold(n.Conn.Host, host) && n.Conn.Port == port })
	if seed >= 0 {
		e, host = s.entry(seed), s.Nodes[seed].Conn.Host
	}
	switch e.Node = e.At(host, port, n.ServerName); {
	case seed >= 0:
	case s.resolved:
		e.Node = e.WithPassfileHosts(host) // the name's line counts more than one for every host
	default:
		e.Node = e.WithPassfileHosts(host, "*")
	}
	e.Zone, e.Weight, e.priority = cmp.Or(n.Zone, e.Zone), cmp.Or(n.Weight, e.Weight), n.Priority
	return e, nil
}

// newEntries calls newEntry for each node of an answer. One invalid node fails the answer.
func (s Seeds) newEntries(nodes []Node) ([]entry, error) {
	out := make([]entry, len(nodes))
	for i, n := range nodes {
		var err error
		if out[i], err = s.newEntry(n); err != nil {
			return nil, fmt.Errorf("node %d of the answer: %w", i+1, err)
		}
	}
	return out, nil
}

// splitAddr reads host:port, or a host alone, which gets the given port. Its errors don't show
// the value, which may be a connection string with a password.
func splitAddr(addr string, port uint16) (string, uint16, error) {
	addr = strings.TrimSpace(addr)
	host, digits, err := net.SplitHostPort(addr)
	if err != nil {
		host, digits = strings.Trim(addr, "[]"), strconv.Itoa(int(port))
	}
	if ip, err := netip.ParseAddr(host); err == nil && !ip.IsUnspecified() {
		host = ip.Unmap().String()
	} else if host = strings.ToLower(host); err == nil || !hostName.MatchString(host) {
		return "", 0, errors.New("its address isn't a host or host:port")
	}
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || n == 0 {
		return "", 0, errors.New("its port isn't a number from 1 to 65535")
	}
	return host, uint16(n), nil
}

// hostName matches a name in lower case that doesn't consist of digits and dots alone.
var hostName = regexp.MustCompile(`^[0-9.]*[a-z_-][a-z0-9._-]*$`)

// normalize sorts a list by priority and address, and removes repeated addresses.
func normalize(list []entry) ([]entry, error) {
	slices.SortStableFunc(list, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(a.Name, b.Name))
	})
	var out []entry
	seen := make(map[string]bool)
	for _, e := range list {
		if !seen[e.Name] {
			seen[e.Name], out = true, append(out, e)
		}
	}
	if len(out) > balancer.MaxCandidates {
		return nil, fmt.Errorf("the answer has %d nodes, at most %d are possible", len(out), balancer.MaxCandidates)
	}
	return out, nil
}

func addrs(list []entry) []string {
	out := make([]string, len(list))
	for i, e := range list {
		out[i] = e.Name
	}
	return out
}

func listedOf(list []entry) []topology.Listed {
	out := make([]topology.Listed, len(list))
	for i, e := range list {
		out[i] = e.Listed
	}
	return out
}
