package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// leaseFor is ensureLease without regard to WithCausality.
func (s *Session) leaseFor(ctx context.Context, o *operation, h *hints) error {
	if s.lease.Held() {
		if keep, err := s.keepsLease(ctx, o, h); keep || err != nil {
			return err
		}
		s.releaseLease(s.dirty)
	}
	work, txKey := s.workload(o, h), s.contention.TxKey()
	var r topology.Request
	r.Node, r.Key, r.OwnKey = h.node, h.key, h.key != "" || txKey != ""
	r.Avoid, r.Renew, r.MustPing = s.route.avoid, s.route.renew, s.route.mustPing
	// The application's hooks get this context if a connection has to be opened.
	if pinned := work.pinnedNode(); r.Node == "" && pinned != "" {
		r.Node, ctx = pinned, WithNode(ctx, pinned)
	}
	if r.Key == "" && txKey != "" {
		ctx = WithKey(ctx, txKey)
	}
	if r.Key == "" {
		r.Key = s.contention.RoutingKey()
	}
	r.Ejected = s.contention.Ejected()
	if err := s.acquire(ctx, work, &r); err != nil {
		return publicError(err)
	}
	s.route.avoid, s.route.renew, s.route.mustPing = balancer.Set{}, topology.Renewal{}, false
	if work.writesOnSubscriber(s.lease.Node) { // yieldConn has tied the session to it
		return asNotSent(s.Node(), errBound)
	}
	return nil
}

// keepsLease reports whether a statement runs on the connection that the session holds. It
// returns an error if that connection won't do and the session can't leave it.
func (s *Session) keepsLease(ctx context.Context, o *operation, h *hints) (bool, error) {
	node := s.lease.Node
	switch alive := s.verifyLease(ctx, o); {
	case !alive && s.movable():
		return false, nil
	case !alive:
		return false, s.dropDeadLease(ctx)
	case node.TakesWrites() && !node.Worker() && !node.Subscriber():
		return true, nil
	}
	work := s.workload(o, h)
	switch {
	case !node.TakesWrites() && s.movable() && !work.MayRead():
		return false, nil
	case work.writesOnSubscriber(node):
		return false, asNotSent(node.Addr(), errBound)
	case !node.Worker():
		return true, nil
	}
	leaves, err := work.leavesWorker(s.movable())
	if err != nil {
		return false, asNotSent(node.Addr(), err)
	}
	return !leaves, nil
}

// movable reports whether the session would lose nothing with its connection.
func (s *Session) movable() bool { return !s.bound && !s.dirty && !s.tx.started() }

// workload describes an operation, which may be nil. The result is valid until the next call.
func (s *Session) workload(o *operation, h *hints) *workload {
	w := &s.search
	w.cluster, w.route, w.tx, w.op, w.hints, w.txContext = s.cluster, &s.route, &s.tx, o, h, s.contention.TxContext()
	return w
}

// leaseExcept gets a server connection to a node that isn't in except, and queues for it for
// maxWait at most. why says what is wrong with those nodes. The session must hold no connection.
func (s *Session) leaseExcept(ctx context.Context, o *operation, except balancer.Set, why string, maxWait time.Duration) error {
	h := hintsOf(ctx)
	return s.acquire(ctx, s.workload(o, h), &topology.Request{
		Key: cmp.Or(h.key, s.contention.RoutingKey()), Avoid: except, Spare: why, SpareWait: maxWait,
	})
}

// acquire gets a server connection for a session that holds none.
func (s *Session) acquire(ctx context.Context, work *workload, r *topology.Request) (err error) {
	r.Work = work
	s.lease, err = s.cluster.topology.Acquire(ctx, r, &s.route.choice)
	if err == nil {
		s.conn = exchange.Checkout(s.lease.Conn)
	}
	return err
}

// verifyLease reports whether the session's connection is alive. It tests a connection that has
// been idle only before a statement whose outcome would otherwise be unknown: COMMIT, a statement
// that is sent with COMMIT, or an autocommit statement. The test may take as long as ctx allows,
// because the session may depend on the connection.
func (s *Session) verifyLease(ctx context.Context, o *operation) bool {
	switch {
	case o == nil, !s.lease.Stale(), ctx.Err() != nil:
		return true
	case s.tx.started() && !o.Commit && !hintsOf(ctx).commit && !o.Class().EndsTx:
		return true
	default:
		return s.lease.Verify(ctx)
	}
}

// dropDeadLease gives up an idle connection that has failed its test, and returns the session's
// error. If the server has ended the session because of a limit on its transaction, another
// attempt would end alike.
func (s *Session) dropDeadLease(ctx context.Context) error {
	cause := withReason(errIdleConnDead, ctx.Err())
	if e := s.conn.LastError; e != nil && (e.Code == sqlstate.IdleInTransactionSessionTimeout || e.Code == sqlstate.TransactionTimeout) {
		cause = endedError(decision.InTx, nil, OpError{Node: s.Node(), SQLState: e.Code, Err: e})
	}
	s.loseLease(cause)
	return s.lostError()
}

// markUsed records that a statement has run. A write, or a change of state that a reset would
// undo, binds the session to its connection.
func (s *Session) markUsed(o *operation) {
	s.used = true
	read := o.ReadOnly || o.Info.Class == stmtclass.Read || o.Info.Class == stmtclass.Empty
	if !read || o.Info.Dirties(s.cluster.settings.ResetsStrictly()) {
		s.bound = true
	}
}

// releaseLease returns the server connection to its pool. The checkout continues.
func (s *Session) releaseLease(dirty bool) {
	s.lease.Release(dirty)
	s.lease, s.conn = topology.Lease{}, nil
}

// loseLease discards a broken connection. The session can continue only if it was unused.
func (s *Session) loseLease(cause error) {
	s.brokenConn = s.conn.Pgx
	if s.used || s.tx.active() {
		s.lost = cause
		if s.lost == nil {
			s.lost = pgconn.ErrConnClosed
		}
	}
	s.releaseLease(false)
	s.dirty = false
}

// Release gives the server connection back and makes the session ready for
// another checkout. It never blocks and may be called at any time, also twice.
func (s *Session) Release() {
	if w := s.beforeTxEnd(); w != nil {
		how, err := s.tx.endAtRollback()
		s.tx.close() // the server rolls back
		s.afterTxEnd(w, how, err)
	}
	if s.lease.Held() {
		s.lease.Release(s.dirty)
	}
	s.contention.Release()
	s.tokens.Release()
	cluster, exec := s.cluster, s.spareOp
	*s = Session{}
	s.cluster, s.spareOp = cluster, exec
}
