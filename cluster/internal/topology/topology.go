package topology

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/hedge"
	"github.com/anywriter/anywriter/cluster/internal/topology/addresses"
	"github.com/anywriter/anywriter/cluster/internal/topology/admission"
	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/reach"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/topology/seeded"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
)

// Config describes a topology. Dial, Hooks, Picker, Examine, Unfit and OnProbe are optional.
type Config struct {
	Nodes []dsn.Node
	// Settings must be valid, with the defaults filled in.
	Settings dsn.Settings
	// Mixed allows nodes of different clusters.
	Mixed bool
	// Seed fixes the random choices. 0 means the seed of a simulated cluster, or a random one.
	Seed   uint64
	Clock  Clock
	Dial   DialFunc
	Hooks  hook.Hooks
	Events Events
	// Picker replaces Settings.Balancer. It must return only available candidates.
	Picker balancer.Picker

	// Mismatch returns the error that reports a mismatch to the application.
	Mismatch func(Mismatch) error
	// Attach returns the caller's state for a new connection.
	Attach func(*Conn) Attachment
	// Examine checks a server before it gets writes, and may write itself. An error for which
	// Unfit returns true forbids the node; any other error counts as a failed probe.
	Examine func(context.Context, *Node, *pgconn.PgConn) error
	Unfit   func(error) bool
	// OnProbe is called when a server of the cluster has answered a probe. It must not block or
	// use the connection for a query.
	OnProbe func(*Node, dsn.Node, *pgconn.PgConn)
}

// DialFunc opens a network connection to a node.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Mismatch names two nodes that belong to different clusters, and those clusters.
type Mismatch = nodestate.Mismatch

// Events receives what happens to the nodes. It must be safe for concurrent use.
type Events interface {
	StateChanged(node string, r health.Report)
	RoleChanged(node string, to role.Role, why string)
	NodesChanged(added, removed []string)
	// Picked reports whether it has called code of the application.
	Picked(node string) bool
	Warn(message string)
}

// Attachment is the caller's state for one connection.
type Attachment interface {
	// Refused is called with every error that the server sends.
	Refused(*pgconn.PgError)
	// Resettable reports whether Reset can undo the changes to the server session.
	Resettable() bool
	// Reset undoes them. After an error the connection is closed.
	Reset(context.Context) error
}

// Topology is a set of nodes with their pools and their health. It is safe for concurrent use.
type Topology struct {
	config   Config
	settings dsn.Settings
	// namedEngine is the profile that the configuration names, or nil if engines are detected.
	namedEngine *engine.Profile
	picker      balancer.Picker
	clock       Clock
	events      Events
	monitor     *health.Monitor
	admission   *admission.Controller
	view        atomic.Pointer[view]

	seeding   seeding
	lags      lagTracker
	discovery discoveryStatus
	idle      idleState
	shutdown  shutdownState
	tasks     taskGroup

	// changeLock holds one element while SetNodes runs.
	changeLock chan struct{}

	// mu guards the next three fields, and serializes all changes of the nodes' states.
	mu sync.Mutex
	// nodes has the members in the order of the DSN, and then the nodes that join or leave. The
	// slice is replaced, never changed.
	nodes   []*Node
	startup startup
	// copiesReported is set once the warning about two writers on one timeline has been logged.
	copiesReported bool

	// used is set once an operation has got a connection.
	used atomic.Bool
	// worked is set once a node has been able to take work, and hadWriter once one took writes.
	worked, hadWriter atomic.Bool
	// writerMissedAt is when a writer's new connection last led to a standby, by the clock.
	writerMissedAt atomic.Int64
	// connAgeLimit is the argument of LimitConnAge.
	connAgeLimit atomic.Int64
	// unserved counts the operations that found no node, and canceled those whose context ended.
	unserved, canceled atomic.Int64

	_        [64]byte      // every operation changes sequence, so it has its own cache line
	sequence atomic.Uint64 // numbers the operations
	_        [64]byte
}

// seeding has the seed of the random choices.
type seeding struct {
	seed atomic.Uint64
	// reported is set once a simulated node has reported a seed.
	reported atomic.Bool
	// draws numbers the operations that package seeded places. Unlike Topology.sequence it omits
	// the driver's own, whose number depends on time.
	draws atomic.Uint64
}

// discoveryStatus is what package discovery has reported.
type discoveryStatus struct {
	// done is set once the first request for the list of nodes has had its effect.
	done atomic.Bool
	// err is the result of the last request.
	err atomic.Pointer[error]
}

// lagTracker keeps the history of each node's replication.
type lagTracker struct {
	mu    sync.Mutex
	nodes map[*Node]*lag.Server
}

// Node is one address of the cluster. It is safe for concurrent use.
type Node struct {
	topology *Topology
	index    int
	addr     string
	// origin is the node as the configuration or the discovery has described it.
	origin dsn.Node
	// current is never nil. It changes only under Topology.mu.
	current atomic.Pointer[nodestate.State]

	pool   connPool
	prober prober
	trials trialState

	pulse   *health.Pulse
	load    *balancer.Load
	breaker *health.Breaker
	// latencies is fed only while Topology.seeded reports true.
	latencies seeded.Latencies
	counters  counters
	// reportedHealth is what the listener was last told. It belongs to the monitor's goroutine.
	reportedHealth health.State

	// warnedOfPrivileges is set once the log says that the server refuses the driver's queries.
	warnedOfPrivileges atomic.Bool

	findings   atomic.Value
	implicitTx atomic.Bool
	// Reads has the durations of the reads that could have been hedged.
	Reads hedge.Latencies
}

