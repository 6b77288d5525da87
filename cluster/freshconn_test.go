package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// cannedPair opens the driver, with round robin, on two canned servers. end is
// their answer to each statement, with the number of the node; picked is told
// the node of every server connection that is taken.
func cannedPair(t *testing.T, end func(node int, sql string) string, picked func(node string), params ...string) *sql.DB {
	t.Helper()
	var nodes [2]*drivertest.Canned
	for i := range nodes {
		nodes[i] = &drivertest.Canned{ClusterID: "c", NodeID: fmt.Sprint(i), End: func(sql string) string { return end(i, sql) }}
	}
	dsn := drivertest.WithParams("postgres://u@n0:1,n1:1/db?sslmode=disable&balancer=round_robin", params...)
	db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
		c.Seed = 1
		c.Events.Picked = picked
		c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if strings.HasPrefix(addr, "n0") {
				return nodes[0].Dial(ctx, network, addr)
			}
			return nodes[1].Dial(ctx, network, addr)
		}
	})
	t.Cleanup(func() {
		require.NoError(t, db.Close())
		for _, n := range nodes {
			n.Running.Wait()
		}
	})
	return db
}

// A session that its server has ended is replaced by a new connection of the
// same node, although the balancer's turn is the other's.
func TestFreshConnectionSameNode(t *testing.T) {
	drivertest.CheckGoroutines(t)
	virtualtime.Test(t, func(t *testing.T) {
		for _, code := range []string{"57P05", "25P03"} {
			var armed atomic.Bool
			var picks []string
			db := cannedPair(t, func(_ int, sql string) string {
				if strings.Contains(sql, "7") && armed.CompareAndSwap(true, false) {
					return code
				}
				return ""
			}, func(node string) { picks = append(picks, node) })
			var v int
			for range 4 {
				require.NoError(t, db.QueryRow("select 7").Scan(&v))
			}
			for range 6 {
				armed.Store(true)
				picks = nil
				require.NoError(t, db.QueryRow("select 7").Scan(&v))
				require.Len(t, picks, 2)
				require.Equal(t, picks[0], picks[1], code)
				require.False(t, armed.Load())
			}
			for i, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
				require.Equal(t, health.Up, n.State, "node %d, %s", i, code)
			}
			drivertest.CheckIdle(t, db)
		}
	})
}

// 57P05 and 25P03 come before the server reads anything, so a write can follow
// too, alone or as the first statement of a transaction. 25P04 may come in the
// middle of one.
func TestFreshConnectionForWrites(t *testing.T) {
	drivertest.CheckGoroutines(t)
	virtualtime.Test(t, func(t *testing.T) {
		for code, want := range map[string]driver.Outcome{
			"57P05": driver.Committed, "25P03": driver.Committed, "25P04": driver.CommitSent,
		} {
			var armed atomic.Bool
			db := cannedPair(t, func(_ int, sql string) string {
				if strings.Contains(sql, "insert") && armed.CompareAndSwap(true, false) {
					return code
				}
				return ""
			}, nil)
			for range 3 {
				armed.Store(true)
				_, err := db.Exec("insert")
				require.Equal(t, want, driver.OutcomeOf(err), "%s: %v", code, err)
			}
			armed.Store(true)
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("insert")
			if want == driver.Committed {
				require.NoError(t, err, code)
				require.NoError(t, tx.Commit())
			} else {
				require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s: %v", code, err)
				require.NoError(t, tx.Rollback())
			}
			// What a sql.Conn has set up before doesn't move with it.
			conn, err := db.Conn(context.Background())
			require.NoError(t, err)
			_, err = conn.ExecContext(context.Background(), "set x = 1")
			require.NoError(t, err)
			armed.Store(true)
			tx, err = conn.BeginTx(context.Background(), nil)
			require.NoError(t, err)
			_, err = tx.Exec("insert")
			require.Error(t, err, code)
			require.Error(t, tx.Commit())
			require.NoError(t, conn.Close())
		}
	})
}

