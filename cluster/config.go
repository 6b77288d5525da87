package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/discovery"
	"github.com/anywriter/anywriter/cluster/internal/wire/pgxfield"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/engine"
)

// DialFunc opens a connection to one node. It has the signature of
// net.Dialer.DialContext; a simulated cluster supplies its own. It must be safe for
// concurrent use and must honour the context.
//
// The returned connection needn't support deadlines. The driver relies on the deadlines of TCP and
// Unix sockets, with or without TLS. For any other connection, it calls Read and Write on another
// goroutine, and stops waiting at the deadline. To avoid that cost, give a connection whose
// deadlines work the method SupportsDeadlines() bool, and return true from it.
//
// The driver waits at most a second for the connection's Close method.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Config says which nodes make up a cluster and how to use them. It may hold
// passwords. The zero value isn't valid: DSNs or Nodes must be given.
//
// A function that takes a Config copies it, so later changes have no effect. As in pgx, the copy
// shares functions, tracers and pools of certificates.
//
// With sslmode=verify-ca and no authorities, the copy also sees RootCAs that are set later. Parse the name
// again for a connector with other authorities.
type Config struct {
	// DSNs are data source names, each with one host or several. If Nodes is set too, Open reads
	// only the driver's own keys from DSNs, such as balancer, and ignores their hosts and credentials.
	DSNs []string
	// Nodes has the address and the pgx configuration of each node. ParseConfig fills it in, and
	// the program may change it before Open. The driver's own keys are in Settings instead.
	Nodes []NodeConfig
	// Settings holds the driver's own keys. A field that isn't zero overrides the same key in DSNs.
	// In a Config from ParseConfig, a field that is set to zero overrides its key too, if zero is
	// a valid value for it; see [Settings].
	Settings Settings
	// DialFunc opens all connections to the nodes, including those for probes and cancel requests.
	// If it is nil, the driver opens TCP or Unix sockets as pgx does. If it is set, the driver
	// doesn't resolve host names, and passes them to DialFunc unchanged. A panic in DialFunc,
	// BeforeConnect or AfterConnect fails only the connection that was being opened.
	//
	// A host may also be a name that only the dialer understands, such as project:region:instance.
	// DialFunc and Nodes[i].Conn.DialFunc get that host as "[project:region:instance]:5432". Open
	// refuses such a host unless a DialFunc, a LookupFunc or a Resolver is set.
	//
	// DialFunc must honour its context, but its connections needn't support deadlines; see the type
	// [DialFunc]. Emulating deadlines costs a few microseconds for each round trip. If a Write can't
	// be interrupted, the driver stops waiting 20 ms after the deadline, and assumes that the data
	// was sent.
	DialFunc DialFunc
	// BeforeConnect, if set, is called before each connection to a node is opened, including those
	// for probes. It gets a copy of the configuration, in which it may change the password, TLS or
	// run-time parameters. Another address, DialFunc or LookupFunc fails the login. The driver
	// ignores another DefaultQueryExecMode, and warns once.
	//
	// If the server refuses the credential (SQLSTATE 28xxx), the driver calls BeforeConnect again
	// and tries to connect once more; see [RefusedCredential].
	//
	// BeforeConnect must be safe for concurrent use. If a call takes more than 10 s, the driver
	// starts a second call, and uses the first that succeeds. The driver wraps the hook's errors in
	// a [*HookError]. Neither those errors nor the hook's duration affect the node's health.
	BeforeConnect func(ctx context.Context, config *pgx.ConnConfig) error
	// AfterConnect, if set, is called for each new connection that operations will use. It may run
	// SET, or register types on the connection's TypeMap. It must not keep the connection, and must
	// be safe for concurrent use. Leaving a transaction open is an error.
	//
	// Resetting a session (see session_reset) undoes the hook's settings. So after each reset the
	// driver calls the AfterConnect and ValidateConnect of Nodes[i].Conn again, and then this hook.
	// If such a repeated call fails, the driver closes the connection, but no operation fails.
	//
	// The timeout of AfterConnect and BeforeConnect is connect_timeout. If only dial_timeout is set,
	// their timeout is that value, but at least 10 s. If neither key is set, it is 2 minutes.
	//
	// A hook may prepare statements, with PREPARE or conn.Prepare. The reset deallocates
	// them before it calls the hook again. Behind a pooler the driver replaces the connection
	// instead, which works in session mode. In transaction mode, don't use PREPARE in a hook.
	// The driver also replaces the connection if the database has an event trigger on login,
	// because it can't repeat that trigger.
	AfterConnect func(ctx context.Context, conn *pgx.Conn) error
	// Discover, if set, returns the nodes of the cluster; see DiscoveredNode. It is called
	// after Open and then every discover_interval, one call at a time. It must return when
	// its context ends, and must not call SetNodes or Close. After an error or a panic the
	// nodes stay as they are.
	Discover func(ctx context.Context) ([]DiscoveredNode, error)
	// Resolver looks up host names and the records of discover=dns; nil means the system's.
	Resolver Resolver
	// Picker, if set, chooses the node for each operation; see package balancer. Setting it
	// affects routing like naming a balancer in the DSN. Open fails if the key balancer is set too.
	//
	// The picker is offered only nodes that may serve the operation, and at least one. A
	// candidate's Name is the node's address. If the node is full or gives no connection,
	// the picker is called again without that node. It is not called for an operation that
	// has a key (WithKey, conflict_affinity) or that waits in the queue for a connection.
	//
	// A picker cannot refuse an operation: if it returns balancer.None, p2c chooses. The
	// same happens if it panics or returns a node that it was not offered, and the first
	// such call is reported as a warning. With a picker, a simulated cluster's seed doesn't
	// choose the nodes.
	Picker balancer.Picker
	// Events holds the callbacks for changes of nodes, retries and attempts.
	Events EventListener
	// Logger gets warnings, and the changes of the nodes' states and roles. At the debug level it also
	// gets each retry, with the context of the call, and each change of a circuit breaker. Those
	// records hold no SQL, arguments, keys or error messages. The driver waits for the handler, so
	// the handler must return quickly and must not use the cluster.
	//
	// If Logger is nil, nothing is logged, whatever the level of slog.Default. The exception is a
	// problem that no error shows, such as a SET without effect, or nodes with different databases.
	// The warning about it goes to slog.Default, unless a listener has Warned.
	Logger *slog.Logger
	// Seed makes the driver's random choices repeatable. If it is 0, the driver uses the seed of the
	// simulated cluster (simnode.Config.Seed), and with real servers a random seed.
	Seed uint64

	// parsed holds the complete Settings that ParseConfig or resolve has filled in, or nil.
	parsed *Settings
	// warnings holds the parser's warnings about the DSNs.
	warnings []string
	// pgxFields locates pgx's unexported fields. resolve sets it, unless a test has.
	pgxFields *pgxfield.Fields
}

