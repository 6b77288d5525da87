package contention

import (
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/contention/hotrow"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
)

// RetryImmediately is the MinWait that asks for the next attempt without any backoff.
const RetryImmediately = keyqueue.RetryImmediately

// Conflict is a conflict of an attempt, with the pacing of the next attempt. It is immutable.
type Conflict struct {
	// Err is the server's error.
	Err *pgconn.PgError
	// MinWait is the minimum wait before the next attempt, or RetryImmediately.
	MinWait time.Duration
	// Free reports whether the next attempt is exempt from the retry budget. An attempt that
	// waits for a limiter adds no load.
	Free bool

	record *hotrow.Conflict
	// unconfirmed is set for a raised conflict that may not be contention. Its retries are
	// free because they are few, with or without a limiter.
	unconfirmed bool
	// bypass has the conflict's node if the next attempt should go to another.
	bypass balancer.Set
}

// ErrWaitTimeout ends an attempt that has waited for Work.MaxWait. The attempt has sent
// nothing, and the caller should start it again.
var ErrWaitTimeout = errors.New("the transaction is contended, and its turn hasn't come in half of AttemptTimeout")

// BudgetError reports that the retry budget has refused the attempt after a conflict. It has
// the text of that conflict.
type BudgetError struct{ *pgconn.PgError }

// Unwrap returns the conflict.
func (e *BudgetError) Unwrap() error { return e.PgError }
