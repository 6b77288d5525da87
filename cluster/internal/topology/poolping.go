package topology

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
)

// This file has the pings with which the pool checks an idle connection before an operation uses it.

const (
	// minPingTimeout is how long a server on a local network may take to answer a ping. It allows for
	// the pauses of a busy machine. Opening a new connection is quicker than waiting longer.
	minPingTimeout = 100 * time.Millisecond
	// maxPingTimeout bounds the timeout for a distant or slow server.
	maxPingTimeout = 2 * time.Second
)

// pingTimeout returns how long the ping of an idle connection may take. left is the time that the
// operation has left. The ping usually gets at most a quarter of that, so that the operation can still
// try another connection.
func pingTimeout(roundTrip, left time.Duration) time.Duration {
	return min(minPingTimeout+4*roundTrip, maxPingTimeout, max(left/4, 2*roundTrip))
}

// ping checks an idle connection before an operation uses it. Usually that is pingIdle, which closes
// the connection if the ping times out.
//
// A connection that has just answered a probe isn't closed for a timeout, because its server is
// probably only slow. ping reports late instead, and the caller no longer owns conn. The ping goes on
// in the background, where it counts as a late probe. If it is answered, the connection returns to the
// pool.
func (p *connPool) ping(ctx context.Context, conn *pool.Conn[*Conn]) (alive, late bool) {
	c := conn.Value
	t := p.node.topology
	if !c.justProbed() {
		return p.pingIdle(ctx, c), false
	}
	result := make(chan bool, 1)
	// Ends with the response, or when the session is closed.
	if started := t.tasks.start(func() { result <- c.ping(t.Context(), noLimit) == nil }); !started {
		return false, false
	}
	select {
	case alive = <-result:
		return alive, false
	case <-time.After(pingTimeout(reportOf(t.monitor.View(), p.node).RoundTrip, p.timeLeft(ctx))):
	case <-ctx.Done():
	}
	_, end := p.node.prober.borrower.track(c)
	takeBack := func() {
		answered := <-result
		p.ReleaseOrDestroy(conn, c.answeredAt, end() && answered && c.fitForPool())
	}
	if started := t.tasks.start(takeBack); !started { // ends with the ping
		takeBack()
	}
	return false, true
}

// pingIdle reports whether the server answers a ping on the idle connection c. If it doesn't, the other
// connections that have been idle at least as long are probably dead too. pingIdle has them pinged in
// the background, so that the next operations needn't wait for that.
func (p *connPool) pingIdle(ctx context.Context, c *Conn) bool {
	t := p.node.topology
	roundTrip := reportOf(t.monitor.View(), p.node).RoundTrip
	idleSince := c.answeredAt
	if c.ping(ctx, pingTimeout(roundTrip, p.timeLeft(ctx))) == nil {
		return true
	}
	if ctx.Err() == nil {
		p.CheckIdleAsync(idleSince, func(other *Conn) bool {
			return other.ping(context.Background(), pingTimeout(roundTrip, noLimit)) == nil
		})
	}
	return false
}
