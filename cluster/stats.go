package cluster

import (
	"math"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/histogram"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/health"
)

// Stats is a snapshot of a cluster's state and counters, as [Cluster.Stats] returns it. Counters
// count since [Open].
type Stats struct {
	// Leases is the number of server connections that are in use now, on all nodes together.
	Leases int
	// Queue is the number of operations that are waiting for a node or a connection now. An
	// operation waits if every node that could serve it is unhealthy or has all its connections in
	// use.
	Queue int
	// MaxConnsPerNode is the limit on the connections in each node's pool. If max_conns_per_node is
	// unset, the field shows the default, and a sql.DB may open more connections than that.
	MaxConnsPerNode int
	// NoNode counts the attempts that failed with [ErrNoNode] because no node was available. Such
	// an attempt wasn't sent to any node, so it isn't counted in [NodeStats.Outcomes].
	NoNode int64
	// Stalls counts how often the driver noticed that this process hadn't run for a while, for
	// example because it was suspended or short of CPU. After a stall the driver gives the nodes
	// more time to respond, so a process that stalls often detects failed nodes later.
	Stalls int64
	// LastStall is when the driver last noticed a stall, or the zero time if it never has.
	LastStall time.Time
	// Keys describes the queues in which operations wait for each other, because they have the same
	// key of [WithKey] or keep conflicting.
	Keys KeyStats
	// LearnedRows is the number of statements that have recently had a conflict, and for which the
	// driver remembers the row concerned. See [Settings.ConflictAffinity].
	LearnedRows int
	// Hedges counts hedged reads, which are slow reads that hedge=p95 also sends to a second node.
	Hedges HedgeStats
	// Causality counts the extra queries and the waits that [WithCausality] has caused.
	Causality CausalityStats
	// Discovery describes the automatic discovery of nodes. It is the zero value if discovery isn't
	// in use.
	Discovery DiscoveryStats
	// Placement says which work the driver sends to a single writer instead of spreading it, and
	// why.
	Placement Placement
	// WriterOrderHint is advice for a log or a status page. It is set if the driver sends work to
	// one writer, and that writer isn't the first host of the DSN. The text says where pgx would
	// write, and how the setting writer_order changes the driver's choice. Otherwise it is empty.
	WriterOrderHint string
	// Nodes has an entry for each node, in the order of the DSN. After those come the nodes that
	// [Cluster.SetNodes] is still adding, and the removed nodes whose connections are still in use.
	Nodes []NodeStats
}

