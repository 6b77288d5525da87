package cluster

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology"
)

// beginLimit is the deadline of Begin's context. With pgx, Begin waits for a connection. Here Tx.Conn may be
// the call that does, and it has no context.
type beginLimit struct {
	deadline time.Time
	// timeout is the time that the deadline left to Begin.
	timeout time.Duration
}

func beginLimitOf(ctx context.Context) beginLimit {
	deadline, ok := ctx.Deadline()
	if !ok {
		return beginLimit{}
	}
	return beginLimit{deadline, time.Until(deadline)}
}

// context returns a context with the time that Begin had. It ignores a cancellation of Begin's context, and a
// deadline that has passed: programs often use a short context for Begin alone. It reports no deadline, because
// that would also prolong the wait beyond outage_wait, and the program can't cancel this wait.
func (l beginLimit) context() (context.Context, context.CancelFunc) {
	if !time.Now().Before(l.deadline) {
		return context.Background(), func() {}
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.timeout)
	return topology.HideDeadline(ctx), cancel
}
