package cluster

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
)

var (
	// ErrKeyQueueFull means that as many operations wait for the key as key_queue allows.
	ErrKeyQueueFull = keyqueue.ErrFull
	// ErrKeyQueueLate means that the deadline would have passed before the turn came, judging
	// by the recent operations on the key. The error also matches [context.DeadlineExceeded].
	ErrKeyQueueLate = keyqueue.ErrLate
)

// waitForTurn waits until a statement may start, if it begins an autocommit operation or a
// transaction that has a key or is contended.
func (s *Session) waitForTurn(ctx context.Context, o *operation) error {
	stmt := contention.Statement{SQL: o.SQL, Args: o.Args}
	if b, ok := o.Task.(*exchange.Batch); ok {
		stmt.Args, stmt.Batch = b.Args, b.Source()
	}
	s.contention.StartStatement(s.cluster.contention, stmt)
	inRunningTx := !s.tx.pending() && (s.tx.active() || s.lease.Held() && s.conn.PG.TxStatus() != 'I')
	if inRunningTx || s.contention.HoldsTurn() {
		return nil
	}
	if c := s.observers.loop.lastCancellation(); c != nil && c.cluster == s.cluster {
		s.route.leaveStandby(ctx, s.cluster.topology, c.node, c.times)
	}
	s.route.mustPing = s.observers.loop.lostRunCount().inEarlierAttempts() > 0
	h := hintsOf(ctx)
	r := contention.Request{Key: h.key, ReadOnly: h.readOnly, ReadOnlyTx: s.tx.active() && s.tx.readOnly()}
	err := turnError(s.contention.Acquire(ctx, r))
	if err != nil {
		s.tx.markLost(err)
	}
	return err
}

// requeueIfContended exchanges a connection that was just acquired for a place in the queue,
// if the operation became contended while it waited for that connection.
func (s *Session) requeueIfContended(ctx context.Context, o *operation) error {
	if !s.contention.BecameContended() || s.used {
		return nil
	}
	s.releaseLease(s.dirty)
	if err := turnError(s.contention.Resume(ctx)); err != nil {
		s.tx.markLost(err)
		return err
	}
	return s.ensureLease(ctx, o)
}

// turnError converts the error of a wait for a turn into a public error. It returns nil for nil.
func turnError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, keyqueue.ErrClosed) {
		return ErrClosed
	}
	e := OpError{Err: publicError(err)}
	if refused, ok := err.(*contention.BudgetError); ok {
		e.SQLState = refused.Code
	}
	return endedError(decision.Autocommit, err, e)
}