// NodeStats is a snapshot of one node's state and counters. Counters count since [Open], or since
// the node was added.
type NodeStats struct {
	// Addr is the node's address.
	Addr string
	// Engine is the name of the kind of server. It is "unknown" until the driver knows the kind.
	Engine string
	// Version is the server's server_version. It is empty until the server has responded.
	Version string
	// Zone is the node's zone, such as an availability zone. It is empty if the node has none.
	Zone string
	// Pooler is true if the address leads to a connection pooler such as PgBouncer.
	Pooler bool
	// SameAs is set if this node's address leads to the same server as another node's address. It
	// is then the address of that other node. Usually it is empty.
	SameAs string
	// GetsWrites is true if the balancer could now choose this node for a write. The balancer may
	// still prefer other nodes for which GetsWrites is true.
	GetsWrites bool
	// GetsReads is true if the balancer could now choose this node for a read. The balancer may
	// still prefer other nodes for which GetsReads is true.
	GetsReads bool
	// Err is nil for a node that works. If the node refuses this client, for example its password,
	// Err says why. Otherwise, while the node is neither Up nor Recovering, Err is the error of the
	// last failed connection or probe. It may be nil for a node that merely doesn't respond.
	//
	// Err is left out of JSON, because the fields of pgx's errors hold the password.
	Err error `json:"-"`
	// Role says whether the node takes writes, only reads, or no work at all.
	Role Role
	// Lag is the node's replication lag: the age of the oldest change that the node is known not to
	// have yet. It is valid only if LagKnown is true. If max_lag is unset, a standby's Lag may have
	// been measured up to 5 s ago, and so may be up to 5 s too low.
	Lag time.Duration
	// LagKnown is true if the driver has measured Lag. It does so only for standbys and for the
	// nodes of a mesh, whose writers replicate to each other asynchronously.
	LagKnown bool
	// Lagging is true if the driver keeps work away from the node because of max_lag.
	Lagging bool
	// ReplicationStopped is true if the node isn't connected to a server from which it replicates,
	// or if its replay of changes is paused.
	ReplicationStopped bool
	// Reserve is true if the node is healthy and could take writes, but the driver sends it none.
	// The reason is one of these:
	//   - The node isn't among the first max_writers writers.
	//   - The node is a worker of a Citus cluster.
	//   - The driver sends all writes to another node; see [Stats.Placement].
	Reserve bool
	// Overtaken is true if the node is a reserve of a mesh that may keep older rows than the writer. It
	// gets no writes until it is rebuilt, or anywriter mesh accept has compared its rows.
	Overtaken bool
	// Draining is true while the node gets no new work because an operator drains its server, as with
	// anywriter drain. Its State and its Role stay as they are.
	Draining bool
	// Far is true if the driver prefers nearer nodes to this node, for reads or for writes. A far
	// node still gets the work that needs this node, such as operations whose key of [WithKey]
	// belongs to it, and the work that the nearer nodes can't take.
	//
	// A node is far if its probes take longer than another node's statements, and also longer than
	// 1.5 times that other node's probes plus 5 ms.
	Far bool
	// Coordinator is true if the node is the coordinator of a Citus cluster, which takes the schema
	// changes.
	Coordinator bool
	// State is the node's health, such as Up or Down.
	State health.State
	// Reason says why the node is in its State.
	Reason health.Reason
	// Since is when the node entered its State.
	Since time.Time
	// Note explains in words why the node gets no work, gets no writes, or is used only through the
	// connections that are already open. It is usually empty. Some possible reasons are:
	//   - The node is being added or removed.
	//   - The node refuses the credentials.
	//   - The node is the same server as another node in the list.
	//   - The node's role allows no writes.
	//   - The node is far away.
	//   - New connections to the node hang.
	Note string
	// Breaker is the state of the node's circuit breaker, which opens when connections to the node
	// keep failing.
	Breaker health.BreakerState
	// RoundTrip is the mean round-trip time of the node's recent probes, or zero if there was none.
	RoundTrip time.Duration
	// InFlight is the number of connections to the node that are in use now. Like Conns, Idle and
	// Sockets, it leaves out a connection that only probes have used so far.
	InFlight int
	// Conns is the number of connections in the node's pool: those that are idle, in use, being
	// opened or being closed.
	Conns int
	// Idle is the number of idle connections in the node's pool.
	Idle int
	// Sockets is the number of open sockets to the node, including those outside the pool.
	Sockets int
	// Picks counts how often the driver chose this node and took one of its connections. A
	// transaction counts once, however many statements it has.
	Picks int64
	// Ops counts the statements that have finished on the node, with or without an error. Each
	// attempt of a statement counts.
	Ops int64
	// Errors counts the statements that have failed on the node, even if a retry then succeeded.
	Errors int64
	// Conflicts counts the errors that were conflicts between transactions, such as serialization
	// failures and deadlocks. Errors includes them.
	Conflicts int64
	// Retries counts the statements and transactions that failed on this node and were then
	// retried, on any node.
	Retries int64
	// Outcomes counts the attempts on this node by their outcome. A statement that failed here and
	// was retried on another node is counted on both nodes.
	Outcomes Outcomes
	// Opened counts the sockets that the driver has opened to the node, including those for cancel
	// requests.
	Opened int64
	// Cuts counts the sockets that the driver has closed by force, usually because the node was
	// down. A statement that was running on such a socket was interrupted.
	Cuts int64
	// GracesKept counts the calls that got their response after their context had ended, within
	// cancel_grace, and so kept their connection. It stays zero without that key.
	GracesKept int64
	// GracesExpired counts the calls that began such a wait and still lost their connection, usually
	// because cancel_grace ran out.
	GracesExpired int64
	// FoundCommitted counts the commits on this node whose response was lost, and which the commit
	// fence then found committed. It stays zero without commit_fence.
	FoundCommitted int64
	// FoundAborted counts the commits on this node whose response was lost, and which the commit
	// fence then found to have had no effect. It stays zero without commit_fence.
	FoundAborted int64
	// StayedUnknown counts the commits on this node whose response was lost, and whose outcome the
	// commit fence couldn't find out. It stays zero without commit_fence.
	StayedUnknown int64
	// P50 is the median time from sending a statement to the node's first response. It covers all
	// statements since Open, and is rounded up by at most 25 %. It is zero before the first
	// response.
	P50 time.Duration
	// P99 is the 99th percentile of the times whose median is P50, rounded up in the same way.
	P99 time.Duration
	// Latency is a histogram of the time from sending a statement to the node's first response. Use
	// it in place of P50 and P99 to see the latency of a recent period.
	Latency Latency
}

