package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Exec runs a statement and returns its command tag. An autocommit statement
// is tried again, on another node if need be, when that is certain to be safe.
// The error is an *OpError, *OutcomeUnknownError, *NoNodeError or one of the
// package's sentinels.
func (s *Session) Exec(ctx context.Context, sql string, args []any) (pgconn.CommandTag, error) {
	o := s.reuseOperation()
	o.SQL, o.Args = sql, args
	err := s.run(ctx, o, nil)
	tag := o.Result.Tag
	*o = operation{}
	return tag, err
}

// Query runs a statement and returns its rows, which the caller must close.
// Errors that come before the first row are handled and reported as by Exec.
func (s *Session) Query(ctx context.Context, sql string, args []any) (*Rows, error) {
	r := new(Rows)
	if err := s.queryInto(ctx, r, sql, args); err != nil {
		return nil, err
	}
	return r, nil
}

// queryInto is Query with memory of the caller's, which may be reused after the Rows
// are closed. After an error they needn't be closed.
func (s *Session) queryInto(ctx context.Context, r *Rows, sql string, args []any) error {
	r.reset(s)
	r.op.SQL, r.op.Args, r.op.WantsRows = sql, args, true
	return s.run(ctx, &r.op, r)
}

// run executes a statement, with retries. rows is nil if the caller wants none.
func (s *Session) run(ctx context.Context, o *operation, rows *Rows) (result error) {
	if err := s.checkReady(); err != nil {
		return err
	}
	if s.cluster.events.calls.Load() {
		var c *call
		ctx, c = s.cluster.beginCall(ctx, o)
		defer func() { c.finish(result, s.openOp) }()
	}
	o.Mode = s.cluster.execMode
	defer func() { s.contention.EndStatement(s.openOp != nil) }()
	if err := s.waitForTurn(ctx, o); err != nil {
		return s.recordFailure(o, s.cluster.reportUnsent(ctx, o, err))
	}
	if rewriter := o.takeOptions(); rewriter != nil {
		if err := s.rewrite(ctx, o, rewriter); err != nil {
			return s.recordFailure(o, s.cluster.reportUnsent(ctx, o, asNotSent(s.Node(), err)))
		}
	}
	s.cluster.retrier.budget.Deposit()
	err := s.attempt(ctx, o, rows)
	if err != nil {
		err = s.retry(ctx, o, rows, err)
	}
	if err == nil {
		s.markUsed(o)
	}
	return err
}

// retry makes further attempts after the first has failed with err. It returns the final error.
func (s *Session) retry(ctx context.Context, o *operation, rows *Rows, err error) error {
	tries := s.cluster.retrier.retryState()
	for ; err != nil; err = s.attempt(ctx, o, rows) {
		o.EndResult(err) // an error may have been found after the server's answer
		if !s.prepareRetry(ctx, o, err, &tries) {
			if s.lease.Held() && o.Result.Sent {
				s.markUsed(o)
			}
			if !s.lease.Held() && s.lost == nil {
				s.tx.markLost(err)
			}
			return s.recordFailure(o, o.withDoubt(o.withEarlier(err)))
		}
		errors.As(err, &o.doubt)
	}
	s.contention.RecordRetrySuccess()
	return nil
}

// rewrite replaces the statement and its arguments by a rewriter's.
func (s *Session) rewrite(ctx context.Context, o *operation, rewriter pgx.QueryRewriter) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &PanicError{While: "rewriting a query", Value: v}
		}
	}()
	o.acquiredEarly = !s.lease.Held()
	if err := s.ensureLease(ctx, o); err != nil {
		return err
	}
	sql, args, err := rewriter.RewriteQuery(ctx, s.conn.Pgx, o.SQL, o.Args)
	if err != nil {
		return fmt.Errorf("rewrite query: %w", err)
	}
	o.SQL, o.Args, o.Info = sql, args, stmtclass.Info{}
	return nil
}

// attempt runs the statement once.
func (s *Session) attempt(ctx context.Context, o *operation, rows *Rows) error {
	if o.attempts > 0 {
		o.Reset()
	}
	o.attempts++
	o.acquired, o.resolved = true, false
	o.began = s.cluster.attemptStart()
	before := s.conn
	if err := s.ensureLease(ctx, o); err != nil {
		return s.cluster.reportUnsent(ctx, o, err)
	}
	o.acquired = s.conn != before
	if o.acquired {
		if err := s.requeueIfContended(ctx, o); err != nil {
			return s.cluster.reportUnsent(ctx, o, err)
		}
	}
	if read := (hedgedRead{s, o}); s.cluster.hedges && read.eligible(ctx) {
		return read.send(ctx, rows)
	}
	return s.send(ctx, o, rows)
}

// Ping returns nil as soon as one node that takes writes answers. It asks the nodes in
// rounds until the context or acquire_timeout ends; then it returns an error with one
// line per node. In each round every node has an equal part of the time that is left,
// and a second at most. If every node refuses the client it fails at once.
//
// Unless the application has set acquire_timeout, Ping waits as long as other operations
// do for a server that is slow to start, for a free connection, and for a busy node.
func (c *Cluster) Ping(ctx context.Context) error {
	h, start := hintsOf(ctx), c.attemptStart()
	err := publicError(c.topology.Ping(ctx, topology.Request{Node: h.node, Key: h.key}))
	c.attempted(ctx, start, nil, AttemptEvent{Command: "PING", Err: err})
	return err
}

// Ping asks the server of a session in use, or, if it holds no server
// connection, whether any node answers.
func (s *Session) Ping(ctx context.Context) error {
	if !s.lease.Held() && s.lost == nil {
		return s.cluster.Ping(ctx)
	}
	_, err := s.Exec(ctx, pingSQL, nil)
	return err
}

// Conn returns the server connection of this session for direct use with pgx,
// acquiring one and sending a pending BEGIN first. It must not be used after
// Release. Whatever is done with it, the session's state is undone afterwards.
func (s *Session) Conn(ctx context.Context) (*pgx.Conn, error) {
	if err := s.checkReady(); err != nil {
		return nil, err
	}
	if err := s.ensureLease(ctx, nil); err != nil {
		return nil, err
	}
	conn := s.conn
	if err := conn.CheckExposable(); err != nil && !s.tx.pending() {
		return nil, asNotSent(s.Node(), err)
	}
	s.expose()
	if !s.tx.pending() {
		return conn.Pgx, nil
	}
	o := &operation{attempts: 1}
	o.Conn, o.Tx = conn, exchange.Tx{Begin: s.tx.beginSQL, Position: exchange.FirstInTx}
	if err := o.SendBegin(ctx); err != nil {
		return nil, s.failAttempt(ctx, o, err)
	}
	s.tx.beginSent()
	return conn.Pgx, nil
}

// expose notes that the application gets the server connection, and may do anything with it.
func (s *Session) expose() {
	s.lease.Pin()
	s.tokens.Expose()
	s.tx.content.AddUnseen()
	s.observers.commitRequested()
	s.used, s.bound, s.dirty, s.tx.wrote, s.conn.Prepared = true, true, true, true, true
}