// String lists the nodes' addresses. It shows no password or other secret.
func (c Config) String() string {
	if len(c.Nodes) == 0 {
		return fmt.Sprintf("anywriter configuration of %d data source names", len(c.DSNs))
	}
	names := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		names[i] = n.Name
	}
	return describeNodes(names)
}

// describeNodes returns the text that String prints for a list of addresses.
func describeNodes(nodes []string) string {
	return "anywriter configuration of " + strings.Join(nodes, ", ")
}

// GoString returns the same text as String, so that %#v shows no password.
func (c Config) GoString() string { return c.String() }

// MarshalText returns String, so that JSON and logs show the nodes, too.
func (c Config) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// ParseConfig parses data source names. They may hold passwords, so its errors quote only the
// names of keys and the name of a missing service.
//
// ParseConfig accepts a host that only a DialFunc can reach, such as project:region:instance.
// Open refuses such a host if no DialFunc is set.
func ParseConfig(names ...string) (Config, error) {
	parsed, err := dsn.ParseList(names)
	if err != nil {
		return Config{}, err
	}
	return configFromDSN(names, parsed)
}

// configFromDSN converts what package dsn has read from the names.
func configFromDSN(names []string, parsed *dsn.Config) (Config, error) {
	if err := parsed.Settings.CheckNodes(len(parsed.Nodes)); err != nil {
		return Config{}, err
	}
	settings := settingsFromDSN(parsed.Settings)
	return Config{
		DSNs: names, Nodes: convertSlice(parsed.Nodes, nodeFromDSN), Settings: overlay(Settings{}, settings),
		parsed: &settings, warnings: parsed.Warnings,
	}, nil
}

