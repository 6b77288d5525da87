package stock

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	upstream "github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/driver"
)

// Driver is what a program imports. It is also the name of that program's role.
type Driver string

// The drivers. Only Anywriter is judged.
const (
	Anywriter Driver = "anywriter"
	Pgx       Driver = "pgx"
)

// Schema makes the load's table and roles. The table has no key, so that a write which runs twice shows.
const Schema = `
create table orders (id bigint not null);
create index on orders (id);
create role anywriter login;
create role pgx login;
grant all on orders to anywriter, pgx`

const (
	insertSQL = "insert into orders values ($1)"
	readSQL   = "select count(*) from orders where id <> $1 and id = $2"
)

// fullPoolSize lets a DB and a pool together fit PgBouncer's default_pool_size of 20.
const fullPoolSize = 8

// client is a DB or a pool.
type client interface {
	read(ctx context.Context, id int64) error
	write(ctx context.Context, id int64) error
	// transact reads, calls think and writes, in a plain transaction.
	transact(ctx context.Context, id int64, think func()) error
}

// clientNames has the names of the clients that open returns.
var clientNames = [...]string{"DB", "Pool"}

// open opens a DB and a pool for the length of the test. dial may be nil.
func (d Driver) open(t *testing.T, cell Cell, hosts string, dial cluster.DialFunc) [len(clientNames)]client {
	dsn := "postgres://" + string(d) + "@" + hosts + "/postgres?sslmode=disable"
	var poolKeys string
	if cell.FullPool {
		poolKeys = fmt.Sprint("&pool_max_conns=", fullPoolSize)
	}
	var db *sql.DB
	var pool pgxPool
	if d == Anywriter {
		config, err := driver.ParseConfig(dsn)
		require.NoError(t, err)
		config.DialFunc = dial
		db = sql.OpenDB(driver.NewConnector(config))
		poolConfig, err := pgxpool.ParseConfig(dsn + poolKeys)
		require.NoError(t, err)
		if dial != nil {
			poolConfig.ConnConfig.DialFunc = pgconn.DialFunc(dial)
			poolConfig.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
		}
		pool, err = pgxpool.NewWithConfig(t.Context(), poolConfig)
		require.NoError(t, err)
	} else {
		require.Nil(t, dial, "pgx runs only on real servers")
		if strings.Contains(hosts, ",") { // to find the primary, and to get past a silent host
			dsn += "&target_session_attrs=read-write&connect_timeout=2"
		}
		config, err := pgx.ParseConfig(dsn)
		require.NoError(t, err)
		db = stdlib.OpenDB(*config)
		pool, err = upstream.New(t.Context(), dsn+poolKeys)
		require.NoError(t, err)
	}
	if cell.FullPool {
		db.SetMaxOpenConns(fullPoolSize)
	}
	t.Cleanup(func() {
		_ = db.Close() // a server may have been killed
		pool.Close()
	})
	return [...]client{dbClient{db}, poolClient{pool}}
}

type dbClient struct{ db *sql.DB }

func (c dbClient) read(ctx context.Context, id int64) error {
	return c.db.QueryRowContext(ctx, readSQL, id, 0).Scan(new(int64))
}

func (c dbClient) write(ctx context.Context, id int64) error {
	_, err := c.db.ExecContext(ctx, insertSQL, id)
	return err
}

func (c dbClient) transact(ctx context.Context, id int64, think func()) error {
	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // the statement's error counts
	if err := tx.QueryRowContext(ctx, readSQL, id, 0).Scan(new(int64)); err != nil {
		return err
	}
	think()
	if _, err := tx.ExecContext(ctx, insertSQL, id); err != nil {
		return err
	}
	return tx.Commit()
}

// pgxPool is what the pools of both drivers have in common.
type pgxPool interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	Begin(ctx context.Context) (pgx.Tx, error)
	Close()
}

type poolClient struct{ pool pgxPool }

func (c poolClient) read(ctx context.Context, id int64) error {
	return c.pool.QueryRow(ctx, readSQL, id, 0).Scan(new(int64))
}

func (c poolClient) write(ctx context.Context, id int64) error {
	_, err := c.pool.Exec(ctx, insertSQL, id)
	return err
}

func (c poolClient) transact(ctx context.Context, id int64, think func()) error {
	return pgx.BeginFunc(ctx, c.pool, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, readSQL, id, 0).Scan(new(int64)); err != nil {
			return err
		}
		think()
		_, err := tx.Exec(ctx, insertSQL, id)
		return err
	})
}
