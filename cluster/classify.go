package cluster

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// This file classifies errors: it tells what an error says about the work, and whether the work may be retried.

// OutcomeOf returns what an error says about the statement or transaction that
// it came from: Committed for nil, Unknown for an error that isn't ours. That includes
// an error that the key errors has left unwrapped.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Committed // the variables below are on the heap
	}
	var unknown *OutcomeUnknownError
	var op *OpError
	switch {
	case errors.As(err, &unknown):
		return CommitSent
	case errors.As(err, &op):
		return op.Outcome
	case errors.Is(err, ErrNoNode), errors.Is(err, ErrClosed), errors.Is(err, ErrSessionLost):
		return NotSent
	default:
		return Unknown
	}
}

// IsRetryable reports whether running the whole transaction (or the autocommit
// statement) again is safe and may help: the outcome is NotSent or
// DefinitelyAborted, and the reason was a conflict or a node rather than the
// statement itself or the caller's context. It is false after [StopConnectionLost].
//
// It also accepts a bare *pgconn.PgError with the code 40001 or 40P01, as errors=unwrapped returns
// it. If such an error comes from pgx itself, only the caller knows whether a part was committed.
func IsRetryable(err error) bool { return allowsRetry(err) || isBareConflict(err) }

// allowsRetry is IsRetryable for the errors whose outcome the driver knows.
func allowsRetry(err error) bool {
	var unknown *OutcomeUnknownError
	var op *OpError
	var none *NoNodeError
	var gaveUp *RetryError
	over := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	if errors.As(err, &none) {
		over = none.Cause != nil // the nodes' own time may have been over
	}
	switch {
	case err == nil, errors.As(err, &unknown), errors.As(err, &gaveUp) && gaveUp.Stop == StopContext, lostTooOften(err):
		return false
	case errors.As(err, &op):
		return !over && op.Outcome.SafeToRepeat() && op.decision.Repeat != decision.RepeatNothing
	case none != nil:
		return !over
	default:
		return !over && errors.Is(err, ErrSessionLost)
	}
}

// decisiveError returns the error that decides about another attempt.
func decisiveError(err error) error {
	if hidden, ok := err.(*ClosureError); ok {
		return hidden.First
	}
	return err
}

// errorFacts describes an error, which may be nil, to package decision.
func errorFacts(err error) decision.ErrorFacts {
	if err == nil {
		return decision.ErrorFacts{}
	}
	f := decision.ErrorFacts{Failed: true, Decision: decisionOf(err), Outcome: outcome.Outcome(OutcomeOf(err)), Retryable: allowsRetry(err)}
	f.Timeout = errors.Is(err, context.DeadlineExceeded) || f.Decision.Kind == sqlstate.Canceled
	var none *NoNodeError
	switch {
	case errors.As(err, &none) && none.Cause == nil:
		f.Obstacle = decision.NoNode
	case errors.As(err, new(*contention.BudgetError)):
		f.Obstacle = decision.BudgetEmpty
	case errors.Is(err, contention.ErrWaitTimeout):
		f.Obstacle = decision.TurnTimeout
	case errors.Is(err, errIdleConnDead):
		f.Obstacle = decision.IdleConnDead
	}
	return f
}

// decisionOf returns the decision that an error carries, or the zero value.
func decisionOf(err error) decision.Decision {
	var op *OpError
	var unknown *OutcomeUnknownError
	switch {
	case errors.As(err, &unknown):
		return unknown.decision
	case errors.As(err, &op):
		return op.decision
	default:
		return decision.Decision{}
	}
}
