package simnode

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/word"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/dsql/login"
	"github.com/anywriter/anywriter/simnode/internal/dsql/system"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/relay"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/server/wire"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// version is what nodes report as simnode.version.
const version = "0.1"

// readyPoll is how often WaitReady looks at a node that has served before, or has no process.
const readyPoll = 500 * time.Microsecond

// Node is one database node of a Sim. All methods are safe for concurrent use.
// Faults act at once and return their undo.
type Node struct {
	sim    *Sim
	number int
	port   int

	// turn serialises kill, start, freeze and thaw. It is a channel and not a
	// mutex because those wait, and a wait for a mutex would stop virtual time.
	turn  turnstile
	lives uint64       // guarded by turn
	tcp   net.Listener // guarded by turn; nil in memory, and while killed
	down  func()       // guarded by turn; nil while there is a process
	thaw  func()       // guarded by turn; nil unless frozen

	process  atomic.Pointer[process] // nil while killed
	frozen   atomic.Bool
	listed   atomic.Bool   // Sim.Nodes names it
	ended    atomic.Uint32 // the last life that has ended
	removed  atomic.Bool
	readOnly atomic.Int32 // how many SetReadOnly are in force
}

// process is one life of a node.
type process struct {
	node     *node.Node
	server   *wire.Server
	sessions *session.Factory
	memory   net.Listener
	cancel   context.CancelFunc
	joined   sync.WaitGroup
	gone     chan struct{} // closed when the process has ended, with all its sessions

	writer  bool // writer is set if the process has started as the single writer
	drained atomic.Bool
}

// awaitSessions waits for the sessions of a process that has ended, unless the caller is a hook. p may be nil.
func (p *process) awaitSessions() {
	if p == nil || seam.InHook() {
		return
	}
	limit := time.NewTimer(seam.MaxSessionWait)
	defer limit.Stop()
	select {
	case <-p.gone:
	case <-limit.C:
	}
}

// turnstile is a lock that a goroutine in virtual time can wait for.
type turnstile struct {
	once sync.Once
	ch   chan struct{}
}

func (t *turnstile) enter() (leave func()) {
	t.once.Do(func() { t.ch = make(chan struct{}, 1) })
	t.ch <- struct{}{}
	return func() { <-t.ch }
}

// Number is the node's number, from 1.
func (n *Node) Number() int { return n.number }

// Addr is the node's address, as DSN and Dial use it.
func (n *Node) Addr() string { return address.HostPort(n.port) }

// String names the node as events do, such as "node/2".
func (n *Node) String() string { return address.OfNode(n.number).String() }

// Serve serves a connection that the caller has accepted, as one to the node's own address, also
// with Config.InMemory. client becomes hook.Session.Client. Serve closes conn, and returns after the
// session's hook.Set.Close. The end of ctx resets the connection. The error says that the node
// isn't running.
//
// A client that isn't "" is reported as the parameter simnode.client. Explore names its clients, so
// anywriter's driver then leaves the loss of a transaction's first statement to the program.
func (n *Node) Serve(ctx context.Context, conn net.Conn, client string) error {
	if conn == nil {
		return errors.New("simnode: Serve needs a connection")
	}
	p := n.process.Load()
	if p == nil {
		_ = conn.Close() // the other error counts
		if n.sim.isClosed() {
			return ErrClosed
		}
		return fmt.Errorf("simnode: node %d is not running", n.number)
	}
	p.server.ServeClient(ctx, n.sim.fabric.WrapConn(conn, address.OfClients(), address.OfNode(n.number)), client)
	return nil
}

// State says what a node's process does.
type State uint8

// The states of a process. The zero value is StateUnknown.
const (
	StateUnknown State = iota
	StateRunning       // it runs; see Status.Err whether it serves
	StateFrozen        // stopped by Freeze
	StateKilled        // there is no process
)

// String gives the state in one word.
func (s State) String() string {
	switch s {
	case StateRunning:
		return "running"
	case StateFrozen:
		return "frozen"
	case StateKilled:
		return "killed"
	default:
		return "unknown"
	}
}

// MarshalText returns the name of s, for JSON and logs.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a name.
func (s *State) UnmarshalText(text []byte) error { return word.Read(text, s) }

