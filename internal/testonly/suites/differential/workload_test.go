package differential_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
)

// opKind is a kind of operation of the workload.
type opKind string

const (
	opPing        opKind = "Ping"
	opRead        opKind = "read"
	opSlowRead    opKind = "slow read"
	opFailingRead opKind = "read that divides by zero"
	opWrite       opKind = "write"
	opTx          opKind = "transaction"
	opReadOnlyTx  opKind = "read-only transaction"
	opReadWriteTx opKind = "read-write transaction"
	opSetAndWrite opKind = "write after SET default_transaction_read_only = off"
)

// isRetried reports whether the driver runs the operation again on a broken connection.
func (k opKind) isRetried() bool { return !k.writes() && k != opReadOnlyTx }

func (k opKind) writes() bool {
	return k == opWrite || k == opTx || k == opReadWriteTx || k == opSetAndWrite
}

// operation is one call of the program.
type operation struct {
	kind opKind
	// id is unique in a scenario. A write inserts a row with this ID.
	id int64
	// readID is the ID of the row that a read counts.
	readID int64
}

// runner runs a statement and returns its one value, or the number of affected rows.
type runner func(ctx context.Context, sql string, args ...any) (int64, error)

// client is the program's side of a pool, by pgx's interface or by database/sql.
type client interface {
	ping(ctx context.Context) error
	run(ctx context.Context, sql string, args ...any) (int64, error)
	inTx(ctx context.Context, mode pgx.TxAccessMode, work func(runner) error) error
	inSession(ctx context.Context, work func(runner) error) error
}

// run runs the operation and returns its values. The error that the failing read is meant
// to get counts as a value.
func (op operation) run(ctx context.Context, c client) (values []int64, err error) {
	statements := func(texts ...string) func(runner) error {
		return func(run runner) error {
			for _, sql := range texts {
				value, err := run(ctx, sql, op.args(sql)...)
				if err != nil {
					return err
				}
				values = append(values, value)
			}
			return nil
		}
	}
	switch op.kind {
	case opPing:
		err = c.ping(ctx)
	case opRead:
		err = statements(readSQL)(c.run)
	case opSlowRead:
		err = statements(slowReadSQL)(c.run)
	case opFailingRead:
		var refusal *pgconn.PgError
		if err = statements(failingSQL)(c.run); errors.As(err, &refusal) && refusal.Code == divisionByZero {
			return []int64{-1}, nil
		}
	case opWrite:
		err = statements(insertSQL)(c.run)
	case opTx:
		err = c.inTx(ctx, "", statements(readSQL, insertSQL))
	case opReadOnlyTx:
		err = c.inTx(ctx, pgx.ReadOnly, statements(readSQL))
	case opReadWriteTx:
		err = c.inTx(ctx, pgx.ReadWrite, statements(insertSQL, readSQL))
	case opSetAndWrite: // pgx wouldn't undo the SET, so the program does
		err = c.inSession(ctx, func(run runner) error {
			if err := statements(allowWritesSQL)(run); err != nil {
				return err
			}
			err := statements(insertSQL)(run)
			_, _ = run(ctx, resetReadOnlySQL) // the outcome is that of the write
			return err
		})
	}
	return values, err
}

func (op operation) args(sql string) []any {
	switch sql {
	case allowWritesSQL:
		return nil
	case readSQL:
		return []any{op.id, op.readID}
	default:
		return []any{op.id}
	}
}

// poolClient uses pgxpool.Pool or cluster.Cluster.
type poolClient struct{ pool pool }

func poolRunner(q querier) runner {
	return func(ctx context.Context, sql string, args ...any) (value int64, err error) {
		if isSelect(sql) {
			err := q.QueryRow(ctx, sql, args...).Scan(&value)
			return value, err
		}
		tag, err := q.Exec(ctx, sql, args...)
		return tag.RowsAffected(), err
	}
}

func (c poolClient) ping(ctx context.Context) error { return c.pool.Ping(ctx) }

func (c poolClient) run(ctx context.Context, sql string, args ...any) (int64, error) {
	return poolRunner(c.pool)(ctx, sql, args...)
}

