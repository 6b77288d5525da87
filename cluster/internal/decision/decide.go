package decision

import (
	"cmp"

	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Decide returns what a failed attempt means.
func Decide(f *Facts) Decision {
	verdict := classify(f)
	reason := findReason(f, verdict)
	if reason == NeedsOverloads {
		// A guarded repetition shows whether the read writes. If the driver gives the statement
		// up without that answer, it calls Decide again with LastAttempt.
		if d := decideFrom(f, verdict, NothingToCommit); d.Repeat == RepeatStatement && d.NeedsGuard {
			return d
		}
	}
	return decideFrom(f, verdict, reason)
}

// decideFrom completes a decision whose outcome is known.
func decideFrom(f *Facts, verdict sqlstate.Verdict, reason Reason) Decision {
	advice := advise(f, verdict, reason)
	d := Decision{Reason: reason, Advice: advice, Repeat: findRepeat(f, verdict, reason, advice)}
	if d.Repeat == RepeatNothing {
		d.Retry = sqlstate.RetryNever
	}
	d.OnlyAfterShutdown = d.Repeat == RepeatStatement && mayBeTerminated(f)
	return d
}

// Decision is the result of Decide. The zero value has no outcome and allows no retry.
type Decision struct {
	// Reason is the proof of the outcome, or the doubt that leaves it unknown. If it is one of
	// the Needs reasons, the caller must set that fact in Facts.Lookups and call Decide again.
	// Kind and Node don't depend on any lookup.
	Reason Reason
	// Repeat says what may run again, and Advice.Retry says where.
	Repeat Repeat
	// OnlyAfterShutdown is set if the statement may be repeated only if its server has stopped or takes no more
	// writes. A shutdown sends the same error as pg_terminate_backend.
	OnlyAfterShutdown bool
	Advice
}

// Outcome returns what is known about the work's effect.
func (d Decision) Outcome() outcome.Outcome { return d.Reason.Outcome() }

// Advice is what an error says about the node and about another attempt.
type Advice struct {
	// Kind names the kind of error, for counters and events.
	Kind sqlstate.Kind
	// Node is what the attempt says about the node's health.
	Node sqlstate.NodeEffect
	// Retry is where another attempt may succeed. In a Decision it is RetryNever if and only if
	// nothing may be repeated.
	Retry sqlstate.Retry
	// NeedsGuard is set if the attempt may have committed a hidden write, so that its work must
	// run again only as a Repetition.
	NeedsGuard bool
	// LiftGuard is set if a guarded transaction has come to a statement that shows its write.
	// Its reads so far have hidden none, so it may begin again with its own access mode.
	LiftGuard bool
	// DropStatement is set if the statement's description may be outdated.
	DropStatement bool
	// OmitFenceRow is set if the next attempt must be sent without the fence's row.
	OmitFenceRow bool
	// RecoveryConflict is set if a standby has cancelled the work in order to replay its log.
	RecoveryConflict bool
	// NeedsCoordinator is set if a worker lacks an object that the statement uses.
	NeedsCoordinator bool
}

// Repeat says what may run again after a failed attempt.
type Repeat uint8

const (
	// RepeatNothing means that another attempt might apply a write twice, or would fail alike.
	RepeatNothing Repeat = iota
	// RepeatWork means that the caller may run its whole transaction again, as RunTx does, or
	// use a new session. The statement can't be repeated by itself.
	RepeatWork
	// RepeatStatement means that the driver may run the statement again.
	RepeatStatement
)

// classify looks the response up in the table of error codes.
func classify(f *Facts) sqlstate.Verdict {
	switch r := &f.Response; {
	case r.Failure == ServerError:
		v := sqlstate.Classify(errorFacts(f))
		if refusedByGuard(f) {
			v = sqlstate.Verdict{Effect: sqlstate.Undone} // it says nothing about the node
		}
		if v.Effect == sqlstate.Undone && f.Request.Kind != Read && mayFollowCommit(f) {
			v.Effect = sqlstate.Doubtful
		}
		return v
	case r.Failure == ConnectionLost && r.ContextDone:
		return sqlstate.Verdict{Kind: sqlstate.Connection} // the client has closed it, so the node isn't at fault
	case r.Failure == ConnectionLost:
		return sqlstate.Classify(sqlstate.Facts{})
	case r.Failure == EarlierError:
		kind, retry := r.Cause.advice()
		if f.Request.Progress == Unsent {
			return sqlstate.Verdict{Kind: kind, Retry: retry}
		}
		return sqlstate.Verdict{Kind: cmp.Or(kind, sqlstate.CommitRolledBack), Effect: sqlstate.Undone, Retry: retry}
	case r.Failure == Unreplicated:
		return sqlstate.Verdict{Kind: sqlstate.InDoubt, Effect: sqlstate.Doubtful}
	default:
		return sqlstate.Verdict{}
	}
}

// refusedByGuard reports whether the server has refused a write in a guarded attempt.
func refusedByGuard(f *Facts) bool {
	return f.Request.Guard != Unguarded && code(f) == sqlstate.ReadOnlySQLTransaction
}

// errorFacts describes a ServerError for the table.
func errorFacts(f *Facts) sqlstate.Facts {
	req, e, conn := &f.Request, f.Response.Error, f.Response.Conn
	facts := sqlstate.Facts{
		Code: e.Code, Severity: severity(e), Message: e.Message, Routine: e.Routine,
		Raised: e.File != "" && e.Routine != "", InFunction: isFromFunction(e),
		Dialect: (*sqlstate.Dialect)(&f.Profile.Dialect), InParts: f.Profile.CommitsInParts,
		InTx: req.Scope != Autocommit, FirstInTx: req.Scope == FirstInTx,
		Open: conn != ConnClosed, Block: conn == ConnInFailedTx,
		OwnCancel: f.Response.ContextDone, WarnedInDoubt: f.Response.WarnedInDoubt,
		Phase: sqlstate.PhaseStatement,
	}
	if req.atCommit() {
		facts.Phase = sqlstate.PhaseCommit
	} else if req.Scope == Autocommit && req.Progress != Unsent && req.mayWrite() {
		// An error with a position comes from the analysis of the text, and one with a context
		// from a function. By the simple protocol, that function may be a deferred trigger.
		facts.MayCommit = e.Position == 0 && (e.Where == "" || req.SimpleProtocol)
	}
	return facts
}

// mayFollowCommit reports whether the server may have sent its error after it had committed. No
// code proves a rollback then.
//
// PostgreSQL holds interrupts back during a commit, and reports a cancel request or a timeout at
// its next check, for example when it logs the statement's duration. By the simple protocol, and
// for COMMIT, the last command tag follows the commit. Otherwise the commit follows the tag.
//
// The outcome is also unknown if the error follows the warning 08007, or comes from a batch that has run
// CALL, DO, COMMIT or COMMIT PREPARED. So it is if a deferred trigger raises 40003, or a code of the classes
// 08, 58, HV or XX.
func mayFollowCommit(f *Facts) bool {
	req := &f.Request
	switch {
	case req.Commit == CommitLater, req.Progress == Unsent:
		return false
	case req.Progress == Completed && (req.SimpleProtocol || req.Commit == CommitOnly):
		return true
	case !isInterrupt(f.Response.Error), f.Response.Conn == ConnInFailedTx:
		return false
	default:
		return req.Progress >= MaybeCompleted || req.Commit == CommitOnly
	}
}

// atCommit reports whether only the commit was left when the attempt failed.
func (r *Request) atCommit() bool {
	return r.Commit == CommitOnly || r.Progress == Completed && r.Commit != CommitLater && r.mayWrite()
}

func (r *Request) mayWrite() bool { return !r.looksLikeRead() && r.Kind != SessionCommand }

func (r *Request) looksLikeRead() bool { return r.Kind == Read || r.Kind == ReadWithCalls }

// losesNothing reports whether the statement's transaction had done nothing before it.
func (r *Request) losesNothing() bool { return r.Scope == Autocommit || r.Scope == FirstInTx }
