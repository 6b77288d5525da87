package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// The tests in this file run programs that pgx completes, with no limit set in the DSN.

// callCount counts calls by their result. It is safe for concurrent use.
type callCount struct{ succeeded, failed atomic.Int64 }

// call runs f with a deadline, and counts it.
func (c *callCount) call(timeout time.Duration, f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if f(ctx) == nil {
		c.succeeded.Add(1)
	} else {
		c.failed.Add(1)
	}
}

func (c *callCount) exec(db *sql.DB, timeout time.Duration, query string) {
	c.call(timeout, func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, query)
		return err
	})
}

// inTx runs a transaction that has a connection while f runs.
func inTx(ctx context.Context, db *sql.DB, f func() error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, "select 1"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return tx.Commit()
}

// forEachWrapper runs a test in virtual time with each subset of IsValid and ResetSession.
func forEachWrapper(t *testing.T, test func(*testing.T, *countedDB), params ...string) {
	for name, hidden := range map[string]forwards{
		"both": 0, "no IsValid": forwardsValid, "no ResetSession": forwardsReset, "neither": forwardsValid | forwardsReset,
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				db := &countedDB{sim: startOneNode(t)}
				cfg := drivertest.Config(t, drivertest.WithParams(db.sim.DSN(), params...))
				db.sockets.install(&cfg, db.sim)
				db.DB = closeLater(t, sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll&^hidden)))
				test(t, db)
			})
		})
	}
}

func TestSteadyStreamOfLongTransactions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	virtualtime.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		db.SetMaxOpenConns(50)
		var calls callCount
		var running sync.WaitGroup
		stream := func(d time.Duration) {
			for range d / (20 * time.Millisecond) {
				running.Go(func() { // ends with its deadline
					calls.call(time.Second, func(ctx context.Context) error {
						return inTx(ctx, db.DB, func() error {
							time.Sleep(450 * time.Millisecond)
							return nil
						})
					})
				})
				time.Sleep(20 * time.Millisecond)
			}
		}
		stream(10 * time.Second)
		logins := db.sockets.total.Load()
		stream(40 * time.Second)
		running.Wait()
		require.Zero(t, calls.failed.Load(), "of 2500")
		require.LessOrEqual(t, db.sockets.peak.Load(), int64(24+1), "a connection for each transaction, and the prober's")
		require.LessOrEqual(t, db.sockets.total.Load()-logins, int64(1), "logins under steady load")
	})
}

func TestHeldConnsLeaveTheSlotsToStatements(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	forEachWrapper(t, func(t *testing.T, db *countedDB) {
		defer drivertest.Hold(t, db.DB, db.sim.Node(1), 15)()
		var calls callCount
		repeat(t, 16, 5*time.Second, func() { calls.exec(db.DB, time.Second, "select pg_sleep(0.1)") })
		require.Zero(t, calls.failed.Load())
		require.GreaterOrEqual(t, calls.succeeded.Load(), int64(16*50*95/100))
	})
}

func TestReadsPassWritersThatQueueForOneRow(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	forEachWrapper(t, func(t *testing.T, db *countedDB) {
		execOK(t, db.DB, "create table t (id int primary key, n int); insert into t values (1, 0), (2, 0)")
		var writes, reads callCount
		var writers sync.WaitGroup
		writers.Go(func() { // ends after 5 s
			repeat(t, 40, 5*time.Second, func() {
				writes.exec(db.DB, time.Minute, "update t set n = n + 1 where id = 1; select pg_sleep(0.1)")
			})
		})
		time.Sleep(time.Second)
		repeat(t, 1, 4*time.Second, func() {
			reads.exec(db.DB, 100*time.Millisecond, "select n from t where id = 2")
			time.Sleep(30 * time.Millisecond)
		})
		writers.Wait()
		require.Zero(t, reads.failed.Load())
		require.Zero(t, writes.failed.Load())
	})
}

func TestNestedCallsMeetAShortDeadline(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	forEachWrapper(t, func(t *testing.T, db *countedDB) {
		var calls callCount
		repeat(t, 32, 3*time.Second, func() {
			calls.call(400*time.Millisecond, func(ctx context.Context) error {
				return inTx(ctx, db.DB, func() error {
					_, err := db.ExecContext(ctx, "select pg_sleep(0.06)")
					return err
				})
			})
		})
		require.Zero(t, calls.failed.Load(), "%d have succeeded", calls.succeeded.Load())
	})
}

func TestSlowStatementsGetAConnectionForEachHandle(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, maxOpen := range []int{64, 24} {
		virtualtime.Test(t, func(t *testing.T) {
			db := openCounted(t, nil)
			db.SetMaxOpenConns(maxOpen)
			db.SetMaxIdleConns(maxOpen) // else database/sql closes handles if three calls end before the next begins
			var calls callCount
			repeat(t, 64, 5*time.Second, func() { calls.exec(db.DB, time.Minute, "select pg_sleep(0.2)") })
			require.GreaterOrEqual(t, calls.succeeded.Load(), int64(maxOpen*25*9/10))
			require.EqualValues(t, maxOpen+1, db.sockets.total.Load(), "one login for each handle, and the prober's")
		})
	}
}

