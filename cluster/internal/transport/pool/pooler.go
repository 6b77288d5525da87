package pool

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/retire"
)

// A pooler in session mode assigns a server session to a connection from its first statement
// until it is closed. Other clients wait meanwhile, and the pooler doesn't report that. So
// the pool rotates its sessions: it closes one now and then to let other programs in.
//
// That happens every 2 s even if no client waits. Each time, one caller may wait for eight round trips, which
// costs some throughput if the pooler is far away.
const (
	// uncontendedRotation is the rotation interval while new connections get a session at
	// once. It detects waiting clients at the cost of one login, about a millisecond of the
	// pooler's time. database/sql with pgx pays as much with more than two idle connections.
	uncontendedRotation = 2 * time.Second
	// contendedSessionTime is how long a connection keeps its session, on average, while
	// other clients wait.
	contendedSessionTime = time.Second
	// contentionThreshold is the longest response time of a near pooler that has a free session.
	contentionThreshold = 50 * time.Millisecond
	// sessionRoundTrips is added for a distant one: the ping, and the checks of the server behind it.
	sessionRoundTrips = 8
)

// HasPoolerSession reports whether a ping of the connection has passed the pooler and reached a server. It
// stays true in transaction mode, where the connection keeps no session.
func (c *Conn[T]) HasPoolerSession() bool { return c.poolerSession }

// AwaitPoolerSession waits until a pooler has assigned a server session to an acquired
// connection. ping makes a round trip and reports whether it succeeded.
//
// If ctx ends first, AwaitPoolerSession returns its error, and the pool takes the connection
// back: it goes to the next waiter when ping succeeds. Otherwise the caller still owns it.
func (p *Pool[T]) AwaitPoolerSession(ctx context.Context, c *Conn[T], ping func(context.Context, T) bool) (bool, error) {
	result := make(chan bool) // unbuffered, so exactly one side gets the connection
	contendedAt := p.config.Now() + int64(contentionThreshold+sessionRoundTrips*p.config.RoundTrip())
	session := &pending{dueAt: math.MaxInt64} // another connection would wait for a session too

	p.wg.Go(func() { // ends with ping, which Close cancels
		ok := ping(p.ctx, c.Value)
		p.mu.Lock()
		c.poolerSession = ok
		p.endLocked(session)
		p.claimRotation(p.config.Now()) // the new connection replaces a rotation that is due
		p.mu.Unlock()
		select {
		case result <- ok:
		case <-ctx.Done():
			p.ReleaseOrDestroy(c, p.config.Now(), ok)
		}
	})
	select {
	case ok := <-result:
		now := p.config.Now()
		p.setRotation(now, now > contendedAt)
		return ok, nil
	case <-ctx.Done():
		p.abandon(session)
		if now := p.config.Now(); now > contendedAt {
			p.setRotation(now, true)
		}
		return false, ctx.Err()
	}
}

// setRotation sets the rotation interval. contended means that other clients wait.
func (p *Pool[T]) setRotation(now int64, contended bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	interval := int64(uncontendedRotation)
	if contended {
		p.lastContended.Store(now)
		sessions := int64(1)
		for _, c := range p.conns {
			if c.poolerSession {
				sessions++
			}
		}
		interval = int64(contendedSessionTime) / sessions
	}
	if p.rotateInterval.Load() != interval {
		p.rotateInterval.Store(interval)
		p.nextRotation.Store(now + interval)
	}
}

// PoolerContended reports whether a connection has recently waited for a pooler session. The evidence is a
// slow ping, so it is also true if the server was slow.
func (p *Pool[T]) PoolerContended(now int64) bool {
	last := p.lastContended.Load()
	return last != 0 && now-last < int64(retire.ContendedIdleTime)
}

// rotationDue reports whether it is time to close a pooler's session.
func (p *Pool[T]) rotationDue(now int64) bool {
	return p.rotateInterval.Load() > 0 && now >= p.nextRotation.Load()
}

// claimRotation reports, to one caller only, that a rotation is due, and schedules the next.
func (p *Pool[T]) claimRotation(now int64) bool {
	next, interval := p.nextRotation.Load(), p.rotateInterval.Load()
	return interval > 0 && now >= next && p.nextRotation.CompareAndSwap(next, now+interval)
}

// rotate carries out a rotation, unless another caller has claimed it. It closes an idle session, which
// unlike the released one isn't known to be alive. If there is none, it reports whether the caller
// should close the released one.
func (p *Pool[T]) rotate(released *Conn[T], now int64) (closeReleased bool) {
	if !p.claimRotation(now) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		claimed := c.poolerSession && c.claim(c.idleSince.Load())
		if claimed {
			p.destroyLocked(c)
			return false
		}
	}
	return p.mayGiveUpSessionLocked(released, now)
}

// mayGiveUpSessionLocked reports whether a connection may be closed for the sake of other clients.
// Unless they wait, the session that has answered last is kept, because the next login may fail. A
// session in use counts as answering, even while its caller is still testing it.
func (p *Pool[T]) mayGiveUpSessionLocked(c *Conn[T], now int64) bool {
	return p.PoolerContended(now) || slices.ContainsFunc(p.conns, func(o *Conn[T]) bool {
		since := o.idleSince.Load()
		return o != c && o.poolerSession && (since == 0 || since >= c.idleSince.Load())
	})
}
