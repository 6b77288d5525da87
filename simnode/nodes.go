package simnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/node"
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
	cancel   context.CancelFunc
	joined   sync.WaitGroup

	writer  bool // it has started as the single writer
	drained atomic.Bool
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
		Ended:   func(id txlog.NodeID) txlog.Incarnation { return txlog.Incarnation(n.sim.Node(int(id)).ended.Load()) },
		Compile: define.Computed,
		Image:   n.sim.cfg.Image.cache(),
		Tamper:  n.sim.cfg.Sabotage.tamper(n.number == n.sim.cfg.Nodes),
		// Every life needs a seed of its own, none of them 0.
		Seed: (n.sim.cfg.Seed+1)<<20 | uint64(n.number)<<12 | n.lives&0xfff | 1<<62,
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{node: core, cancel: cancel}
	cfg := session.Config{
		Node: core, Engine: n.sim.engine, Roles: n.sim.roles, Version: version,
		Seam: &n.sim.seam, Seed: n.sim.cfg.Seed, Random: n.sim.random, Now: n.sim.sqlTime,
		Ledger:    &n.sim.ledger,
		Occupancy: &n.sim.occupancy,
		LogEnd:    func() uint64 { return uint64(n.sim.volume.VDL()) },
		Nodes:     n.sim.addresses,
		Leaving:   func() bool { return !n.listed.Load() },
		ReadOnly:  func() bool { return n.readOnly.Load() > 0 },
		Sequences: n.sim.sequences.Stock(n.number, n.sim.cfg.SequenceBlocks),

		StatementMemoryBytes: n.sim.cfg.StatementMemoryBytes,
		CutOff:               n.cutOff,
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
		Seam: &n.sim.seam, Node: n.number, AdminSQL: n.sim.adminSQL,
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
	memory := n.sim.fabric.Listen(address.OfNode(n.number))
	// Both end when the process is ended: cancel closes their listeners and
	// connections.
	p.joined.Go(func() { n.serve(ctx, p, memory, nil) })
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

// stop ends the process, if there is one.
func (n *Node) stop(silently bool) {
	defer n.turn.enter()()
	n.end(silently)
}

// end is stop for a caller that holds the turn.
func (n *Node) end(silently bool) {
	p := n.process.Load()
	if p == nil {
		if n.tcp != nil { // it has never started
			_ = n.tcp.Close()
		}
		return
	}
	n.process.Store(nil)
	p.node.Freeze() // a session that sees its client go must not begin a commit any more
	// From here no client hears anything more, and after Close no session can read:
	// the supervisor need not wait for them to end. They do end now that the node is
	// closed; one that waited for a commit would not before.
	n.down = n.sim.fabric.Down(address.OfNode(n.number))
	p.cancel()
	p.node.Close()
	n.ended.Store(max(n.ended.Load(), uint32(p.node.Incarnation())))
	n.sim.volume.Release(txlog.NodeID(n.number), p.node.Incarnation())
	if !silently {
		n.sim.record(n.String(), "kill", "the process was killed")
	}
	n.unfreeze()
	n.sim.faults.MarkEnded(n.number, "set_lag", "drain", "set_max_connections")
	p.server.CloseAll(true)
	p.joined.Wait()
	n.tcp = nil
}

// String names the node as events do, such as "node/2".
func (n *Node) String() string { return address.OfNode(n.number).String() }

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
