package cluster

import (
	"context"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// statementCheck is a call of Prepare that needs a server.
type statementCheck struct {
	session *Session
	op      *operation
}

// run lets a server check the statement, and another one if the first fails.
func (k statementCheck) run(ctx context.Context) (result error) {
	s, o := k.session, k.op
	if s.cluster.events.calls.Load() {
		var c *call
		ctx, c = s.cluster.beginCall(ctx, o)
		defer func() { c.finish(result, nil) }()
	}
	if !s.cluster.topology.HasHealthyWriter() {
		ctx = WithReadOnly(ctx) // any server can check a write
	}
	s.cluster.retrier.budget.Deposit()
	tries := s.cluster.retrier.retryState()
	for {
		err := k.attempt(ctx)
		switch {
		case err == nil:
			return nil
		case s.prepareRetry(ctx, o, err, &tries):
		case k.replicaMayLag(ctx) && s.cluster.topology.Writable():
			s.server.release(false)
			s.route.needsWriter = true
			s.cluster.events.logRetry(ctx, retryRecord{attempt: o.attempts, err: err})
		default:
			return s.recordFailure(o, o.withEarlier(err))
		}
	}
}

// replicaMayLag reports whether a replica may have refused a statement only because a new
// table hasn't reached it yet.
func (k statementCheck) replicaMayLag(ctx context.Context) bool {
	s, o := k.session, k.op
	return s.server.connected() && !s.use.Used() && !s.server.lease.Node.TakesWrites() && !s.route.pinned(ctx) &&
		sqlstate.ClassOf(pgerr.Code(o.Result.Err)) == sqlstate.ClassSyntaxErrorOrAccessRuleViolation
}

// attempt has the server of the session describe a statement, unless the connection
// has accepted its text before.
func (k statementCheck) attempt(ctx context.Context) error {
	s, o := k.session, k.op
	o.attempts++
	o.began = s.cluster.attemptStart()
	if err := s.ensureLease(ctx, o); err != nil {
		return s.reportUnsent(ctx, o, err)
	}
	conn := s.server.conn
	if conn.Stmts.Accepted(o.SQL) || conn.PG.TxStatus() == 'E' {
		return nil // the server checks no statement in a failed transaction
	}
	o.Reset()
	o.Stmt = stmtOf(ctx)
	o.Conn, o.Result.Started = conn, s.cluster.clock.Nanos()
	if conn.PG.TxStatus() != 'I' {
		o.Tx.Scope = decision.InTx
	}
	if err := s.handle.setup.applyToNextFlush(ctx, s.server.conn, s.use); err != nil {
		return s.failAttempt(ctx, o, err)
	}
	conn.DropOtherStatements(&o.Request)
	entry, err := o.Describe(ctx, nil)
	if err != nil {
		return s.failAttempt(ctx, o, err)
	}
	o.EndPgpoolTx(ctx, rollbackTimeout)
	conn.MarkAnswered(o.Result.Started)
	s.server.lease.Answered()
	s.cluster.attempted(ctx, o.began, conn.Node, o.event())
	switch {
	case !o.Info.DML:
		if len(entry.Desc.ParamOIDs) == 0 {
			conn.Stmts.Drop(o.SQL) // it is executed without a description
		}
		s.cluster.checked.Add(o.SQL)
	case !o.Tx.Open() && !s.use.Wrote() && s.handle.setup.commands == nil:
		s.cluster.checked.Add(o.SQL)
	case conn.Stmts.Capacity() > 0: // other sessions may lack the objects that it names
		conn.Stmts.Put(o.SQL, entry)
	}
	return nil
}
