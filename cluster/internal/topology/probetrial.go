package topology

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
)

// The prober's findings only rank a node. While an operation has no node, the others get trials:
// probes on a connection of the pool, an open one if there is any. A trial that succeeds overrules
// the prober, and the waiting operations get the node (compare Envoy's panic mode).

// trialInterval returns the least time between the starts of two trials of one node. It is below
// the probe interval, so that an operation finds a node that works again within one interval. A
// dead node gets five dials a second from it, however many operations wait.
func trialInterval(settings *dsn.Settings) time.Duration {
	return min(settings.ProbeInterval, health.DefaultProbeInterval) * 4 / 5
}

// trialRunner runs the trials of one node, in a goroutine that exists while they are wanted. It is safe
// for concurrent use.
type trialRunner struct {
	node *Node

	mu sync.Mutex
	// waiters counts the operations that have no node. The newest began at newestAt, by the
	// topology's clock, and its context is hookCtx.
	waiters  int
	newestAt int64
	hookCtx  context.Context
	// requested asks for one trial even if no operation waits.
	requested bool
	// running is set while the goroutine exists.
	running bool
	// next is the earliest time for the next trial, and dialedAt when one was last allowed to dial. Both
	// belong to the goroutine.
	next, dialedAt time.Time
}

// keepRunning keeps the node's trials going until done is called. The application's hooks get the
// values of ctx. beganAt is when the operation began.
func (tr *trialRunner) keepRunning(ctx context.Context, beganAt int64) (done func()) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.waiters++
	if beganAt >= tr.newestAt || tr.hookCtx == nil {
		tr.newestAt, tr.hookCtx = beganAt, ctx
	}
	tr.start()
	return func() {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.waiters--
	}
}

// request has the node tried once.
func (tr *trialRunner) request() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.requested = true
	tr.start()
}

// start starts the goroutine unless it runs. The caller holds tr.mu.
func (tr *trialRunner) start() {
	if !tr.running {
		// Ends when no trial is wanted any more, or with the topology.
		tr.running = tr.node.topology.tasks.start(tr.run)
	}
}

func (tr *trialRunner) run() {
	n, t := tr.node, tr.node.topology
	defer func() {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.running, tr.hookCtx = false, nil
		if (tr.waiters > 0 || tr.requested) && !t.shutdown.closed() {
			tr.start() // an operation has just come, or a hook has ended the goroutine
		}
	}()
	for t.await(time.After(time.Until(tr.next))) {
		tr.mu.Lock()
		wanted, newestAt, hookCtx := tr.waiters > 0 || tr.requested, tr.newestAt, cmp.Or(tr.hookCtx, t.Context())
		requested := tr.requested
		tr.requested = false
		tr.mu.Unlock()
		if !wanted || t.shutdown.closed() {
			return
		}
		tr.next = time.Now().Add(trialInterval(&t.settings))
		mayDial := time.Since(tr.dialedAt) >= tr.standbyRedialPause() && !tr.awaitsFirstProbeOfPeer() && tr.mayDial(newestAt)
		if !requested && tr.wasRefusedSince(newestAt) {
			mayDial = false // more logins could get the role locked, and the prober repeats its own with pauses
		}
		if mayDial {
			tr.dialedAt = time.Now()
		}
		needed := n.state().NeedsTrial()
		tr.try(hookCtx, mayDial)
		if needed && !n.state().NeedsTrial() {
			tr.next = time.Now().Add(retryInterval) // only failed trials have to be rare
		}
	}
}

// wasRefusedSince reports whether the node refuses this client, and a trial has dialed after a time of the
// topology's clock.
func (tr *trialRunner) wasRefusedSince(at int64) bool {
	n := tr.node
	return n.state().LoginRefusal != nil && n.topology.clock.At(tr.dialedAt) > at
}

// standbyRedialInterval is how often a working standby is dialed while the list's own writer is missing. Its
// open session shows a promotion. Only an address that moves to the new primary needs a login.
//
// So if a standby's address moves to the new primary while the writer's address stays down, the driver
// notices that up to 3 s late.
const standbyRedialInterval = 3 * time.Second

// standbyRedialPause returns the least time between the dials of two trials.
func (tr *trialRunner) standbyRedialPause() time.Duration {
	t := tr.node.topology
	listedWriter := t.findNode(func(o *Node) bool { return o.state().Counts() && o.TakesWrites() })
	if tr.onWorkingStandby() && listedWriter != nil && !t.writerJustMissed() { // otherwise the addresses may be moving
		return standbyRedialInterval
	}
	return 0
}

// awaitsFirstProbeOfPeer reports whether the node is a working standby, and another node is responding to its
// first login or probe. That one is more likely to be the writer than a second connection to the standby.
func (tr *trialRunner) awaitsFirstProbeOfPeer() bool {
	n := tr.node
	return tr.onWorkingStandby() && n.topology.findNode(func(o *Node) bool {
		return o != n && o.state().Health.State == health.Unknown && time.Since(o.pulse.Last()) < overloadedLoginTime
	}) != nil
}

