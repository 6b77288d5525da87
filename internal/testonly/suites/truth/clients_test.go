package truth_test

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// sender is a pool, a connection or a transaction of either API.
type sender interface {
	send(ctx context.Context, req request) error
}

// rawSender is a connection of either API, or a transaction of pgx's.
type rawSender interface {
	// withRaw calls fn with the *pgx.Conn.
	withRaw(ctx context.Context, fn func(conn sender) error) error
}

type txFunc func(ctx context.Context, tx sender) error

// session is a pool or a connection.
type session interface {
	sender
	// transact begins a transaction, calls fn, and commits or rolls back, as an ORM does.
	transact(ctx context.Context, fn txFunc) error
	runTx(ctx context.Context, opts cluster.RetryOptions, fn txFunc) error
}

// client is a pool.
type client interface {
	session
	withConn(ctx context.Context, fn func(conn session) error) error
	retry(ctx context.Context, opts cluster.RetryOptions, fn func(ctx context.Context) error) error
	close()
}

func openClient(t *testing.T, s setup, dsn string) client {
	longtest.CheckClock(t)
	if s.databaseSQL {
		config, err := driver.ParseConfig(dsn)
		require.NoError(t, err)
		var connector sqldriver.Connector = driver.NewConnector(config)
		if s.wrapped {
			connector = wrapper{driver.NewConnector(config)}
		}
		db := sql.OpenDB(connector)
		return sqlClient{sqlSession{sqlSender{db}, db}, db}
	}
	pool, err := cluster.New(t.Context(), dsn)
	require.NoError(t, err)
	return poolClient{poolSession{poolSender{pool}, pool}, pool}
}

// wrapper hides driver.Validator and the handle's own methods, as wrappers for tracing do.
type wrapper struct{ *driver.Connector }

type forwardedMethods interface {
	sqldriver.Conn
	sqldriver.ConnBeginTx
	sqldriver.ConnPrepareContext
	sqldriver.ExecerContext
	sqldriver.QueryerContext
	sqldriver.NamedValueChecker
	sqldriver.Pinger
	sqldriver.SessionResetter
}

func (w wrapper) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := w.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return struct{ forwardedMethods }{conn.(forwardedMethods)}, nil
}

func (w wrapper) Driver() sqldriver.Driver { return struct{ sqldriver.Driver }{w.Connector.Driver()} }

var errNoRawConn = errors.New("there is no raw connection")

type sqlSender struct {
	to interface {
		ExecContext(context.Context, string, ...any) (sql.Result, error)
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
		QueryRowContext(context.Context, string, ...any) *sql.Row
		PrepareContext(context.Context, string) (*sql.Stmt, error)
	}
}

func (s sqlSender) send(ctx context.Context, req request) error {
	q := req.queries[0]
	switch req.method {
	case byQueryRow:
		return s.to.QueryRowContext(ctx, q.sql, q.args...).Scan(new(any))
	case byQuery, byClosedQuery:
		rows, err := s.to.QueryContext(ctx, q.sql, q.args...)
		if err != nil {
			return err
		}
		for req.method == byQuery && (rows.Next() || rows.NextResultSet()) {
		}
		return cmp.Or(rows.Close(), rows.Err())
	case byPrepared:
		stmt, err := s.to.PrepareContext(ctx, q.sql)
		if err != nil {
			return err
		}
		defer stmt.Close()
		_, err = stmt.ExecContext(ctx, q.args...)
		return err
	default:
		_, err := s.to.ExecContext(ctx, q.sql, q.args...)
		return err
	}
}

type sqlSession struct {
	sqlSender
	beginner driver.Beginner
}

func (s sqlSession) transact(ctx context.Context, fn txFunc) error {
	tx, err := s.beginner.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := fn(ctx, sqlSender{tx}); err != nil {
		_ = tx.Rollback() // the first error counts
		return err
	}
	return tx.Commit()
}

func (s sqlSession) runTx(ctx context.Context, opts cluster.RetryOptions, fn txFunc) error {
	return driver.RunTx(ctx, s.beginner, txOptions(opts), func(ctx context.Context, tx *sql.Tx) error { return fn(ctx, sqlSender{tx}) })
}

