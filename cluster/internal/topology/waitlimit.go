package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/health"
)

// openConnTimeout is how long an operation waits for a connection in use while the server denies
// new logins. The connections may be held by work that waits for the operation.
const openConnTimeout = time.Second

// withTxDeadline gives a context without a deadline that of the operation's transaction. BEGIN
// waits for the first statement, which may have no context of its own.
func (s *search) withTxDeadline(ctx context.Context) (context.Context, func()) {
	if _, ok := ctx.Deadline(); !ok && s.Work != nil {
		if tx := s.Work.Bound(); tx != nil {
			if _, ok := tx.Deadline(); ok {
				return Within(ctx, tx)
			}
		}
	}
	return ctx, func() {}
}

// timeLeft collects the facts for waitLimit.next, and returns its verdict.
func (s *search) timeLeft(ctx context.Context) (left time.Duration, limited bool) {
	t, now := s.topology, s.topology.clock.Nanos()
	_, hasDeadline := ctx.Deadline()
	f := waitFacts{
		elapsed: time.Duration(now - s.beganAt), timeout: t.settings.AcquireTimeout, timeoutSet: t.settings.AcquireLimited(),
		hasDeadline: hasDeadline, ping: s.Work == (pingWork{}), everWorked: t.worked.Load(), hasNode: s.hasWorkingNode(now),
	}
	if !f.hasNode {
		f.serverFull, f.loginTimeout, f.trialInterval = s.serverFull(), s.loginTimeout(hasDeadline), t.trialInterval()
	}
	s.limit, left, limited = s.limit.next(f)
	return left, limited
}

// loginTimeout returns how long the search waits for a login that may only be slow: the server may
// be resuming, or far away. Without a deadline, a dial that no server has accepted gets only the
// usual time, because the address may be wrong.
func (s *search) loginTimeout(hasDeadline bool) (timeout time.Duration) {
	if s.topology.awaitsDiscovery() {
		timeout = s.topology.settings.DialTimeout
	}
	nodes := s.suitable()
	if nodes == nil && s.Node == "" { // any login may show another role or cluster
		nodes = s.view.nodes
	}
	for _, n := range nodes {
		switch usual, longest := n.loginTimeouts(); {
		case !n.loginPending():
		case hasDeadline || n.prober.sockets.TotalOpened() > 0:
			timeout = max(timeout, longest)
		default:
			timeout = max(timeout, usual)
		}
	}
	return timeout
}

// hasWorkingNode reports whether a suitable node can be picked and accepts connections, even if slowly.
func (s *search) hasWorkingNode(now int64) bool {
	return s.anyAvailable(func(n *Node) bool {
		_, timeout := n.loginTimeouts()
		return !s.broken.Has(n.index) && n.pool.limiter.UnresponsiveFor(now) < max(timeout, s.topology.settings.DialTimeout)
	})
}

// serverFull reports whether a suitable node is so full that it refuses even the prober.
func (s *search) serverFull() bool {
	return slices.ContainsFunc(s.suitable(), func(n *Node) bool {
		state := n.state()
		return state.LastError != nil && isSaturated(state.LastError) && !state.Health.State.Serving()
	})
}

// recordFailure records why a node gave no connection.
func (s *search) recordFailure(n *Node, err error) {
	if last := n.pool.lastFailure.Load(); errors.Is(err, context.DeadlineExceeded) && last != nil && last.seq >= s.seq && isDenial(last) {
		err = last // the login takes longer than one node is waited for, and will fail as the last one did
	}
	s.failed, s.errs = s.failed.With(n.index), append(s.errs, nodeError{n, err})
	var broken balancer.Set
	for _, o := range s.view.nodes {
		if o != n && s.broken.Has(o.index) || o == n && !isSaturated(err) && !dials.IsStalled(err) && !errors.Is(err, context.DeadlineExceeded) {
			broken = broken.With(o.index)
		}
	}
	s.broken = broken
}

// denial returns why a node refuses this client, or nil. Like pgx, an operation reports only the
// result of a login that began after it did, and prefers an open connection to the error.
func (s *search) denial(n *Node) error {
	state := n.state()
	if state.FenceRefusal != nil {
		return state.FenceRefusal.Err
	}
	if s.elapsed() < openConnTimeout && s.serverConnected(n) {
		return nil
	}
	for _, e := range s.errs {
		var failed *connectError
		if e.node == n && isDenial(e.err) && (!errors.As(e.err, &failed) || failed.seq >= s.seq) {
			return e.err
		}
	}
	if r := state.LoginRefusal; r != nil && r.Seq >= s.seq && !state.Overruled {
		return r.Err
	}
	return nil
}

// serverConnected reports whether a connection to a node's server is open, under any of its
// addresses. It takes the aliases from the search's view, because one may have replaced n since.
func (s *search) serverConnected(n *Node) bool {
	for i, o := range s.view.nodes {
		if (o == n || s.view.states[i].SameAs == n.addr) && (o.pool.openConns() > 0 || o.prober.connected.Load()) {
			return true
		}
	}
	return false
}

// refused returns an error if every suitable node refuses this client. To go on would only help a
// server to lock the role out. If a server itself has refused, absent nodes aren't waited for.
func (s *search) refused() error {
	var first *RefusedError
	anyAbsent := false
	for _, n := range s.suitable() {
		switch err := s.denial(n); {
		case err != nil:
			first = cmp.Or(first, &RefusedError{Node: n.addr, Err: err})
		case s.absent(n):
			anyAbsent = true
		default:
			return nil
		}
	}
	if first == nil || anyAbsent && pgerr.Code(first.Err) == "" {
		return nil
	}
	return first
}

// absent reports whether a node is down and has never accepted a connection, and the application
// hasn't asked with acquire_timeout to wait for such a node.
func (s *search) absent(n *Node) bool {
	state := n.state()
	return !s.topology.settings.AcquireLimited() && !state.Identified && n.prober.sockets.TotalOpened() == 0 && state.Health.State == health.Down
}

// causes returns the errors of this round.
func (s *search) causes() (errs []error) {
	for _, e := range s.errs {
		errs = append(errs, fmt.Errorf("node %s: %w", e.node.addr, e.err))
	}
	return errs
}

// unavailable returns the error of a search that has ended without a connection.
func (s *search) unavailable(ctx context.Context) error {
	t, causes := s.topology, s.causes()
	allSlotsTaken := func(n *Node) bool { return t.admission.InUse(n.index) >= t.settings.MaxConnsPerNode }
	if s.waiter != nil && s.anyAvailable(allSlotsTaken) || slices.ContainsFunc(causes, isSaturated) {
		causes = append(causes, errInUse)
	}
	e := t.unavailable(s.elapsed(), ctx.Err(), causes)
	named := &s.view.routes[nodestate.Named]
	e.Writes = s.kind.Access != nodestate.Read && named[nodestate.Read] != named[nodestate.Write]
	if s.kind.Scope == nodestate.Coordinator {
		e.Nodes = append(e.Nodes, NodeReason{Addr: "coordinator", Reason: "no worker may run this statement; the list needs a coordinator that is up"})
	}
	return e
}

// pingWork is the Work of Ping, which doesn't wait through a failover.
type pingWork struct{}

// Access lets Ping use a server that is read-only only by default.
func (pingWork) Access() nodestate.Access { return nodestate.ReadWrite }

// Movable says no.
func (pingWork) Movable() Movable { return Movable{} }

// Scope lets Ping use any node that gets work.
func (pingWork) Scope() nodestate.Scope { return nodestate.Default }

// Bound returns nil.
func (pingWork) Bound() context.Context { return nil }
