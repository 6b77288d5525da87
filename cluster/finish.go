package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/hedge"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// finish reads the rest of an operation's exchange, once.
func (s *Session) finish(o *operation) {
	if !o.Done() {
		o.Finish()
		s.endAttempt(o.ctx, o)
		if ctx, hedged := o.ctx.(*hedge.Context); hedged {
			ctx.Detach()
		}
	}
}

// finishOpenOp finishes the operation whose exchange is under way, if there is one.
func (s *Session) finishOpenOp() {
	if s.openOp != nil {
		s.finish(s.openOp)
	}
}

// failAttempt ends an exchange that failed before it had anything to read, and returns the
// final error.
func (s *Session) failAttempt(ctx context.Context, o *operation, err error) error {
	if p, ok := err.(*exchange.EncodePanic); ok {
		err = &PanicError{While: "encoding arguments", Value: p.Value}
	} else if errors.Is(err, exchange.ErrServerSessionChanged) {
		s.lost = err
		err = s.lostError()
	}
	o.Fail(err)
	s.openOp = o
	s.endAttempt(ctx, o)
	return o.Result.Err
}

// endAttempt is called once for every exchange. It replaces the exchange's error by the one
// that the caller gets, and updates the session and the node.
func (s *Session) endAttempt(ctx context.Context, o *operation) {
	o.EndTrace(ctx)
	if s.openOp != o {
		return // the session was released meanwhile
	}
	s.openOp = nil
	defer s.contention.EndRows() // after a conflict has been recorded
	result := &topology.Result{Started: o.Result.Started, Answered: o.Result.Answered, Ended: endedAt(o, s.cluster.clock)}
	if o.Result.Err != nil {
		o.RetractIfRefused()
	}
	if o.Info.Dirt != 0 {
		s.markDirty(o)
	}
	if s.cluster.fence.On {
		s.cluster.fence.observe(&s.tx, o)
	}
	s.tx.wrote = s.tx.wrote || o.Result.Sent && o.MayWrite()
	if o.Tx.Open() && !o.ReadOnly {
		s.tx.calls |= o.Info.Calls
	}
	s.accessModeSet = s.accessModeSet || o.Result.Sent && o.Info.SetsReadOnly
	if o.Result.Err == nil && o.RolledBack() {
		o.Result.Err = withReason(ErrTxAborted, s.tx.err)
	}
	if o.Result.Err == nil {
		s.endWithSuccess(ctx, o, result)
	} else {
		s.endWithError(ctx, o, result)
	}
	s.recordEffect(ctx, o)
	if s.cluster.events.attempts.Load() {
		s.reportAttempt(ctx, o)
	}
	if s.tokens.Active() {
		causalOp{s, o}.advance(ctx)
	}
}

// endedAt returns when an exchange ended: with the server's response, if all of it was read at
// once. A program may read the rows of a query long after they have arrived.
func endedAt(o *operation, clock topology.Clock) int64 {
	if o.Result.Err != nil || o.WantsRows {
		return clock.Nanos()
	}
	return o.Conn.AnsweredAt(o.Result.Started)
}

// endWithSuccess is endAttempt for an exchange without an error.
func (s *Session) endWithSuccess(ctx context.Context, o *operation, result *topology.Result) {
	conn := o.Conn
	if o.Tx.Open() && (!o.Info.DML || o.Info.Schema) && s.committedByDDL(o) {
		s.notePartialCommit()
	}
	if o.CommitsEarly && s.tx.wrote {
		s.notePartialCommit()
		s.tx.wrote = false // nothing is left for COMMIT, and the server would refuse the fence's row
	}
	if s.tx.observeEnd(o) {
		s.observers.commitRequested()
	}
	s.lease.Done(result)
	if !o.Result.CommitSent {
		o.Result.Err = s.checkReplicated(ctx, o)
	}
	s.last.record(o, conn.Node, s.contention.Waited(), result.Ended, o.Result.Err)
	if o.Result.Err != nil {
		conn.CountOutcome(outcome.Outcome(OutcomeOf(o.Result.Err)))
		s.last.attach(o.Result.Err, &s.route.choice)
	} else if o.Commits() {
		conn.CountOutcome(outcome.Committed)
		s.contention.RecordCommit(conn.Node)
	}
	switch status := conn.PG.TxStatus(); {
	case o.Result.Err != nil && s.tx.err == nil:
		s.tx.fail(o.Result.Err, status == 'I')
	case s.tx.err != nil && status == 'T':
		s.tx.recovered() // by ROLLBACK TO
	}
	if o.Result.CommitSent {
		s.endAttachedCommit(ctx, o)
	}
}