// Latency is a histogram of durations. Its figures only grow. To get the histogram of a period,
// subtract the snapshot at the start of the period from the snapshot at its end.
type Latency struct {
	// Counts has one counter for each bucket. Counts[i] is the number of durations that are at
	// least Bound(i-1) and less than Bound(i). The last bucket also counts all longer durations.
	Counts [20]int64
	// Sum is an estimate of the sum of all counted durations. It is off by at most 12.5 %.
	Sum time.Duration
}

// Bound returns the exclusive upper bound of bucket i. The bound is 64 µs for bucket 0, and doubles
// with each further bucket. For a negative i, Bound returns 0.
func (Latency) Bound(i int) time.Duration {
	if i < 0 {
		return 0
	}
	return histogram.FirstBound << i
}

// Outcomes counts the attempts on a node by their [Outcome]. A statement that fails inside a
// transaction is counted. A statement that succeeds there isn't, because its outcome depends on how
// the transaction ends.
type Outcomes struct {
	// Committed counts the successful COMMITs and autocommit statements, including reads. It also
	// counts the commits whose response was lost and which the commit fence found committed.
	Committed int64
	// NotSent counts the attempts that failed before they reached the server.
	NotSent int64
	// DefinitelyAborted counts the attempts that reached the server, failed, and certainly had no
	// effect.
	DefinitelyAborted int64
	// CommitSent counts the attempts whose outcome is unknown: they may or may not have been
	// committed. An attempt whose outcome the commit fence found out is counted under that outcome
	// instead.
	CommitSent int64
}

// KeyStats is a snapshot of the queues in which operations wait for their turn. Each key of
// [WithKey] has a queue, so that operations with the same key run one at a time. The driver also
// makes queues for work that keeps conflicting, and these figures count each of them like a key;
// see [Settings.ConflictAffinity]. Counters count since [Open].
type KeyStats struct {
	// Keys is the number of keys that are in use now.
	Keys int
	// Waiting is the number of operations that are waiting for their turn now, on all keys
	// together.
	Waiting int
	// Entered counts the operations that got their turn, with or without a wait.
	Entered int64
	// Waited counts the operations that had to wait before they got their turn.
	Waited int64
	// WaitTime is the total waiting time of the operations that Waited counts.
	WaitTime time.Duration
	// LongestWait is the longest time that an operation has waited before it got its turn.
	LongestWait time.Duration
	// LongestQueue is the largest number of operations that have waited in one queue at the same
	// time.
	LongestQueue int
	// RefusedFull counts the operations that failed with [ErrKeyQueueFull], because their key's
	// queue was full.
	RefusedFull int64
	// RefusedLate counts the operations that failed with [ErrKeyQueueLate], because their deadline
	// would have passed before their turn.
	RefusedLate int64
	// GaveUp counts the operations whose context ended while they waited for their turn.
	GaveUp int64
}

// DiscoveryStats is a snapshot of node discovery, in which the driver regularly requests the list
// of nodes from the source that [Settings.Discover] names.
type DiscoveryStats struct {
	// Answered is when the list of nodes was last received, or zero if it never was.
	Answered time.Time
	// Failures counts the failed requests for the list of nodes.
	Failures int64
	// Error says why the last request for the list of nodes failed. It is empty if that request
	// succeeded.
	Error string
}