func (s sqlSession) withRaw(ctx context.Context, fn func(sender) error) error {
	conn, direct := s.beginner.(*sql.Conn), false
	err := conn.Raw(func(dc any) error {
		handle, ok := dc.(interface{ Conn() *pgx.Conn })
		direct = ok
		if !direct {
			return nil
		}
		if raw := handle.Conn(); raw != nil {
			return fn(poolSender{raw})
		}
		return errNoRawConn
	})
	if direct || err != nil {
		return err
	}
	return driver.WithPgx(ctx, conn, func(raw *pgx.Conn) error { return fn(poolSender{raw}) })
}

func txOptions(opts cluster.RetryOptions) *driver.TxOptions {
	return &driver.TxOptions{MaxAttempts: opts.MaxAttempts, AttemptTimeout: opts.AttemptTimeout}
}

type sqlClient struct {
	sqlSession
	db *sql.DB
}

func (c sqlClient) withConn(ctx context.Context, fn func(session) error) error {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return fn(sqlSession{sqlSender{conn}, conn})
}

func (c sqlClient) retry(ctx context.Context, opts cluster.RetryOptions, fn func(context.Context) error) error {
	return driver.Retry(ctx, txOptions(opts), fn)
}

func (c sqlClient) close() { _ = c.db.Close() }

type poolSender struct {
	to interface {
		Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
		Query(context.Context, string, ...any) (pgx.Rows, error)
		QueryRow(context.Context, string, ...any) pgx.Row
		SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
		CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
	}
}

func (s poolSender) send(ctx context.Context, req request) error {
	q := req.queries[0]
	switch req.method {
	case byQueryRow:
		return s.to.QueryRow(ctx, q.sql, q.args...).Scan(new(any))
	case byQuery, byClosedQuery:
		rows, err := s.to.Query(ctx, q.sql, q.args...)
		if err != nil {
			return err
		}
		for req.method == byQuery && rows.Next() {
		}
		rows.Close()
		return rows.Err()
	case byBatch, byClosedBatch:
		return s.sendBatch(ctx, req)
	case byCopy:
		source := pgx.CopyFromSlice(len(q.args), func(i int) ([]any, error) { return q.args[i : i+1], nil })
		_, err := s.to.CopyFrom(ctx, pgx.Identifier{"marks"}, []string{"mark"}, source)
		return err
	default:
		_, err := s.to.Exec(ctx, q.sql, q.args...)
		return err
	}
}

func (s poolSender) withRaw(_ context.Context, fn func(sender) error) error {
	return fn(poolSender{s.to.(interface{ Conn() *pgx.Conn }).Conn()})
}

func (s poolSender) sendBatch(ctx context.Context, req request) (err error) {
	var batch pgx.Batch
	for _, q := range req.queries {
		batch.Queue(q.sql, q.args...)
	}
	results := s.to.SendBatch(ctx, &batch)
	for i := 0; req.method == byBatch && err == nil && i < batch.Len(); i++ {
		_, err = results.Exec()
	}
	return cmp.Or(err, results.Close())
}

type poolSession struct {
	poolSender
	beginner interface {
		Begin(context.Context) (pgx.Tx, error)
		RunTx(context.Context, *cluster.RunOptions, func(context.Context, pgx.Tx) error) error
	}
}

func (s poolSession) transact(ctx context.Context, fn txFunc) error {
	tx, err := s.beginner.Begin(ctx)
	if err != nil {
		return err
	}
	if err := fn(ctx, poolSender{tx}); err != nil {
		_ = tx.Rollback(ctx) // the first error counts
		return err
	}
	return tx.Commit(ctx)
}

func (s poolSession) runTx(ctx context.Context, opts cluster.RetryOptions, fn txFunc) error {
	return s.beginner.RunTx(ctx, &cluster.RunOptions{MaxAttempts: opts.MaxAttempts, AttemptTimeout: opts.AttemptTimeout}, func(ctx context.Context, tx pgx.Tx) error { return fn(ctx, poolSender{tx}) })
}

type poolClient struct {
	poolSession
	pool *cluster.Cluster
}

func (c poolClient) withConn(ctx context.Context, fn func(session) error) error {
	return c.pool.AcquireFunc(ctx, func(conn *cluster.Conn) error { return fn(poolSession{poolSender{conn}, conn}) })
}

func (c poolClient) retry(ctx context.Context, opts cluster.RetryOptions, fn func(context.Context) error) error {
	return c.pool.Retry(ctx, &opts, fn)
}

func (c poolClient) close() { c.pool.Close() }
