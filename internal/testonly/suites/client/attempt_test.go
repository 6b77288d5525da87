package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	// A login fails if this process stalls for the whole timeout, so that is long. It stays below the second
	// after which the driver tests an idle connection.
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"idle_session_timeout": "800ms"}})
	var mu sync.Mutex
	var states []string
	db := drivertest.OpenWith(t, server.DSN()+"&min_idle=0&probe_interval=1200ms", func(c *driver.Config) {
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
	for _, needsReset := range []bool{false, true, false} {
		before := drivertest.BackendPID(t, db)
		if needsReset {
			require.NoError(t, execOnConn(t, db, "create temp table if not exists idle (v int)"))
		}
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

const (
	addItem      = "insert into items values (1) returning n"
	addSomeItems = "insert into items values (1), (2) returning n"
)

// withItems runs a test on the simulator, with an empty table.
func withItems(t *testing.T, test func(t *testing.T, sim *simnode.Sim, db *sql.DB)) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		require.NoError(t, errorOnly(db.Exec("create table items (n int)")))
		test(t, sim, db)
		sim.RequireFired(t)
	})
}

func countItems(t *testing.T, db *sql.DB) (n int) {
	require.NoError(t, db.QueryRow("select count(*) from items").Scan(&n))
	return n
}

// inPlainTx runs fn in a transaction that nothing retries.
func inPlainTx(ctx context.Context, db driver.Beginner, fn func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		_ = tx.Rollback() // the first error counts
		return err
	}
	return tx.Commit()
}

func TestPlainTransactionBeginsAgain(t *testing.T) {
	bySQL := func(fn func(*sql.Tx) error) func(*testing.T, *sql.DB) error {
		return func(t *testing.T, db *sql.DB) error { return inPlainTx(t.Context(), db, fn) }
	}
	byPgx := func(fn func(context.Context, pgx.Tx) error) func(*testing.T, *sql.DB) error {
		return func(t *testing.T, db *sql.DB) error {
			return pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, db), func(tx pgx.Tx) error { return fn(t.Context(), tx) })
		}
	}
	for way, add := range map[string]func(*testing.T, *sql.DB) error{
		"Exec":           bySQL(func(tx *sql.Tx) error { return errorOnly(tx.Exec(addItem)) }),
		"QueryRow":       bySQL(func(tx *sql.Tx) error { return tx.QueryRow(addItem).Scan(new(int)) }),
		"pgx's Exec":     byPgx(func(ctx context.Context, tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, addItem)) }),
		"pgx's QueryRow": byPgx(func(ctx context.Context, tx pgx.Tx) error { return tx.QueryRow(ctx, addItem).Scan(new(int)) }),
		"a batch": byPgx(func(ctx context.Context, tx pgx.Tx) error {
			var b pgx.Batch
			b.Queue("select 1")
			b.Queue(addItem)
			return tx.SendBatch(ctx, &b).Close()
		}),
	} {
		for when, cut := range map[string]func(*simnode.Sim, simnode.Selector, int) (simnode.Undo, error){
			"before": (*simnode.Sim).CutBefore, "after": (*simnode.Sim).CutAfter,
		} {
			t.Run(way+"/cut "+when, func(t *testing.T) {
				withItems(t, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
					require.NoError(t, errorOnly(cut(sim, simnode.Statements("insert%"), 2)))
					require.NoError(t, add(t, db))
					require.Equal(t, 1, countItems(t, db))
				})
			})
		}
	}
}

