package driver_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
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

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// socketCounter counts the connections that a DB opens, the prober's too.
type socketCounter struct {
	open, peak, total atomic.Int64
}

type countedSocket struct {
	net.Conn
	onClose func()
}

func (c countedSocket) Close() error {
	c.onClose()
	return c.Conn.Close()
}

// install makes cfg dial sim through the counter.
func (s *socketCounter) install(cfg *driver.Config, sim *simnode.Sim) {
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := sim.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		s.total.Add(1)
		for n, peak := s.open.Add(1), s.peak.Load(); n > peak && !s.peak.CompareAndSwap(peak, n); {
			peak = s.peak.Load()
		}
		return countedSocket{conn, sync.OnceFunc(func() { s.open.Add(-1) })}, nil
	}
}

// countedDB is a DB on one simulated node.
type countedDB struct {
	*sql.DB
	sim     *simnode.Sim
	sockets socketCounter
}

func openCounted(t *testing.T, change func(*driver.Config), params ...string) *countedDB {
	return openCountedOn(t, startOneNode(t), change, params...)
}

func openCountedOn(t *testing.T, sim *simnode.Sim, change func(*driver.Config), params ...string) *countedDB {
	db := &countedDB{sim: sim}
	cfg := drivertest.Config(t, drivertest.WithParams(db.sim.DSN(), params...))
	db.sockets.install(&cfg, db.sim)
	if change != nil {
		change(&cfg)
	}
	db.DB = closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
	return db
}

// within returns a context that ends after d.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// inParallel runs f on n goroutines, and waits for them.
func inParallel(n int, f func()) {
	var all sync.WaitGroup
	for range n {
		all.Go(f) // ends with f
	}
	all.Wait()
}

// repeat has n goroutines call f for a time.
func repeat(t *testing.T, n int, d time.Duration, f func()) {
	began := time.Now()
	inParallel(n, func() {
		for time.Since(began) < d && !t.Failed() {
			f()
		}
	})
}

func execOK(t *testing.T, db *sql.DB, query string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := db.ExecContext(ctx, query)
	assert.NoError(t, err)
}

// holders keep a server connection in use until the function that they return is called.
var holders = map[string]func(*testing.T, *sql.DB) func() error{
	"rows": func(t *testing.T, db *sql.DB) func() error {
		rows, err := db.Query("select generate_series(1, 100000)")
		require.NoError(t, err)
		return rows.Close
	},
	"transaction": func(t *testing.T, db *sql.DB) func() error {
		tx, err := db.Begin()
		require.NoError(t, err)
		drivertest.BackendPID(t, tx)
		return tx.Rollback
	},
}

// holdConns keeps n server connections in use until release is called or the test ends. They are
// released in the order in which they were taken.
func holdConns(t *testing.T, db *sql.DB, n int, kind string) (release func()) {
	var ends []func() error
	release = sync.OnceFunc(func() {
		for _, end := range ends {
			assert.NoError(t, end())
		}
	})
	t.Cleanup(release)
	for range n {
		ends = append(ends, holders[kind](t, db))
	}
	return release
}

func TestNestedCallsComplete(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for kind := range holders {
		for name, maxOpen := range map[string]int{"no limit": 0, "50 handles": 50} {
			t.Run(kind+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db := openCounted(t, nil)
					db.SetMaxOpenConns(maxOpen)
					holdConns(t, db.DB, 16, kind)
					began := time.Now()
					inParallel(16, func() { execOK(t, db.DB, "select pg_sleep(0.01)") })
					require.Less(t, time.Since(began), time.Second)
					require.LessOrEqual(t, db.sockets.peak.Load(), int64(32+1))
				})
			})
		}
	}
}

func TestPingWorksWhileAllConnectionsAreHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		holdConns(t, db.DB, 16, "transaction")
		require.NoError(t, db.PingContext(within(t, time.Second)))
	})
}

