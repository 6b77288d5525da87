package topology

import (
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
)

// state returns the node's latest state, which must not be changed.
func (n *Node) state() *nodestate.State { return n.current.Load() }

// Addr returns the node's address as the DSN names it.
func (n *Node) Addr() string { return n.addr }

// Index returns the node's number in a balancer.Set. Another node may get it after this one
// has left.
func (n *Node) Index() int { return n.index }

// Profile returns what kind of server the node is. It is never nil.
func (n *Node) Profile() *engine.Profile { return n.state().Profile }

// Role returns which work the node may get. It is never nil.
func (n *Node) Role() *role.Assignment { return &n.state().Role }

// TakesWrites reports whether the node takes writes, as far as is known.
func (n *Node) TakesWrites() bool { return n.state().TakesWrites() }

// Closed reports whether the node's topology has been closed.
func (n *Node) Closed() bool { return n.topology.shutdown.closed() }

// Subscriber reports whether the node is a one-way subscriber. It gets only the writes that name it.
func (n *Node) Subscriber() bool { return n.state().Subscriber() }

// Worker reports whether the node belongs to a cluster with a coordinator, and isn't that.
func (n *Node) Worker() bool { return n.state().Identity.Worker }

// ClusterID returns what the server reports to be the same on all nodes of its cluster, or "".
func (n *Node) ClusterID() string { return n.state().Identity.Cluster }

// ConnConfig returns the configuration of the node's connections, which must not be changed.
func (n *Node) ConnConfig() *pgx.ConnConfig { return n.pool.config }

// ImplicitTx reports whether the server was seen to run everything before one Sync as one
// transaction.
func (n *Node) ImplicitTx() bool { return n.implicitTx.Load() }

// SetImplicitTx records the result of ImplicitTx.
func (n *Node) SetImplicitTx(seen bool) { n.implicitTx.Store(seen) }

// Findings returns the last value of SetFindings, or nil.
func (n *Node) Findings() any { return n.findings.Load() }

// SetFindings keeps the result of Config.Examine. All values must be of one type.
func (n *Node) SetFindings(v any) { n.findings.Store(v) }

// AddMaxConns changes the limit of the node's pool, for leases that have no slot.
func (n *Node) AddMaxConns(delta int) { n.pool.AddMaxConns(delta) }

// Addrs returns the addresses of nodes.
func Addrs(nodes []*Node) []string {
	addrs := make([]string, len(nodes))
	for i, n := range nodes {
		addrs[i] = n.addr
	}
	return addrs
}

// behindPooler reports whether a pooler is known to answer the node's logins.
func (n *Node) behindPooler() bool {
	s := n.state()
	return s.Pooler && (s.Profile.Processes || s.Profile.Name == "") // a busy pooler delays the profile
}

// loginPending reports whether the node waits for a login that may only be slow: the first one,
// or one after the server has closed its connections.
func (n *Node) loginPending() bool {
	s := n.state()
	switch err := s.LastError; {
	case s.Unresponsive || s.FenceRefusal != nil:
		return false
	case n.prober.loginSince.Load() != 0 && n.prober.sockets.Len() > 0:
		return true
	case s.Available():
		return false
	case n.pool.sockets.Len() > n.pool.openConns():
		return true
	default:
		return !s.Identified && s.LoginRefusal == nil && (err == nil || errors.Is(err, socket.ErrAborted) || health.KindOf(err) == health.EventProbeTimeout)
	}
}

// starting reports whether a server has accepted the first connection, but hasn't answered yet.
func (n *Node) starting() bool {
	return !n.state().Identified && n.prober.sockets.TotalOpened() > 0 && n.loginPending()
}

// slowLoginTimeout is how long a login may take for which an operation waits, unless the
// application has set a limit. A serverless database may need a minute to resume. It is pgxpool's
// default.
const slowLoginTimeout = 2 * time.Minute

// loginTimeouts returns how long a login usually may take, and how long if an operation waits.
func loginTimeouts(config *pgx.ConnConfig, settings *dsn.Settings) (usual, longest time.Duration) {
	switch {
	case config.ConnectTimeout > 0:
		return config.ConnectTimeout, config.ConnectTimeout
	case settings.DialLimited():
		return settings.DialTimeout, settings.DialTimeout
	default:
		return settings.DialTimeout, slowLoginTimeout
	}
}

func (n *Node) loginTimeouts() (usual, longest time.Duration) {
	return loginTimeouts(n.pool.config, &n.topology.settings)
}

// openConns returns how many connections the pool has, idle or in use.
func (p *connPool) openConns() int {
	stat := p.Stat()
	return stat.Idle + stat.Acquired
}
