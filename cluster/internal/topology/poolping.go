package topology

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
)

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

// ping is pingIdle, except for the session of the probes. That has just worked, so it is only late if it
// doesn't answer in time. The pool then takes it back, and treats the ping as a late probe.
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

// pingIdle reports whether the server answers on a connection that has been idle. If it doesn't,
// the connections that have been idle for as long are probably dead too. They are pinged in the
// background, so that the next operation doesn't have to.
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