// openWithoutEarnedSlots is openCounted on a node that takes 100 connections, but shows a max_connections of
// twice the usual slots. So only long leases add slots.
func openWithoutEarnedSlots(t *testing.T, change func(*driver.Config)) *countedDB {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, MaxConnections: 2 * 16})
	_, err := sim.Node(1).SetMaxConnections(100)
	require.NoError(t, err)
	return openCountedOn(t, sim, change)
}

// The time of a login doesn't count, or each round of logins would cause another.
func TestShortStatementsShareTheSlots(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, login := range []time.Duration{0, 80 * time.Millisecond, 400 * time.Millisecond} {
		virtualtime.Test(t, func(t *testing.T) {
			db := openWithoutEarnedSlots(t, func(cfg *driver.Config) { delayDials(cfg, func() time.Duration { return login }) })
			repeat(t, 1000, 2*time.Second, func() { execOK(t, db.DB, "select pg_sleep(0.04)") })
			require.EqualValues(t, 16, drivertest.ClusterOf(t, db.DB).Stat().MaxConns(), "with logins of %v", login)
		})
	}
}

// delayDials makes each dial of cfg wait first.
func delayDials(cfg *driver.Config, delay func() time.Duration) {
	dial := cfg.DialFunc
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		select {
		case <-time.After(delay()):
			return dial(ctx, network, address)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestConnectionsBeyondTheSlotsCloseUnderLoad(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	virtualtime.Test(t, func(t *testing.T) {
		db := openWithoutEarnedSlots(t, nil)
		db.SetMaxIdleConns(100)
		inParallel(60, func() { execOK(t, db.DB, "select pg_sleep(1)") })
		load := func(d time.Duration) { repeat(t, 60, d, func() { execOK(t, db.DB, "select pg_sleep(0.045)") }) }
		load(28 * time.Second)
		require.EqualValues(t, 60+1, db.sockets.open.Load())
		stat := drivertest.ClusterOf(t, db.DB).Stat()
		require.LessOrEqual(t, stat.TotalConns(), stat.MaxConns())
		load(5 * time.Second)
		require.EqualValues(t, 16+1, db.sockets.open.Load())
		require.EqualValues(t, 60+1, db.sockets.total.Load())
		require.EqualValues(t, 16, drivertest.ClusterOf(t, db.DB).Stat().MaxConns())
	})
}

func TestFewConnectionsServeManyCallsBehindAWrapper(t *testing.T) {
	forEachWrapper(t, func(t *testing.T, db *countedDB) {
		db.SetMaxIdleConns(20)
		var calls callCount
		inParallel(20, func() { calls.exec(db.DB, 2*time.Second, "select pg_sleep(0.1)") })
		require.Zero(t, calls.failed.Load())
		require.EqualValues(t, 2+1, db.sockets.peak.Load())
	}, "max_conns_per_node=2")
}

// nodeConns returns the number of connections in each node's pool.
func nodeConns(t *testing.T, db *sql.DB) (conns []int) {
	for _, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
		conns = append(conns, n.Conns)
	}
	return conns
}

// The slow writer answers its probes in time, so it stays healthy. It gets a slot for each long lease
// of the best node. If all statements are long, that is up to 16 more than that node has connections,
// depending on the order in which the goroutines run.
func TestWorkDoesNotPileOntoASlowWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for statement, maxShare := range map[string]float64{"select pg_sleep(0.04) as work": 0.35, "select pg_sleep(0.1) as work": 0.5} {
		drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
			_, err := sim.Node(1).Delay(simnode.Statements("% as work"), 2*time.Second, 0)
			require.NoError(t, err)
			db.SetMaxIdleConns(150)
			repeat(t, 150, 3*time.Second, func() { execOK(t, db, statement) })
			conns := nodeConns(t, db)
			assert.Less(t, float64(conns[0]), maxShare*float64(conns[0]+conns[1]+conns[2]), "%s: %v", statement, conns)
		})
	}
}

func TestOnlyNodesThatWaitingWorkCanUseGetSlots(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		defer drivertest.Hold(t, db, sim.Node(1), 16)()
		defer drivertest.Hold(t, db, sim.Node(2), 16)()
		_, err := db.ExecContext(driver.WithNode(within(t, 100*time.Millisecond), sim.Node(1).Addr()), "select 1")
		require.NoError(t, err)
		require.EqualValues(t, 32+16+16, drivertest.ClusterOf(t, db).Stat().MaxConns())
	})
}

// A full server has few long leases, but is no alternative to the others.
func TestFullWriterDoesNotKeepTheOthersFromGrowing(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		_, err := sim.Node(1).SetMaxConnections(3)
		require.NoError(t, err)
		var calls callCount
		inParallel(120, func() { calls.exec(db, 4*time.Second, "select pg_sleep(3)") })
		require.Zero(t, calls.failed.Load())
	})
}

