package topology

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/internal/dsn"
)

// KeepIdle says whether the application wants connections while it runs nothing.
func (t *Topology) KeepIdle(keep bool) {
	t.idle.unwanted.Store(!keep)
	if !keep {
		signal(t.idle.timeoutCh)
	}
}

// AwaitUse returns when the topology is awake or ctx has ended. It doesn't wake the topology.
func (t *Topology) AwaitUse(ctx context.Context) {
	if sleep := t.idle.sleep.Load(); sleep != nil {
		select {
		case <-sleep.done:
		case <-ctx.Done():
		}
	}
}

// ensureAwake wakes the topology and waits for it. The error is ErrClosed or the context's.
func (t *Topology) ensureAwake(ctx context.Context) error {
	for sleep := t.idle.requestWake(); sleep != nil; sleep = t.idle.requestWake() {
		select {
		case <-sleep.done:
		case <-t.Context().Done():
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// idleLoop puts the topology to sleep and wakes it, until it is closed.
func (t *Topology) idleLoop() {
	for sleep := t.awaitUnused(); sleep != nil; sleep = t.awaitUnused() {
		t.fallAsleep()
		select {
		case <-sleep.wakeCh:
		case <-t.Context().Done():
			return
		}
		t.wake()
		t.idle.sleep.Store(nil)
		close(sleep.done)
	}
}

// awaitUnused begins a sleep when the topology has been unused for long enough. It returns nil
// if the topology is closed first. It polls, so that operations don't have to report their use.
func (t *Topology) awaitUnused() *sleepPeriod {
	seen, idleFor := t.sequence.Load(), 0
	unused := func() bool {
		last := seen
		seen = t.sequence.Load()
		return seen == last && !t.Busy() && !t.searching()
	}
	for {
		var check <-chan time.Time
		if timeout := t.idle.timeout(&t.settings); timeout > 0 {
			check = time.After(timeout / idleChecks)
		}
		select {
		case <-t.Context().Done():
			return nil
		case <-t.idle.timeoutCh:
			idleFor = 0
			continue
		case <-check:
		}
		idleFor++
		if !unused() {
			idleFor = 0
		}
		if idleFor <= idleChecks || t.idle.timeout(&t.settings) == 0 {
			continue
		}
		// An operation is counted before it checks for a sleep, and the sleep begins before the
		// last check for operations. So one of the two notices the other.
		sleep := &sleepPeriod{wakeCh: make(chan struct{}, 1), done: make(chan struct{})}
		t.idle.sleep.Store(sleep)
		if unused() {
			return sleep
		}
		t.idle.sleep.Store(nil)
		close(sleep.done)
		idleFor = 0
	}
}

// searching reports whether an operation waits for a node or a connection, or the first list of
// nodes is still missing.
func (t *Topology) searching() bool {
	v := t.view.Load()
	return t.admission.QueueLen() > 0 || v.started != nil || t.awaitsDiscovery() ||
		slices.ContainsFunc(v.nodes, func(n *Node) bool { return t.admission.InUse(n.index) > 0 })
}

// fallAsleep stops the probes and closes all connections.
func (t *Topology) fallAsleep() {
	t.monitor.Pause()
	if t.shutdown.closed() {
		return // a probe may still run; Close does the rest when it has ended
	}
	inParallel(t.all(), func(n *Node) {
		if n.state().Membership != nodestate.Leaving { // otherwise remove does it
			n.prober.stop()
			n.pool.handoff.Reset()
			n.pool.CloseIdle()
		}
	})
}

// wake forgets the health of the nodes and begins another first round of probes.
func (t *Topology) wake() {
	now := t.clock.Nanos()
	var skipped balancer.Set
	if now-t.idle.fullStartupAt >= int64(fullStartupInterval) {
		t.idle.fullStartupAt = now
	} else {
		for i, r := range t.monitor.View().Reports {
			if !r.State.Serving() {
				skipped = skipped.With(i)
			}
		}
	}
	t.monitor.Forget()
	t.idle.wokeAt.Store(now)
	t.update(func(events map[*Node][]nodestate.Event) {
		for _, n := range t.nodes {
			events[n] = []nodestate.Event{nodestate.Woke{}}
		}
		t.beginStartup(skipped)
	})
	t.monitor.Resume()
}

// wantedConns returns the number of connections beyond which a pool keeps none idle, or 0. The
// default of min_idle follows the handles, and a value that the application has set doesn't.
func (t *Topology) wantedConns() int {
	if t.idle.keepWarm {
		return 0
	}
	return int(t.follower.demand.Load())
}

// wantsNoIdleConns reports whether the pools should open no idle connections. After a sleep they
// wait as after the start, because the topology may soon sleep again.
func (t *Topology) wantsNoIdleConns() bool {
	s := &t.idle
	return s.asleep() || t.Closing() || s.unwanted.Load() && !s.keepWarm || t.clock.Since(s.wokeAt.Load()) < warmupDelay
}

const (
	// unwantedIdleTimeout is how long an unused topology keeps its connections after
	// KeepIdle(false). A program that runs one statement after another needs no logins, and a
	// program that visits a tenant every few milliseconds holds about ten sessions.
	unwantedIdleTimeout = 50 * time.Millisecond
	// noMinIdleTimeout is that time with min_idle=0. A login costs a few thousandths of it.
	noMinIdleTimeout = time.Second
	// fullStartupInterval is how often a waking topology waits for a node that was unavailable
	// before the sleep. A frozen node would otherwise delay every operation that follows a pause.
	fullStartupInterval = 10 * time.Second
	// idleChecks is how often in an idle timeout the topology checks whether it was used.
	idleChecks = 4
)

// idleState lets an unused topology sleep: it has no connection then, and probes nothing. The
// next operation wakes it, and waits for the nodes' answers as the very first one did.
type idleState struct {
	// keepWarm is set if the application has asked for idle connections; it never sleeps then.
	keepWarm bool
	// unwanted is set after KeepIdle(false).
	unwanted atomic.Bool
	// engineTimeout is the engine.Profile.IdleTimeout of any node that has had one, or 0.
	engineTimeout atomic.Int64
	// timeoutCh signals that the result of timeout may have become shorter.
	timeoutCh chan struct{}
	// sleep is nil while the topology is awake.
	sleep atomic.Pointer[sleepPeriod]
	// wokeAt is when the last sleep ended, by the topology's clock, or 0.
	wokeAt atomic.Int64
	// fullStartupAt is when it last started or woke, and waited for all nodes. It belongs to idleLoop.
	fullStartupAt int64
}

// sleepPeriod is one sleep.
type sleepPeriod struct {
	// wakeCh has room for one request to wake.
	wakeCh chan struct{}
	// done is closed when the sleep is over.
	done chan struct{}
}

func (s *idleState) init(settings *dsn.Settings, now int64) {
	s.fullStartupAt = now
	byDefault := min(dsn.DefaultSettings().MinIdle, settings.MaxConnsPerNode)
	s.keepWarm = settings.MinIdle > 0 && (settings.MinIdleSet || settings.MinIdle != byDefault)
	s.timeoutCh = make(chan struct{}, 1)
}

func (s *idleState) setEngineTimeout(timeout time.Duration) {
	if s.engineTimeout.Swap(int64(timeout)) != int64(timeout) {
		signal(s.timeoutCh)
	}
}

func (s *idleState) asleep() bool { return s.sleep.Load() != nil }

// requestWake asks a sleeping topology to wake and returns its sleep, or returns nil.
func (s *idleState) requestWake() *sleepPeriod {
	sleep := s.sleep.Load()
	if sleep != nil {
		signal(sleep.wakeCh)
	}
	return sleep
}

// timeout returns how long the topology must be unused before it sleeps, or 0 for never.
func (s *idleState) timeout(settings *dsn.Settings) time.Duration {
	switch {
	case s.keepWarm:
		return 0
	case s.unwanted.Load():
		return unwantedIdleTimeout
	case settings.MaxConnIdleTime > 0:
		return max(settings.MaxConnIdleTime, unwantedIdleTimeout)
	case settings.MinIdle == 0:
		return noMinIdleTimeout
	default:
		return time.Duration(s.engineTimeout.Load())
	}
}