// clone returns a copy that later changes of c don't affect. See dsn.Clone for the nodes.
func (c Config) clone() Config {
	c.DSNs = slices.Clone(c.DSNs)
	c.Nodes = convertSlice(dsn.Clone(convertSlice(c.Nodes, NodeConfig.toDSN)), nodeFromDSN)
	c.Settings.Weights = slices.Clone(c.Settings.Weights)
	c.Settings.Zones = slices.Clone(c.Settings.Zones)
	return c
}

// resolve returns a complete and valid copy of the configuration. It also returns warnings.
func (c Config) resolve() (Config, []string, error) {
	if c.pgxFields == nil {
		c.pgxFields = pgxfield.Find()
	}
	warnings := slices.Clip(c.warnings)
	base := settingsFromDSN(dsn.DefaultSettings())
	switch {
	case len(c.Nodes) > 0 && c.parsed != nil:
		base = inherited(*c.parsed, c.Settings)
	case len(c.DSNs) > 0:
		parsed, err := dsn.ParseList(c.DSNs)
		if err != nil {
			return c, nil, err
		}
		base = settingsFromDSN(parsed.Settings)
		if len(c.Nodes) == 0 {
			c.Nodes, warnings = convertSlice(parsed.Nodes, nodeFromDSN), parsed.Warnings
		}
	case len(c.Nodes) == 0:
		return c, nil, errors.New("anywriter: Config names no node: set DSNs or Nodes")
	}
	c = c.clone()
	for i, n := range c.Nodes {
		if err := n.toDSN().CheckConn(); err != nil {
			return c, nil, fmt.Errorf("anywriter: Config.Nodes[%d].Conn %w", i, err)
		}
		c.Nodes[i] = nodeFromDSN(dsn.Presenting(n.toDSN(), dsn.ReadClientCertificates(n.toDSN())))
	}
	settings := overlay(base, c.Settings)
	c.Settings, c.parsed = settings, &settings
	if err := c.Settings.toDSN().Validate(); err != nil {
		return c, nil, err
	}
	if c.Picker != nil && settings.Balancer != "" {
		return c, nil, fmt.Errorf("anywriter: Config.Picker is set together with balancer=%s: use one of them", settings.Balancer)
	}
	if err := c.resolveDiscovery(); err != nil {
		return c, nil, err
	}
	if err := c.Settings.toDSN().CheckNodes(len(c.Nodes)); err != nil {
		return c, nil, err
	}
	if err := dsn.CheckDialable(c.seeds().Nodes); err != nil && c.DialFunc == nil {
		return c, nil, err
	}
	return c, append(warnings, c.unusedSettings()...), c.checkFence()
}

// internalSettings returns the settings for the internal packages, where Picker counts as a named balancer.
func (c *Config) internalSettings() dsn.Settings {
	s := c.Settings
	if c.Picker != nil {
		s.Balancer = s.toDSN().Balancer
	}
	return *s.toDSN()
}

// unusedSettings returns a warning for each setting that has no effect.
func (c *Config) unusedSettings() []string {
	s := c.Settings.toDSN()
	if c.Picker != nil { // it may read Candidate.Share and Candidate.Local
		s.Weights, s.Zone, s.Zones = nil, "", nil
	}
	return s.Unused()
}

// resolveDiscovery applies Discover and Resolver to the settings and nodes, and checks them.
func (c *Config) resolveDiscovery() error {
	switch how := c.Settings.Discover; {
	case c.Discover == nil && how == dsn.DiscoverByFunc:
		return errors.New("anywriter: discover=func needs Config.Discover")
	case c.Discover != nil && c.Settings.toDSN().Discovers() && how != dsn.DiscoverByFunc:
		return fmt.Errorf("anywriter: Config.Discover is set together with discover=%s: use one of them", how)
	case c.Discover != nil:
		c.Settings.Discover = dsn.DiscoverByFunc
	}
	if c.Resolver != nil {
		for i := range c.Nodes {
			c.Nodes[i].Conn.LookupFunc = lookupWith(c.Resolver)
		}
	}
	return c.seeds().Check()
}