// connPool has the connections on which a node's operations run.
type connPool struct {
	*pool.Pool[*Conn]
	node      *Node
	config    *pgx.ConnConfig
	connector hook.Connector
	resolver  addresses.Resolver
	// sockets has the sockets of the connections and of their cancel requests.
	sockets *socket.Set
	limiter *dials.Limiter
	// handoff offers the prober's first connection to the first operation.
	handoff *reach.Handoff
	// lastFailure is nil after a successful login. A login often fails after its operation has
	// stopped waiting for it.
	lastFailure atomic.Pointer[connectError]
	// brokeAt is when a connection to the node last broke, by the topology's clock.
	brokeAt atomic.Int64
	// sessionFailedAt is when a pooler failed to give the last new connection a session, or 0.
	// Waiting operations then don't dial before sessionRetryAt. Both are by the topology's clock.
	sessionFailedAt, sessionRetryAt atomic.Int64
}

// connectError is why the pool couldn't open a connection.
type connectError struct {
	error
	// seq is the number of operations that had begun when the login began.
	seq uint64
	// saturated is set if the server accepts no new connection, but the pool has open ones.
	saturated bool
}

// Unwrap returns the login's own error.
func (e *connectError) Unwrap() error { return e.error }

// prober probes one node on a connection of its own, which no statement can keep busy. Probes
// don't overlap, and only they use the fields that aren't safe for concurrent use.
type prober struct {
	privateDialer
	node *Node
	// conn is nil while the prober has no connection. It was opened at connectedAt, and belongs
	// to generation; see nodestate.State.Generation.
	conn        *pgconn.PgConn
	connectedAt time.Time
	generation  atomic.Int32
	backoff     loginBackoff
	// lastProbeAt is when the last probe ended, by the topology's clock, or 0 after a start.
	lastProbeAt int64
	// lastTrialAt is when the prober last asked for a trial.
	lastTrialAt time.Time
	// stopLock holds one element while stop runs.
	stopLock chan struct{}

	// connected is set while conn isn't nil, and slowLogin if opening it took longer than poolWait.
	connected, slowLogin atomic.Bool
	// loginWanted is set by a trial, and ends the backoff at the next probe.
	loginWanted atomic.Bool
	// loginSince is when the running login began, by the topology's clock, or 0.
	loginSince atomic.Int64
	hookWait   hook.WaitTracker
	// peerReset is set if the peer has reset a probe's connection since the last answer. A host
	// that has taken over the address does that, and sends nothing on idle connections.
	peerReset atomic.Bool
}

// privateDialer opens connections outside a pool. Cutting a node off doesn't block its dials.
type privateDialer struct {
	config  *pgx.ConnConfig
	sockets *socket.Set
	limiter *dials.Limiter
}

// loginBackoff spaces the prober's logins while a server refuses them. Its zero value allows one.
type loginBackoff struct {
	// last is the result of the last login, and no login is due before next.
	last  nodestate.LoginResult
	next  time.Time
	pause time.Duration
	// since is when the first of the failed logins ended, by the topology's clock.
	since int64
}

// trialState says whether a node's trials should go on; see trial.go.
type trialState struct {
	mu sync.Mutex
	// waiters counts the operations that have no node. The newest began at newestAt, by the
	// topology's clock, and its context is hookCtx.
	waiters  int
	newestAt int64
	hookCtx  context.Context
	// requested asks for one trial even if no operation waits.
	requested bool
	// running is set while the goroutine exists. The remaining fields belong to it.
	running bool
	// next is the earliest time for the next trial.
	next time.Time
	// dialedAt is when a trial was last allowed to dial, by the topology's clock.
	dialedAt int64
}

// Conn is a connection of a node's pool. It has one user at a time.
type Conn struct {
	Node       *Node
	Pgx        *pgx.Conn
	PG         *pgconn.PgConn
	Attachment Attachment

	connectedAt time.Time
	generation  int32
	tally       *tally
	socket      *socket.Conn
	// server is nil unless the host name has several servers.
	server    *addresses.Session
	lag       lag.ConnCheck
	encrypted bool
	// readOnly is set if the connection leads to a read-only server that isn't the prober's server.
	readOnly bool
	// unbound is set while the connection leads to a pooler that hasn't given it a session yet.
	unbound bool
	// checkedTimeline is that of the last TimelineCheck that the server has passed.
	checkedTimeline uint32
	// hijacked is set if the application closes the connection.
	hijacked bool
	// pulseBase is the base of the node's pulse. answeredAt is when the server last answered, or
	// when the connection was opened. Both are by the topology's clock.
	pulseBase, answeredAt int64
}

// view is an immutable snapshot of the cluster.
type view struct {
	// nodes has all nodes, members first, and states has their states in the same order.
	nodes  []*Node
	states []nodestate.State
	// routes has the route of each kind of request. Equal routes are the same pointer.
	routes [nodestate.NumScopes][nodestate.NumAccesses]*route
	// hasWorkers is set if the cluster has a coordinator and workers.
	hasWorkers bool
	// divided is the result of Topology.Divided.
	divided error
	// wrongList, if not nil, is the error of every operation; see nodestate.WrongList.
	wrongList error
	// started is closed when operations may look for a node, and is nil from then on.
	started chan struct{}
	// superseded is closed when there is a newer view.
	superseded chan struct{}
}

// route has the nodes for one kind of request.
type route struct {
	// class is the route's class in the queue.
	class admission.Class
	// groups is never empty. An operation uses the first group that has a node for it.
	groups []*routeGroup
}

// routeGroup is a set of nodes among which the balancer chooses.
type routeGroup struct {
	// nodes has the node of each candidate in picks.
	nodes []*Node
	picks *balancer.View
	// seeded replaces the balancer if it isn't nil.
	seeded *seeded.Picker
	// lastResort is set for the nodes of nodestate.Ranking.LastResort.
	lastResort bool
}
