package lock

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// WithTimeout limits a wait for a lock as lock_timeout does: the cause of the context is 55P03.
// A timeout of 0 is none.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, timeout, sqlerr.New("55P03", "canceling statement due to lock timeout"))
}
