package cluster

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/cluster/internal/topology"
)

// This file connects a session to sessionstate.Next. It collects the facts, and carries out the
// verdicts. placeWork does so for work that gathers on the one writer, and checkOneWriter for locks.
//
// With engine=synchronous, a sql.Conn without state moves to the one writer for a lock, even after a write. A
// setting ties a sql.Conn to its replica, where a write fails with 25006, or on a subscriber with the outcome
// NotSent.

// facts returns what the session itself contributes to the facts of an event.
func (s *Session) facts(event sessionstate.Event) sessionstate.Facts {
	return sessionstate.Facts{Event: event, Use: s.use, InTx: s.hasOpenTx(), Yielded: s.route.node != ""}
}

// hasOpenTx reports whether the session has sent a BEGIN, by Begin or as a statement.
func (s *Session) hasOpenTx() bool { return s.tx.started() || s.server.inTx() }

// keepOrReplaceLease gets a new connection, unless the statement can run on the session's. It returns an
// error if that connection won't do and the session can't leave it.
func (s *Session) keepOrReplaceLease(ctx context.Context, o *operation, h *hints) error {
	if !s.server.connected() {
		return s.newLease(ctx, o, h)
	}
	s.server.lease.Unpark()
	f := s.facts(sessionstate.BeforeStatement)
	f.Conn.Dead = !s.verifyLease(ctx, o)
	work, node := s.workload(o, h), s.server.lease.Node
	countsAsUnused := s.use.Inherited && s.use.Level(f.InTx) != sessionstate.HasState
	offRoute := false
	if countsAsUnused {
		var r topology.Request
		s.fillRequest(&r, work)
		offRoute = !node.TryReuse(&r, &s.route.choice)
	}
	f.Node, f.Work = work.factsOn(node)
	f.Node.OffRoute = offRoute
	return s.carryOut(ctx, sessionstate.Next(&f), o, h)
}

// carryOut follows a verdict before a statement.
func (s *Session) carryOut(ctx context.Context, verdict sessionstate.Verdict, o *operation, h *hints) error {
	switch verdict {
	case sessionstate.Move:
		s.server.release(false)
		return s.newLease(ctx, o, h)
	case sessionstate.FailDeadConn:
		return s.dropDeadLease(ctx)
	case sessionstate.FailOffTarget:
		err := asNotSent(s.Node(), errOffTarget)
		s.discardConn(err)
		return err
	case sessionstate.RefuseOnSubscriber:
		return asNotSent(s.Node(), errBound)
	case sessionstate.RefuseOffTarget:
		return asNotSent(s.Node(), errOffTarget)
	case sessionstate.RefuseOnWorker:
		return asNotSent(s.Node(), errOnWorker)
	default:
		return nil
	}
}

// errOffTarget refuses a write in a session that can't move to the one writer.
var errOffTarget = errors.New("all writes must run on one node, but what the session has done in a read-only transaction ties it to another node; " +
	"make settings before that transaction, or write on another connection")

// errOnWorker refuses a statement in a session that can't move to the coordinator.
var errOnWorker = errors.New("schema changes, locks, large objects and notifications must run on the coordinator, " +
	"but an earlier statement ties the session to a worker; run this statement first, or name the coordinator with WithNode")

// yieldConn keeps an idle session from holding a connection that other sessions need. A caller
// that isn't told when a checkout ends calls it after every other method.
//
// It returns true if the session has written, and goes on with another connection. A connection that
// stays beyond max_conns_per_node counts in extra. yieldConn does nothing during a transaction or while
// rows are open.
func (s *Session) yieldConn(extra *extraConns) (moved bool) {
	if s.lock.Turn != nil && s.openOp == nil {
		s.endLockTurn()
	}
	l := &s.server.lease
	if !l.Held() || s.tx.active() || s.openOp != nil {
		return false
	}
	f := sessionstate.Facts{Event: sessionstate.CheckoutMayEnd, Use: s.use}
	if !s.use.Dirty { // otherwise the application may be using the connection itself
		f.InTx = s.server.inTx()
		f.Conn.Dead = s.server.conn.PG.IsClosed()
	}
	if s.use.Level(f.InTx) != sessionstate.HasState {
		l.Park()
	}
	// Idle sessions hold at most half of the slots, since each of them has found no more
	// than that in use. Working sessions hold the others, and soon free them.
	f.Conn.Contended = l.Contended()
	switch verdict := sessionstate.Next(&f); verdict {
	case sessionstate.Move, sessionstate.MoveWithinNode:
		node, last, old := s.Node(), s.last, s.route
		s.Release()
		s.last, s.route.choice = last, old.choice // Explain may still need them
		if verdict == sessionstate.MoveWithinNode {
			s.route.node, s.route.placed = node, old.placed
			return true
		}
	case sessionstate.StayBeyondLimit:
		extra.add(l.Node)
		l.FreeSlot()
	}
	return false
}

// releaseIfBroken releases a session without state if its server connection is gone or dead, so
// that the next statement may use any node. It is for a caller of yieldConn that isn't told when
// a checkout begins.
func (s *Session) releaseIfBroken() {
	if s.tx.active() || s.openOp != nil || s.server.lost != nil {
		return
	}
	f := s.facts(sessionstate.CheckoutMayBegin)
	if f.Use.Level(f.InTx) != sessionstate.HasState { // the test reads from the socket
		f.Conn.Dead = !s.server.connected() || s.server.conn.Unusable(s.cluster.clock.Nanos())
	}
	if sessionstate.Next(&f) == sessionstate.Move {
		s.Release()
	}
}