func TestCallsWorkWhileWritesWaitForALock(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, writes := range []int{20, 100} {
		synctest.Test(t, func(t *testing.T) {
			db := openCounted(t, nil)
			_, err := db.sim.Node(1).SetMaxConnections(200)
			require.NoError(t, err)
			execOK(t, db.DB, "create table t (n int); insert into t values (0)")
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("lock table t")
			require.NoError(t, err)
			var blocked sync.WaitGroup
			defer blocked.Wait()
			defer func() { require.NoError(t, tx.Commit()) }()
			blocked.Go(func() { inParallel(writes, func() { execOK(t, db.DB, "insert into t values (1)") }) }) // ends after the commit
			time.Sleep(3 * time.Second)
			repeat(t, 1, 30*time.Second, func() {
				_, err := db.ExecContext(within(t, 700*time.Millisecond), "select pg_sleep(0.1)")
				assert.NoError(t, err)
			})
			require.LessOrEqual(t, db.sockets.peak.Load(), int64(writes+2+1), "a connection for each handle, and the prober's")
		})
	}
}

func TestCallsWorkWhileRunningCallsGetNoResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		ctx, cancel := context.WithCancel(t.Context())
		var stuck sync.WaitGroup
		defer stuck.Wait()
		defer cancel()
		stuck.Go(func() { inParallel(16, func() { _, _ = db.ExecContext(ctx, "select pg_sleep(3600)") }) }) // ends with ctx
		time.Sleep(time.Minute)
		require.EqualValues(t, 16, db.sockets.open.Load(), "nothing grows while no work waits")
		_, err := db.ExecContext(within(t, time.Second), "select 1")
		require.NoError(t, err)
	})
}

func TestLimitThatIsSetStaysHard(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*driver.Config)
		params []string
		limit  int
	}{
		"the key":          {params: []string{"max_conns_per_node=16"}, limit: 16},
		"pgxpool's key":    {params: []string{"pool_max_conns=16"}, limit: 16},
		"another value":    {change: func(c *driver.Config) { c.Settings.MaxConnsPerNode = 4 }, limit: 4},
		"the key, lowered": {params: []string{"max_conns_per_node=50"}, change: func(c *driver.Config) { c.Settings.MaxConnsPerNode = 16 }, limit: 16},
		"the default, set": {change: func(c *driver.Config) { c.Settings.MaxConnsPerNode = 16 }, limit: 16},
		"a Config that wasn't parsed": {change: func(c *driver.Config) {
			dsn := "postgres://postgres@" + c.Nodes[0].Name + "/postgres?sslmode=disable"
			*c = driver.Config{DSNs: []string{dsn}, DialFunc: c.DialFunc, Settings: cluster.Settings{MaxConnsPerNode: 16}}
		}, limit: 16},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openCounted(t, c.change, c.params...)
				holdConns(t, db.DB, c.limit, "transaction")
				_, err := db.ExecContext(within(t, 10*time.Second), "select 1")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorContains(t, err, "max_conns_per_node")
				require.EqualValues(t, c.limit+1, db.sockets.peak.Load())
			})
		})
	}
}

func TestLimitOfPgxInterfaceStaysHard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startOneNode(t)
		cfg := drivertest.Config(t, sim.DSN())
		cfg.DialFunc = sim.Dial
		pool, err := cluster.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer pool.Close()
		for range 16 {
			conn, err := pool.Acquire(t.Context())
			require.NoError(t, err)
			defer conn.Release()
		}
		_, err = pool.Exec(within(t, 10*time.Second), "select 1")
		require.ErrorContains(t, err, "max_conns_per_node")
	})
}

// nestedCall runs a statement beside a transaction, and returns how long both took.
func nestedCall(t *testing.T, db *sql.DB) time.Duration {
	began := time.Now()
	tx, err := db.BeginTx(within(t, time.Minute), nil)
	if !assert.NoError(t, err) {
		return 0
	}
	_, err = tx.Exec("select pg_sleep(0.05)")
	assert.NoError(t, err)
	execOK(t, db, "select pg_sleep(0.05)")
	assert.NoError(t, tx.Commit())
	return time.Since(began)
}

