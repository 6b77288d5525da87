package cluster

import (
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
)

// This file converts the errors of the internal packages to the errors that the application gets.

// publicError converts an error of an internal package to the type that applications see.
func publicError(err error) error {
	switch e := err.(type) {
	case *keyqueue.Error:
		return (*KeyQueueError)(e)
	case *hook.Error:
		return e.Err
	case *topology.MismatchError:
		return e.Err
	case *topology.RefusedError:
		return &OpError{Node: e.Node, SQLState: pgerr.Code(e.Err), Outcome: NotSent, Attempts: 1, Err: publicError(e.Err), suffix: e.Suffix}
	case *topology.UnavailableError:
		none := &NoNodeError{
			Waited: e.Waited, Cause: e.Cause, Writes: e.Writes, Queue: e.Queue, Expected: e.Expected,
			denied: e.Denied, limit: e.Limit,
		}
		for _, cause := range e.Causes {
			none.causes = append(none.causes, publicError(cause))
		}
		for _, n := range e.Nodes {
			none.Nodes = append(none.Nodes, NodeReason(n))
		}
		return none
	default:
		return err
	}
}

// turnError converts the error of a wait in a contention queue, such as a key's, into a public
// error. It returns nil for nil.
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

// asNotSent wraps an error that occurred before anything was sent in an OpError with the outcome
// NotSent. It returns an error that already has an outcome unchanged.
func asNotSent(node string, err error) error {
	if OutcomeOf(err) != Unknown {
		return err
	}
	return &OpError{Node: node, Outcome: NotSent, Attempts: 1, Err: err}
}

// callerError converts a session's error, which may be nil, to the error that the application gets
// through database/sql or pgx's interfaces. With errors=pgx or errors=unwrapped, that may be the
// server's bare error. Call it last, because a bare error no longer has an outcome.
//
// With errors=pgx, an error stays wrapped after a retry, if the rollback isn't certain, if another attempt
// may help, or if the function of Retry has committed a write. With errors=unwrapped, a conflict comes bare
// inside Retry if the call doesn't use the function's context. ExplainError finds nothing in a bare error.
func callerError(err error) error {
	switch e, ok := err.(*OpError); {
	case !ok:
	case e.unwrapped != nil && e.Outcome.SafeToRepeat():
		return e.unwrapped
	case e.pgxErrors && e.isOrdinary():
		return pgerr.Verbatim(e.Err)
	}
	return err
}

// withReason returns an error that wraps both sentinel and reason, or only sentinel if reason is
// nil.
func withReason(sentinel, reason error) error {
	if reason == nil {
		return sentinel
	}
	return fmt.Errorf("%w: %w", sentinel, reason)
}
