package reach

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
)

// handoffKey is the key of a connection's Conn in its CustomData.
const handoffKey = "anywriter.handoff"

// Handoff holds the prober's session between two probes, until the pool takes it. The pool may
// call Take at any time. The other methods are for the prober, one call at a time.
type Handoff struct {
	traffic *socket.Set

	mu sync.Mutex
	// conn is nil unless the pool may take the session.
	conn *Conn
	// probeEnded is closed when the probe on the session ends. It is nil without such a probe.
	probeEnded chan struct{}
	// dueAt is the time until which one caller of Take may wait for that. It is zero if one does.
	dueAt time.Time
}

// Conn is a connection that the prober has opened for the pool.
type Conn struct {
	*pgx.Conn
	// ConnectedAt is when the login ended, and CheckedAt when the first probe did.
	ConnectedAt, CheckedAt time.Time

	socket *socket.Conn
	taken  atomic.Bool // taken is set if the pool owns the connection.
}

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

// Offer ends a probe, and reports whether the pool may take its session, which may be nil. If so, the
// prober must call Withdraw before it uses the session again.
func (h *Handoff) Offer(conn *pgconn.PgConn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.probeEnded != nil {
		close(h.probeEnded)
		h.probeEnded = nil
	}
	if conn == nil || conn.IsClosed() || conn.IsBusy() || conn.TxStatus() != 'I' {
		return false
	}
	if c, _ := conn.CustomData()[handoffKey].(*Conn); c != nil && c.socket != nil {
		c.CheckedAt = cmp.Or(c.CheckedAt, time.Now())
		h.conn = c
	}
	return h.conn != nil
}

// HasOffer reports whether a session is on offer. The pool may call it at any time.
func (h *Handoff) HasOffer() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.conn != nil
}

// Withdraw ends an offer for a probe, for which the pool waits up to due. It returns false if the pool has
// taken the session. The prober must then no longer use it.
func (h *Handoff) Withdraw(due time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.conn == nil {
		return false
	}
	h.conn, h.probeEnded, h.dueAt = nil, make(chan struct{}), time.Now().Add(due)
	return true
}

// Take returns the prober's session, which the caller then owns, or nil if there is none or it is dead.
// One caller waits for a probe that is using it.
func (h *Handoff) Take(ctx context.Context) *Conn {
	c, probeEnded, dueAt := h.tryTake()
	if wait := time.Until(dueAt); probeEnded != nil && wait > 0 {
		select {
		case <-probeEnded:
			c, _, _ = h.tryTake()
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	if c == nil {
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

// tryTake takes the session if it is free. If a probe is using it, only the first caller gets a dueAt until
// which it may wait.
func (h *Handoff) tryTake() (c *Conn, probeEnded <-chan struct{}, dueAt time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c, dueAt = h.conn, h.dueAt
	h.conn, h.dueAt = nil, time.Time{}
	return c, h.probeEnded, dueAt
}
