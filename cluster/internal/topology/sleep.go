package topology

import (
	"context"
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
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
