package topology

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
)

// nodePingTimeout is how long one node may take to answer a Ping before the next one is asked. A
// second is longer than any healthy answer, and than the monitor needs to find a frozen node.
const nodePingTimeout = time.Second

// Ping returns nil as soon as a node that suits the request says that it can take writes. Its
// limits are described at cluster.Cluster.Ping; its errors are those of Acquire.
func (t *Topology) Ping(ctx context.Context, r Request) error {
	calls := t.Calls()
	if !calls.Begin() {
		return ErrClosed
	}
	defer calls.End()
	r.Work = pingWork{}
	began, limited := t.clock.Nanos(), t.settings.AcquireLimited()
	deadline, acquireCtx := time.Now().Add(t.settings.AcquireTimeout), ctx
	if limited {
		var cancel context.CancelFunc
		acquireCtx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	var causes []error // of the last round
	for ctx.Err() == nil && time.Now().Before(deadline) {
		members := max(len(t.Members()), 1) // discovery may not have found any yet
		r.Avoid = balancer.Set{}
		pause := retryInterval
		for left := members; left > 0 && time.Now().Before(deadline); left-- {
			waitBegan := time.Now()
			l, err := t.acquire(acquireCtx, &r, nil)
			if unavailable := (*UnavailableError)(nil); errors.As(err, &unavailable) {
				unavailable.Waited, unavailable.Cause = t.clock.Since(began), ctx.Err()
				unavailable.Causes = append(causes, unavailable.Causes...)
			}
			if err != nil {
				return err
			}
			if !limited {
				deadline = deadline.Add(time.Since(waitBegan)) // acquire has its own limits
			}
			timeout := min(time.Until(deadline)/time.Duration(left), nodePingTimeout)
			if !limited && (members == 1 || l.Node.state().Health.Reason == health.ReasonBusy) {
				timeout = math.MaxInt64 // the monitor closes the connection if the node freezes
			}
			old := t.clock.At(l.Conn.connectedAt) < began
			broken, err := l.ping(ctx, timeout)
			if err == nil {
				return nil
			}
			if old && broken { // a new connection may work, and the old ones run out
				pause = 0
			}
			causes, r.Avoid = append(causes[max(0, len(causes)-members+1):], err), r.Avoid.With(l.Node.index)
		}
		select {
		case <-time.After(min(pause, time.Until(deadline))):
		case <-ctx.Done():
		}
	}
	return t.unavailable(t.clock.Since(began), ctx.Err(), causes)
}

// ping asks the server whether it can take writes, and releases the lease. The result doesn't
// count for the node's breaker.
func (l *Lease) ping(ctx context.Context, timeout time.Duration) (broken bool, err error) {
	defer l.Release(false)
	n, c := l.Node, &serverConn{pg: l.Conn.PG}
	n.topology.events.Picked(n.addr)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	claim, err := n.queryRoleOrGuess(ctx, c, false)
	if errors.Is(err, errOtherServer) {
		claim, err = n.queryRoleOrGuess(ctx, c, false)
	}
	if err == nil && claim.Reason == role.ReasonDefault {
		n.apply(nodestate.SessionReadOnly{})
	}
	if err == nil && claim.Role != role.Writer && (claim.Reason != role.ReasonDefault || !n.state().Overridable) {
		err = fmt.Errorf("takes no writes: %v", claim.Reason)
	}
	if c.pg.IsClosed() {
		n.recordConnFailure()
	}
	return c.pg.IsClosed(), err
}
