package reach

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
)

// Connect opens a connection with a Hedger. The configuration must dial through a socket.Set
// that touches pulse. The time spent in the hooks doesn't count as silence of the server.
func Connect(
	ctx context.Context, hooks *hook.Connector, config *pgx.ConnConfig, connect hook.ConnectFunc, waits *hook.WaitTracker, pulse *health.Pulse,
) (*pgconn.PgConn, error) {
	lastLoginTook := pulse.LoginTook()
	var dialTook atomic.Int64 // 0 until the first login's dial has ended
	timed := config.Copy()
	timed.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		began := time.Now()
		conn, err := config.DialFunc(ctx, network, address)
		if err == nil {
			dialTook.CompareAndSwap(0, int64(min(time.Since(began), hedgeDelay))) // a longer one has lost a packet
		}
		return conn, err
	}
	return Hedger[*pgconn.PgConn]{
		Open: func(ctx context.Context, first bool) (*pgconn.PgConn, error) {
			if !first {
				return login(ctx, hooks, config, connect, nil)
			}
			return login(ctx, hooks, timed, connect, waits)
		},
		Close: func(conn *pgconn.PgConn) { _ = conn.Close(ctx) }, // it is unused
		// The dial is one round trip, and the server's first response needs another.
		ExpectedDuration: func() time.Duration { return max(lastLoginTook, 2*time.Duration(dialTook.Load())) },
		LastActivity: func() time.Time {
			return slices.MaxFunc([]time.Time{pulse.Last(), waits.LastWait()}, time.Time.Compare)
		},
	}.Connect(ctx)
}

// login opens a connection, and aborts its sockets if ctx ends first. An orderly close of a
// TLS connection would wait for a server that reads nothing.
func login(ctx context.Context, hooks *hook.Connector, config *pgx.ConnConfig, connect hook.ConnectFunc, waits *hook.WaitTracker) (*pgconn.PgConn, error) {
	var mu sync.Mutex // guards stops: pgx may dial a cancel request and the next address concurrently
	var stops []func() bool
	own := config.Copy()
	own.DialFunc = func(dialCtx context.Context, network, address string) (net.Conn, error) {
		conn, err := config.DialFunc(dialCtx, network, address)
		if s, ok := conn.(*socket.Conn); ok {
			mu.Lock()
			defer mu.Unlock()
			stops = append(stops, context.AfterFunc(ctx, s.Abort))
		}
		return conn, err
	}
	conn, err := hooks.ConnectWith(ctx, own, waits, connect)
	mu.Lock()
	defer mu.Unlock()
	for _, stop := range stops {
		stop()
	}
	return conn, err
}