func TestLimitStaysLargerWhileItIsNeeded(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		db.SetMaxIdleConns(100)
		repeat(t, 24, 5*time.Second, func() { nestedCall(t, db.DB) })
		repeat(t, 24, time.Minute, func() { assert.Less(t, nestedCall(t, db.DB), 500*time.Millisecond) })
		// The number of nested calls at a time varies, so a few connections may be unused for 30 s.
		stat := drivertest.ClusterOf(t, db.DB).Stat()
		require.LessOrEqual(t, stat.MaxIdleDestroyCount(), int64(24/2))
		require.LessOrEqual(t, stat.MaxLifetimeDestroyCount(), int64(16), "only the first connections are older than the handles")
		require.LessOrEqual(t, db.sockets.total.Load(), 2*24+1+stat.MaxIdleDestroyCount()+stat.MaxLifetimeDestroyCount())
		require.LessOrEqual(t, db.sockets.peak.Load(), int64(2*24+1), "a connection for each handle, and the prober's")
	})
}

func TestFullServerMakesWorkWaitWhileTheLimitGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		_, err := db.sim.Node(1).SetMaxConnections(20)
		require.NoError(t, err)
		inParallel(60, func() { execOK(t, db.DB, "select pg_sleep(3)") })
	})
}

func TestPoolShrinksAfterABurst(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		maxIdle int
		params  []string
		want    int64
	}{
		"two idle handles":      {maxIdle: 2, want: 2},
		"one idle handle":       {maxIdle: 1, want: 1},
		"as many as the burst":  {maxIdle: 16, want: 16},
		"min_idle is set":       {maxIdle: 2, params: []string{"min_idle=5"}, want: 2 + 5},
		"an idle time is given": {maxIdle: 2, params: []string{"pool_max_conn_idle_time=1h"}, want: 16},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openCounted(t, nil, c.params...)
				db.SetMaxIdleConns(c.maxIdle)
				lightUse := func(d time.Duration) {
					for range d / (200 * time.Millisecond) {
						execOK(t, db.DB, "select 1")
						time.Sleep(200 * time.Millisecond)
					}
				}
				lightUse(time.Second)
				// The oldest handle returns first, and so stays open. Its close would look like the end
				// of a lifetime, for which the pool retires the oldest connection (ADR 1).
				release := holdConns(t, db.DB, 16, "transaction")
				time.Sleep(100 * time.Millisecond)
				release()
				require.EqualValues(t, 16, db.sockets.open.Load())
				lightUse(5 * time.Second)
				require.Equal(t, c.want, db.sockets.open.Load())
				logins := db.sockets.total.Load()
				lightUse(time.Minute)
				require.Equal(t, c.want, db.sockets.open.Load())
				time.Sleep(10 * time.Minute)
				require.Equal(t, logins, db.sockets.total.Load())
			})
		})
	}
}

var callsWithoutDeadline = map[string]func(*sql.DB) error{
	"Ping": (*sql.DB).Ping,
	"Exec": func(db *sql.DB) error {
		_, err := db.Exec("insert into t values (1)")
		return err
	},
}

// callDuring makes a call some time after a fault has begun, and returns how long it took.
func callDuring(t *testing.T, fault func(*simnode.Node) simnode.Undo, lasts, after time.Duration, call func(*sql.DB) error) (took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		execOK(t, db.DB, "create table t (n int)")
		time.Sleep(2 * time.Second)
		defer time.AfterFunc(lasts, fault(db.sim.Node(1))).Stop()
		time.Sleep(after)
		began := time.Now()
		err = call(db.DB)
		took = time.Since(began)
	})
	return took, err
}

func TestCallWithoutDeadlineOutlastsAStall(t *testing.T) {
	for name, call := range callsWithoutDeadline {
		for _, after := range []time.Duration{0, time.Second, 3 * time.Second, 6 * time.Second} {
			_, err := callDuring(t, (*simnode.Node).Freeze, 8*time.Second, after, call)
			assert.NoError(t, err, "%s after %v", name, after)
		}
	}
}

// outageWait is the default of outage_wait.
const outageWait = 150 * time.Second

