package cluster

import (
	"math"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/histogram"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/health"
)

// Stats is a snapshot of a cluster.
type Stats struct {
	// Leases is the number of server connections in use.
	Leases int
	// Queue is the number of operations that wait because every node that could serve
	// them is unwell or has all its connections in use.
	Queue int
	// MaxConnsPerNode is the limit of each node's pool. A sql.DB may exceed it if it is unset.
	MaxConnsPerNode int
	// NoNode counts operations that no node could be found for (ErrNoNode): they were
	// sent nowhere, so no node's Outcomes have them.
	NoNode int64
	// Stalls counts the times that this process itself was found to have stood
	// still, so that nodes were given more time to answer; LastStall is when that
	// was last noticed, zero for never. A client that stalls often is short of
	// CPU, and finds sick nodes later.
	Stalls    int64
	LastStall time.Time
	// Keys are the queues of WithKey.
	Keys KeyStats
	// LearnedRows is the number of statements of which conflict_affinity remembers
	// the row that they are about.
	LearnedRows int
	// Hedges counts hedged reads.
	Hedges HedgeStats
	// Causality counts the work for WithCausality.
	Causality CausalityStats
	// Discovery is the zero value unless nodes are discovered.
	Discovery DiscoveryStats
	// Placement says which work the driver keeps on one writer.
	Placement Placement
	// WriterOrderHint is set if the one writer isn't the first host. Its sentences say
	// where pgx would write, and what the key writer_order does about that.
	WriterOrderHint string
	// Nodes are in the order of the DSN; behind them stand those that are being made
	// ready by SetNodes, and those that it has taken out and that are still in use.
	Nodes []NodeStats
}

// NodeStats is a snapshot of one node. Counters count since Open, or since the node
// was added.
type NodeStats struct {
	Addr string
	// Engine is the kind of server, once it has answered.
	Engine string
	// Version is the server's server_version, once it has answered. Zone is empty if the
	// node has none.
	Version, Zone string
	// Pooler says that the address leads to a pooler such as PgBouncer.
	Pooler bool
	// SameAs is the address of the node that this one is another name of, if any.
	SameAs string
	// GetsWrites and GetsReads say whether the node is among those from which the balancer
	// would now choose for a write, and for a read. The balancer may prefer some of them.
	GetsWrites, GetsReads bool
	// Err says why the node refuses this client or, while it isn't serving, why the last
	// connection or probe failed. It may be nil for a node that is only silent. JSON leaves
	// it out, because pgx's errors hold the password in their fields.
	Err error `json:"-"`
	// Role says what it may be given.
	Role Role
	// Lag is the age of the oldest change that the node is known to lack, if LagKnown: it
	// is a standby or a node of a mesh. Lagging says that max_lag keeps work from it. Without
	// max_lag, a standby's Lag may be 5 s old, and too low by as much.
	Lag               time.Duration
	LagKnown, Lagging bool
	// ReplicationStopped says that the node isn't connected to a server that it follows,
	// or that its replay is paused.
	ReplicationStopped bool
	// Reserve says that the node takes writes, but gets none: it isn't among the first max_writers,
	// it is a worker of Citus, or Stats.Placement keeps all writes on another node.
	Reserve bool
	// Far says that the node is passed over for its distance, for reads or for writes: its probes take
	// longer than another node's statements, and more than 1.5 times as long as that node's probes, plus 5 ms.
	// It still gets the work that needs it, such as that of its keys, and work that the nearer nodes can't take.
	Far bool
	// Coordinator says that the node is the one of a Citus cluster that takes schema changes.
	Coordinator bool
	// State, Reason and Since say what is believed of the node and why.
	State  health.State
	Reason health.Reason
	Since  time.Time
	// Note says why a node isn't used at all, or for no writes, or only by the
	// connections that it has, if so: it is being added or taken out, wrong credentials,
	// another name of a node in the list, its role, its distance, or that new connections hang.
	Note string
	// Breaker is the state of its breaker.
	Breaker health.BreakerState
	// RoundTrip is the mean of the recent probes.
	RoundTrip time.Duration
	// InFlight is the number of leases; Conns and Idle count the pool's
	// connections, Sockets all open sockets. None counts a session that only probes have used so far.
	InFlight, Conns, Idle, Sockets int
	// Picks counts leases, Ops finished statements, of which Errors failed;
	// Conflicts of those were conflicts and Retries were tried again.
	Picks, Ops, Errors, Conflicts, Retries int64
	// Outcomes counts each attempt by itself: what was tried again on another node has
	// ended on both.
	Outcomes Outcomes
	// Opened counts the sockets that were opened, cancel requests included, and Cuts
	// those that were reset because the node was down.
	Opened, Cuts int64
	// FoundCommitted, FoundAborted and StayedUnknown count what the commit fence
	// found out about commits whose answer was lost on this node.
	FoundCommitted, FoundAborted, StayedUnknown int64
	// P50 and P99 are quantiles of the time to a statement's first answer,
	// rounded up by at most a quarter.
	P50, P99 time.Duration
	// Latency is the histogram of the same times.
	Latency Latency
}

// Latency is a histogram of durations. The difference of two snapshots describes the time
// between them.
type Latency struct {
	// Counts[i] counts durations from Bound(i-1) to below Bound(i). The last bucket also
	// counts all longer ones.
	Counts [20]int64
	// Sum is an estimate of their sum, within an eighth.
	Sum time.Duration
}