func TestPlainTransactionDoesNotBeginAgain(t *testing.T) {
	cutInsert := func(t *testing.T, sim *simnode.Sim) {
		require.NoError(t, errorOnly(sim.CutAfter(simnode.Statements("insert%"), 1)))
	}
	for name, run := range map[string]func(*testing.T, *simnode.Sim, *sql.DB) error{
		"at its second statement": func(t *testing.T, sim *simnode.Sim, db *sql.DB) error {
			cutInsert(t, sim)
			return inPlainTx(t.Context(), db, func(tx *sql.Tx) error {
				require.NoError(t, errorOnly(tx.Exec("select 1")))
				return errorOnly(tx.Exec(addItem))
			})
		},
		"in a used session": func(t *testing.T, sim *simnode.Sim, db *sql.DB) error {
			cutInsert(t, sim)
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "set application_name = 'mine'")))
			return inPlainTx(t.Context(), conn, func(tx *sql.Tx) error { return errorOnly(tx.Exec(addItem)) })
		},
		"after a row": func(t *testing.T, sim *simnode.Sim, db *sql.DB) error {
			require.NoError(t, errorOnly(sim.CutWithin(simnode.Statements("insert%"), 1, 1)))
			return inPlainTx(t.Context(), db, func(tx *sql.Tx) error {
				rows, err := tx.Query(addSomeItems)
				require.NoError(t, err)
				defer rows.Close()
				require.True(t, rows.Next())
				require.False(t, rows.Next())
				return rows.Err()
			})
		},
		"after COPY has read its source": func(t *testing.T, sim *simnode.Sim, db *sql.DB) error {
			require.NoError(t, errorOnly(sim.CutAfter(simnode.Statements("copy%"), 1)))
			return pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, db), func(tx pgx.Tx) error {
				return errorOnly(tx.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}})))
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withItems(t, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
				err := run(t, sim, db)
				require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
				require.Zero(t, countItems(t, db))
			})
		})
	}
}

// RunTx and Retry call their function again, so that their own limits and OnRetry apply.
func TestRetriedTransactionRunsItsFunctionAgain(t *testing.T) {
	for name, run := range map[string]func(t *testing.T, db *sql.DB, calls *int) error{
		"RunTx": func(t *testing.T, db *sql.DB, calls *int) error {
			return driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
				*calls++
				return errorOnly(tx.Exec(addItem))
			})
		},
		"BeginTx in Retry": func(t *testing.T, db *sql.DB, calls *int) error {
			return driver.Retry(t.Context(), nil, func(ctx context.Context) error {
				*calls++
				return inPlainTx(ctx, db, func(tx *sql.Tx) error { return errorOnly(tx.Exec(addItem)) })
			})
		},
		"pgx's RunTx": func(t *testing.T, db *sql.DB, calls *int) error {
			return drivertest.ClusterOf(t, db).RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
				*calls++
				return errorOnly(tx.Exec(ctx, addItem))
			})
		},
		"pgx's Begin in Retry": func(t *testing.T, db *sql.DB, calls *int) error {
			pool := drivertest.ClusterOf(t, db)
			return pool.Retry(t.Context(), nil, func(ctx context.Context) error {
				*calls++
				return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, addItem)) })
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withItems(t, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
				require.NoError(t, errorOnly(sim.CutAfter(simnode.Statements("insert%"), 1)))
				calls := 0
				require.NoError(t, run(t, db, &calls))
				require.Equal(t, 2, calls)
			})
		})
	}
}

// A statement that looks like a read counts as without effect. If it was sent with COMMIT, a second
// run would commit the view's write twice.
func TestFirstStatementThatWritesInAView(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema)
	db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr())
	visit := func(ctx context.Context) error {
		loseResponse(proxy)
		return inPlainTx(t.Context(), db, func(tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, readOf("visit"), lostValue)) })
	}
	assert.Error(t, visit(driver.WithCommit(t.Context())))
	assert.Equal(t, "1", takeVisits(t, server))

	assert.NoError(t, visit(t.Context()))
	assert.Equal(t, "1", takeVisits(t, server))
}

// The server ends the session in the middle of a result: the rows report it,
// nothing is given out twice, and the node isn't blamed.
func TestFatalInTheMiddleOfRows(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		control := drivertest.OpenPgx(t)
		for _, query := range []string{
			"select g, pg_backend_pid(), repeat('x', 1000) from generate_series(1, 100000) g",
			"select g, pg_backend_pid(), repeat('x', 1000) from generate_series(1, 100000) g where $1::int = 1",
		} {
			var args []any
			if strings.Contains(query, "$1") {
				args = []any{1}
			}
			rows, err := db.Query(query, args...)
			require.NoError(t, err)
			count, backend := 0, 0
			for rows.Next() {
				var g int
				require.NoError(t, rows.Scan(&g, &backend, new(sql.RawBytes)))
				if count++; count == 10 {
					drivertest.Terminate(t, control, backend)
				}
				require.Equal(t, count, g, "no row comes twice")
			}
			err = rows.Err()
			require.Error(t, err) // the farewell, or the end of the connection before it
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "it was a read")
			require.NoError(t, db.Ping())
		}
		drivertest.CheckIdle(t, db)
	})
}