func TestCallWithoutDeadlineGivesUp(t *testing.T) {
	const detection = 3 * time.Second // the outage begins when the node is found silent
	onClosedPort := map[string]time.Duration{"Ping": time.Second, "Exec": outageWait}
	for name, call := range callsWithoutDeadline {
		for _, after := range []time.Duration{0, 3 * time.Second} {
			took, err := callDuring(t, (*simnode.Node).Freeze, time.Hour, after, call)
			assert.ErrorIs(t, err, driver.ErrNoNode)
			assert.InDelta(t, outageWait+detection/2, took, float64(detection/2), "%s after %v of a stall", name, after)
		}
		took, err := callDuring(t, (*simnode.Node).Kill, time.Hour, 3*time.Second, call)
		assert.ErrorIs(t, err, driver.ErrNoNode)
		assert.Equal(t, onClosedPort[name], took.Round(100*time.Millisecond), "%s on a closed port", name)
	}
}

// No probe can run on the only session, so none times out there.
func TestCallWithoutDeadlineGivesUpBesideABusySession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		execOK(t, db.DB, "select 1")
		time.Sleep(time.Second)
		defer holdConns(t, db.DB, 1, "transaction")()
		unused, err := db.Conn(t.Context()) // it leaves the prober room for a login
		require.NoError(t, err)
		defer unused.Close()
		defer db.sim.Node(1).Freeze()()
		time.Sleep(time.Second)
		began := time.Now()
		require.ErrorIs(t, db.Ping(), driver.ErrNoNode)
		require.Equal(t, outageWait, time.Since(began).Round(time.Second))
	})
}

// Each connection belongs to a transaction that needs another one. With pgx some of them fail at once.
func TestNestedCallsOnAFullServerGiveUp(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		_, err := db.sim.Node(1).SetMaxConnections(20)
		require.NoError(t, err)
		release := holdConns(t, db.DB, 19, "transaction")
		defer time.AfterFunc(5*time.Minute, release).Stop()
		began := time.Now()
		inParallel(3, func() {
			tx, err := db.Begin()
			assert.NoError(t, err)
			defer tx.Rollback()
			if _, err = tx.Exec("select 1"); err == nil { // one may get the prober's connection
				_, err = db.Exec("select 1")
			}
			if err != nil {
				assert.ErrorContains(t, err, "53300")
			}
		})
		// Each of the three may get the free connection in its turn, and then waits a minute for another one.
		require.LessOrEqual(t, time.Since(began).Round(time.Second), 3*time.Minute)
	})
}

// A handle that goes straight to a waiting caller needs no idle place.
func TestNoHandleIsTurnedAwayWhileCallersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		var connects atomic.Int64
		cfg := drivertest.Config(t, db.sim.DSN())
		cfg.DialFunc = db.sim.Dial
		wrapped := openWithSetup(t, driver.NewConnector(cfg), func(context.Context, sqldriver.Conn) error {
			connects.Add(1)
			return nil
		})
		defer drivertest.ClusterOf(t, wrapped).Close()
		wrapped.SetMaxOpenConns(10)
		wrapped.SetMaxIdleConns(1)
		repeat(t, 1, time.Second, func() { execOK(t, wrapped, "select pg_sleep(0.1)") })
		inParallel(5, func() { execOK(t, wrapped, "select pg_sleep(0.01)") })
		connects.Store(0)
		repeat(t, 40, time.Second, func() { execOK(t, wrapped, "select pg_sleep(0.02)") })
		require.LessOrEqual(t, connects.Load(), int64(2*10))
	})
}

func TestCallsOfPgxInterfaceKeepTheirConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		db := openCounted(t, nil)
		execOK(t, db.DB, "select 1")
		pool := drivertest.ClusterOf(t, db.DB)
		for range 5 {
			inParallel(16, func() {
				_, err := pool.Exec(t.Context(), "select pg_sleep(0.1)")
				assert.NoError(t, err)
			})
			time.Sleep(5 * time.Second)
		}
		require.EqualValues(t, 16, db.sockets.total.Load())
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 1, db.sockets.open.Load(), "the calls have ended, and the DB rests")
	})
}

