package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// withPoolAndDB runs a test in virtual time, with a pool on one simulated node and a DB on that pool.
func withPoolAndDB(t *testing.T, params []string, test func(t *testing.T, pool *cluster.Cluster, db *sql.DB)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: 100 * time.Microsecond})
		pool, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{drivertest.WithParams(sim.DSN(), params...)}, DialFunc: sim.Dial})
		require.NoError(t, err)
		defer pool.Close()
		db := driver.OpenDBFromPool(pool)
		defer db.Close()
		test(t, pool, db)
	})
}

// loginsOfPausedCalls makes ten calls on a pool, 200 ms apart, and returns the number of new connections.
func loginsOfPausedCalls(t *testing.T, pool *cluster.Cluster) int64 {
	t.Helper()
	before := pool.Stat().NewConnsCount()
	for range 10 {
		virtualtime.Sleep(200 * time.Millisecond)
		_, err := pool.Exec(t.Context(), "select 1")
		require.NoError(t, err)
	}
	return pool.Stat().NewConnsCount() - before
}

// expireHandles uses a DB once, and waits until it has no handle.
func expireHandles(t *testing.T, db *sql.DB) {
	t.Helper()
	db.SetConnMaxIdleTime(time.Second)
	_, err := db.Exec("select 1")
	require.NoError(t, err)
	virtualtime.Sleep(3 * time.Second)
	require.Zero(t, db.Stats().OpenConnections)
}

func TestClosingDBLeavesItsPoolOpen(t *testing.T) {
	withPoolAndDB(t, nil, func(t *testing.T, pool *cluster.Cluster, db *sql.DB) {
		require.Same(t, pool, drivertest.ClusterOf(t, db))
		require.Equal(t, pool.String(), fmt.Sprint(db.Driver()))
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("create table t (i int)")
		require.NoError(t, err)
		require.NoError(t, db.Close())
		require.NoError(t, tx.Commit())

		_, err = pool.Exec(t.Context(), "insert into t values (1)")
		require.NoError(t, err)
		require.Zero(t, loginsOfPausedCalls(t, pool))

		unused := driver.OpenDBFromPool(pool)
		require.NoError(t, unused.Close())
		require.NoError(t, pool.Ping(t.Context()))
	})
}

func TestDBFromPoolLeavesIdleConnectionsAlone(t *testing.T) {
	withPoolAndDB(t, nil, func(t *testing.T, pool *cluster.Cluster, db *sql.DB) {
		const conns = 5
		var held []*cluster.Conn
		for range conns {
			conn, err := pool.Acquire(t.Context())
			require.NoError(t, err)
			held = append(held, conn)
		}
		for _, conn := range held {
			conn.Release()
		}
		db.SetConnMaxLifetime(2 * time.Second)
		for range 100 {
			virtualtime.Sleep(time.Second)
			_, err := db.Exec("select 1")
			require.NoError(t, err)
		}
		expireHandles(t, db)
		require.Zero(t, loginsOfPausedCalls(t, pool))
		require.EqualValues(t, conns, pool.Stat().TotalConns())
		require.EqualValues(t, conns, pool.Stat().NewConnsCount())
	})
}

// The comment of FromDB describes this.
func TestPoolOfDBWithoutHandlesNeedsMinIdle(t *testing.T) {
	for param, logins := range map[string]int64{"application_name=x": 10, "min_idle=1": 0} {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
			db := drivertest.OpenSim(t, sim, true, param)
			defer db.Close()
			expireHandles(t, db)
			require.Equal(t, logins, loginsOfPausedCalls(t, drivertest.ClusterOf(t, db)), param)
		})
	}
}

func TestDBFromPoolSharesTheLimit(t *testing.T) {
	for param, limit := range map[string]int{"pool_max_conns=2": 2, "application_name=x": 16} {
		withPoolAndDB(t, []string{param}, func(t *testing.T, pool *cluster.Cluster, db *sql.DB) {
			conn, err := pool.Acquire(t.Context())
			require.NoError(t, err)
			defer conn.Release()
			for range limit - 1 {
				tx, err := db.Begin()
				require.NoError(t, err)
				defer tx.Rollback()
				_, err = tx.Exec("select 1")
				require.NoError(t, err)
			}
			unused, err := db.Conn(t.Context()) // a DB with its own pool would get a connection for each handle
			require.NoError(t, err)
			defer unused.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err = db.ExecContext(ctx, "select 1")
			require.ErrorIs(t, err, context.DeadlineExceeded, param)
			require.EqualValues(t, limit, pool.Stat().TotalConns())

			conn.Release()
			_, err = db.Exec("select 1")
			require.NoError(t, err)
			require.NoError(t, pool.AcquireFunc(t.Context(), func(*cluster.Conn) error { return nil }), "an idle handle holds no connection")
		})
	}
}

func TestDBFromClosedPool(t *testing.T) {
	withPoolAndDB(t, nil, func(t *testing.T, pool *cluster.Cluster, db *sql.DB) {
		require.NoError(t, db.Ping())
		pool.Close()
		_, err := db.Exec("select 1")
		require.ErrorIs(t, err, driver.ErrClosed)
		require.ErrorIs(t, db.Ping(), driver.ErrClosed)
	})
}

func TestDBFromNilPool(t *testing.T) {
	for _, db := range []*sql.DB{driver.OpenDBFromPool((*cluster.Cluster)(nil)), driver.OpenDBFromPool((*pgxpool.Pool)(nil))} {
		require.ErrorContains(t, db.Ping(), "nil pool")
		require.NoError(t, db.Close())
	}
}

// Some migration tools take their lock by a statement on the DB.
func TestLockOnDBFromPool(t *testing.T) {
	withPoolAndDB(t, nil, func(t *testing.T, _ *cluster.Cluster, db *sql.DB) {
		_, err := db.Exec("select pg_advisory_lock(1)")
		require.NoError(t, err)
		virtualtime.Sleep(time.Second)
		var wasHeld bool
		require.NoError(t, db.QueryRow("select pg_advisory_unlock(1)").Scan(&wasHeld))
		require.True(t, wasHeld)
	})
}
