package topology

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/health"
)

// poolWait is how long one node's pool may keep an operation waiting before another node is
// tried. An idle connection takes a microsecond and a dial on a local network a millisecond; a
// node that needs longer is busy or in trouble. A connection that is opened too late for its
// operation is kept for the next one.
const poolWait = 100 * time.Millisecond

// retryInterval is how soon nodes are tried again after all that could be picked have failed,
// unless there is a new view before that.
const retryInterval = 20 * time.Millisecond

// connRequest says which connection a caller needs.
type connRequest struct {
	// beganAt is when the caller began to look for one, by the topology's clock.
	beganAt int64
	// notBefore excludes the connections that were opened earlier.
	notBefore time.Time
	// waitForBusy makes the caller wait for a connection in use if the server accepts no new one.
	waitForBusy bool
	// mustPing is set if the connection must have answered since beganAt.
	mustPing bool
	// idleOnly forbids a dial.
	idleOnly bool
	// trial is set for a trial's request.
	trial bool
}

// errNoIdleConn is the error of a request with idleOnly.
var errNoIdleConn = errors.New("no connection is idle")

// acquire returns a live connection, and the time at which it was found to be alive. A connection
// that has been idle for longer than pingAfter has answered a ping.
func (p *connPool) acquire(ctx context.Context, r connRequest) (conn *pool.Conn[*Conn], readyAt int64, err error) {
	clock := &p.node.topology.clock
	for readyAt = r.beganAt; ; readyAt = clock.Nanos() {
		conn = nil
		if ctx.Err() == nil {
			conn = p.TryAcquire(r.beganAt)
		}
		if conn == nil {
			conn, err = p.await(ctx, r)
			if err != nil {
				return nil, 0, err
			}
			readyAt = clock.Nanos()
		}
		c := conn.Value
		alive := !c.dead(r.beganAt) && !c.connectedAt.Before(r.notBefore)
		if alive && !conn.HasPoolerSession() && c.Pooled() {
			alive, err = p.awaitSession(ctx, conn)
			if err != nil {
				return nil, 0, err
			}
			readyAt = clock.Nanos()
		}
		inDoubt := readyAt-c.answeredAt > int64(pingAfter) || c.suspect() || r.mustPing && c.answeredAt <= r.beganAt
		if alive && inDoubt {
			alive = p.pingIdle(ctx, c)
			readyAt = clock.Nanos()
		}
		if alive {
			return conn, readyAt, nil
		}
		c.Destroy()
		p.Destroy(conn)
		switch isNew := clock.At(c.connectedAt) >= r.beganAt; {
		case isNew && c.obsolete():
			return nil, 0, errConnOutdated
		case isNew:
			return nil, 0, errSessionEnded // another new connection would fail in the same way
		}
	}
}

// release returns a connection to the pool, or closes it if it can't be used again.
func (p *connPool) release(conn *pool.Conn[*Conn], now int64) {
	if c := conn.Value; c.Reusable() && !c.obsolete() {
		p.Release(conn, now)
	} else {
		p.Destroy(conn)
	}
}

// await gets a connection that the pool has to open or to wait for, within poolWait. While no dial is
// allowed, it fails at once, unless the caller waits for a connection in use.
func (p *connPool) await(ctx context.Context, r connRequest) (*pool.Conn[*Conn], error) {
	if r.idleOnly {
		return nil, errNoIdleConn
	}
	t := p.node.topology
	wait := poolWait
	if t.seeded() {
		wait = seededPoolWait
	}
	limit := min(wait, t.settings.AcquireTimeout/4)
	wait, err := p.dialWait(r, limit)
	if err != nil {
		if r.waitForBusy {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			if conn := p.AcquireOpen(ctx, r.beganAt); conn != nil {
				return conn, nil
			}
		}
		return nil, err
	}
	if r.waitForBusy && p.handoff.HasOffer() && p.openConns() == 0 {
		p.limiter.EndBackoff() // after a refusal, the pool takes the prober's connection
	}
	deadline, _ := ctx.Deadline()
	waiting := context.WithValue(ctx, waiterKey{}, waiter{deadline: deadline, lastResort: r.waitForBusy, trial: r.trial})
	waiting, cancel := context.WithTimeout(dials.IgnoreBlock(waiting), wait)
	defer cancel()
	conn, err := p.Acquire(waiting, r.beganAt, r.waitForBusy)
	if err != nil && ctx.Err() == nil && dialEvent(err) == health.EventProbeTimeout {
		p.limiter.RecordWaitTimeout(t.clock.Nanos())
	}
	return conn, err
}

