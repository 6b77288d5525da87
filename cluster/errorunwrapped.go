package cluster

import (
	"context"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// unwrappedError returns the server's error that the caller gets with errors=unwrapped if the work
// turns out to have had no effect, or nil. RunTx and Retry need the decision in an OpError.
func (s *Session) unwrappedError(ctx context.Context, cause error) error {
	if s.cluster.settings.Errors != dsn.ErrorsUnwrapped || s.tx.retried || effectsOf(ctx) != nil {
		return nil
	}
	return pgerr.Verbatim(cause)
}

// isBareConflict reports whether err is a server's conflict without an outcome of the driver's.
func isBareConflict(err error) bool {
	if OutcomeOf(err) != Unknown {
		return false
	}
	code := pgerr.Code(err)
	return code == sqlstate.SerializationFailure || code == sqlstate.DeadlockDetected
}
