package topology

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Borrow returns a server connection for a question of our own: an idle one of
// the pool, or a new one if all are in use, since the operations that use them
// may take long.
func (n *Node) Borrow(ctx context.Context) (*pgconn.PgConn, func(), error) {
	if n.pool.Stat().Idle > 0 {
		l, err := n.acquire(ctx, time.Time{}, n.topology.clock.Nanos(), false)
		if err != nil {
			return nil, nil, err
		}
		return l.Conn.PG, func() { l.Release(false) }, nil
	}
	conn, err := n.hooks.Connect(ctx, n.config, nil)
	if err != nil {
		return nil, nil, err
	}
	return conn, func() {
		closing, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = conn.Close(closing) // it was ours alone
	}, nil
}

// Examine calls Config.Examine on a new connection.
func (n *Node) Examine(ctx context.Context) error {
	conn, err := n.hooks.Connect(ctx, n.config, nil)
	if err != nil {
		return &RefusedError{Node: n.addr, Err: err}
	}
	defer func() { _ = conn.Close(ctx) }() // it was ours alone
	profile, _, err := n.identify(ctx, conn)
	if err != nil {
		return err
	}
	n.profile.Store(&profile)
	return n.topology.config.Examine(ctx, n, conn)
}