// dialWait returns how long a caller may wait for a new connection, at most limit. It returns an
// error if the caller must not dial now.
func (p *connPool) dialWait(r connRequest, limit time.Duration) (time.Duration, error) {
	t := p.node.topology
	if r.waitForBusy && !r.trial && !p.claimSessionRetry(t.clock.Nanos()) {
		return 0, errPoolerHasNoServer
	}
	full := func() bool { return p.Stat().Total >= t.settings.MaxConnsPerNode }
	return p.limiter.WaitTimeout(r.beganAt, limit, r.waitForBusy, full)
}

const (
	// sessionRetryInterval is the least time between two dials of waiting operations, while a pooler
	// accepts logins and then ends the sessions. It equals the first pause after a full server's refusal.
	sessionRetryInterval = 50 * time.Millisecond
	// sessionFailureWindow is how long that limit outlasts the last failure. If no dial fails for
	// so long, logins have become slow, which is no reason for an operation to give up.
	sessionFailureWindow = 4 * sessionRetryInterval
)

// claimSessionRetry reports whether a waiting operation may dial. While a pooler gives new
// connections no session, it reports true to one caller in each sessionRetryInterval.
func (p *connPool) claimSessionRetry(now int64) bool {
	if failedAt := p.sessionFailedAt.Load(); failedAt == 0 || now-failedAt > int64(sessionFailureWindow) {
		return true
	}
	at := p.sessionRetryAt.Load()
	return now >= at && p.sessionRetryAt.CompareAndSwap(at, now+int64(sessionRetryInterval))
}

// sessionTimeout is how long a new connection to a pooler may wait for a server session, while
// operations use other connections. It is PgBouncer's default of query_wait_timeout.
const sessionTimeout = 2 * time.Minute

// awaitSession waits until a new connection to a pooler has a server session. In session mode that
// may take until another program closes a connection. A statement must not be sent before, because
// it couldn't move to another connection. After an error the caller no longer owns conn.
func (p *connPool) awaitSession(ctx context.Context, conn *pool.Conn[*Conn]) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, poolWait)
	defer cancel()
	seq := p.node.topology.sequence.Load()
	var refusal error // read only if the function has returned
	ok, err := p.AwaitPoolerSession(ctx, conn, func(ctx context.Context, c *Conn) bool {
		err := c.ping(ctx, sessionTimeout)
		if err != nil && !isDenial(err) {
			p.sessionFailedAt.Store(p.node.topology.clock.Nanos())
		} else {
			p.sessionFailedAt.Store(0)
		}
		if err == nil {
			err = p.verify(ctx, c, true)
			refusal = err
		}
		if err == nil || isDenial(err) {
			refusal = p.recordLogin(ctx, seq, err, p.openConns() > 1)
		}
		if err != nil {
			c.Destroy()
		}
		return err == nil
	})
	if err == nil && refusal != nil && !errors.Is(refusal, errSessionEnded) {
		p.Destroy(conn)
		return false, refusal
	}
	return ok, err
}

const (
	// minPingTimeout is how long a server on a local network may take to answer a ping, with the
	// pauses of a busy machine. After that a new connection is quicker.
	minPingTimeout = 100 * time.Millisecond
	// maxPingTimeout bounds the timeout for a distant or slow server.
	maxPingTimeout = 2 * time.Second
)

// pingTimeout returns how long the ping of an idle connection may take. left is the time that the
// operation has left, a part of which is kept for another connection.
func pingTimeout(roundTrip, left time.Duration) time.Duration {
	return min(minPingTimeout+4*roundTrip, maxPingTimeout, max(left/4, 2*roundTrip))
}

// pingIdle reports whether the server answers on a connection that has been idle. If it doesn't,
// the connections that have been idle for as long are probably dead too. They are pinged in the
// background, so that the next operation doesn't have to.
func (p *connPool) pingIdle(ctx context.Context, c *Conn) bool {
	t := p.node.topology
	left := time.Duration(math.MaxInt64)
	if t.settings.AcquireLimited() {
		left = t.settings.AcquireTimeout
	}
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(deadline))
	}
	roundTrip, idleSince := reportOf(t.monitor.View(), p.node).RoundTrip, c.answeredAt
	if c.ping(ctx, pingTimeout(roundTrip, left)) == nil {
		return true
	}
	if ctx.Err() == nil {
		p.CheckIdleAsync(idleSince, func(other *Conn) bool {
			return other.ping(context.Background(), pingTimeout(roundTrip, math.MaxInt64)) == nil
		})
	}
	return false
}