// Status is how a node stands at one moment.
type Status struct {
	State State
	// Err says why the node does not serve: no lease, no majority, not started. Nil
	// if it does.
	Err error
	// Applied is the last log position in the cache, Stable the one below which no
	// node serves anything any more.
	Applied, Stable uint64
	// Incarnation counts the lives of the node.
	Incarnation uint32
	// Reservations are open transactions that the node has voted for.
	Reservations int
	// Connections counts the clients whose startup message the node has accepted. A node that is frozen
	// or cut off doesn't notice that a client has gone.
	Connections int
	// Proposals counts the transactions that the node has proposed since it started.
	// VotesFor and VotesAgainst count its votes on the proposals of all nodes; a proposal
	// that is sent again gets another vote.
	Proposals, VotesFor, VotesAgainst int64
}

// Status looks at the node without asking it; it also answers for a frozen one.
func (n *Node) Status() Status {
	p := n.process.Load()
	if p == nil {
		return Status{State: StateKilled, Err: errKilled}
	}
	s := Status{
		State:        StateRunning,
		Err:          p.node.Ready(),
		Applied:      uint64(p.node.Applied()),
		Stable:       uint64(p.node.Stable()),
		Incarnation:  uint32(p.node.Incarnation()),
		Reservations: p.node.Reservations(),
		Connections:  p.server.Admitted(),
	}
	tally := p.node.Tally()
	s.Proposals, s.VotesFor, s.VotesAgainst = tally.Proposals, tally.VotesFor, tally.VotesAgainst
	if n.frozen.Load() {
		s.State = StateFrozen
	}
	return s
}

// CacheDigest is a digest of every row in the node's cache and the log position
// that it is of. At equal positions it is equal on all nodes; anything else is a
// defect of the cluster. The error says that the node is not running.
func (n *Node) CacheDigest() (digest string, applied uint64, err error) {
	if n.sim.postgres != nil {
		return "", 0, fmt.Errorf("simnode: CacheDigest: %w", ErrNotSimulated)
	}
	p := n.process.Load()
	if p == nil {
		return "", 0, fmt.Errorf("simnode: node %d: %w", n.number, errKilled)
	}
	sum, lsn := p.node.Hash()
	return hex.EncodeToString(sum[:]), uint64(lsn), nil
}

// start begins a life of the node; the caller does not hold the turn.
func (n *Node) start() error {
	defer n.turn.enter()()
	return n.begin()
}

// restart replaces the process, unless it is killed or frozen.
func (n *Node) restart(why string) {
	defer n.turn.enter()()
	if n.process.Load() == nil || n.thaw != nil {
		return
	}
	n.sim.record(n.String(), "restart", why)
	n.end(true)
	if err := n.begin(); err != nil {
		n.sim.record(n.String(), "start", "failed: "+err.Error())
	}
}

// begin is start for a caller that holds the turn.
func (n *Node) begin() error {
	if n.process.Load() != nil {
		return nil
	}
	if n.sim.isClosed() {
		return ErrClosed // Close has been here, or waits for the turn
	}
	if n.removed.Load() {
		return fmt.Errorf("%w: node %d", ErrRemoved, n.number)
	}
	if n.tcp == nil && !n.sim.cfg.InMemory {
		ln, err := address.ListenPort(n.port)
		if err != nil {
			return fmt.Errorf("simnode: node %d: %w", n.number, err)
		}
		n.tcp = ln
	}
	if n.down != nil {
		n.down()
		n.down = nil
	}
	p, err := n.launch()
	if err != nil {
		return fmt.Errorf("simnode: node %d: %w", n.number, err)
	}
	n.process.Store(p)
	n.sim.majority.processChanged(n)
	n.sim.faults.MarkEnded(n.number, "kill")
	p.sessions.KeepVersions()
	n.sim.controller.Wake()
	return nil
}

