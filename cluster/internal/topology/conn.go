package topology

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/cluster/internal/topology/addresses"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
)

// connKey is the key of a pool connection's Conn in its custom data.
const connKey = "anywriter.conn"

func newConn(n *Node, conn *pgx.Conn, generation int32) *Conn {
	pg := conn.PgConn()
	c := &Conn{
		Node: n, Pgx: conn, PG: pg, tally: n.counters.tally(), generation: generation,
		socket: socket.Find(pg.Conn()), server: addresses.SessionOf(pg), pulseBase: n.topology.clock.At(n.pulse.Base()),
	}
	c.Attachment = n.topology.config.Attach(c)
	_, c.encrypted = pg.Conn().(*tls.Conn)
	pg.CustomData()[connKey] = c
	return c
}

// notifyAttachment returns an OnPgError that passes each error to the connection's Attachment,
// before next decides whether the connection stays open.
func notifyAttachment(next pgconn.PgErrorHandler) pgconn.PgErrorHandler {
	return func(pg *pgconn.PgConn, err *pgconn.PgError) bool {
		if c, ok := pg.CustomData()[connKey].(*Conn); ok {
			c.Attachment.Refused(err)
		}
		return next == nil || next(pg, err)
	}
}

// Mark is the number of bytes that a connection had sent at some time.
type Mark struct {
	socket *socket.Conn
	sent   int64
}

// Mark returns how many bytes have been sent so far.
func (c *Conn) Mark() Mark {
	if c.socket == nil {
		return Mark{}
	}
	return Mark{c.socket, c.socket.BytesWritten()}
}

// Flushed reports whether any byte has left the process since the mark. Without a socket to ask
// it assumes so.
func (m Mark) Flushed() bool { return m.socket == nil || m.socket.BytesWritten() != m.sent }

// AnsweredAt returns when the response to a statement arrived that was sent at started. That is
// the time of the socket's last read, which needs no reading of the clock. If the response came
// with the bytes of an earlier one, it is the present. Both times are by the topology's clock.
func (c *Conn) AnsweredAt(started int64) int64 {
	if c.socket != nil {
		if at := c.pulseBase + int64(c.socket.LastRead()); at > started {
			return at
		}
	}
	return c.Node.topology.clock.Nanos()
}

// MarkAnswered records that the server has answered what was sent at started.
func (c *Conn) MarkAnswered(started int64) { c.answeredAt = c.AnsweredAt(started) }

// Pooled reports whether the connection is known to lead to a pooler.
func (c *Conn) Pooled() bool { return c.Node.behindPooler() }

// Reusable reports whether another session can use the connection, if necessary after a reset.
func (c *Conn) Reusable() bool {
	return !c.hijacked && !c.PG.IsClosed() && !c.PG.IsBusy() && c.PG.TxStatus() == 'I'
}

// peekAfter is how long after a response an idle connection's socket isn't checked. The check is
// a system call, a fortieth of what a statement over loopback costs this process. Over a network
// the news of a server's end takes about as long to arrive.
const peekAfter = 100 * time.Microsecond

// Unusable reports whether an idle connection is dead or out of date, or is likely to be dead.
func (c *Conn) Unusable(now int64) bool { return c.dead(now) || c.suspect() }

// dead reports whether an idle connection is known to be closed or out of date.
func (c *Conn) dead(now int64) bool {
	switch {
	case c.PG.IsClosed(), c.Node.pool.resolver.IsStale(c.server), c.outdated():
		return true
	case c.socket == nil:
		return false
	case c.socket.CannotPeek(), now-c.answeredAt < int64(peekAfter):
		return c.socket.Aborted()
	default:
		return c.socket.IsDead(c.encrypted)
	}
}

// suspect reports whether a connection's socket can't be checked, and another connection has broken
// since its last response. Unless it is pinged, each such connection may fail an operation.
func (c *Conn) suspect() bool {
	return (c.socket == nil || c.socket.CannotPeek()) && c.answeredAt < c.Node.pool.brokeAt.Load()
}

// outdated reports whether the connection may lead to a server that must not get the node's work.
func (c *Conn) outdated() bool {
	return c.readOnly && c.Node.Role().Role == role.Writer || c.obsolete()
}

// obsolete reports whether the pool has been reset since the connection got its generation. A
// change of the node's server doesn't concern a connection that has no server yet.
func (c *Conn) obsolete() bool {
	s := c.Node.state()
	return c.generation != s.Generation && (!c.unbound || c.generation < s.ResetGeneration)
}

// renewGeneration exempts a connection from the resets so far, if it leads to the node's server.
// The node may have moved to that server since the connection was opened, or away from it.
func (c *Conn) renewGeneration() {
	if s := c.Node.state(); s.HasServer(serverConnOf(c.PG).identity) {
		c.generation = s.Generation
	}
}

// Hijack makes the next Release take the connection out of its pool without closing it. Nothing
// that happens to the node or the topology closes it any more.
func (c *Conn) Hijack() {
	c.hijacked = true
	if c.socket != nil {
		c.socket.Detach()
	}
}

// pingAfter is how long after a response an idle connection is used without a ping, if its socket
// shows no error. Proxies, firewalls and load balancers drop idle connections silently, but only
// after minutes. pgxpool also pings after a second. That costs the first statement after a pause
// one round trip; pings in the background would cost the servers a message per connection and second.
const pingAfter = time.Second

// ping makes the shortest possible round trip, a Sync. It closes the connection if that fails.
func (c *Conn) ping(ctx context.Context, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if c.socket != nil {
		defer c.socket.BeginPing()()
	}
	// ReceiveMessage doesn't get ctx, because pgx would dial a cancel request for the Sync.
	conn := c.PG.Conn()
	inTime := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	c.PG.Frontend().SendSync(&pgproto3.Sync{})
	err = c.PG.Frontend().Flush()
	for ready := false; err == nil && !ready; {
		var msg pgproto3.BackendMessage
		msg, err = c.PG.ReceiveMessage(context.Background())
		_, ready = msg.(*pgproto3.ReadyForQuery)
	}
	if !inTime() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		c.Destroy()
		return err
	}
	c.answeredAt = c.Node.topology.clock.Nanos()
	return nil
}

// Destroy closes the connection without waiting for the server. pgx must see it as closed, or
// the pool would keep it.
func (c *Conn) Destroy() {
	if c.socket != nil {
		c.socket.Abort()
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // skip Terminate: the socket is already reset
	_ = c.PG.Close(ctx)
}

// closeTimeout bounds the wait for a server that doesn't answer. It delays only operations that
// wait for the connection's place in the pool.
const closeTimeout = 15 * time.Second

// close sends Terminate and waits until the socket is closed. It is the pool's destructor.
func (c *Conn) close() {
	if !c.hijacked {
		closeAndWait(c.PG, closeTimeout)
	}
}

// closeAndWait closes a connection, and waits until pgx has cleaned up or the timeout has passed.
func closeAndWait(conn *pgconn.PgConn, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_ = conn.Close(ctx) // the connection is gone either way
	select {
	case <-conn.CleanupDone():
	case <-ctx.Done():
	}
}