func (c poolClient) inTx(ctx context.Context, mode pgx.TxAccessMode, work func(runner) error) error {
	tx, err := c.pool.BeginTx(ctx, pgx.TxOptions{AccessMode: mode})
	if err != nil {
		return err
	}
	if err := work(poolRunner(tx)); err != nil {
		_ = tx.Rollback(ctx) // the first error counts
		return err
	}
	return tx.Commit(ctx)
}

func (c poolClient) inSession(ctx context.Context, work func(runner) error) error {
	conn, err := acquire(ctx, c.pool)
	if err != nil {
		return err
	}
	defer conn.Release()
	return work(poolRunner(conn))
}

// sqlClient uses database/sql.
type sqlClient struct{ db *sql.DB }

type sqlQuerier interface {
	ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, text string, args ...any) *sql.Row
}

func sqlRunner(q sqlQuerier) runner {
	return func(ctx context.Context, text string, args ...any) (value int64, err error) {
		if isSelect(text) {
			err := q.QueryRowContext(ctx, text, args...).Scan(&value)
			return value, err
		}
		result, err := q.ExecContext(ctx, text, args...)
		if err != nil {
			return 0, err
		}
		if db, ok := q.(*sql.DB); ok && db.Stats().MaxOpenConnections != 0 {
			// RowsAffected would wait for the mutex of a handle that a waiter has got by now, which
			// stops the virtual clock. checkCommits counts the row.
			return 1, nil
		}
		return result.RowsAffected()
	}
}

func (c sqlClient) ping(ctx context.Context) error { return c.db.PingContext(ctx) }

func (c sqlClient) run(ctx context.Context, text string, args ...any) (int64, error) {
	return sqlRunner(c.db)(ctx, text, args...)
}

// inTx begins a transaction. database/sql can't ask for a read-write one.
func (c sqlClient) inTx(ctx context.Context, mode pgx.TxAccessMode, work func(runner) error) error {
	tx, err := c.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: mode == pgx.ReadOnly})
	if err != nil {
		return err
	}
	if err := work(sqlRunner(tx)); err != nil {
		_ = tx.Rollback() // the first error counts
		return err
	}
	return tx.Commit()
}

func (c sqlClient) inSession(ctx context.Context, work func(runner) error) error {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return work(sqlRunner(conn))
}

func newSQLClient(t *testing.T, db *sql.DB) client {
	t.Cleanup(func() { _ = db.Close() }) // pgx reports the connections that the server has closed
	return sqlClient{db}
}

// openRefereeClient opens pgx on an environment.
func openRefereeClient(t *testing.T, env *environment, s scenario) client {
	dsn := env.dsn()
	if len(env.addresses) > 1 {
		dsn += " target_session_attrs=" + s.sessionAttrs
	}
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.ConnConfig.DialFunc, config.ConnConfig.LookupFunc = env.dial, lookupNothing
	if s.databaseSQL {
		return newSQLClient(t, s.program.open(stdlib.GetConnector(*config.ConnConfig, stdlib.OptionBeforeConnect(env.beforeConnect))))
	}
	config.MaxConns, config.BeforeConnect = 4, env.beforeConnect
	p, err := pgxpool.NewWithConfig(context.Background(), config)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return poolClient{p}
}

// openDriverClient opens the driver on an environment.
func openDriverClient(t *testing.T, env *environment, s scenario) (client, error) {
	config, err := cluster.ParseConfig(env.dsn() + env.setup.driverKeys())
	if err != nil {
		return nil, err
	}
	config.DialFunc, config.BeforeConnect, config.Seed = env.dial, env.beforeConnect, s.seed
	c, closeClient, err := openConfig(t, config, s.databaseSQL, s.program)
	if err == nil {
		t.Cleanup(closeClient)
	}
	return c, err
}

// openConfig opens the driver as the program's sql.DB, or else as a cluster.Cluster.
func openConfig(t *testing.T, config cluster.Config, databaseSQL bool, program sqlProgram) (_ client, closeClient func(), _ error) {
	if databaseSQL {
		connector := driver.NewConnector(config)
		db := program.open(connector)
		return sqlClient{db}, func() {
			opened, err := connector.Cluster()
			require.NoError(t, errors.Join(err, db.Close()))
			opened.Close() // db.Close doesn't wait for work in the background
		}, nil
	}
	p, err := cluster.Open(context.Background(), config)
	if err != nil {
		return nil, nil, err
	}
	return poolClient{p}, p.Close, nil
}