// An operation waits for one login only briefly, and then looks for a node again.
func TestSlowLoginIsNotBegunTwice(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, login := range []time.Duration{150 * time.Millisecond, 400 * time.Millisecond, 1200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var logins atomic.Int64
			db := openCounted(t, func(cfg *driver.Config) {
				cfg.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
					logins.Add(1)
					return nil
				}
				dial := cfg.DialFunc
				cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
					time.Sleep(login)
					return dial(ctx, network, address)
				}
			})
			db.SetConnMaxLifetime(5 * time.Second)
			work := func() { execOK(t, db.DB, "select pg_sleep(0.1)") }
			repeat(t, 1, 4*time.Second, work)
			logins.Store(0) // the first ones include that for min_idle
			repeat(t, 1, 40*time.Second, work)
			assert.LessOrEqual(t, logins.Load(), int64(2*8), "the pool's and the prober's, with logins of %v", login)
		})
	}
}

// Such a handle keeps its connection between checkouts, unless others need it.
func TestIdleHandlesBehindAWrapperLeaveAFullServerToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startOneNode(t)
		_, err := sim.Node(1).SetMaxConnections(5)
		require.NoError(t, err)
		cfg := drivertest.Config(t, sim.DSN())
		cfg.DialFunc = sim.Dial
		db := closeLater(t, sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll&^forwardsValid)))
		db.SetMaxIdleConns(50)
		inParallel(8, func() { execOK(t, db, "select pg_sleep(0.1)") })
	})
}

// The following tests run programs that pgx completes, with no limit set in the DSN.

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
			synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
		synctest.Test(t, func(t *testing.T) {
			db := openCounted(t, nil)
			db.SetMaxOpenConns(maxOpen)
			db.SetMaxIdleConns(maxOpen) // else database/sql closes handles if three calls end before the next begins
			var calls callCount
			repeat(t, 64, 5*time.Second, func() { calls.exec(db.DB, time.Minute, "select pg_sleep(0.2)") })
			require.GreaterOrEqual(t, calls.succeeded.Load(), int64(maxOpen*25*9/10))
			require.EqualValues(t, maxOpen, db.sockets.total.Load(), "one login for each handle")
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
		synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
		db := openWithoutEarnedSlots(t, nil)
		db.SetMaxIdleConns(100)
		inParallel(60, func() { execOK(t, db.DB, "select pg_sleep(1)") })
		load := func(d time.Duration) { repeat(t, 60, d, func() { execOK(t, db.DB, "select pg_sleep(0.045)") }) }
		load(28 * time.Second)
		require.EqualValues(t, 60, db.sockets.open.Load())
		stat := drivertest.ClusterOf(t, db.DB).Stat()
		require.LessOrEqual(t, stat.TotalConns(), stat.MaxConns())
		load(5 * time.Second)
		require.EqualValues(t, 16, db.sockets.open.Load())
		require.LessOrEqual(t, db.sockets.total.Load(), int64(60+1), "the prober may log in while all sessions are quiet")
		require.EqualValues(t, 16, drivertest.ClusterOf(t, db.DB).Stat().MaxConns())
	})
}

func TestFewConnectionsServeManyCallsBehindAWrapper(t *testing.T) {
	forEachWrapper(t, func(t *testing.T, db *countedDB) {
		db.SetMaxIdleConns(20)
		var calls callCount
		inParallel(20, func() { calls.exec(db.DB, 2*time.Second, "select pg_sleep(0.1)") })
		require.Zero(t, calls.failed.Load())
		require.EqualValues(t, 2, db.sockets.peak.Load())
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
		synctest.Test(t, func(t *testing.T) {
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
		"a probe": func(t *testing.T, db *countedDB, _ *atomic.Int64) {
			execOK(t, db.DB, "select 1")
			t.Cleanup(db.sim.Node(1).Freeze())
			time.Sleep(260 * time.Millisecond)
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
					synctest.Test(t, func(t *testing.T) {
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
