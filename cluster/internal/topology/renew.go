package topology

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
)

const (
	// slowLogin is how long a login may take before connections count as hard to replace. One with
	// TLS and a password between two continents takes less.
	slowLogin = 2 * time.Second
	// loginTroubleWindow is how long they count as that. Nothing may need another login, which would
	// show that logins work again.
	loginTroubleWindow = time.Minute
)

// renewalState says whether a node's connections can be replaced. Times are by the topology's clock.
type renewalState struct {
	// troubleAt is when a login last failed or was slow, or 0 if one has succeeded in time since.
	troubleAt atomic.Int64
	// loginTime is the duration of the last login that succeeded in time.
	loginTime atomic.Int64
	// emptiedAt is when the pool last retired its only connection, or 0.
	emptiedAt atomic.Int64
}

func (s *renewalState) recordLogin(took time.Duration, err error, now int64) {
	if err != nil || took > slowLogin {
		s.troubleAt.Store(now)
		return
	}
	s.troubleAt.Store(0)
	s.loginTime.Store(int64(took))
}

func (s *renewalState) inTrouble(now int64) bool {
	at := s.troubleAt.Load()
	return at != 0 && now-at < int64(loginTroubleWindow)
}

// expectedLoginTime returns how long the next login may take without being late.
func (s *renewalState) expectedLoginTime() time.Duration {
	return 2 * time.Duration(s.loginTime.Load())
}

// renew takes a connection that is too old for a checkout. It returns the connection to use, or nil
// if the caller has to get another one.
//
// Until a handle has expired, the connection may only lack a proof of its age, and pgx would go on
// using its own. So it stays in use if it can't be replaced.
func (p *connPool) renew(ctx context.Context, old *pool.Conn[*Conn], sawExpiry bool) *pool.Conn[*Conn] {
	clock, s := &p.node.topology.clock, &p.renewal
	mayKeep := !sawExpiry && !p.node.state().Diverted.Found() // an address that has moved gives no connection until they are gone
	if mayKeep && (s.inTrouble(clock.Nanos()) || p.limiter.StallErr(clock.Nanos()) != nil) {
		return old
	}
	retired := p.Retire(old, mayKeep)
	if retired {
		if p.openConns() == 0 {
			s.emptiedAt.Store(clock.Nanos())
		}
		return nil
	}
	waiting, cancel := context.WithTimeout(dials.IgnoreBlock(ctx), max(poolWait, s.expectedLoginTime()))
	defer cancel()
	replacement, err := p.Acquire(waiting, clock.Nanos(), false)
	switch {
	case err == nil:
		p.Retire(old, false)
		return replacement
	case ctx.Err() != nil || p.node.state().Diverted.Found():
		p.Release(old, old.Value.answeredAt)
		return nil
	default:
		s.troubleAt.Store(clock.Nanos())
		return old
	}
}
