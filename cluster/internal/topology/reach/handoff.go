package reach

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
)

// handoffKey is the key of a connection's Conn in its CustomData.
const handoffKey = "anywriter.handoff"

// Handoff lends the prober's connection to the pool between two probes. The pool may call Take at any
// time. The other methods are for the prober, one call at a time.
type Handoff struct {
	traffic *socket.Set
	offered bool                 // offered is set from the first Offer until Reset.
	pending bool                 // pending is set from Offer until Withdraw.
	conn    atomic.Pointer[Conn] // conn is nil unless the pool may take the connection.
}

// Conn is a connection that the prober has opened for the pool.
type Conn struct {
	*pgx.Conn
	// ConnectedAt is when the login ended.
	ConnectedAt time.Time

	socket *socket.Conn
	first  atomic.Bool // first is set if the connection is on its first offer.
	taken  atomic.Bool // taken is set if the pool owns the connection.
}

// First reports whether the connection was on its first offer, for which any operation may take it.
func (c *Conn) First() bool { return c.first.Load() }

// NewHandoff returns a Handoff to the pool whose sockets are in traffic.
func NewHandoff(traffic *socket.Set) *Handoff { return &Handoff{traffic: traffic} }

// Connect opens a connection for the prober. The pool could use it, too.
func (h *Handoff) Connect(ctx context.Context, config *pgx.ConnConfig) (*pgconn.PgConn, error) {
	dial, c := config.DialFunc, new(Conn)
	config.DialFunc = socket.Detachable(func(ctx context.Context, network, address string) (net.Conn, error) {
		if c.taken.Load() { // a cancel request of the pool's
			return h.traffic.Dial(ctx, network, address)
		}
		return dial(ctx, network, address)
	})
	conn, err := pgx.ConnectConfig(ctx, config) // unlike pgconn's, it calls the tracer
	if err != nil {
		return nil, err
	}
	c.Conn, c.ConnectedAt, c.socket = conn, time.Now(), socket.Find(conn.PgConn().Conn())
	conn.PgConn().CustomData()[handoffKey] = c
	return conn.PgConn(), nil
}

// Reset makes the next Offer a first one. The prober must have no connection and no pending offer.
func (h *Handoff) Reset() { h.offered = false }

// Offer offers the prober's connection to the pool if it is idle and open. The prober
// must call Withdraw before it uses the connection again.
func (h *Handoff) Offer(conn *pgconn.PgConn) {
	if conn.IsClosed() || conn.IsBusy() || conn.TxStatus() != 'I' {
		return
	}
	c, _ := conn.CustomData()[handoffKey].(*Conn)
	if c == nil || c.socket == nil {
		return
	}
	c.first.Store(!h.offered)
	h.offered, h.pending = true, true
	h.conn.Store(c)
}

// HasOffer reports whether a connection is on offer. The pool may call it at any time.
func (h *Handoff) HasOffer() bool { return h.conn.Load() != nil }

// Withdraw ends the offer. It returns true, once for each offer, if the pool has taken the
// connection. The prober must then no longer use it.
func (h *Handoff) Withdraw() (taken bool) {
	taken = h.pending && h.conn.Swap(nil) == nil
	h.pending = false
	return taken
}

// Take returns the offered connection, which the caller then owns, or nil if there is none or
// it is dead. It takes only the first offer, unless the caller has no other way to a connection.
func (h *Handoff) Take(lastResort bool) *Conn {
	c := h.conn.Load()
	if c == nil || !lastResort && !c.first.Load() || !h.conn.CompareAndSwap(c, nil) {
		return nil
	}
	c.taken.Store(true)
	_, encrypted := c.PgConn().Conn().(*tls.Conn)
	moved := !c.socket.IsDead(encrypted) && c.socket.MoveTo(h.traffic) == nil
	if moved {
		return c
	}
	c.socket.Abort()
	_ = c.Close(context.Background()) // doesn't block after Abort
	return nil
}