// One terminated session is no reason to leave a node alone.
func TestOneTerminatedSessionIsTheSessions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	nodes, dsn := drivertest.Servers(t, 2)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, dsn)
		for i := range nodes {
			drivertest.WaitState(t, db, i, health.Up)
		}
		ctx := driver.WithNode(context.Background(), nodes[0].Addr())
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		var backend int
		require.NoError(t, conn.QueryRowContext(ctx, "select pg_backend_pid()").Scan(&backend))
		control, err := sql.Open("pgx", nodes[0].DSN())
		require.NoError(t, err)
		defer control.Close()
		drivertest.Terminate(t, control, backend)
		_, err = conn.ExecContext(ctx, "select 1")
		require.Error(t, err)
		for range 50 {
			require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
			_, err = db.ExecContext(ctx, "select 1")
			require.NoError(t, err)
		}
		require.NoError(t, conn.Close())

		// A server that is shut down says so to everybody: it is drained or down.
		outside(nodes[0].Stop)
		for range 50 {
			_, err = db.Exec("select 1")
			require.NoError(t, err)
		}
		drivertest.WaitState(t, db, 0, health.Draining, health.Down)
	})
}

// TestReadThatBreaksOff: a read whose connection breaks before its first row is tried
// again, and nobody notices. One whose row has come isn't, and says so.
func TestReadThatBreaksOff(t *testing.T) {
	longtest.OverRealSockets(t, "a connection that breaks within a result")
	for name, c := range map[string]struct {
		message byte
		body    string // part of it
		fails   bool
	}{"before its row": {'D', "\x00\x00\x00\x07", false}, "after its row": {'C', "SELECT 1", true}} {
		t.Run(name, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
			proxy := drivertest.StartProxy(t, sim.Node(1).Addr())
			db := drivertest.OpenDSN(t, "postgres://postgres@"+proxy.Addr().String()+"/postgres?sslmode=disable")
			var n int
			read := func() error { return db.QueryRowContext(t.Context(), "select 7 where 1 = $1", 1).Scan(&n) }
			require.NoError(t, read())
			n = 0
			reset := proxy.MustAdd(faultproxy.Rule{
				Direction: faultproxy.ToClient, Type: c.message, Action: faultproxy.Reset,
				Match: func(m faultproxy.Message) bool { return bytes.Contains(m.Body(), []byte(c.body)) },
			})
			err := read()
			require.Len(t, reset.Hits(), 1)
			require.Equal(t, 7, n)
			if c.fails {
				require.Error(t, err)
				require.NotEqual(t, driver.CommitSent, driver.OutcomeOf(err))
			} else {
				require.NoError(t, err)
			}
		})
	}
}

