package topology

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/topology/addresses"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/reach"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
)

// defaultConnIdleTime is how long an unused connection is kept: it costs the server a process.
const defaultConnIdleTime = 30 * time.Minute

// warmupDelay is how long after the start min_idle connections are opened. Programs that end
// sooner, such as tests, don't pay for the logins.
const warmupDelay = 250 * time.Millisecond

// newNode returns a node whose pool is started.
func newNode(t *Topology, index int, from dsn.Node, facts nodestate.Facts) *Node {
	n := &Node{
		topology: t, index: index, addr: from.Name, origin: from,
		pulse: health.NewPulse(), load: t.admission.Load(index), breaker: health.NewBreaker(from.Name),
	}
	n.origin.Conn = from.Conn.Copy()
	n.load.Reset() // a node that has left may have had the index
	expected := engine.ExpectLogin(from.Conn.Host, from.Conn.RuntimeParams)
	facts.Addr, facts.Profile = n.addr, cmp.Or(t.namedEngine, &expected)
	n.current.Store(&nodestate.State{Facts: facts})

	p := &n.pool
	p.node, p.config = n, from.Conn.Copy()
	p.config.OnPgError = notifyAttachment(p.config.OnPgError)
	p.connector.Reload = from.Reload
	dial := t.prepareDials(p.config, &p.connector)
	if t.config.Dial == nil {
		p.resolver.Install(&p.config.Config, addresses.Config{
			Engine: n.engineOf, AllowMixedClusters: t.config.Mixed, ConflictError: n.conflictError, RecordTimeline: n.recordTimeline,
		})
		p.connector.Configure = p.resolver.ConfigureLogin
	}
	dial = p.resolver.WrapDial(markTransportErrors(dial))
	n.prober.init(n, dial)
	p.start(dial)
	n.followEngine(facts.Profile)
	return n
}

// prepareDials gives a connector the application's hooks, and returns the dial function for a
// server. Config.Dial gets host names as they are.
func (t *Topology) prepareDials(config *pgx.ConnConfig, connector *hook.Connector) DialFunc {
	_, timeout := loginTimeouts(config, &t.settings)
	connector.Hooks, connector.Engine = t.config.Hooks.WithTimeout(config.ConnectTimeout, timeout), t.namedEngine
	if t.config.Dial == nil {
		return DialFunc(config.DialFunc)
	}
	port := strconv.Itoa(int(config.Port)) // without it pgx would split a host that has one colon
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) {
		return []string{net.JoinHostPort(host, port)}, nil
	}
	return DialFunc(hook.DialFunc(t.config.Dial).WithRecover())
}

// start starts the pool, which soon opens min_idle connections.
func (p *connPool) start(dial DialFunc) {
	n, t := p.node, p.node.topology
	p.limiter = dials.New(dials.Config{MaxConcurrent: maxDials, IsTooManyConns: isSaturated, Breaker: n.breaker})
	p.sockets = socket.NewSet(dial, p.limiter, n.pulse)
	p.handoff = reach.NewHandoff(p.sockets)
	p.config.DialFunc = p.sockets.Dial
	lifetime, jitter := t.poolLifetime(n.Profile())
	p.Pool = pool.New(pool.Config[*Conn]{
		Constructor: p.connect, Destructor: (*Conn).close, Limiter: p.limiter, Now: t.clock.Nanos, ShouldShrink: t.wantsNoIdleConns,
		MaxConns: t.settings.MaxConnsPerNode, MinIdleConns: min(t.settings.MinIdle, t.settings.MaxConnsPerNode), WarmupDelay: warmupDelay,
		MaxConnLifetime: lifetime, MaxConnLifetimeJitter: jitter, MaxConnIdleTime: cmp.Or(t.settings.MaxConnIdleTime, defaultConnIdleTime),
		AgeLimit: &t.connAgeLimit, OpenedAt: (*Conn).openedAt,
	})
	p.Start()
}

// wantsNoIdleConns reports whether the pools should open no idle connections. After a sleep they
// wait as after the start, because the topology may soon sleep again.
func (t *Topology) wantsNoIdleConns() bool {
	s := &t.idle
	return s.asleep() || t.Closing() || s.unwanted.Load() && !s.keepWarm || t.clock.Since(s.wokeAt.Load()) < warmupDelay
}

// conflictError returns the error for a host name whose servers belong to different clusters.
func (n *Node) conflictError(c addresses.Conflict) error {
	return n.topology.mismatchError(Mismatch{
		NodeA: n.addr + " at " + c.AddressA, ClusterA: c.SystemA,
		NodeB: n.addr + " at " + c.AddressB, ClusterB: c.SystemB,
	})
}

// monitored describes the node to the monitor.
func (n *Node) monitored() health.Node {
	return health.Node{
		Name: n.addr, Probe: n.prober.probe, Cut: n.cut, Allow: n.pool.warmUp, Forget: n.load.Reset,
		OnProbe: n.recordRoundTrip, OnLate: n.recordRoundTrip, Held: n.prober.hookWait.LastWait,
		Outside: func() bool { return !n.state().Counts() || n.state().Mismatch.Found() },
		Intact:  n.intact, Pulse: n.pulse, Breaker: n.breaker,
	}
}

// recordRoundTrip takes the round trip of an answered probe, or the silence so far of a late one.
func (n *Node) recordRoundTrip(roundTrip time.Duration) {
	n.load.ObserveProbe(n.topology.clock.Nanos(), roundTrip)
	if n.topology.seeded() {
		n.latencies.RecordProbe(roundTrip)
	}
}

// intact reports whether the pool has connections, and nothing shows that they are broken.
func (n *Node) intact() bool { return n.pool.sockets.Len() > 0 && !n.prober.peerReset.Load() }

// cut closes the sockets of a failed node, except for sessions that may still complete their work.
func (n *Node) cut(health.Reason) {
	n.applyAndCut(nodestate.Cut{Intact: n.intact(), DuringLogin: n.prober.loginSince.Load() != 0})
	n.prober.sockets.AbortAll()
}

// warmUp replaces the idle connections that have ended with a node that is back, so that its first
// operations don't have to wait for a login.
func (p *connPool) warmUp() {
	t := p.node.topology
	// Ends when it has checked the idle connections, which needs no answer of the node.
	t.tasks.start(func() {
		now := t.clock.Nanos()
		p.DestroyIdleIf(func(c *Conn) bool {
			dead := c.Unusable(now)
			if dead {
				c.Destroy()
			}
			return dead
		})
		for range t.settings.MinIdle {
			if s := p.node.state(); s.Refusal() == nil && !s.Mismatch.Found() {
				t.tasks.start(func() { _ = p.CreateIdle(t.Context()) }) // ends with the dial, or with the topology
			}
		}
	})
}

// abort refuses further dials and closes the sockets that are still open.
func (p *connPool) abort() {
	p.limiter.Block(ErrClosed)
	p.sockets.AbortAllWithReason("the cluster was closed")
}

// awaitSockets waits until the node's sockets are closed or ctx has ended. The Close of a
// connection that DialFunc has returned may block for ever.
func (n *Node) awaitSockets(ctx context.Context) {
	if left := n.pool.sockets.WaitClosed(ctx) + n.prober.sockets.WaitClosed(ctx); left > 0 {
		n.topology.events.Warn(fmt.Sprintf("node %s: the Close of %d connections hasn't returned", n.addr, left))
	}
}
