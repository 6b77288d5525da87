package decision

import (
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// ErrorFacts describes an error that the driver or a program's function has returned. The zero
// value is no error.
type ErrorFacts struct {
	// Failed is set if there is an error.
	Failed bool
	// Decision is the decision that the error carries, or zero.
	Decision Decision
	// Outcome is what OutcomeOf reports, and Retryable what IsRetryable reports.
	Outcome   outcome.Outcome
	Retryable bool
	// Timeout is set if a deadline has passed, or the server has cancelled the statement.
	Timeout  bool
	Obstacle Obstacle
}

// Obstacle is what has kept work from reaching a server.
type Obstacle uint8

const (
	// NoObstacle is the zero value.
	NoObstacle Obstacle = iota
	// NoNode means that no node was found within acquire_timeout.
	NoNode
	// BudgetEmpty means that the retry budget has refused the attempt after a conflict.
	BudgetEmpty
	// TurnTimeout means that the turn of contended work hasn't come in time.
	TurnTimeout
	// IdleConnDead means that the session's idle connection didn't answer.
	IdleConnDead
)

// advice returns the kind of the error, and where another attempt may succeed.
func (e *ErrorFacts) advice() (sqlstate.Kind, sqlstate.Retry) {
	switch d := e.Decision; {
	case e.Obstacle == NoNode, e.Obstacle == TurnTimeout:
		return d.Kind, sqlstate.RetryAnyNode
	case e.Obstacle == BudgetEmpty && d.Reason == NoReason:
		return sqlstate.Conflict, sqlstate.RetryAnyNode
	case e.Obstacle == IdleConnDead:
		return d.Kind, sqlstate.RetryOtherNode
	default:
		return d.Kind, d.Retry
	}
}

// hides reports whether e, the error of a closure, has replaced an error of the transaction that
// allows another attempt by one that doesn't. An error of work outside the transaction that may
// have been committed is never overruled.
func (e *ErrorFacts) hides(first *ErrorFacts) bool {
	if e.Retryable || e.Outcome == outcome.CommitSent || e.Outcome == outcome.Committed {
		return false
	}
	// 25P02 has the first error in its chain, but isn't retryable itself.
	return first.Retryable || first.Timeout && !e.Timeout
}

// RunFacts describes a failed call of the function of Retry or RunTx.
type RunFacts struct {
	Err ErrorFacts
	// TimedOut is set if AttemptTimeout has expired while the caller's context was live.
	TimedOut bool
	// SessionLost is set if all attempts are bound to one session, which has lost its connection.
	SessionLost bool
	// Irreversible is set if the function may have read a stream, or written by dblink_exec. No rollback undoes that.
	Irreversible bool
	// Limited is set if the caller has limited the attempts or their time.
	Limited bool
	// Elapsed is set if MaxElapsed has passed.
	Elapsed bool
}

// Rerun says whether the function is called again.
type Rerun uint8

const (
	// RerunNever means that the error doesn't allow another attempt.
	RerunNever Rerun = iota
	// RerunForbidden means that another attempt might silently store a part of its input, or a write twice.
	RerunForbidden
	// RerunNeedsSession means that only the loss of the session forbids another attempt.
	RerunNeedsSession
	// RerunAfterBackoff means that another attempt may follow, within the limits.
	RerunAfterBackoff
	// RerunUncounted means that the attempt begins again at once, because only the driver has ended it.
	RerunUncounted
)

// DecideRerun returns whether the function is called again.
func DecideRerun(f *RunFacts) Rerun {
	e := &f.Err
	ownTimeout := f.TimedOut && e.Timeout && e.Outcome.SafeToRepeat()
	switch {
	case !e.Retryable && !ownTimeout:
		return RerunNever
	case e.Obstacle == NoNode && !f.TimedOut && !f.Limited:
		return RerunNever // as for any other operation; thirty attempts would take half a minute
	case f.Irreversible:
		return RerunForbidden
	case f.SessionLost:
		return RerunNeedsSession
	case (e.Obstacle == TurnTimeout || e.Decision.LiftGuard) && e.Retryable && !f.Elapsed:
		return RerunUncounted
	default:
		return RerunAfterBackoff
	}
}

// TxFacts describes an ended transaction of RunTx, and what its closure has returned.
type TxFacts struct {
	End TxEnd
	// EndedBy is the command by which a statement has ended the transaction.
	EndedBy stmtclass.Control
	// PartlyCommitted is set if the server has committed a part of the transaction by itself.
	PartlyCommitted bool
	// Closure is the closure's error, First the first error of a statement, and Commit that of COMMIT.
	Closure, First, Commit ErrorFacts
	// ContextDone is set if the attempt's context has ended.
	ContextDone bool
	// WrapsCommit and WrapsContext are set if the closure's error is, or wraps, that of COMMIT or
	// that of the context.
	WrapsCommit, WrapsContext bool
}

// TxEnd says how the session has ended a transaction.
type TxEnd uint8

const (
	// EndUnseen is an end that the session hasn't seen.
	EndUnseen TxEnd = iota
	// EndCommitted is a COMMIT that has succeeded.
	EndCommitted
	// EndCommitFailed is a COMMIT that has failed, or that an earlier error has prevented.
	EndCommitFailed
	// EndRolledBack is a rollback by RunTx, by the closure, or because the context has ended.
	EndRolledBack
)

// TxVerdict names the error that RunTx reports for a transaction.
type TxVerdict uint8

const (
	// TxUnseen leaves the errors of the closure and of its Commit or Rollback as they are.
	TxUnseen TxVerdict = iota
	// TxCommitted is no error.
	TxCommitted
	// TxPartlyCommitted is a failure after the server has committed a part by itself.
	TxPartlyCommitted
	// TxEndedByStatement is a transaction that one of its statements may have committed.
	TxEndedByStatement
	// TxFailedAfterCommit is a closure that has committed the transaction, and then failed.
	TxFailedAfterCommit
	// TxClosureFailed is the closure's error as it is.
	TxClosureFailed
	// TxCommitFailed is the error of COMMIT.
	TxCommitFailed
	// TxCommitErrorHidden is the closure's error with that of COMMIT, which decides about a retry.
	TxCommitErrorHidden
	// TxStatementFailed is the first error of a statement, which the closure has ignored.
	TxStatementFailed
	// TxStatementErrorHidden is the closure's error with the first, which decides about a retry.
	TxStatementErrorHidden
	// TxContextEnded is a rollback because the context has ended.
	TxContextEnded
	// TxRolledBack is a closure that has rolled back, and returned no error.
	TxRolledBack
)

// DecideTx returns what RunTx reports for a transaction.
func DecideTx(f *TxFacts) TxVerdict {
	succeeded := f.End == EndCommitted && !f.Closure.Failed
	switch {
	case f.PartlyCommitted && succeeded:
		return TxCommitted
	case f.PartlyCommitted:
		return TxPartlyCommitted
	case f.EndedBy == stmtclass.ControlRollback:
		return afterRollback(f)
	case f.EndedBy != stmtclass.ControlNone:
		return TxEndedByStatement
	case succeeded:
		return TxCommitted
	case f.End == EndCommitted:
		return TxFailedAfterCommit
	case f.End == EndCommitFailed:
		return afterFailedCommit(f)
	case f.End == EndRolledBack:
		return afterRollback(f)
	default:
		return TxUnseen
	}
}

// afterFailedCommit also covers a closure that has called Commit itself.
func afterFailedCommit(f *TxFacts) TxVerdict {
	switch {
	case !f.Closure.Failed:
		return TxCommitFailed
	case !f.WrapsCommit && (f.Commit.Outcome == outcome.CommitSent || f.Closure.hides(&f.Commit)):
		return TxCommitErrorHidden
	default:
		return TxClosureFailed
	}
}

func afterRollback(f *TxFacts) TxVerdict {
	closure := &f.Closure
	switch {
	case !closure.Failed && f.First.Failed:
		return TxStatementFailed
	case !closure.Failed && f.ContextDone:
		return TxContextEnded
	case !closure.Failed:
		return TxRolledBack
	case f.First.Outcome == outcome.CommitSent && closure.Outcome != outcome.CommitSent: // a COMMIT as text
		return TxStatementErrorHidden
	case closure.hides(&f.First):
		return TxStatementErrorHidden
	case closure.Outcome == outcome.Unknown && f.WrapsContext:
		return TxContextEnded
	default:
		return TxClosureFailed
	}
}