// committedByDDL reports whether a statement that has succeeded in a transaction has made the
// server commit a part of it.
func (s *Session) committedByDDL(o *operation) bool {
	profile := o.Conn.Node.Profile()
	if o.Info.EndsTx || o.Result.CommitSent || profile.NonTransactionalDDL { // the transaction status doesn't tell
		return o.ChangesSchema() && (profile.NonTransactionalDDL || profile.CommitsBeforeSchemaChange)
	}
	return s.txEndedByDDL()
}

// endWithError is endAttempt for an exchange with an error.
func (s *Session) endWithError(ctx context.Context, o *operation, result *topology.Result) {
	conn, f := o.Conn, s.newFailure(ctx, o, o.Result.Err)
	if s.tx.observeEnd(o) {
		s.observers.commitRequested()
	}
	// While the transaction is pending, an error of the server is its refusal of BEGIN.
	txGone := (s.tx.started() || f.code != "") && f.facts.Response.Conn == decision.ConnIdle

	// The topology learns of the failure before any lookup, which may need another node.
	result.Failed, result.Verdict = true, nodeVerdict(decision.Decide(&f.facts))
	s.lease.Done(result)
	if conn.PG.IsClosed() {
		s.loseLease(f.cause)
	}
	d := s.decide(ctx, o, f)
	if d.Kind == sqlstate.AbortedTx && s.tx.err != nil {
		f.cause = fmt.Errorf("%w; the first error of the transaction was: %w", f.cause, s.tx.err)
	}
	err := o.errorFor(f, d)
	if s.lost != nil && !o.resolved && f.facts.Response.Conn == decision.ConnClosed {
		s.lost = err // later calls report what is known of the work
	}
	o.Result.Err = err
	if err == nil && !o.Commit && o.Result.Tag.String() == "" {
		o.Result.Tag = pgconn.NewCommandTag(TagResolved)
	}
	s.applyDecision(ctx, o, f, d)

	conn.CountOutcome(d.Outcome())
	if o.Result.CommitSent {
		s.contention.Release()
		switch d.Outcome() { // a transaction without effect is lost like any other
		case outcome.Committed:
			s.tx.commitSent(nil)
		case outcome.CommitSent:
			s.tx.commitSent(err)
		}
	}
	s.tx.fail(err, txGone)
	s.last.record(o, conn.Node, s.contention.Waited(), result.Ended, err)
	s.last.attach(err, &s.route.choice)
}

// nodeVerdict returns the part of a decision that concerns the topology.
func nodeVerdict(d decision.Decision) sqlstate.Verdict {
	return sqlstate.Verdict{Kind: d.Kind, Node: d.Node}
}

// markDirty remembers what the statement may have left behind in the server
// session, also when it failed: a SET inside a text of several commands stays.
func (s *Session) markDirty(o *operation) {
	p := o.Conn
	dirt := o.Info.Dirt
	s.dirty = s.dirty || o.Info.Dirties(s.cluster.settings.ResetsStrictly())
	p.Prepared = p.Prepared || dirt&stmtclass.DirtPrepare != 0
	p.Loaded = p.Loaded || dirt&stmtclass.DirtLoad != 0
	if dirt&stmtclass.DirtDiscard != 0 {
		// DISCARD ALL and DEALLOCATE ALL drop our statements too. Forgetting
		// them all is cheap; running into 26000 inside a transaction isn't.
		p.Stmts.Forget()
	}
}

// endAttachedCommit records the result of a COMMIT that was sent with a successful statement.
func (s *Session) endAttachedCommit(ctx context.Context, o *operation) {
	defer s.contention.Release() // the transaction is over in any case
	if o.Result.Committed {
		s.contention.RecordCommit(o.Conn.Node)
		err := s.checkReplicated(ctx, o)
		s.tx.commitSent(err)
		o.Conn.CountOutcome(outcome.Outcome(OutcomeOf(err)))
		s.last.attach(err, &s.route.choice)
		return
	}
	commit := o.commitPart() // the statement's own rows have been read
	f := s.newFailure(ctx, commit, o.Result.CommitErr)
	d := s.decide(ctx, commit, f)
	err := commit.errorFor(f, d)
	s.applyDecision(ctx, commit, f, d)
	s.tx.commitSent(err)
	o.Conn.CountOutcome(outcome.Outcome(OutcomeOf(err)))
	now := s.cluster.clock.Nanos()
	s.last.record(commit, o.Conn.Node, s.contention.Waited(), now, err)
	s.last.attach(err, &s.route.choice)
	o.Conn.CountFailure(&topology.Result{Started: o.Result.Started, Ended: now, Failed: true, Verdict: nodeVerdict(d)})
}
