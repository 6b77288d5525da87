package topology

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/health"
)

// Acquire picks a node and leases a connection to it. If the node gives none it tries the others,
// and then waits for one of them. It describes its choice in choice, which may be nil. The error
// is ErrClosed, an *UnavailableError, a *RefusedError or a *MismatchError.
func (t *Topology) Acquire(ctx context.Context, r *Request, choice *Choice) (Lease, error) {
	l, err := t.acquire(ctx, r, choice)
	if err != nil && ctx.Err() != nil {
		t.canceled.Add(1)
	}
	switch {
	case err != nil && errors.Is(err, ErrNoNode):
		t.unserved.Add(1)
	case err == nil && t.events.Picked(l.Node.addr):
		l.Ready = t.clock.Nanos() // the listener's time isn't the node's
	}
	return l, err
}

// acquire is Acquire without the event and the counters of failures.
func (t *Topology) acquire(ctx context.Context, r *Request, choice *Choice) (Lease, error) {
	if choice != nil {
		choice.view = nil
	}
	var s search // filled in place: a literal would be built aside and then copied
	s.Request, s.topology = *r, t
	s.seq = t.sequence.Add(1) // before awaitStartup; see awaitUnused
	s.calledAt = t.clock.Nanos()
	s.beganAt = s.calledAt
	if t.idle.asleep() || t.view.Load().started != nil || t.Closing() {
		if err := t.awaitStartup(ctx); err != nil {
			return Lease{}, err
		}
		s.beganAt = t.clock.Nanos()
	}
	if s.Node != "" && t.NodeByAddr(s.Node) == nil {
		return Lease{}, errNoSuchNode(s.Node)
	}
	s.draw.Seq, s.draw.Seed = s.seq, t.seeding.seed.Load()
	if t.seeding.reported.Load() {
		s.draw.Seq = t.seeding.draw(!r.Avoid.Empty() || r.Renew.Node != nil)
	}
	if r.Key != "" {
		s.draw.Key, s.draw.Keyed = balancer.KeyOf(r.Key), true
	}
	if choice != nil {
		s.draw.Trace = &choice.trace
	}
	s.beginRound(s.beganAt)
	defer s.leaveQueue()
	i, err := s.run(ctx)
	t.idle.requestWake() // in case this goroutine was stalled for long enough
	if l := &s.lease; l.Ready > s.beganAt {
		l.Node.counters.waits.Add(1)
		l.Node.counters.waitedNanos.Add(l.Ready - s.beganAt)
	}
	if err == nil && !t.used.Load() {
		t.used.Store(true)
	}
	if choice != nil {
		choice.view, choice.group, choice.index, choice.Began = s.view, s.group, i, s.beganAt
		choice.hint, choice.read, choice.renewed = s.Node, s.kind.Access == nodestate.Read, s.Renew.Node != nil
		choice.spare, choice.avoid, choice.failed = s.Spare, s.Avoid, s.failed
		choice.ejected = balancer.Set{}
		if s.ejects {
			choice.ejected = s.Ejected
		}
	}
	return s.lease, err
}

// awaitStartup wakes the topology if it sleeps, and waits for the first round of probes. So a wrong
// list is noticed before anything is written, and the first operations are spread over all nodes.
func (t *Topology) awaitStartup(ctx context.Context) error {
	if t.idle.asleep() {
		if err := t.ensureAwake(ctx); errors.Is(err, ErrClosed) {
			return err
		} else if err != nil {
			return t.unavailable(0, err, nil)
		}
	}
	if started := t.view.Load().started; started != nil {
		select {
		case <-started:
		case <-ctx.Done():
			return t.unavailable(0, ctx.Err(), nil)
		}
	}
	if t.shutdown.closed() {
		return ErrClosed
	}
	return nil
}

// run returns the index in s.group of the node that gave a connection, or None.
func (s *search) run(ctx context.Context) (int, error) {
	t := s.topology
	for {
		if t.Closing() && !s.hasWorkingNode(s.pickedAt) && !s.awaitsFirstAnswer() {
			return balancer.None, ErrClosed // Close doesn't wait for a node to come back
		}
		i, err := s.nextNode(ctx)
		if err != nil {
			return balancer.None, err
		}
		if i == balancer.None {
			continue
		}
		n := s.group.nodes[i]
		switch err := s.leaseFrom(ctx, n); {
		case err == nil:
			return i, nil
		case errors.Is(err, ErrClosed):
			t.admission.Release(n.index, 0)
			return balancer.None, ErrClosed
		case ctx.Err() != nil:
			t.admission.Release(n.index, 0)
			return balancer.None, s.unavailable(ctx)
		default:
			s.releaseSlot(n)
			s.recordFailure(n, err)
			s.pickedAt = t.clock.Nanos()
		}
	}
}