// lookupWith asks a resolver for names only. pgx looks IP addresses up, too.
func lookupWith(r Resolver) func(context.Context, string) ([]string, error) {
	return func(ctx context.Context, host string) ([]string, error) {
		if _, err := netip.ParseAddr(host); err == nil {
			return []string{host}, nil
		}
		return r.LookupHost(ctx, host)
	}
}

func (c *Config) seeds() discovery.Seeds {
	return discovery.Seeds{Nodes: convertSlice(c.Nodes, NodeConfig.toDSN), Settings: c.internalSettings()}
}

// checkFence refuses commit_fence=table or xid if the configuration shows that it can't work.
func (c *Config) checkFence() error {
	if !c.Settings.toDSN().Fenced() || c.Settings.CommitFence == dsn.FenceAuto {
		return nil
	}
	if err := c.checkFenceUsable(); err != nil {
		return fmt.Errorf("anywriter: %w", err)
	}
	return nil
}

// checkFenceUsable returns an error if the configuration shows that the commit fence can't work.
func (c *Config) checkFenceUsable() error {
	mode := c.Settings.CommitFence
	for _, n := range c.Nodes {
		if was, now := database(c.Nodes[0]), database(n); was != now {
			return fmt.Errorf("commit_fence=%s decides nothing with several databases: node %s has %s, node %s has %s",
				mode, c.Nodes[0].Name, was, n.Name, now)
		}
	}
	why := ""
	if c.mixed() {
		why = "the nodes may belong to different clusters"
	} else if p, ok := engine.ByName(c.Settings.Engine); ok && !p.Fence.Valid {
		why = p.Fence.Why
	} else if err := xid.Supports(&p); ok && mode == dsn.FenceByXID && err != nil {
		why = err.Error()
	}
	if why == "" {
		return nil
	}
	return fmt.Errorf("commit_fence=%s decides nothing with engine=%s: %s", mode, c.Settings.Engine, why)
}

// inherited returns the values for the zero fields of settings, which ParseConfig has filled in
// with those of name.
func inherited(name, settings Settings) Settings {
	required := settingsFromDSN(dsn.DefaultSettings())
	if reflect.DeepEqual(overlay(required, settings), overlay(Settings{}, settings)) {
		// The settings are complete, so the program has cleared the optional fields on purpose.
		return Settings{
			Balancer: name.Balancer, WriterOrder: name.WriterOrder, FailoverDelay: name.FailoverDelay, MaxConnsPerNode: name.MaxConnsPerNode, MinIdle: name.MinIdle,
			AcquireTimeout: name.AcquireTimeout, DialTimeout: name.DialTimeout, RetryMaxAttempts: name.RetryMaxAttempts,
			FenceResolveTimeout: name.FenceResolveTimeout, OutageWait: name.OutageWait,
		}
	}
	name.MaxWriters, name.MaxLag, name.SessionReset = 0, 0, ResetAuto
	return name
}

// overlay returns base with the fields of over that are neither zero nor empty. It copies the
// lists of over, because the caller may change its own.
func overlay(base, over Settings) Settings {
	over.Weights, over.Zones = append([]int(nil), over.Weights...), append([]string(nil), over.Zones...)
	from, to := reflect.ValueOf(over), reflect.ValueOf(&base).Elem()
	for i := range from.NumField() {
		if !from.Field(i).IsZero() {
			to.Field(i).Set(from.Field(i))
		}
	}
	return base
}

// execMode is pgx's default_query_exec_mode.
func (c *Config) execMode() pgx.QueryExecMode {
	if m := c.Nodes[0].Conn.DefaultQueryExecMode; m != 0 {
		return m
	}
	return pgx.QueryExecModeCacheStatement
}

// mixed reports whether nodes of different clusters are meant to be together.
func (c *Config) mixed() bool {
	return c.Settings.Engine == "mesh" || c.Settings.Engine == "independent"
}

// readsOnly reports whether every session begins as read-only.
func (c *Config) readsOnly() bool {
	if c.Settings.TargetSessionAttrs != "" {
		return true
	}
	return dsn.BooleanOf(c.Nodes[0].Conn.RuntimeParams["default_transaction_read_only"]) == "on"
}

// database is the name of the database that a node's connections go to: if none is
// named, the server takes the user's.
func database(n NodeConfig) string { return cmp.Or(n.Conn.Database, n.Conn.User) }