// launch makes a process: the node, and a server on each of its listeners.
func (n *Node) launch() (*process, error) {
	n.lives++
	members := n.sim.volume.Members()
	mode := node.Strict
	if n.sim.cfg.Mode == Eventual || n.sim.cfg.SingleWriter {
		mode = node.Eventual
	}
	core, err := node.Start(node.Config{
		ID: txlog.NodeID(n.number), Members: members, ClusterID: n.sim.clusterID,
		Fabric: n.sim.fabric, Clock: n.sim.clock, Mode: mode, Log: n.sim.log, Ledger: &n.sim.ledger,
		Ended:      func(id txlog.NodeID) txlog.Incarnation { return txlog.Incarnation(n.sim.Node(int(id)).ended.Load()) },
		OnMajority: func(heard bool) { n.sim.majority.report(n, heard) },
		Compile:    define.Computed,
		RowOrder:   &n.sim.rowOrder,
		Image:      n.sim.cfg.Image.cache(),
		Tamper:     n.sim.cfg.Sabotage.tamper(n.number == n.sim.cfg.Nodes),
		// Every life needs a seed of its own, none of them 0.
		Seed: (n.sim.cfg.Seed+1)<<20 | uint64(n.number)<<12 | n.lives&0xfff | 1<<62,
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{node: core, cancel: cancel, gone: make(chan struct{})}
	cfg := session.Config{
		Node: core, Engine: n.sim.engine, Roles: n.sim.roles, Version: version, ServerVersion: pgdata.Version(n.sim.cfg.ServerVersion),
		Seam: &n.sim.seam, Seed: n.sim.cfg.Seed, Random: n.sim.random, Now: n.sim.sqlTime, ClockUse: &n.sim.clockUse,
		Ledger:    &n.sim.ledger,
		Occupancy: &n.sim.occupancy,
		LogEnd:    func() uint64 { return uint64(n.sim.volume.VDL()) },
		Nodes:     n.sim.addresses,
		Leaving:   func() bool { return !n.listed.Load() },
		ReadOnly:  func() bool { return n.readOnly.Load() > 0 },
		Sequences: n.sim.sequences.Stock(n.number, n.sim.cfg.SequenceBlocks),

		MaxConnections:       n.sim.cfg.MaxConnections,
		StatementMemoryBytes: n.sim.cfg.StatementMemoryBytes,
		CutOff:               n.cutOff,
		CaughtMissing:        func(feature string) { n.sim.missing.Load().Add(feature) },
	}
	if service := n.sim.dsql; service != nil {
		cfg.Engine, cfg.Service = service, service
	}
	p.writer = n.sim.controller.AssignRole(n.number, core, &cfg)
	if !cfg.SingleWriter.Standby { // a standby's locks are its own
		cfg.Locks = n.joinLocks(core)
	}
	sessions, err := session.NewFactory(cfg)
	if err != nil {
		cancel()
		core.Close()
		return nil, err
	}
	p.sessions = sessions
	clients := wire.Config{
		Seam: &n.sim.seam, Node: n.number, AdminSQL: n.sim.adminSQL, ServerVersion: n.sim.cfg.ServerVersion,
		Auth: n.sim.auth, Open: n.opener(sessions), Cancel: n.sim.cancels, MaxConnections: n.sim.cfg.MaxConnections, Panicked: n.panicked,
	}
	if n.sim.cfg.DSQL {
		n.serveAsDSQL(&clients, cfg)
	}
	if n.sim.postgres != nil {
		clients.Relay = n.relay(core).Serve
	}
	if p.server, err = wire.NewServer(clients); err != nil {
		cancel()
		core.Close()
		return nil, err
	}
	// Ends with cancel.
	p.joined.Go(func() { sessions.Patrol(ctx) })
	p.memory = n.sim.fabric.Listen(address.OfNode(n.number))
	// Both end when the process is ended: cancel closes their listeners and
	// connections.
	p.joined.Go(func() { n.serve(ctx, p, p.memory, nil) })
	if tcp := n.tcp; tcp != nil {
		// Ends as the one above.
		p.joined.Go(func() {
			n.serve(ctx, p, tcp, func(conn net.Conn) net.Conn {
				return n.sim.fabric.WrapConn(conn, address.OfClients(), address.OfNode(n.number))
			})
		})
	}
	return p, nil
}

// joinLocks gives one life of the node its part of the cluster's lock table.
func (n *Node) joinLocks(core *node.Node) *lock.Manager {
	if n.sim.locks == nil {
		return lock.NewManager()
	}
	return n.sim.locks.Join(func() string { return n.whyCutOff(core) })
}

// whyCutOff names the fault that keeps one life of the node from its work, or returns "".
func (n *Node) whyCutOff(core *node.Node) string {
	switch {
	case n.frozen.Load():
		return "the node is frozen"
	case !n.sim.network.Disrupted(): // a node that only starts or lags can still release its locks
		return ""
	case core.Member() && !core.HearsMajority():
		return "the node hears no majority of the nodes"
	case n.cutOff():
		return "the node is cut off from the storage"
	case core.Reads() != nil:
		return "the node holds no read lease"
	}
	return ""
}

// relay passes the clients of one life of the node on to the PostgreSQL server.
func (n *Node) relay(core *node.Node) *relay.Config {
	id := strconv.Itoa(n.number)
	settings := map[string]string{"simnode.cluster_id": n.sim.clusterID, "simnode.node_id": id, "simnode.version": version}
	reported := []session.Parameter{
		{Name: "simnode.cluster_id", Value: n.sim.clusterID},
		{Name: "simnode.node_id", Value: id},
		{Name: "simnode.storage", Value: "postgres"},
		{Name: "simnode.version", Value: version},
	}
	if seed := n.sim.cfg.Seed; seed != 0 {
		settings["simnode.seed"] = strconv.FormatUint(seed, 10)
		reported = append(reported, session.Parameter{Name: "simnode.seed", Value: settings["simnode.seed"]})
	}
	return &relay.Config{
		Server:     n.sim.postgres,
		Parameters: reported,
		Show: func(name string) (string, bool) {
			switch name {
			case "simnode.ready":
				return "on", true
			case "simnode.nodes":
				return n.sim.addresses(), true
			case "simnode.role":
				return n.role(core), true
			}
			value, ok := settings[name]
			return value, ok
		},
		Seam:     &n.sim.seam,
		ReadOnly: func() bool { return n.readOnly.Load() > 0 },
		Troubled: n.sim.troubled,
		Vote:     core.Vote,
	}
}

// role is what a client may give the node, in the words that a simulated node uses.
func (n *Node) role(core *node.Node) string {
	switch {
	case !core.HearsMajority():
		return "no majority"
	case n.readOnly.Load() > 0, !n.listed.Load():
		return "read-only"
	default:
		return "writer"
	}
}

// serveAsDSQL gives a node's server DSQL's login. cfg is that of the node's sessions.
func (n *Node) serveAsDSQL(clients *wire.Config, cfg session.Config) {
	clients.MaxMessageBytes = login.MaxMessageBytes
	clients.Gateway = &wire.Gateway{Certificate: login.Certificate, Admit: n.sim.admitToDSQL, Admin: system.Admin, MaxAge: login.MaxConnectionAge}
	open := clients.Open
	cfg.Engine, cfg.Service = nil, nil
	clients.Open = func(ctx context.Context, start session.Startup) (wire.Session, error) {
		if start.User != catalog.Bootstrap {
			return open(ctx, start)
		}
		plain := cfg
		plain.Engine = session.NewSQL()
		maintenance, err := session.NewFactory(plain)
		if err != nil {
			return nil, err
		}
		return n.opener(maintenance)(ctx, start)
	}
}

// opener gives what opens the session of an authenticated client.
func (n *Node) opener(sessions *session.Factory) wire.Open {
	return func(ctx context.Context, start session.Startup) (wire.Session, error) {
		if err := n.sim.mayConnect(start.User, start.Database); err != nil {
			return nil, err
		}
		s, err := sessions.Open(ctx, start)
		if err != nil {
			return nil, err // a nil *session.Session in the interface would not be nil
		}
		return s, nil
	}
}

// panicked reports a defect of the simulator that has failed one command.
func (n *Node) panicked(client wire.ConnInfo, text string, stack []byte) {
	n.sim.record(n.String(), "panic", text, evlog.F("pid", client.PID), evlog.F("stack", strconv.Quote(string(stack))))
}

func (n *Node) serve(ctx context.Context, p *process, ln net.Listener, wrap func(net.Conn) net.Conn) {
	if err := p.server.Serve(ctx, ln, wrap); err != nil {
		n.sim.record(n.String(), "listener", err.Error())
	}
}

// stop is end, without an event, for a caller that doesn't hold the turn.
func (n *Node) stop() *process {
	defer n.turn.enter()()
	return n.end(true)
}

// end ends the process and returns it, or nil if there is none. The caller holds the turn, which a
// session's hook may need. So end doesn't wait for the sessions.
func (n *Node) end(silently bool) *process {
	p := n.process.Load()
	if p == nil {
		if n.tcp != nil { // it has never started
			_ = n.tcp.Close()
		}
		return nil
	}
	n.process.Store(nil)
	p.node.Freeze() // a session that sees its client go must not begin a commit any more
	// From here no client hears anything more, and after Close no session can read:
	// the supervisor need not wait for them to end. They do end now that the node is
	// closed; one that waited for a commit would not before.
	n.down = n.sim.fabric.Down(address.OfNode(n.number))
	// The next process needs the addresses, and only the first Close of a listener waits until its port is free.
	_ = p.memory.Close()
	if n.tcp != nil {
		_ = n.tcp.Close()
		n.tcp = nil
	}
	p.cancel()
	p.node.Close()
	n.ended.Store(max(n.ended.Load(), uint32(p.node.Incarnation())))
	n.sim.volume.Release(txlog.NodeID(n.number), p.node.Incarnation())
	if !silently {
		n.sim.record(n.String(), "kill", "the process was killed")
	}
	n.unfreeze()
	n.sim.majority.processChanged(n)
	n.sim.faults.MarkEnded(n.number, "set_lag", "drain", "set_max_connections")
	p.server.Kill(true)
	n.sim.endingProcesses.Go(func() { // ends with the last session
		defer close(p.gone)
		p.server.CloseAll(true)
		p.joined.Wait()
	})
	return p
}

// cutOff reports whether the network keeps the node from the storage.
func (n *Node) cutOff() bool { return n.sim.storage.UnreachableFrom(n.number) }

// errKilled says why a killed node does not serve.
var errKilled = errors.New("the process is not running")

// killed reports whether the node has no process, other than in the midst of a restart.
func (n *Node) killed() bool {
	defer n.turn.enter()()
	return n.process.Load() == nil
}

// waitReady returns when the node serves or is killed.
func (n *Node) waitReady(ctx context.Context) error {
	ticker := time.NewTicker(readyPoll)
	defer ticker.Stop()
	var started <-chan struct{}
	if p := n.process.Load(); p != nil {
		started = p.node.Started()
	}
	for {
		err := n.Status().Err
		if err == nil || errors.Is(err, errKilled) && n.killed() {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("simnode: node %d is not ready: %w: %w", n.number, err, context.Cause(ctx))
		case <-started:
			started = nil
		case <-ticker.C:
		}
	}
}

const (
	// farewellNotice is four of the driver's probes: its writes have gone elsewhere by then.
	farewellNotice = time.Second
	// farewellLimit is twice the driver's discover_interval.
	farewellLimit = 10 * time.Second
	// longestHold is how long commits wait for a change of members: longer than a takeover.
	longestHold  = time.Second
	farewellPoll = 5 * time.Millisecond
)

// sendClientsAway returns when the node has no clients, or can't tell them anything.
func (n *Node) sendClientsAway(ctx context.Context) (resume func(), err error) {
	p := n.process.Load()
	if p == nil {
		return func() {}, nil
	}
	ticker := time.NewTicker(farewellPoll)
	defer ticker.Stop()
	for began := time.Now(); len(p.server.Conns()) > 0 && !n.frozen.Load(); {
		switch waited := time.Since(began); {
		case waited >= farewellLimit:
			return p.server.Resume, p.server.Drain(ctx)
		case waited >= farewellNotice:
			p.server.DrainIdle()
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return p.server.Resume, context.Cause(ctx)
		}
	}
	return p.server.Resume, nil
}

// retire stops a node for good.
func (n *Node) retire() {
	n.removed.Store(true)
	n.stop().awaitSessions()
	n.sim.faults.MarkEnded(n.number, "kill", "set_read_only")
	n.ended.Store(math.MaxUint32) // also a life whose number it had not heard yet
}
