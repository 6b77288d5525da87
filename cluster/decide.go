package cluster

import (
	"context"

	"github.com/anywriter/anywriter/cluster/internal/catalog"
	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/wire/syncrep"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// This file connects a session to package decision. It collects the facts of a failed attempt,
// makes the lookups that Decide asks for, and records the result. It decides nothing itself.

// newFailure collects the facts of an attempt that has ended in err. It must be called before
// the session changes because of the error.
func (s *Session) newFailure(ctx context.Context, o *operation, err error) *failure {
	node := o.Conn.Node
	f := &failure{cause: err, code: pgerr.Code(err), node: node}
	f.facts = decision.Facts{Profile: node.Profile(), Request: o.RequestFacts(), Response: o.ResponseFacts(err)}
	request, response, session := &f.facts.Request, &f.facts.Response, &f.facts.Session
	standby := node.Role().Reason == role.ReasonRecovery

	if s.tx.onlyReads(o) {
		request.Kind = decision.Read
		f.calls = s.tx.builtinCalls(o)
		if f.calls != 0 && !standby {
			request.Kind = decision.ReadWithCalls
		}
	}
	if s.tx.committedBefore(o) {
		request.Scope = decision.AfterPartialCommit
	}
	if o.Result.Fenced {
		f.facts.Lookups.Fence = decision.FenceNotAsked
	}
	response.ContextDone = ctx.Err() != nil
	if response.Failure == decision.EarlierError {
		response.CauseKind, response.CauseRetry = adviceOf(s.tx.err)
	}

	*session = decision.Session{
		Idempotent: hintsOf(ctx).idempotent, Cached: o.Result.Cached, InputConsumed: o.InputConsumed(),
		TakesSessionLock: o.Info.Dirt&stmtclass.DirtAdvisory != 0,
		ChoseReadOnly:    s.mayBeReadOnlyByChoice(o),
	}
	switch {
	case s.bound, s.tx.started() && !o.Tx.Open():
		session.Use = decision.Bound
	case s.used:
		session.Use = decision.UsedForReads
	}
	f.bound = s.bound && !node.TakesWrites()
	switch {
	case standby:
		session.Node = decision.Standby
		session.CanRedirect = !s.dirty && !s.route.pinned(ctx) && s.cluster.topology.Writable()
	case node.Worker() && !s.route.nodeNamed():
		session.Node = decision.Worker
		session.CanRedirect = !s.dirty && !s.route.needsWriter
	}
	return f
}

// mayBeReadOnlyByChoice reports whether the program may have made the attempt's transaction
// read-only: by its options, by a statement of the session, or by the connection's settings.
func (s *Session) mayBeReadOnlyByChoice(o *operation) bool {
	byOptions := s.tx.active() && (s.tx.readOnly() || s.accessModeSet)
	byStatement := s.bound || s.dirty || o.Info.ControlsTx
	return byOptions || byStatement || s.cluster.config.readsOnly() || o.Conn.Node.Role().ClientReadOnly
}

// decide returns the decision about a failure, after the lookups that it needs.
func (s *Session) decide(ctx context.Context, o *operation, f *failure) decision.Decision {
	c, lookups := s.cluster, &f.facts.Lookups
	for {
		switch d := decision.Decide(&f.facts); d.Reason {
		case decision.NeedsOverloads:
			lookups.Overloads = lookUpOverloads(c.overloads, o, f)
		case decision.NeedsRemoteTables:
			lookups.RemoteTables = catalog.LookUpRemoteTables(c.topology, f.node, o.Conn.PG, o.Conn.BehindPooler())
			if s.lease.Held() && s.conn.PG.IsClosed() {
				s.loseLease(nil)
				f.facts.Response.Conn = decision.ConnClosed // the session's state is gone with it
			}
		case decision.NeedsFence:
			o.resolved = true
			answer := c.fence.resolve(outerContext(ctx), o, f.facts)
			lookups.Fence, lookups.RemoteTables, f.fenceErr = answer.Fence, answer.RemoteTables, answer.Err
		default:
			return d
		}
	}
}

func lookUpOverloads(overloads *catalog.Overloads, o *operation, f *failure) decision.Answer {
	switch {
	case !f.facts.Response.ContextDone || o.Tx.Open():
		return overloads.LookUp(f.calls, f.node, o.Result.Started)
	case o.WantsRows && f.facts.Session.Use != decision.Unused:
		return overloads.Last(f.calls) // database/sql may be waiting to close the rows
	default:
		return overloads.LookUpQuickly(f.calls, f.node)
	}
}

// applyDecision records what a decision says about the statement and the transaction.
func (s *Session) applyDecision(ctx context.Context, o *operation, f *failure, d decision.Decision) {
	if d.DropStatement {
		o.Conn.Stmts.Drop(o.SQL)
		s.cluster.checked.Drop(o.SQL)
	}
	refusal := f.facts.Response.Error
	if o.Result.Named && f.code == sqlstate.InvalidSQLStatementName && refusal != nil && refusal.Where == "" {
		o.Conn.Preparer.Missing() // the next attempt sends it without a name
	}
	o.omitFenceRow = o.omitFenceRow || d.OmitFenceRow
	if d.NeedsCoordinator {
		s.cluster.refusedByWorker.Add(o.SQL)
	}
	if d.Repeat == decision.RepeatAfterLookup {
		o.unchecked = f
	}
	partial := d.Reason == decision.PartlyCommitted || o.CommitsEarly && !d.Outcome().SafeToRepeat()
	if partial && f.facts.Request.Scope != decision.Autocommit {
		s.notePartialCommit()
	}
	if d.Kind == sqlstate.Conflict && refusal != nil && d.Outcome().SafeToRepeat() && s.lease.Held() && f.node.TakesWrites() {
		s.contention.RecordConflict(ctx, f.node, refusal)
	}
}

// checkReplicated returns an error if the server has committed work without waiting for its
// standbys, as it does after a cancel request: it reports success, with a warning. If the
// commit is fenced, the fence waits for the standbys.
func (s *Session) checkReplicated(ctx context.Context, o *operation) error {
	conn := o.Conn
	if len(conn.PG.CustomData()) == 1 {
		return nil // the topology's is the only value there: no warning has come
	}
	warning := syncrep.Take(conn.PG)
	if warning == nil || warning.At.Before(s.cluster.clock.Time(o.Result.Started)) {
		return nil // the warning is older than this statement
	}
	commit := o.commitPart() // the statement's own rows have been read
	commit.attempts, commit.earlier = o.attempts, o.earlier
	f := s.newFailure(ctx, commit, withReason(commitfence.ErrUnreplicated, ctx.Err()))
	f.code, f.facts.Request.Kind = warning.Code, decision.Write
	d := s.decide(ctx, commit, f)
	o.resolved = commit.resolved
	return commit.errorFor(f, d)
}

// outerContext returns the context that limits the search for an outcome. AttemptTimeout limits
// only the work, so inside Retry that is the context of Retry's caller, if it has a deadline.
func outerContext(ctx context.Context) context.Context {
	if l := loopOf(ctx); l != nil {
		if _, bounded := l.caller.Deadline(); bounded {
			return l.caller
		}
	}
	return ctx
}