func (tr *trialRunner) onWorkingStandby() bool {
	state := tr.node.state()
	return state.SelfReport.Reason == role.ReasonRecovery && state.Available() && state.SameAs == ""
}

// mayDial reports whether the next trial may dial. newestAt is when the newest of the waiting
// operations began. The prober's first connection serves the first operation once it has been checked.
func (tr *trialRunner) mayDial(newestAt int64) bool {
	n := tr.node
	stat := n.pool.Stat()
	allowed := n.pool.limiter.NextDial(logins.Request{
		Caller:     logins.TrialStart,
		Opening:    stat.Total > stat.Idle+stat.Acquired,
		FreshSince: newestAt - int64(trialInterval(&n.topology.settings)),
	}).Allowed()
	firstConnIsComing := n.prober.connected.Load() && (n.prober.quietUntil.Load() == 0 || time.Now().Before(n.prober.quietEnd()))
	return allowed && !firstConnIsComing
}

// try tries the node once. If that shows no writer, it finds out where the address leads now.
func (tr *trialRunner) try(hookCtx context.Context, mayDial bool) {
	n, t := tr.node, tr.node.topology
	began := time.Now()
	ctx, cancel := Within(context.WithoutCancel(hookCtx), t.Context())
	defer cancel()
	state := n.state()
	if !state.NeedsTrial() || t.idle.asleep() {
		return
	}
	if state.Mismatch.Found() { // only the prober may connect to a server of another cluster
		n.prober.loginWanted.Store(true)
		n.perform(nodestate.Effects{ProbeNow: true})
		return
	}
	if state.FenceRefusal != nil && state.Health.State.Serving() { // a session of the pool may have another role
		n.perform(nodestate.Effects{ProbeNow: true})
		return
	}
	if !state.WorkingAlias() && state.Role.Role != role.Superseded {
		r := connRequest{caller: logins.Trial}
		if !mayDial {
			r.source = idleOnly
		}
		connectedAt, err := tr.probeOnPool(ctx, r)
		if err == nil {
			n.apply(nodestate.TrialPassed{})
		} else if isUnreachable(err) && state.Available() { // The prober doesn't know yet.
			n.perform(nodestate.Effects{ProbeNow: true})
		}
		if !connectedAt.Before(began) || err != nil && n.pool.Open() == 0 {
			return // the address has just been dialed
		}
	}
	state = n.state()
	mayLeadToPrimary := (state.HasOtherRole() || state.SameAs != "") && state.Profile.HasStandbys() && !state.OneOfMany
	if !mayDial || !mayLeadToPrimary {
		return
	}
	if found := tr.redialForPrimary(ctx); found {
		tr.try(hookCtx, false) // the prober may still have the node as down
	}
}

// probeOnPool probes the node on a connection of its pool, and returns when that was opened. It
// goes on to the next connection if an old one turns out to be broken.
func (tr *trialRunner) probeOnPool(ctx context.Context, r connRequest) (connectedAt time.Time, err error) {
	n, t := tr.node, tr.node.topology
	for r.beganAt, r.onlyProbes = t.clock.Nanos(), true; ; {
		seq := t.sequence.Load()
		conn, _, err := n.pool.acquire(ctx, r)
		if err != nil {
			return time.Time{}, err
		}
		c := conn.Value
		err = tr.probeAndRelease(ctx, conn)
		if _, ok := errors.AsType[brokenConnError](err); !ok {
			return n.topology.clock.Time(c.openedAt), err
		}
		if isDenial(err) { // a pooler may refuse a client at its first query
			_ = n.pool.recordLogin(ctx, seq, errors.Unwrap(err), n.pool.Open() > 0)
		}
		if c.openedAt >= r.beganAt || ctx.Err() != nil || health.KindOf(err) == health.EventProbeTimeout {
			return n.topology.clock.Time(c.openedAt), err
		}
	}
}

func (tr *trialRunner) probeAndRelease(ctx context.Context, conn *pool.Conn[*Conn]) error {
	n, c := tr.node, conn.Value
	defer func() { n.pool.release(conn, c.answeredAt) }()
	ctx, cancel := n.topology.withLoginGrace(ctx, n.pool.sockets)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, health.Ceiling+n.RoundTrips(trialRoundTrips))
	defer cancel()
	return n.noteIfBroken(c, n.probePoolConn(ctx, c, inTrial))
}

// redialForPrimary opens a connection to see where the node's address leads now. If that is a
// writer, the node moves there and the pool keeps the connection. Until then the open connections
// stay, because the address may accept no others. With target_session_attrs it looks for a standby instead.
func (tr *trialRunner) redialForPrimary(ctx context.Context) (found bool) {
	n := tr.node
	ctx, cancel := context.WithTimeout(ctx, poolWait+n.RoundTrips(LoginRoundTrips)) // the login goes on afterwards
	defer cancel()
	conn, err := n.pool.AcquireNew(dials.IgnoreBlock(context.WithValue(ctx, waiterKey{}, waiter{redial: true})))
	if err == nil {
		n.pool.release(conn, n.topology.clock.Nanos())
	}
	return err == nil
}
