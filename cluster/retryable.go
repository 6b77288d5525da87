package cluster

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// IsRetryable reports whether running the whole transaction (or the autocommit
// statement) again is safe and may help: the outcome is NotSent or
// DefinitelyAborted, and the reason was a conflict or a node rather than the
// statement itself or the caller's context. It is false after [StopConnectionLost].
func IsRetryable(err error) bool {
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

// isTimeout reports whether work ended because its context's deadline passed.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || decisionOf(err).Kind == sqlstate.Canceled
}

// addOutcome wraps the bare error of an ended context as DefinitelyAborted if the attempt has
// begun transactions and requested no commit.
func (l *retryLoop) addOutcome(ctx context.Context, err error) error {
	over := ctx.Err()
	if err == nil || over == nil || !errors.Is(err, over) || OutcomeOf(err) != Unknown ||
		l.begun.Load() == 0 || l.commits.Load() > 0 {
		return err
	}
	return endedError(decision.InTx, nil, OpError{Err: err})
}

// decisiveError returns the error that decides about another attempt.
func decisiveError(err error) error {
	if hidden, ok := err.(*ClosureError); ok {
		return hidden.First
	}
	return err
}

// mayRepeat reports whether work that ended in an error can and should be done
// again.
func mayRepeat(err error, timedOut bool) bool {
	return IsRetryable(err) || timedOut && isTimeout(err) && OutcomeOf(err).SafeToRepeat()
}

// cancelledBy returns the standby that has ended work for a conflict with recovery, or nil.
// The server ends either the statement or the session.
func (c *Cluster) cancelledBy(err error) *topology.Node {
	var op *OpError
	if c == nil || !errors.As(err, &op) || !op.decision.RecoveryConflict {
		return nil
	}
	return c.topology.NodeByAddr(op.Node)
}

// lostTooOften reports whether a statement or a Retry has ended at maxLostRuns.
func lostTooOften(err error) bool {
	var gaveUp *RetryError
	return errors.Is(err, errLostRuns) || errors.As(err, &gaveUp) && gaveUp.Stop == StopConnectionLost
}

// recordLostRuns counts the lost runs that the error of an attempt reports. err may be nil.
func (l *retryLoop) recordLostRuns(err error) {
	if err != nil {
		l.lostRuns.record(lostRunsIn(decisiveError(err)))
	}
}

// lostRunsIn returns the number of lost runs that an error reports.
func lostRunsIn(err error) int {
	var op *OpError
	var none *NoNodeError
	switch {
	case errors.As(err, &op) && op.Outcome == NotSent:
		return op.lostRuns
	case op != nil: // the error of a transaction wraps that of its statement
		return max(op.lostRuns, lostRunsIn(op.Err))
	case errors.As(err, &none):
		return none.lostRuns
	case errors.Is(err, errIdleConnDead):
		return 1
	default:
		return 0
	}
}

// lostRunCount returns the loop's count, or nil if l is nil.
func (l *retryLoop) lostRunCount() *lostRuns {
	if l == nil {
		return nil
	}
	return &l.lostRuns
}
