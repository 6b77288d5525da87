package topology

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/topology/addresses"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
)

// recoveringDials bounds the connections opened per second to a node that has just
// come back: its slow start keeps operations away, and this keeps those that come
// from each bringing a connection along. The pool of 16 is full in a fraction of a
// second, one of hundreds within the slow start.
const recoveringDials = 50

// maxConnLifetime is the age at which a connection is closed once it is idle, plus
// up to a fifth of it by chance, so that those opened together aren't closed
// together.
const maxConnLifetime = time.Hour

// maxConnIdle is how long an unused connection is kept: it costs the server a process.
const maxConnIdle = 30 * time.Minute

// idleAfter is how long after the start min_idle connections are opened. Programs that
// end before, such as tests, don't pay for the logins.
const idleAfter = 250 * time.Millisecond

// newNode makes a node and starts its pool, which soon opens the first min_idle
// connections.
func newNode(t *Topology, index int, from dsn.Node) *Node {
	n := &Node{topology: t, index: index, addr: from.Name, origin: from, unwatch: make(chan struct{}, 1)}
	expected := engine.Expect(from.Conn.Host)
	if t.named != nil {
		expected = *t.named
	}
	n.profile.Store(&expected)
	lifetime := expected.ConnLifetime(cmp.Or(t.settings.MaxConnLifetime, maxConnLifetime))
	jitter := cmp.Or(t.settings.MaxConnLifetimeJitter, lifetime/5)
	if expected.SessionLife != 0 {
		jitter = min(jitter, lifetime/5) // ConnLifetime leaves no room for more
	}
	n.role.Store(&role.Assignment{})
	n.hooks.Hooks, n.hooks.Engine = t.config.Hooks.Within(from.Conn.ConnectTimeout, t.settings.DialTimeout), t.named
	n.pulse = health.NewPulse()
	n.load = t.gate.Load(index)
	n.load.Reset() // a node that has left may have had the index
	n.breaker = health.NewBreaker(from.Name)
	n.origin.Conn = from.Conn.Copy()
	n.config = from.Conn.Copy()
	n.config.OnPgError = heard(n.config.OnPgError)
	dial := DialFunc(n.config.DialFunc)
	if t.config.Dial != nil {
		dial = DialFunc(hook.Dial(t.config.Dial).Guarded())
		n.config.LookupFunc = literalLookup
	} else {
		n.servers.Use(&n.config.Config, addresses.Config{Engine: t.named, Apart: t.mixed, Refuse: n.mixedName})
		n.hooks.Login = n.servers.Login
	}
	dial = n.servers.Watch(marked(dial))
	n.dials = dials.New(dials.Config{Max: maxDials, Crowded: isCrowded, Breaker: n.breaker})
	n.traffic = socket.New(dial, n.dials, n.pulse)
	n.prober.init(n, dial)
	n.config.DialFunc = n.traffic.Dial
	n.pool = pool.New(pool.Config[*Conn]{
		Open: n.connect, Close: (*Conn).close, Governor: n.dials, Now: t.clock.Nanos, Frugal: t.frugal,
		Max: t.settings.MaxConnsPerNode, MinIdle: min(t.settings.MinIdle, t.settings.MaxConnsPerNode),
		IdleAfter: idleAfter, MaxAge: lifetime, AgeJitter: jitter, MaxIdle: cmp.Or(t.settings.MaxConnIdleTime, maxConnIdle),
	})
	n.pool.Start()
	return n
}

// watch is the node as the monitor is told of it.
func (n *Node) watch() health.Node {
	return health.Node{
		Name: n.addr, Probe: n.prober.probe, Cut: n.cut, Allow: n.allow, Forget: n.load.Reset,
		OnProbe: n.probed, OnLate: n.probed, Held: n.prober.held.Until, Outside: n.outside, Intact: n.intact,
		Pulse: n.pulse, Breaker: n.breaker,
	}
}

// sever refuses further dials and resets whatever is still open.
func (n *Node) sever() {
	n.dials.Refuse(ErrClosed)
	n.traffic.CutFor("the cluster was closed")
}

// drain waits until the node's sockets are closed, but no longer than for ctx: the
// transport is the application's where DialFunc is, and its Close may not return.
func (n *Node) drain(ctx context.Context) {
	if left := n.traffic.Wait(ctx) + n.prober.sockets.Wait(ctx); left > 0 {
		n.topology.events.Warn(fmt.Sprintf("node %s: the Close of %d connections hasn't returned", n.addr, left))
	}
}

// probed is called by the monitor for each answered probe with its round trip,
// and for each that is late with the silence so far.
func (n *Node) probed(roundTrip time.Duration) {
	n.load.ObserveProbe(n.topology.clock.Nanos(), roundTrip)
	if n.topology.repeats() {
		n.times.Probed(roundTrip)
	}
}

// cut refuses dials to the node and resets all its sockets, so that no operation waits
// for it any longer. It is called by the health monitor.
func (n *Node) cut(reason health.Reason) {
	n.dials.Refuse(fmt.Errorf("%w (%v)", errNodeDown, reason))
	n.counters.cuts.Add(int64(n.traffic.CutFor("the node was declared down")))
	n.prober.cut()
}

// allow ends a cut.
func (n *Node) allow() {
	n.dials.Allow()
	n.topology.warm(n)
}

// pace limits the dials to a node that has just come back until it is Up. That includes
// the time in which it is Suspect, Draining, or Down without a cut, because operations
// that have its slots still dial.
func (n *Node) pace(state health.State) {
	switch state {
	case health.Recovering:
		n.dials.Pace(recoveringDials, maxDials)
	case health.Suspect, health.Down, health.Draining:
	default:
		n.dials.Pace(0, 0)
	}
}

// literalLookup leaves names to the dial function.
func literalLookup(_ context.Context, host string) ([]string, error) { return []string{host}, nil }

// mixedName returns the error for a host name whose servers belong to different
// clusters.
func (n *Node) mixedName(c addresses.Conflict) error {
	return n.topology.mismatchError(Mismatch{
		NodeA: n.addr + " at " + c.AddressA, ClusterA: c.SystemA,
		NodeB: n.addr + " at " + c.AddressB, ClusterB: c.SystemB,
	})
}

// warm opens idle connections to a node that may be dialed again, so that its
// first operations needn't wait for them. Those that have ended with the node no longer
// count.
func (t *Topology) warm(n *Node) {
	// Ends when it has looked at the idle connections, without waiting for the node.
	t.background.start(func() {
		n.weed()
		for range t.settings.MinIdle {
			// Ends when the dial does, at the latest when Close cancels the context.
			t.background.start(func() {
				if err := n.pool.Grow(t.context); n.hooks.MayRefresh(err) {
					_ = n.pool.Grow(t.context) // the prober meets whatever is wrong, too
				}
			})
		}
	})
}

// frugal reports whether the pools should do without idle connections. After a sleep they
// wait as after the start: the topology may soon sleep again.
func (t *Topology) frugal() bool {
	r := &t.rest
	return r.asleep() || t.Closing() || r.dismissed.Load() && !r.warm || t.clock.Since(r.woke.Load()) < idleAfter
}