// NodeConfig is the address of one node and the configuration of its connections.
// [ParseConfig] returns one for each host. A NodeConfig is comparable, and equal to its copies.
type NodeConfig struct {
	// Name is host:port, or the path of a Unix socket. It holds no secret.
	//
	// If the program changes Conn.Host or Conn.Port, the driver uses the new address as the name.
	// It keeps Name if the program has changed that too, or if another node has the new name.
	Name string
	// Conn is pgx's configuration for this host. Its Fallbacks may only name the same host
	// with or without TLS, as sslmode requires. A Password or TLSConfig.RootCAs that
	// ParseConfig has read from a file is read again for each login, unless it was changed.
	//
	// Conn must come from ParseConfig or pgx.ParseConfig. If the program changes Host or Port, the
	// driver applies that change to the Fallbacks. As in pgx, TLSConfig.ServerName stays the same,
	// so the new address may be a tunnel to the original server. If TLSConfig verifies the server, a
	// fallback that doesn't is dropped instead of being moved.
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
// If that function supplies the zones or weights, put discover=func in the data source name.
//
// # Discovery from any source
//
// The hosts of the data source name are called seeds. The first server that responds decides which
// cluster the driver uses, and the seeds get 0.5 s to respond before discovered nodes count. If no
// seed has responded, and discovered nodes of two different clusters do, the driver uses none of
// them. A discovered node that doesn't respond delays the others by 0.5 s at most.
//
// A seed can't be a Unix socket. If the seed's password comes from the password file, the driver
// reads that file again for each login. A node that has its own line there gets that line's password.
// [Cluster.SetNodes] checks new credentials on the discovered nodes, and connects to a new seed
// only when it is needed.
//
// With writer_order=listed, the nodes that have a seed's address come first among the writers, in
// the order of the seeds. With discover=dns, all addresses of a host have that host's position.
//
// With discover=dns, each address gets its host's port, zone and weight. A host keeps its nodes
// if its lookup fails, and loses them if its name no longer exists. An endpoint of Aurora DSQL
// stays one node. The addresses of SRV targets are cached, so that connections can be opened
// while DNS fails; a [DialFunc] gets the targets' names instead.
//
// With discover=sql, the driver keeps querying one node. It queries another node after a
// failure, and to confirm a list from which most nodes are missing.
//
// A loopback address that a remote server lists isn't dialed unless it is a seed, because any local
// process could listen there and receive the password. With a DialFunc, only loopback addresses and
// localhost count as local.
//
// In a mesh, a new provider that doesn't respond delays each request for the list by dial_timeout.
// After a switchover of Aurora, an instance isn't added while its name still resolves to the old,
// renamed instance.
//
// # Wrong and missing answers
//
// Until the first answer the driver uses the seeds; with an SRV record, operations wait for the
// answer. A new node is added once it has accepted a login and is known to belong to the cluster.
// A node or seed that isn't listed is removed, and its work may finish. These rules keep a wrong
// answer from taking working nodes away:
//   - If a request fails or exceeds dial_timeout, the driver asks again after 0.1 s. That pause
//     doubles up to discover_interval.
//   - If an answer lacks more than half of the nodes, a second answer must confirm it. After two
//     empty answers the driver returns to the seeds.
//   - If no listed node works, the driver keeps all its nodes. If no listed node takes writes, it
//     keeps those that do.
//   - While no node takes writes, the driver asks as often as after a failure, and discover=sql
//     asks the seeds first.
//   - If the list has moved to another cluster, the driver replaces all nodes. It does so only if
//     no current node takes writes, a new node takes writes, and either all seeds or all listed
//     nodes have left the old cluster.
//
// # TLS
//
// With sslmode=verify-full, or verify-ca without a root certificate, a node's certificate must
// have this name:
//   - for a node from an A or AAAA record, the host that was looked up;
//   - for an SRV target, the target if it is inside the record's domain, and otherwise the domain;
//   - for a node from a query or a function, its server name if one is given, otherwise its host.
//
// With hostaddr or TLSConfig.ServerName, the seed's certificate is checked against a name other than
// the dialed address. The driver then uses that name for every node that has no server name of its own.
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
