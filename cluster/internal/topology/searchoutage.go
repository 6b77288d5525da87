package topology

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/health"
)

// This file says which operations without a deadline are held through an outage, and for how long.

// maxHeld is how many operations may wait in the queue during an outage before one without a deadline fails at
// once. Each keeps a goroutine and its caller's memory, about 20 kB in a small service.
const maxHeld = 10_000

// standbyOutageWait replaces the default of outage_wait with target_session_attrs=standby or read-only. No failover
// brings a standby, and such a program usually falls back on the primary.
const standbyOutageWait = time.Second

// OutageWait returns how long after the beginning of an outage an operation without a deadline gives up.
func (t *Topology) OutageWait() time.Duration {
	if t.expectsFallback() {
		return standbyOutageWait
	}
	return t.settings.OutageWait
}

// expectsFallback reports whether standbyOutageWait applies.
func (t *Topology) expectsFallback() bool {
	return t.settings.OnlyStandbys() && !t.settings.OutageWaitNamed()
}

// mayRegainNode reports whether a lack of nodes counts as an outage, which is worth waiting for. It doesn't if
// no node has ever worked. Nor does it if all members answer and none has ever taken writes, because the list
// then has only standbys by mistake.
func (t *Topology) mayRegainNode() bool {
	isMissing := func(n *Node) bool { return n.state().Membership.Active() && !n.state().Reachable }
	return t.worked.Load() && (t.hadWriter.Load() || t.settings.OnlyStandbys() || t.findNode(isMissing) != nil)
}

// OutageTimeLeft returns how much longer work without a deadline may wait for a node that takes
// writes. It isn't positive if there is such a node. caller may be nil.
func (t *Topology) OutageTimeLeft(caller Caller) time.Duration {
	writes, now := nodestate.Request{Access: nodestate.Write}, t.clock.Nanos()
	hasWriter := t.Writable() && !t.outages.isOpen(writes) // a pooler without a server can be picked
	if hasWriter || !t.mayRegainNode() || t.isClosingFor(caller) {
		return 0
	}
	t.outages.begin(writes, t.view.Load(), now)
	return t.OutageWait() - t.outages.age(writes, now)
}

// observeOutage is called before each wait. It begins an outage if the search has found no node.
func (s *search) observeOutage(now int64) {
	t := s.topology
	if !s.skipsOutages() && s.foundNoNode() && t.mayRegainNode() && t.outages.begin(s.kind, s.view, now) {
		t.WakeWaiters() // searches that only wait for a slot have no timer for outage_wait yet
	}
}

// outageLimit is for a search without a node. It returns the age of the outage, and the age at which the search
// gives up. That limit is 0 if the search doesn't wait for this outage.
func (s *search) outageLimit(now int64, hasDeadline bool) (age, limit time.Duration) {
	t := s.topology
	age = t.outages.age(s.kind, now)
	switch {
	case s.skipsOutages() && t.worked.Load() && !hasDeadline && s.stalled(): // as with pgx
		return s.elapsed(), t.OutageWait()
	case s.skipsOutages(), !t.mayRegainNode(), s.lastLoginsDenied():
		return 0, 0
	case t.expectsFallback() && (s.awaitedDrain || s.awaitsDrainedNode()):
		s.awaitedDrain = true
		return age, t.settings.OutageWait
	case t.expectsFallback() && s.loginTimeout(hasDeadline) > 0: // a serverless standby may be resuming
		return 0, 0
	default:
		return age, t.OutageWait()
	}
}

// pauseInOutage delays a queued search that has just failed on a node during an outage, before it releases the
// node's slot. A pooler without a server can be picked, and fails at once, so the waiters would otherwise dial it
// in a busy loop. The pause is a tenth of the outage's age, and at most the interval between two trials.
func (s *search) pauseInOutage(ctx context.Context) {
	t := s.topology
	if s.waiter == nil || !t.outages.isOpen(s.kind) || !s.foundNoNode() {
		return
	}
	select {
	case <-time.After(min(t.outages.age(s.kind, t.clock.Nanos())/10, trialInterval(&t.settings))):
	case <-ctx.Done():
	}
}

// foundNoNode reports whether each node that can be picked has failed the search in this round. A node counts as
// failed if it is broken, or if its server is full and has no connection to wait for. A slow login doesn't count.
func (s *search) foundNoNode() bool {
	return !s.anyAvailable(func(n *Node) bool {
		if !s.failed.Has(n.index) {
			return true
		}
		lockedOut := n.logins().ServerFull() && !n.hasConnToWaitFor() && !n.prober.connected.Load()
		return !s.broken.Has(n.index) && !lockedOut
	})
}

// skipsOutages reports whether the search asks about the present state, as Ping does, or names a node that no
// other may replace. Such a search waits only for a silent node.
func (s *search) skipsOutages() bool { return s.isPing() || s.SkipsFailover || s.Node != "" }

// lastLoginsDenied reports whether each suitable node has denied its last login, as for a wrong password.
// Usually the search's own login is denied too, and ends it. But PgBouncer asks its server only every
// 15 s, and its older versions don't pass the server's denial on to the clients that log in meanwhile.
func (s *search) lastLoginsDenied() bool {
	nodes := s.suitable()
	return nodes != nil && !slices.ContainsFunc(nodes, func(n *Node) bool {
		state := n.state()
		mayStillDeny := isDenial(state.LastError) || health.KindOf(state.LastError) == health.EventNoServer
		return state.LoginRefusal == nil || !mayStillDeny
	})
}

// checkRoomToHold returns an error if the search would wait for an outage's end beside maxHeld others.
func (s *search) checkRoomToHold(ctx context.Context) error {
	t := s.topology
	if !t.outages.isOpen(s.kind) || t.admission.QueueLen() < maxHeld {
		return nil
	}
	if _, hasDeadline := ctx.Deadline(); hasDeadline || t.settings.AcquireLimited() {
		return nil
	}
	e := s.unavailable(ctx)
	e.Limit = fmt.Sprintf("%d calls already wait for the outage to end, which is the limit for calls without a deadline", maxHeld)
	return e
}

// gaveUp returns the error of a search whose waitLimit has ended.
func (s *search) gaveUp(ctx context.Context) error {
	e := s.unavailable(ctx)
	if wait := s.limit.outageWait; wait > 0 {
		e.Limit = fmt.Sprintf("a call without a deadline waits until outage_wait=%v after the outage began", wait)
	}
	return e
}
