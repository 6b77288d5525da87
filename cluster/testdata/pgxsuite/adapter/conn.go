// Package adapter stands in for pgx.Conn when pgx's own tests run through package cluster. Its Conn is
// the one connection of a pool with errors=unwrapped.
package adapter

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/testdata/pgxsuite/testpool"
)

// Conn has the methods of pgx.Conn. Statements and transactions are those of cluster.Conn.
type Conn struct {
	*acquired
	pool *cluster.Cluster
	// login is the connection that the login hook has seen last. A call of Conn.Conn changes how the
	// driver sends later statements, so the methods that send nothing use login instead.
	login atomic.Pointer[pgx.Conn]
}

// acquired names the embedded field, which would otherwise hide the method Conn.
type acquired = cluster.Conn

// Connect is ConnectConfig for a connection string.
func Connect(ctx context.Context, connString string) (*Conn, error) {
	config, err := pgx.ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return ConnectConfig(ctx, config)
}

// ConnectConfig opens a pool and acquires its connection.
func ConnectConfig(ctx context.Context, config *pgx.ConnConfig) (*Conn, error) {
	c := new(Conn)
	var err error
	c.pool, err = testpool.Open(ctx, config, cluster.Config{
		// Some tests stall the socket on purpose. A probe would then log in, and get their wrapper of it.
		Settings: cluster.Settings{MaxConnsPerNode: 1, ProbeInterval: time.Minute},
		AfterConnect: func(_ context.Context, conn *pgx.Conn) error {
			c.login.Store(conn)
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	if c.acquired, err = c.pool.Acquire(ctx); err != nil {
		c.pool.Close()
		return nil, err
	}
	return c, nil
}

// Close releases the connection and closes its pool.
func (c *Conn) Close(context.Context) error {
	c.Release()
	c.pool.Close()
	return nil
}

// These methods send nothing.

func (c *Conn) Config() *pgx.ConnConfig { return c.login.Load().Config() }
func (c *Conn) IsClosed() bool          { return c.login.Load().IsClosed() }
func (c *Conn) TypeMap() *pgtype.Map    { return c.login.Load().TypeMap() }

// ParameterStatus replaces PgConn().ParameterStatus, with which many tests look for CockroachDB.
func (c *Conn) ParameterStatus(key string) string {
	return c.login.Load().PgConn().ParameterStatus(key)
}

// A program for pgxpool reaches these methods through Conn.Conn too.

func (c *Conn) PgConn() *pgconn.PgConn { return c.Conn().PgConn() }

func (c *Conn) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	return c.Conn().Prepare(ctx, name, sql)
}

func (c *Conn) Deallocate(ctx context.Context, name string) error {
	return c.Conn().Deallocate(ctx, name)
}

func (c *Conn) DeallocateAll(ctx context.Context) error { return c.Conn().DeallocateAll(ctx) }

func (c *Conn) LoadType(ctx context.Context, name string) (*pgtype.Type, error) {
	return c.Conn().LoadType(ctx, name)
}

func (c *Conn) LoadTypes(ctx context.Context, names []string) ([]*pgtype.Type, error) {
	return c.Conn().LoadTypes(ctx, names)
}

func (c *Conn) WaitForNotification(ctx context.Context) (*pgconn.Notification, error) {
	return c.Conn().WaitForNotification(ctx)
}

// SetMaxLargeObjectMessageLength does nothing: the limit is private to pgx, whose code splits the messages.
func SetMaxLargeObjectMessageLength(*testing.T, int) {}