// Bound returns the upper end of a bucket: 64 µs for the first, then twice as much each.
func (Latency) Bound(i int) time.Duration {
	if i < 0 {
		return 0
	}
	return histogram.FirstBound << i
}

// Outcomes counts what was sent to nodes by how it ended, in the words of OutcomeOf.
type Outcomes struct {
	// Committed counts autocommit statements, reads among them, and COMMITs that went
	// well, those included of which only the commit fence knows. Statements inside a
	// transaction that went well count nowhere: its end decides.
	Committed int64
	// NotSent, DefinitelyAborted and CommitSent count errors, those of statements
	// inside a transaction included. CommitSent, which is unknown, is what is left of
	// it after the commit fence, if there is one, was asked.
	NotSent, DefinitelyAborted, CommitSent int64
}

// KeyStats is a snapshot of the queues of [WithKey]. Counters count since [Open].
type KeyStats struct {
	// Keys is the number of keys in use. Waiting is the number of operations that wait for one.
	Keys, Waiting int
	// Entered counts the operations that got their turn. Waited counts those that had to wait.
	Entered, Waited int64
	// WaitTime is the total time of these waits.
	WaitTime time.Duration
	// LongestWait is the longest of these waits.
	LongestWait time.Duration
	// LongestQueue is the greatest length that a queue has had.
	LongestQueue int
	// RefusedFull and RefusedLate count the operations that failed with ErrKeyQueueFull and
	// ErrKeyQueueLate. GaveUp counts those whose context ended during the wait.
	RefusedFull, RefusedLate, GaveUp int64
}

// DiscoveryStats is a snapshot of the discovery of nodes.
type DiscoveryStats struct {
	// Answered is when the list of nodes was last received, or zero if it never was.
	Answered time.Time
	// Failures counts the requests for the list that have failed.
	Failures int64
	// Error says why the last request failed. It is empty after a success.
	Error string
}

// Stats returns a snapshot. It may be called at any time, also after Close.
//
// An unused cluster with one address stops probing after 30 s, and Stats then shows the last known
// state. The call makes the probes go on, for as long as further calls come at least every five minutes.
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
			Outcomes: Outcomes(n.Outcomes), Opened: n.Opened, Cuts: n.Cuts,
			FoundCommitted: n.FoundCommitted, FoundAborted: n.FoundAborted, StayedUnknown: n.StayedUnknown,
			P50: n.P50, P99: n.P99, Latency: Latency(n.Latency),
			Version: n.Version, Zone: n.Zone, Pooler: n.Pooler, SameAs: n.SameAs,
			GetsWrites: n.GetsWrites, GetsReads: n.GetsReads, Err: nodeError(n.Err),
			Lag: n.Lag.Age, LagKnown: n.Lag.Known, ReplicationStopped: n.Lag.Stopped, Lagging: n.Lagging,
			Reserve: n.Reserve, Far: n.Far, Coordinator: n.Coordinator,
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

// Stat is a snapshot with the methods of pgxpool.Stat. Its figures are sums over the present
// nodes, so a counter drops when a node leaves. Stats has more, and by node.
type Stat struct{ usage topology.Usage }

// Stat returns a snapshot. It may be called at any time, also after Close.
func (c *Cluster) Stat() *Stat { return &Stat{c.topology.Usage()} }

// AcquireCount counts the server connections that were taken, one for each attempt.
func (s *Stat) AcquireCount() int64 { return s.usage.Picks }

// AcquireDuration is EmptyAcquireWaitTime: taking an idle connection isn't timed.
func (s *Stat) AcquireDuration() time.Duration { return s.usage.Waited }

// EmptyAcquireCount counts the connections that had to be waited for, opened or tested.
func (s *Stat) EmptyAcquireCount() int64 { return s.usage.Waits }

// EmptyAcquireWaitTime is the total time of these waits.
func (s *Stat) EmptyAcquireWaitTime() time.Duration { return s.usage.Waited }

// CanceledAcquireCount counts the waits that their context has ended.
func (s *Stat) CanceledAcquireCount() int64 { return s.usage.Canceled }

// AcquiredConns is the number of connections in use.
func (s *Stat) AcquiredConns() int32 { return int32(s.usage.Acquired) }

// ConstructingConns is the number of connections that are being opened.
func (s *Stat) ConstructingConns() int32 { return int32(s.usage.Constructing) }

// IdleConns is the number of idle connections.
func (s *Stat) IdleConns() int32 { return int32(s.usage.Idle) }

// TotalConns is the sum of AcquiredConns, ConstructingConns and IdleConns.
func (s *Stat) TotalConns() int32 { return s.AcquiredConns() + s.ConstructingConns() + s.IdleConns() }

// MaxConns is the sum of the nodes' limits. That is max_conns_per_node for each node, unless a sql.DB has raised it.
func (s *Stat) MaxConns() int32 { return int32(min(s.usage.Max, math.MaxInt32)) }

// NewConnsCount counts the connections that were opened, without those that only probes have used.
func (s *Stat) NewConnsCount() int64 { return s.usage.NewConns }

// MaxLifetimeDestroyCount counts the connections that were closed at the end of their lifetime.
func (s *Stat) MaxLifetimeDestroyCount() int64 { return s.usage.LifetimeDestroyed }

// MaxIdleDestroyCount counts the connections that were closed because they were unused.
func (s *Stat) MaxIdleDestroyCount() int64 { return s.usage.IdleDestroyed }
