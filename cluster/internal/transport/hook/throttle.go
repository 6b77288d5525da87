package hook

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// codeLoginRateExceeded is the SQLSTATE of a server that limits the rate of logins.
const codeLoginRateExceeded = sqlstate.ConfigurationLimitExceeded

// throttleDelay is the wait after such a refusal, plus up to as much jitter. Aurora DSQL
// allows 100 logins a second, so half a second covers all concurrent dials of a pool.
const throttleDelay = 250 * time.Millisecond

// Limiter keeps the logins.State of a node. A dials.Limiter is one.
type Limiter interface {
	Record(logins.Event)
	NextDial(logins.Request) logins.Verdict
}

// rateLimited returns the event for a refusal with codeLoginRateExceeded.
func rateLimited(err error) logins.RateLimited {
	return logins.RateLimited{Err: err, Pause: throttleDelay + rand.N(throttleDelay)}
}

// awaitTurn waits until a verdict allows a login. If ctx ends first, it returns the server's refusal.
func awaitTurn(ctx context.Context, v logins.Verdict) error {
	if v.Allowed() {
		return nil
	}
	select {
	case <-time.After(v.RetryAfter):
		return nil
	case <-ctx.Done():
		return v.Err
	}
}
