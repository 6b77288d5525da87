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

// OutcomeOf tells from an error whether the failed statement or transaction took effect. It returns
// [Committed] for nil.
//
// It returns [Unknown] for an error that doesn't come from this driver. It also does so for the
// bare *pgconn.PgError that the driver returns with errors=pgx or errors=unwrapped.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Committed // returning early avoids allocating the variables below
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

// IsRetryable reports whether it is safe, and may help, to run the whole transaction or the
// autocommit statement again. That is so if both of these hold:
//   - The outcome is [NotSent] or [DefinitelyAborted].
//   - The cause was a conflict or a problem of the node, and not the statement itself or the
//     caller's context.
//
// IsRetryable returns false if the driver has stopped retrying with [StopConnectionLost].
//
// It also returns true for a bare *pgconn.PgError with the code 40001 or 40P01, which the driver
// returns with errors=unwrapped. If such an error comes from pgx itself and not from this driver,
// only the caller can know whether a part of the work was committed.
func IsRetryable(err error) bool { return allowsRetry(err) || isBareConflict(err) }

// allowsRetry is IsRetryable without its rule for a bare *pgconn.PgError. It accepts only errors
// whose outcome the driver knows.
func allowsRetry(err error) bool {
	var unknown *OutcomeUnknownError
	var op *OpError
	var none *NoNodeError
	var gaveUp *RetryError
	over := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	if errors.As(err, &none) {
		over = none.Cause != nil // a node's own timeout is wrapped too, but isn't the caller's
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

// decisiveError returns the error from which to decide about a retry. For a ClosureError that is
// the transaction's first error, and otherwise err itself.
func decisiveError(err error) error {
	if hidden, ok := err.(*ClosureError); ok {
		return hidden.First
	}
	return err
}

// errorFacts converts an error into the facts that package decision needs. err may be nil.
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

// decisionOf returns the decision that is stored in an OpError or OutcomeUnknownError in err's
// chain, or the zero value if there is none.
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
