package cluster

import (
	"context"
	"net"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/discovery"
	"github.com/anywriter/anywriter/internal/dsn"
)

// NodeConfig is the address of one node and the configuration of its connections.
// [ParseConfig] returns one for each host.
type NodeConfig struct {
	// Name is host:port, or the path of a Unix socket. It holds no secret.
	Name string
	// Conn is pgx's configuration for this host. Its Fallbacks may only name the same host
	// with or without TLS, as sslmode requires. A Password or TLSConfig.RootCAs that
	// ParseConfig has read from a file is read again for each login, unless it was changed.
	Conn *pgx.ConnConfig

	// parsed holds the parser's other results for the host. Its Name and Conn are empty.
	parsed dsn.Node
}

// String returns the node's address.
func (n NodeConfig) String() string { return n.Name }

// GoString returns the node's address, so that %#v shows no password.
func (n NodeConfig) GoString() string { return n.Name }

// MarshalText returns the node's address, so that JSON shows no password.
func (n NodeConfig) MarshalText() ([]byte, error) { return []byte(n.Name), nil }

// toDSN returns the node in the type that the internal packages use.
func (n NodeConfig) toDSN() dsn.Node {
	n.parsed.Name, n.parsed.Conn = n.Name, n.Conn
	return n.parsed
}

// nodeFromDSN is the inverse of NodeConfig.toDSN.
func nodeFromDSN(n dsn.Node) NodeConfig {
	config := NodeConfig{Name: n.Name, Conn: n.Conn, parsed: n}
	config.parsed.Name, config.parsed.Conn = "", nil
	return config
}

// convertSlice returns the result of convert for each element.
func convertSlice[From, To any](list []From, convert func(From) To) []To {
	var converted []To
	for _, element := range list {
		converted = append(converted, convert(element))
	}
	return converted
}

// DiscoveredNode is one node in the result of [Config.Discover]. Only Addr is required.
//
// # Discovery from any source
//
// The first server that responds defines the cluster. The seeds, which are the hosts of the data
// source name, have a head start of 0.5 s. If no seed has responded and new nodes of two clusters
// do, none of them is used. A new node that doesn't respond delays the others by 0.5 s at most.
//
// A seed can't be a Unix socket. If the seed's password is from the password file, a node with
// a line of its own gets that line's password, and the file is read again for each login.
// [Cluster.SetNodes] checks new credentials on the discovered nodes, and connects to a new seed
// only when it is needed.
//
// With discover=dns, each address gets its host's port, zone and weight. A host keeps its nodes
// if its lookup fails, and loses them if its name no longer exists. An endpoint of Aurora DSQL
// stays one node. The addresses of SRV targets are cached, so that connections can be opened
// while DNS fails; a [DialFunc] gets the targets' names instead.
//
// With discover=sql, the driver keeps querying one node. It queries another after a failure,
// and to confirm the loss of most nodes. A loopback address that a remote server lists isn't
// dialed unless it is a seed, because any local process could listen there and receive the
// password. With a DialFunc, only loopback addresses and localhost count as local. In a mesh, a
// new provider that is silent delays each request by dial_timeout. After a switchover of Aurora,
// an instance doesn't join while its name still leads to the renamed old instance.
type DiscoveredNode struct {
	// Addr is host:port. A host alone gets the port of the data source name.
	Addr string
	// Zone is the node's zone for balancer=zone, or empty if the zone isn't known.
	Zone string
	// Weight is the node's share for balancer=weighted, from 1 to 1000. Zero means 1.
	Weight int
	// Priority ranks the nodes. A node is used only while no node with a smaller value takes
	// writes.
	Priority int
	// ServerName is the name that the node's certificate must have. Empty means the host.
	ServerName string
}

// discoverFunc adapts Config.Discover, which may be nil, to package discovery.
func discoverFunc(discover func(context.Context) ([]DiscoveredNode, error)) func(context.Context) ([]discovery.Node, error) {
	if discover == nil {
		return nil
	}
	return func(ctx context.Context) ([]discovery.Node, error) {
		nodes, err := discover(ctx)
		return convertSlice(nodes, func(n DiscoveredNode) discovery.Node { return discovery.Node(n) }), err
	}
}

// Resolver looks up host names and SRV records. It must be safe for concurrent use.
// [*net.Resolver] implements it.
type Resolver interface {
	// LookupHost returns the addresses of a host.
	LookupHost(ctx context.Context, host string) ([]string, error)
	// LookupSRV returns the canonical name and the SRV records of a service.
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}
