package relay

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// observer is the cluster's own session on the server, which looks at locks and rows. It connects
// when it is first used.
type observer struct {
	turn   chan struct{}      // holds a token while the session is used
	conn   *pgconn.PgConn     // guarded by turn
	dumps  map[string]*dumped // guarded by turn: the last one of each database
	closed bool               // guarded by turn
}

var errClosed = errors.New("the cluster is closed")

// observe calls f with the cluster's own session. One in another database than the data source
// name's is not kept, so that the database can be dropped.
func (s *Server) observe(ctx context.Context, database string, f func(*pgconn.PgConn) error) (err error) {
	o := &s.observer
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if o.closed {
		return errClosed
	}
	if database != s.Database() {
		conn, err := s.connect(ctx, database)
		if err != nil {
			return err
		}
		return errors.Join(f(conn), conn.Close(ctx))
	}
	if o.conn != nil && !o.conn.IsClosed() {
		if err := f(o.conn); err == nil || !o.conn.IsClosed() || ctx.Err() != nil {
			return err
		}
	}
	if o.conn, err = s.connect(ctx, database); err != nil { // also if the server has ended the session
		return err
	}
	return f(o.conn)
}

// connect opens a session that writes values as hook.Value has them.
func (s *Server) connect(ctx context.Context, database string) (*pgconn.PgConn, error) {
	config := s.config.Copy()
	config.Database = database
	maps.Copy(config.RuntimeParams, map[string]string{
		"application_name": "simnode", "client_encoding": "UTF8", "search_path": "public", "jit": "off",
		"DateStyle": "ISO", "TimeZone": "UTC", "IntervalStyle": "postgres", "extra_float_digits": "1", "bytea_output": "hex",
		"default_transaction_isolation": "repeatable read", "statement_timeout": "0",
		"lock_timeout":    "1ms", // the least there is
		"plan_cache_mode": "force_generic_plan",
	})
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	if database, err = queryValue(ctx, conn, selectDatabase); err == nil {
		err = s.scope.CheckReached(ctx, database)
	}
	if err == nil {
		err = conn.Exec(ctx, prepareLocks+prepareDump).Close()
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	return conn, nil
}

// closeTimeout bounds the wait for a server that doesn't read the Terminate message.
const closeTimeout = 10 * time.Second

func (o *observer) close() {
	o.turn <- struct{}{}
	defer func() { <-o.turn }()
	if o.closed = true; o.conn != nil {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = o.conn.Close(ctx) // the socket is closed in any case
		<-o.conn.CleanupDone()
	}
}