// awaitsFirstAnswer reports whether the first list of nodes, or the first answer of a server that
// has accepted a connection, may still come in the usual time.
func (s *search) awaitsFirstAnswer() bool {
	return s.elapsed() < s.topology.settings.DialTimeout && (s.topology.awaitsDiscovery() || slices.ContainsFunc(s.suitable(), (*Node).starting))
}

// leaseFrom gets a connection of a node, if its breaker agrees. Only an operation that has waited
// in the queue waits for a saturated node's connections; others try the other nodes first.
func (s *search) leaseFrom(ctx context.Context, n *Node) error {
	l, lastResort := &s.lease, s.group.lastResort
	report, ok := n.pool.limiter.AllowRequest(n.state().Health.Breaker, s.group.picks.Panic() || lastResort)
	if !ok {
		return errBreakerOpen
	}
	r := connRequest{beganAt: s.pickedAt, waitForBusy: s.waiter != nil, mustPing: lastResort || s.MustPing}
	if n == s.Renew.Node {
		r.notBefore = s.Renew.Since
	}
	if err := n.lease(ctx, l, r); err != nil {
		return s.leaseFailed(ctx, &Lease{Node: n, reportToBreaker: report}, err)
	}
	l.reportToBreaker = report
	err := s.checkLease(ctx)
	if err == nil && l.Conn.outdated() { // the node may have moved during any of the round trips
		err = errConnOutdated
	}
	if err != nil {
		l.Release(false)
		*l = Lease{}
		return err
	}
	l.slotAt = s.pickedAt
	l.setMovable(s.movable())
	l.Conn.tally.picks.Add(1)
	return nil
}

// checkLease returns nil if the operation may use the connection that it has got. The node's role
// may have changed since it was picked, for example by what the new connection has shown.
func (s *search) checkLease(ctx context.Context) error {
	l, v := &s.lease, s.topology.view.Load()
	switch state := l.Node.state(); {
	case state.FenceRefusal != nil, v != s.view && !v.routes[s.kind.Scope][s.kind.Access].has(l.Node) && state.Membership != nodestate.Leaving:
		return errNoLongerSuitable
	case state.TakesWrites(), s.Node != "" && (s.kind.Access == nodestate.Read || state.Subscriber()):
		return nil
	case s.kind.Access == nodestate.Read:
		return l.Node.checkLag(ctx, l.Conn)
	case !s.group.lastResort || s.kind.Access == nodestate.Write || !state.Overridable:
		return errNoLongerSuitable
	}
	err := l.Node.examine(ctx, serverConnOf(l.Conn.PG), true)
	if err != nil && s.topology.config.Unfit(err) {
		l.Node.apply(nodestate.FenceRefused{Err: err})
	}
	return err
}

// leaseFailed reports a failure to get a connection to the node's breaker and health. l has the
// node, but no connection.
func (s *search) leaseFailed(ctx context.Context, l *Lease, err error) error {
	t, n, kind := s.topology, l.Node, health.EventNone
	isNodeFault := errors.As(err, new(*pgconn.ConnectError)) || errors.Is(err, errSessionEnded)
	switch {
	case errors.Is(err, pool.ErrClosed) && n.state().Membership == nodestate.Leaving:
		err = errNodeRemoved
	case errors.Is(err, pool.ErrClosed):
		err = ErrClosed
	case isNodeFault && ctx.Err() == nil && !errors.Is(err, errNodeDown):
		kind = dialEvent(err)
	}
	if kind == health.EventNone || kind == health.EventFull {
		l.recordBreakerResult(health.BreakerIgnore)
	} else {
		l.recordBreakerResult(health.BreakerFailure)
	}
	if kind != health.EventNone {
		n.load.Fail(t.clock.Nanos())
	}
	if kind != health.EventNone && kind != health.EventFull { // the pool repeats a full server's last answer
		t.monitor.Observe(n.index, kind, t.clock.Time(s.pickedAt))
	}
	if (isNodeFault || isDenial(err)) && !isSaturated(err) && ctx.Err() == nil {
		n.recordConnFailure()
	}
	return err
}
