package cluster

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/causal"
	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Session is one checkout: the time from the first statement to Release during
// which everything runs on one server connection, so that transactions,
// settings and open rows stay together. It holds no server connection before
// the first statement and none after Release, and may then be used again. It
// belongs to one goroutine at a time.
type Session struct {
	cluster *Cluster

	// lease is the server connection, and conn its state. Both are zero while none is held.
	lease topology.Lease
	conn  *exchange.ServerConn
	// used is set once a statement has run in this checkout. bound is set if one may have left
	// something behind on the connection, so that the session can't change its node.
	used, bound bool
	// dirty is set if the server session must be reset before its next user.
	dirty bool
	// accessModeSet is set if a statement may have changed whether transactions are read-only.
	accessModeSet bool
	// admitted is set if the session's call began before Close, which then waits for it.
	admitted bool
	// lost is why the connection broke after it was used. Nothing more can run then.
	lost error
	// brokenConn is the last connection that broke.
	brokenConn *pgx.Conn

	tx transaction
	// beginCtx is the context of Begin, which tracers and listeners get with the rollback.
	beginCtx  context.Context
	observers txObservers

	// openOp is the operation whose exchange is under way, or nil.
	openOp *operation
	// spareOp is the memory of reuseOperation. It outlives Release.
	spareOp *operation

	route route
	// search describes the work while the topology looks for a node.
	search     workload
	contention contention.Tracker
	tokens     causal.Tracker
	// last is the last attempt, for Explain.
	last trail
}

// reuseOperation returns the session's memory for an operation without rows.
func (s *Session) reuseOperation() *operation {
	if s.spareOp == nil {
		s.spareOp = new(operation)
	} else if s.spareOp.inUse {
		*s.spareOp = operation{}
	}
	s.spareOp.inUse = true
	return s.spareOp
}

// NewSession returns a session that holds nothing yet.
func (c *Cluster) NewSession() *Session { return &Session{cluster: c} }

// Node returns the address of the node whose server connection the session
// holds, or "".
func (s *Session) Node() string {
	if !s.lease.Held() {
		return ""
	}
	return s.lease.Node.Addr()
}

// InTx reports whether a transaction is open or pending.
func (s *Session) InTx() bool { return s.tx.active() }

// TxError returns the first error of the open transaction, or nil.
func (s *Session) TxError() error {
	if s.tx.err == nil && s.tx.active() && s.lost != nil {
		return s.lostError()
	}
	return s.tx.err
}

// checkReady returns an error if the session can't run a statement now.
func (s *Session) checkReady() error {
	switch {
	case s.openOp != nil:
		return errBusy
	case s.lost != nil:
		return s.lostError()
	case s.tx.state == txLost:
		return s.tx.abortedError(nil)
	case s.tx.state == txEnded:
		return errTxOver
	case s.refusedByClose():
		return ErrClosed
	default:
		return nil
	}
}

// refusedByClose reports whether the cluster is being closed, and doesn't wait for this session.
func (s *Session) refusedByClose() bool {
	return !s.admitted && !s.lease.Held() && s.cluster.topology.Closing()
}

func (s *Session) lostError() error {
	return fmt.Errorf("%w: %w", ErrSessionLost, s.lost)
}

// beforeTxEnd tells the watch, if there is one, what is known of the transaction
// before it ends.
func (s *Session) beforeTxEnd() *txWatch {
	s.recordUnseenEnd()
	w := s.observers.watch
	if w == nil {
		return nil
	}
	w.node, w.firstErr, w.endedBy = s.Node(), s.TxError(), s.tx.endedBy
	switch {
	case s.tx.partlyCommitted && w.endedBy == stmtclass.ControlRollback:
		w.endedBy = stmtclass.ControlCommit // the ROLLBACK hasn't undone the committed part
	case w.endedBy != stmtclass.ControlNone:
	case s.tx.partlyCommitted:
		w.partlyCommitted = true
	case s.txEndedOnServer():
		w.endedBy = stmtclass.ControlCommit // it may have been
	}
	return w
}

// recordUnseenEnd is called before a transaction ends. It notes a COMMIT that the application may
// have sent on the server connection itself.
func (s *Session) recordUnseenEnd() {
	if s.observers.loop == nil || !s.tx.wrote || s.tx.endedBy != stmtclass.ControlNone {
		return
	}
	if s.txEndedOnServer() || s.lease.Held() && s.openOp == nil && s.conn.PG.IsClosed() {
		s.observers.loop.addCommits(1)
	}
}

// afterTxEnd tells the watch how the transaction ended. It does nothing while the transaction is
// still open. Every call of beforeTxEnd must be followed by one of afterTxEnd.
func (s *Session) afterTxEnd(w *txWatch, how txEnding, err error) {
	if w == nil || s.tx.active() || s.observers.watch != w {
		return
	}
	if s.lost != nil {
		w.sessionErr = s.lostError()
	}
	w.end, w.commitErr, s.observers.watch = how, err, nil
	close(w.done)
}

// txEndedOnServer reports whether the server is in no transaction although the session has
// begun one: the application has ended it on the connection itself.
func (s *Session) txEndedOnServer() bool {
	return s.lease.Held() && !s.tx.pending() && s.tx.err == nil && s.tx.state != txEnded && s.openOp == nil &&
		!s.conn.PG.IsClosed() && s.conn.PG.TxStatus() == 'I'
}

// txEndedByDDL reports whether the server has committed the transaction because of a
// schema change in it, and no statement has failed since. It returns false after Raw or
// PREPARE, whose effects aren't known.
func (s *Session) txEndedByDDL() bool {
	return s.tx.active() && s.lease.Held() && s.conn.Node.Profile().CommitsBeforeSchemaChange && s.txEndedOnServer() && !s.conn.Prepared
}

// notePartialCommit records that the server may have committed a part of the open transaction.
func (s *Session) notePartialCommit() {
	s.tx.partlyCommitted = true
	s.observers.loop.addCommits(1)
	s.observers.commitRequested()
}