// "Fresh" is a connection that was opened after the failure: all that were idle
// then may have met the same end.
func TestFreshConnectionIsNew(t *testing.T) {
	drivertest.CheckGoroutines(t)
	virtualtime.Test(t, func(t *testing.T) {
		var dials, budget atomic.Int64
		server := &drivertest.Canned{ClusterID: "c", NodeID: "1", End: func(sql string) string {
			if strings.Contains(sql, "7") && budget.Add(-1) == 0 {
				return "57P05"
			}
			return ""
		}}
		db := drivertest.OpenWith(t, "postgres://u@n0:1/db?sslmode=disable&min_idle=0&probe_interval=1m", func(c *driver.Config) {
			c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				dials.Add(1)
				return server.Dial(ctx, network, addr)
			}
		})
		t.Cleanup(func() { require.NoError(t, db.Close()); server.Running.Wait() })
		var conns []*sql.Conn
		for range 5 {
			conn, err := db.Conn(context.Background())
			require.NoError(t, err)
			_, err = conn.ExecContext(context.Background(), "insert")
			require.NoError(t, err)
			conns = append(conns, conn)
		}
		for _, conn := range conns {
			require.NoError(t, conn.Close())
		}
		virtualtime.Sleep(time.Millisecond) // the connections must be older than the failure
		before := dials.Load()
		budget.Store(1)
		var v int
		require.NoError(t, db.QueryRow("select 7").Scan(&v))
		require.Equal(t, before+1, dials.Load())
	})
}

// A node that can't be picked any more isn't insisted on.
func TestFreshConnectionGivesWay(t *testing.T) {
	drivertest.CheckGoroutines(t)
	virtualtime.Test(t, func(t *testing.T) {
		var first atomic.Int64
		first.Store(-1)
		db := cannedPair(t, func(node int, sql string) string {
			if !strings.Contains(sql, "7") {
				return ""
			}
			if first.CompareAndSwap(-1, int64(node)) {
				return "57P05"
			}
			if first.Load() == int64(node) {
				return "57P01" // on its way down
			}
			return ""
		}, nil)
		var v int
		require.NoError(t, db.QueryRow("select 7").Scan(&v))
		require.Equal(t, 7, v)
	})
}

// idle_session_timeout of a real server, shorter than the time between probes,
// costs neither operations nor the node's health.
func TestIdleSessionTimeout(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"idle_session_timeout": "100ms"}})
	var mu sync.Mutex
	var states []string
	db := drivertest.OpenWith(t, server.DSN()+"&min_idle=0", func(c *driver.Config) {
		c.Events.StateChanged = func(_ string, to health.State, why health.Reason) {
			if to != health.Up && why != health.ReasonLate && why != health.ReasonBusy { // a busy machine causes both
				mu.Lock()
				defer mu.Unlock()
				states = append(states, fmt.Sprintf("%v (%v)", to, why))
			}
		}
	})
	watch, err := sql.Open("pgx", server.DSN())
	require.NoError(t, err)
	defer watch.Close()
	for range 3 {
		before := drivertest.BackendPID(t, db)
		_, err := db.Exec("create temp table if not exists idle (v int)")
		require.NoError(t, err)
		require.Eventually(t, func() bool {
			var n int
			err := watch.QueryRow("select count(*) from pg_stat_activity where pid = $1", before).Scan(&n)
			return err == nil && n == 0
		}, 10*time.Second, 10*time.Millisecond)
		require.NotEqual(t, before, drivertest.BackendPID(t, db))
	}
	mu.Lock()
	defer mu.Unlock()
	require.Empty(t, states)
}

// A connection that was idle for longer than a second is tested by one Sync before its
// next statement; other connections aren't.
func TestProofAfterIdle(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	proxy := drivertest.StartProxy(t, drivertest.Shared(t).Addr())
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, "postgres://postgres@"+proxy.Addr().String()+"/postgres?sslmode=disable&max_conns_per_node=1&probe_interval=1m&acquire_timeout=10s")
		require.NoError(t, db.Ping())
		query := func() int64 {
			before := requests(proxy)
			var n int
			require.NoError(t, db.QueryRow("select 1").Scan(&n))
			return requests(proxy) - before
		}
		query() // prepares it
		require.EqualValues(t, 3, query(), "Bind, Execute, Sync")
		virtualtime.Sleep(1200 * time.Millisecond)
		require.EqualValues(t, 4, query(), "Sync, Bind, Execute, Sync")
		require.EqualValues(t, 3, query())
	})
}

// requests counts the messages that have gone to the server, but for those that
// open a connection.
func requests(proxy *faultproxy.Proxy) int64 {
	var n int64
	for _, typ := range []byte("PBDECSHQFdcfX") {
		n += proxy.Messages(faultproxy.ToServer, typ)
	}
	return n
}