// A slot may be free, or a call may have just got one, at the moment at which the call ends.
func TestCallThatEndsInTheQueueNamesTheKey(t *testing.T) {
	for _, statement := range []string{"select pg_sleep(0.04)", "select pg_sleep(0.2)"} {
		virtualtime.Test(t, func(t *testing.T) {
			db := openCounted(t, nil)
			execOK(t, db.DB, "select 1")
			var unsent atomic.Int64
			var callers sync.WaitGroup
			callers.Go(func() { inParallel(64, func() { execOK(t, db.DB, statement) }) }) // ends with the statements
			time.Sleep(time.Millisecond)
			for i := range 300 {
				callers.Go(func() { // ends with its deadline
					_, err := db.ExecContext(within(t, time.Duration(10+i/3)*time.Millisecond), statement)
					if err != nil && driver.OutcomeOf(err) == driver.NotSent {
						unsent.Add(1)
						assert.ErrorContains(t, err, "max_conns_per_node")
					}
				})
			}
			callers.Wait()
			require.Greater(t, unsent.Load(), int64(200))
		})
	}
}

// BEGIN is sent with the first statement, so that statement waits in place of BeginTx.
func TestEndOfBeginTxContextEndsTheWaitForAConnection(t *testing.T) {
	const after = 30 * time.Millisecond
	waits := map[string]func(t *testing.T, db *countedDB, dialDelay *atomic.Int64){
		"the first login": func(_ *testing.T, _ *countedDB, dialDelay *atomic.Int64) { dialDelay.Store(int64(time.Minute)) },
		"a slot":          func(t *testing.T, db *countedDB, _ *atomic.Int64) { holdConns(t, db.DB, 2, "transaction") },
		"a later login": func(t *testing.T, db *countedDB, dialDelay *atomic.Int64) {
			holdConns(t, db.DB, 1, "transaction")
			dialDelay.Store(int64(time.Minute))
		},
		"a ping": func(t *testing.T, db *countedDB, _ *atomic.Int64) {
			execOK(t, db.DB, "select 1")
			time.Sleep(1500 * time.Millisecond)
			t.Cleanup(db.sim.Node(1).Freeze())
		},
		"a node that is down": func(t *testing.T, db *countedDB, _ *atomic.Int64) {
			execOK(t, db.DB, "select 1")
			db.sim.Node(1).Kill()
			time.Sleep(3 * time.Second)
		},
	}
	for name, prepare := range waits {
		for _, want := range []error{context.Canceled, context.DeadlineExceeded} {
			for _, ownDeadline := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %v, statement with deadline: %v", name, want, ownDeadline), func(t *testing.T) {
					virtualtime.Test(t, func(t *testing.T) {
						var dialDelay atomic.Int64
						db := openCounted(t, func(cfg *driver.Config) {
							delayDials(cfg, func() time.Duration { return time.Duration(dialDelay.Load()) })
						}, "max_conns_per_node=2")
						prepare(t, db, &dialDelay)
						txCtx, cancel := context.WithCancel(t.Context())
						defer time.AfterFunc(after, cancel).Stop()
						if want == context.DeadlineExceeded {
							txCtx = within(t, after)
						}
						ctx, giveUp := context.WithCancel(t.Context())
						defer time.AfterFunc(time.Minute, giveUp).Stop()
						if ownDeadline {
							ctx = within(t, 10*time.Second)
						}
						began := time.Now()
						tx, err := db.BeginTx(txCtx, nil)
						require.NoError(t, err)
						_, err = tx.ExecContext(ctx, "select 1")
						require.Equal(t, after, time.Since(began))
						require.ErrorIs(t, err, want)
						require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
						synctest.Wait() // database/sql rolls back in the background, and Close doesn't wait for an open handle
					})
				})
			}
		}
	}
}

// BenchmarkSlowStatements compares the throughput of 64 goroutines on PostgreSQL with pgx's. The goal
// for statements of 0.2 s is a ratio of 0.9. It includes the logins:
//
//	go test ./driver -run '^$' -bench SlowStatements -benchtime 25x
func BenchmarkSlowStatements(b *testing.B) {
	const goroutines = 64
	config, err := pgx.ParseConfig(drivertest.SharedDSN(b))
	require.NoError(b, err)
	for _, statement := range []time.Duration{200 * time.Millisecond, 20 * time.Millisecond} {
		b.Run(statement.String(), func(b *testing.B) {
			perSecond := func(db *sql.DB) float64 {
				defer db.Close()
				db.SetMaxIdleConns(goroutines)
				began := time.Now()
				require.NoError(b, gang{goroutines, func(ctx context.Context) error {
					_, err := db.ExecContext(ctx, "select pg_sleep($1)", statement.Seconds())
					return err
				}}.run(b.N))
				return float64(goroutines*b.N) / time.Since(began).Seconds()
			}
			theirs, ours := perSecond(stdlib.OpenDB(*config)), perSecond(drivertest.OpenShared(b))
			b.ReportMetric(theirs, "pgx-calls/s")
			b.ReportMetric(ours, "calls/s")
			b.ReportMetric(ours/theirs, "ratio")
		})
	}
}
