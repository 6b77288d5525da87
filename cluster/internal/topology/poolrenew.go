package topology

import (
	"context"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
)

// renew takes a connection that is too old for a checkout of h. It returns the connection to use, or nil
// if the caller has to get another one.
//
// Until a handle has expired, the connection may only lack a proof of its age, and pgx would go on
// using its own. So it stays in use if it can't be replaced in time.
func (p *connPool) renew(ctx context.Context, h *Handle, old *pool.Conn[*Conn], sawExpiry bool) *pool.Conn[*Conn] {
	clock := &p.node.topology.clock
	mayKeep := !sawExpiry && !p.node.state().Diverted.Found() // an address that has moved gives no connection until they are gone
	verdict := p.limiter.NextDial(logins.Request{Caller: logins.Renewal, MaxWait: p.waitLimit(ctx, poolWait)})
	loginIsLate := p.limiter.OldestDial() > verdict.Wait || p.node.logins().UsualDuration() > p.timeLeft(ctx)
	if mayKeep && (!verdict.Allowed() || loginIsLate) {
		return old
	}
	retired := p.Retire(old, mayKeep)
	if retired {
		return nil
	}
	waiting, cancel := context.WithTimeout(dials.IgnoreBlock(ctx), verdict.Wait)
	defer cancel()
	replacement, err := p.Acquire(waiting, clock.Nanos(), false)
	switch {
	case err == nil:
		p.Retire(old, false)
		if tooOld, sawExpiry := p.node.topology.handleTracker.tooOld(h, replacement.Value, clock.Nanos()); tooOld { // it was the prober's
			return p.renew(ctx, h, replacement, sawExpiry)
		}
		return replacement
	case ctx.Err() != nil || p.node.state().Diverted.Found():
		p.Release(old, old.Value.answeredAt)
		return nil
	default:
		p.limiter.Record(logins.LoginTimed{Failed: true})
		return old
	}
}
