package scenarios_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

const slowInsert = "insert into rows select 1 from pg_sleep(7)"

func requireRows(t *testing.T, sim *simnode.Sim, want int) {
	t.Helper()
	db := drivertest.OpenSim(t, sim, true)
	defer db.Close()
	var n int
	require.NoError(t, db.QueryRowContext(t.Context(), "select count(*) from rows").Scan(&n))
	require.Equal(t, want, n)
}

func TestStartedWorkOutlivesTheDB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := startRows(t), t.Context()
		db := drivertest.OpenSim(t, sim, true)
		c := drivertest.ClusterOf(t, db)
		open, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		defer open.Rollback()
		_, err = open.Exec("insert into rows values (2)")
		require.NoError(t, err)
		empty, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		defer empty.Rollback()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()

		time.AfterFunc(time.Second, func() { assert.NoError(t, db.Close()) })
		_, err = db.ExecContext(ctx, slowInsert)
		require.NoError(t, err)
		require.NoError(t, open.Commit())
		time.Sleep(time.Minute) // no server connection is in use
		_, err = empty.Exec("insert into rows values (3)")
		require.NoError(t, err)
		require.NoError(t, empty.Commit())
		_, err = conn.ExecContext(ctx, "insert into rows values (4)")
		require.NoError(t, err)
		require.NoError(t, conn.Close())

		time.Sleep(time.Second)
		require.ErrorIs(t, c.Ping(ctx), cluster.ErrClosed)
		requireRows(t, sim, 4)
	})
}

func TestCloseWaitsForStartedWork(t *testing.T) {
	insert := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "insert into rows values (1)")
		return err
	}
	for name, work := range map[string]func(context.Context, *cluster.Cluster) error{
		"a slow write": func(ctx context.Context, c *cluster.Cluster) error {
			_, err := c.Exec(ctx, slowInsert)
			return err
		},
		"an open transaction": func(ctx context.Context, c *cluster.Cluster) error {
			return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
				defer time.Sleep(7 * time.Second)
				return insert(ctx, tx)
			})
		},
		"a transaction without a statement": func(ctx context.Context, c *cluster.Cluster) error {
			return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
				time.Sleep(7 * time.Second)
				return insert(ctx, tx)
			})
		},
		"an acquired connection": func(ctx context.Context, c *cluster.Cluster) error {
			return c.AcquireFunc(ctx, func(conn *cluster.Conn) error {
				time.Sleep(7 * time.Second)
				return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return insert(ctx, tx) })
			})
		},
		"the next attempt of RunTx": func(ctx context.Context, c *cluster.Cluster) error {
			first := true
			return c.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
				if !first {
					return insert(ctx, tx)
				}
				first = false
				time.Sleep(7 * time.Second)
				_, err := tx.Exec(ctx, "do $$ begin raise sqlstate '40001'; end $$")
				assert.ErrorAs(t, err, new(*pgconn.PgError))
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim, ctx := startRows(t), t.Context()
				db := drivertest.OpenSim(t, sim, true)
				defer db.Close()
				c := drivertest.ClusterOf(t, db)
				began, done := time.Now(), make(chan error, 1)
				go func() { done <- work(ctx, c) }()
				time.Sleep(time.Second)
				time.AfterFunc(time.Second, func() {
					for _, err := range []error{
						c.Ping(ctx), db.QueryRow("select 1").Scan(new(int)), c.QueryRow(ctx, "select 1").Scan(new(int)),
						c.AcquireFunc(ctx, func(*cluster.Conn) error { return nil }),
						c.RunTx(ctx, nil, insert), pgx.BeginFunc(ctx, c, func(pgx.Tx) error { return nil }),
					} {
						assert.ErrorIs(t, err, cluster.ErrClosed, "new work")
					}
				})
				c.Close()
				require.NoError(t, <-done)
				require.Equal(t, 7*time.Second, time.Since(began).Round(time.Second))
				requireRows(t, sim, 1)
			})
		})
	}
}

func TestCloseDoesNotWaitForAFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startRows(t)
		db := drivertest.OpenSim(t, sim, true)
		defer db.Close()
		c := drivertest.ClusterOf(t, db)
		time.AfterFunc(time.Second, c.Close)
		time.AfterFunc(2*time.Second, func() { sim.Node(1).Freeze() })
		began := time.Now()
		_, err := c.Exec(t.Context(), slowInsert)
		require.ErrorContains(t, err, "the node was declared down")
		c.Close()
		require.Less(t, time.Since(began), 5*time.Second)
	})
}

func TestShutdownSaysWhyItCuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenSim(t, startRows(t), true)
		defer db.Close()
		c := drivertest.ClusterOf(t, db)
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		done := make(chan error, 1)
		time.AfterFunc(time.Second, func() { done <- c.Shutdown(ctx) })
		began := time.Now()
		_, err := c.Exec(t.Context(), "insert into rows select 1 from pg_sleep(60)")
		require.ErrorContains(t, err, "the cluster was closed, so the driver has cut the connection")
		require.ErrorIs(t, <-done, context.DeadlineExceeded)
		require.Equal(t, 6*time.Second, time.Since(began).Round(time.Second))
	})
}

func TestClosedConnectorStartsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startRows(t)
		config := drivertest.Config(t, sim.DSN())
		config.DialFunc = sim.Dial
		connector := driver.NewConnector(config)
		db := sql.OpenDB(connector)
		defer drivertest.ClusterOf(t, db).Close()
		defer db.Close()
		require.NoError(t, db.Ping())
		require.NoError(t, connector.Close())
		require.ErrorIs(t, db.Ping(), driver.ErrClosed)
	})
}