// Stats returns a snapshot of the cluster's state and counters. It may be called at any time, also
// after Close.
//
// A cluster with a single address stops probing its node after 30 s without work, and Stats then
// shows the last known state. Calling Stats restarts the probes. They continue for as long as Stats
// is called at least every five minutes.
func (c *Cluster) Stats() Stats {
	t := c.topology.Stats()
	c.topology.Idle().Poll()
	out := Stats{
		Leases: t.Leases, Queue: t.Queue, NoNode: t.NoNode, Stalls: t.Stalls, LastStall: t.LastStall,
		Keys: KeyStats(c.contention.Stats()), LearnedRows: c.contention.LearnedStatements(),
		Discovery: DiscoveryStats(c.finder.running.Load().Stats()), MaxConnsPerNode: c.settings.MaxConnsPerNode,
		Hedges: HedgeStats(c.hedger.Stats()), Causality: CausalityStats(c.causality.Stats()), Placement: Placement(t.Placement),
		WriterOrderHint: t.WriterOrderHint,
	}
	for _, n := range t.Nodes {
		out.Nodes = append(out.Nodes, NodeStats{
			Addr: n.Addr, Engine: n.Engine, Role: Role(n.Role), State: n.State, Reason: n.Reason, Since: n.Since,
			Note: n.Note, Breaker: n.Breaker, RoundTrip: n.RoundTrip,
			InFlight: n.InFlight, Conns: n.Conns, Idle: n.Idle, Sockets: n.Sockets,
			Picks: n.Picks, Ops: n.Ops, Errors: n.Errors, Conflicts: n.Conflicts, Retries: n.Retries,
			Outcomes: Outcomes(n.Outcomes), Opened: n.Opened, Cuts: n.Cuts, GracesKept: n.GracesKept, GracesExpired: n.GracesExpired,
			FoundCommitted: n.FoundCommitted, FoundAborted: n.FoundAborted, StayedUnknown: n.StayedUnknown,
			P50: n.P50, P99: n.P99, Latency: Latency(n.Latency),
			Version: n.Version, Zone: n.Zone, Pooler: n.Pooler, SameAs: n.SameAs,
			GetsWrites: n.GetsWrites, GetsReads: n.GetsReads, Err: nodeError(n.Err),
			Lag: n.Lag.Age, LagKnown: n.Lag.Known, ReplicationStopped: n.Lag.Stopped, Lagging: n.Lagging,
			Reserve: n.Reserve, Overtaken: n.Overtaken, Draining: n.Draining, Far: n.Far, Coordinator: n.Coordinator,
		})
	}
	return out
}

// nodeError returns a node's error, which may be nil, with a text that names only the reason.
func nodeError(err error) error {
	if err == nil {
		return nil
	}
	return pgerr.Short(publicError(err))
}

// Leases returns how many server connections are in use.
func (c *Cluster) Leases() int { return c.topology.Leases() }

// Stat is a snapshot of the pool with the methods of pgxpool.Stat. Each figure is the sum over the
// current nodes, so a counter drops when a node is removed. [Stats] has more figures, and has them
// for each node.
type Stat struct{ usage topology.Usage }

// Stat returns a snapshot. It may be called at any time, also after Close.
func (c *Cluster) Stat() *Stat { return &Stat{c.topology.Usage()} }

// AcquireCount returns how often a server connection was taken from the pool. A retry that takes
// another connection counts again.
func (s *Stat) AcquireCount() int64 { return s.usage.Picks }

// AcquireDuration returns the total time that callers have waited for a connection. It always
// equals [Stat.EmptyAcquireWaitTime], because the driver doesn't time the taking of an idle
// connection.
func (s *Stat) AcquireDuration() time.Duration { return s.usage.Waited }

// EmptyAcquireCount returns how often no connection was ready at once, so that the caller had to
// wait until a connection was released, opened or tested.
func (s *Stat) EmptyAcquireCount() int64 { return s.usage.Waits }

// EmptyAcquireWaitTime returns the total duration of the waits that [Stat.EmptyAcquireCount]
// counts.
func (s *Stat) EmptyAcquireWaitTime() time.Duration { return s.usage.Waited }

// CanceledAcquireCount returns how often a caller's context ended before the caller got a
// connection.
func (s *Stat) CanceledAcquireCount() int64 { return s.usage.Canceled }

// AcquiredConns is the number of connections in use.
func (s *Stat) AcquiredConns() int32 { return int32(s.usage.Acquired) }

// ConstructingConns is the number of connections that are being opened.
func (s *Stat) ConstructingConns() int32 { return int32(s.usage.Constructing) }

// IdleConns is the number of idle connections.
func (s *Stat) IdleConns() int32 { return int32(s.usage.Idle) }

// TotalConns is the sum of AcquiredConns, ConstructingConns and IdleConns.
func (s *Stat) TotalConns() int32 { return s.AcquiredConns() + s.ConstructingConns() + s.IdleConns() }

// MaxConns returns the sum of all nodes' connection limits. A node's limit is max_conns_per_node,
// unless the driver has raised it for a sql.DB.
func (s *Stat) MaxConns() int32 { return int32(min(s.usage.Max, math.MaxInt32)) }

// NewConnsCount returns how many connections were opened. It leaves out connections that only
// probes have used.
func (s *Stat) NewConnsCount() int64 { return s.usage.NewConns }

// MaxLifetimeDestroyCount returns how many connections were closed because they had reached their
// maximum lifetime.
func (s *Stat) MaxLifetimeDestroyCount() int64 { return s.usage.LifetimeDestroyed }

// MaxIdleDestroyCount returns how many connections were closed because they were idle.
func (s *Stat) MaxIdleDestroyCount() int64 { return s.usage.IdleDestroyed }