// Both standbys cancel every long read, so it must end on the primary, after one try on each.
func TestCancelledReadLeavesTheStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_standby_streaming_delay": "0"}})
	drivertest.Control(t, primary, "create table kept as select 1 as v")
	servers := []*pgtest.Server{primary, primary.Standby(t), primary.Standby(t)}

	// A standby can replay the table's lock only by cancelling the queries that read it.
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	var locking sync.WaitGroup
	defer locking.Wait()
	defer stop()
	locking.Go(func() { // ends with the test
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			_, _ = drivertest.TryControl(primary, "alter table kept set (fillfactor = 90)")
		}
	})
	const long = "select inet_server_port(), pg_sleep(case when pg_is_in_recovery() then 30 else 0 end)::text from kept"
	readOnly := &driver.TxOptions{ReadOnly: true}
	var (
		db   *sql.DB
		port int
		// pause waits in real time.
		pause func()
	)
	for name, read := range map[string]func(context.Context) error{
		"a query": func(ctx context.Context) error {
			return db.QueryRowContext(driver.WithReadOnly(ctx), long).Scan(&port, new(string))
		},
		"a query after another one": func(ctx context.Context) error {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.QueryRowContext(ctx, "select 1").Scan(&port))
			return conn.QueryRowContext(driver.WithReadOnly(ctx), long).Scan(&port, new(string))
		},
		"RunTx": func(ctx context.Context) error {
			return driver.RunTx(ctx, db, readOnly, func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, long).Scan(&port, new(string))
			})
		},
		"RunTx whose idle session is ended": func(ctx context.Context) error {
			return driver.RunTx(ctx, db, readOnly, func(ctx context.Context, tx *sql.Tx) error {
				err := tx.QueryRowContext(ctx, "select inet_server_port() from kept").Scan(&port)
				for err == nil && port != primary.Port() {
					pause()
					err = tx.QueryRowContext(ctx, "select 1").Scan(new(int)) // its portal keeps the snapshot that conflicts
				}
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			tick := time.Tick(200 * time.Millisecond)
			drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) { // a late probe or a slow login would save a try
				pause = func() { outside(func() error { <-tick; return ctx.Err() }) }
				var log *drivertest.RoleLog
				db, log = drivertest.OpenRoles(t, drivertest.Listed(servers, "read_from=prefer_replicas"))
				drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly, cluster.RoleReadOnly)
				retries := func() (n int64) {
					for _, node := range drivertest.ClusterOf(t, db).Stats().Nodes {
						n += node.Retries
					}
					return n
				}
				before := retries()
				require.NoError(t, read(t.Context()))
				require.Equal(t, primary.Port(), port)
				require.EqualValues(t, 2, retries()-before, log.Changes())
			})
		})
	}
}

// A write in a transaction that its own caller made read-only fails at once,
// on one node.
func TestReadOnlyByChoice(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists chosen cascade; create table chosen (v int)")
		require.NoError(t, err)
		runs := 0
		opts := &driver.TxOptions{ReadOnly: true}
		err = driver.RunTx(context.Background(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
			runs++
			_, err := tx.ExecContext(ctx, "insert into chosen values (1)")
			return err
		})
		require.ErrorContains(t, err, "read-only")
		require.Equal(t, 1, runs)
		require.False(t, driver.IsRetryable(err))

		readOnly := drivertest.OpenShared(t, "default_transaction_read_only=on")
		_, err = readOnly.Exec("insert into chosen values (1)")
		var op *driver.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, []any{"25006", 1, driver.DefinitelyAborted}, []any{op.SQLState, op.Attempts, op.Outcome})
		require.Equal(t, health.Up, drivertest.ClusterOf(t, readOnly).Stats().Nodes[0].State)
	})
}

// A node that takes no writes leaves them to the others.
func TestReadOnlyNodeIsLeft(t *testing.T) {
	t.Parallel()
	nodes, dsn := drivertest.Servers(t, 2)
	synctest.Test(t, func(t *testing.T) {
		for _, s := range nodes {
			control, err := sql.Open("pgx", s.DSN())
			require.NoError(t, err)
			_, err = control.Exec("create table places (v int)")
			require.NoError(t, err)
			if s == nodes[0] {
				_, err = control.Exec("alter system set default_transaction_read_only = on")
				require.NoError(t, err)
				_, err = control.Exec("select pg_reload_conf()")
				require.NoError(t, err)
				require.Eventually(t, func() bool {
					var on string
					return control.QueryRow("show default_transaction_read_only").Scan(&on) == nil && on == "on"
				}, 20*time.Second, time.Millisecond)
			}
			require.NoError(t, control.Close())
		}
		db := drivertest.OpenDSN(t, dsn+"&balancer=round_robin")
		for i := range 40 {
			_, err := db.Exec("insert into places values ($1)", i)
			require.NoError(t, err)
		}
		control, err := sql.Open("pgx", nodes[1].DSN())
		require.NoError(t, err)
		defer control.Close()
		var n int
		require.NoError(t, control.QueryRow("select count(*) from places").Scan(&n))
		require.Equal(t, 40, n)
	})
}
