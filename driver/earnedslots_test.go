package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// openAtDistance opens a DB on one node with a password. A login takes four round trips, with the dial.
func openAtDistance(t *testing.T, roundTrip time.Duration, maxConnections int, params ...string) *countedDB {
	sim := drivertest.StartSim(t, simnode.Config{
		Nodes: 1, InMemory: true, MaxConnections: maxConnections, Roles: map[string]string{"postgres": "secret"},
	})
	sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), roundTrip/2, 0)
	return openCountedOn(t, sim, func(cfg *driver.Config) { cfg.Nodes[0].Conn.Password = "secret" }, params...)
}

// steadyLoad is a number of callers without a pause.
type steadyLoad struct{ calls atomic.Int64 }

// startLoad runs the callers until the test ends.
func startLoad(t *testing.T, callers int, call func(context.Context) error) *steadyLoad {
	load := &steadyLoad{}
	var running sync.WaitGroup
	for range callers {
		running.Go(func() { // ends with the test
			for t.Context().Err() == nil && assert.NoError(t, call(context.Background())) {
				load.calls.Add(1)
			}
		})
	}
	t.Cleanup(running.Wait)
	return load
}

// perSecond returns the throughput during the next period.
func (l *steadyLoad) perSecond(period time.Duration) float64 {
	before := l.calls.Load()
	time.Sleep(period)
	return float64(l.calls.Load()-before) / period.Seconds()
}

func statementOn(db *sql.DB, query string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, query)
		return err
	}
}

// pgx gives each caller a connection, so its throughput is that of one caller times their number.
func TestSlotsGrowWhileTheyHelp(t *testing.T) {
	const ms = time.Millisecond
	kinds := map[string]func(context.Context, *sql.DB) error{
		"read": func(ctx context.Context, db *sql.DB) error {
			return db.QueryRowContext(ctx, "select $1::int", 1).Scan(new(int))
		},
		"five statements": func(ctx context.Context, db *sql.DB) error {
			return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) (err error) {
				for i := 0; i < 5 && err == nil; i++ {
					_, err = tx.ExecContext(ctx, fmt.Sprintf("select $1::int + %d", i), 1)
				}
				return err
			})
		},
		"another service": func(ctx context.Context, db *sql.DB) error {
			return inTx(ctx, db, func() error {
				time.Sleep(20 * ms)
				return nil
			})
		},
		"slow commit": func(ctx context.Context, db *sql.DB) error { return statementOn(db, "select pg_sleep(0.02)")(ctx) },
	}
	for _, c := range []struct {
		kind      string
		roundTrip time.Duration
		callers   int
		depth     longtest.Depth
	}{
		{"read", 30 * ms, 80, longtest.Quick},
		{"read", 10 * ms, 50, longtest.Full},
		{"read", 40 * ms, 200, longtest.Full},
		{"read", 2 * ms, 30, longtest.Full},
		{"read", 2 * ms, 200, longtest.Long},
		{"five statements", 4 * ms, 50, longtest.Full},
		{"five statements", 20 * ms, 200, longtest.Long},
		{"five statements", 40 * ms, 200, longtest.Full},
		{"another service", 200 * time.Microsecond, 40, longtest.Full},
		{"slow commit", 200 * time.Microsecond, 100, longtest.Full},
	} {
		t.Run(fmt.Sprintf("%s, %v, %d callers", c.kind, c.roundTrip, c.callers), func(t *testing.T) {
			longtest.SkipBelow(t, c.depth)
			synctest.Test(t, func(t *testing.T) {
				db := openAtDistance(t, c.roundTrip, 500)
				db.SetMaxOpenConns(c.callers)
				var fastest atomic.Int64
				fastest.Store(int64(time.Hour))
				load := startLoad(t, c.callers, func(ctx context.Context) error {
					began := time.Now()
					err := kinds[c.kind](ctx, db.DB)
					fastest.Store(min(fastest.Load(), int64(time.Since(began))))
					return err
				})
				time.Sleep(3 * time.Second)
				call := time.Duration(fastest.Load())
				time.Sleep(time.Microsecond) // many calls end at the same instant, which must not be a bound
				require.GreaterOrEqual(t, load.perSecond(10*call), 0.95*float64(c.callers)/call.Seconds())
				require.LessOrEqual(t, db.sockets.peak.Load(), int64(c.callers+2), "the prober's, and one for max_connections")
			})
		})
	}
}

// Each connection is pinged after the pause, as with pgx. More slots mean more pings, but no slower leases.
func TestBurstsEarnSlots(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		const callers, roundTrip = 60, 20 * time.Millisecond
		db := openAtDistance(t, roundTrip, 500)
		db.SetMaxIdleConns(callers)
		var took time.Duration
		for range 20 {
			time.Sleep(5 * time.Second)
			began := time.Now()
			inParallel(callers, func() { execOK(t, db.DB, "select 1") })
			took = time.Since(began)
		}
		require.LessOrEqual(t, took, 2*roundTrip)
	})
}

// onTwoCores returns a call that keeps one of a server's two processors busy for a time in microseconds.
// The processor with less work gets the call. Taking turns would let the queue for one lock grow without a
// bound, and lock waits add slots.
func onTwoCores(db *sql.DB, micros func() int64) func(context.Context) error {
	var work [2]atomic.Int64
	return func(ctx context.Context) error {
		core, cost := 0, micros()
		if work[1].Load() < work[0].Load() {
			core = 1
		}
		work[core].Add(cost)
		_, err := db.ExecContext(ctx, "select pg_advisory_xact_lock($1), pg_sleep($2)", core, float64(cost)/1e6)
		return err
	}
}

func TestSaturatedServerGetsFewConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	period := time.Duration(longtest.Count(t, 0, 10, 600)) * time.Second
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 0, 1000)
		var micros atomic.Int64
		micros.Store(5000)
		load := startLoad(t, 300, onTwoCores(db.DB, micros.Load))
		require.Greater(t, load.perSecond(period), 350.0)
		micros.Store(500)
		require.Greater(t, load.perSecond(period/5), 2000.0)
		require.LessOrEqual(t, db.sockets.peak.Load(), int64(48))
	})
}

func TestVeryShortStatementsEarnNoSlot(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 800*time.Microsecond, 1000)
		startLoad(t, 500, statementOn(db.DB, "select 1")).perSecond(time.Second)
		require.EqualValues(t, 16, db.sockets.total.Load())
	})
}

// inTurn returns a function that cycles through some values.
func inTurn[T any](values ...T) func() T {
	var calls atomic.Int64
	return func() T { return values[int(calls.Add(1))%len(values)] }
}

// A random mix has runs of long statements, which add slots. The model in package handles has such mixes.
func TestMixedStatementsCauseNoSteadyLogins(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	period := time.Duration(longtest.Count(t, 0, 70, 600)) * time.Second
	for name, call := range map[string]func(*sql.DB) func(context.Context) error{
		"with room": func(db *sql.DB) func(context.Context) error {
			query := inTurn("select pg_sleep(0.01)", "select pg_sleep(0.04)", "select pg_sleep(0.4)")
			return func(ctx context.Context) error { return statementOn(db, query())(ctx) }
		},
		"saturated": func(db *sql.DB) func(context.Context) error {
			return onTwoCores(db, inTurn[int64](1000, 1000, 1000, 13000))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openAtDistance(t, 0, 1000)
				startLoad(t, 80, call(db.DB))
				time.Sleep(10 * time.Second)
				logins := db.sockets.total.Load()
				time.Sleep(period)
				require.LessOrEqual(t, db.sockets.total.Load()-logins, int64(12), "one try with 44 slots instead of 32")
			})
		})
	}
}

func TestEarnedSlotsStopAtHalfOfTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 30*time.Millisecond, 80)
		startLoad(t, 200, statementOn(db.DB, "select 1")).perSecond(3 * time.Second)
		require.EqualValues(t, 39, db.sockets.peak.Load(), "just below half")
	})
}

func TestEarnedSlotsGoAfterARefusal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 40*time.Millisecond, 1000)
		undo, err := db.sim.Node(1).SetMaxConnections(40)
		require.NoError(t, err)
		startLoad(t, 60, statementOn(db.DB, "select 1")).perSecond(5 * time.Second)
		require.LessOrEqual(t, db.sockets.open.Load(), int64(16+2), "the prober may use one while it can't log in")
		undo()
		time.Sleep(time.Minute)
		require.EqualValues(t, 60, db.sockets.open.Load())
	})
}

// Each instance stays below half of the server.
func TestTwoInstancesLeaveRoomForAThird(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		first := openAtDistance(t, 45*time.Millisecond, 60)
		second := openCountedOn(t, first.sim, func(cfg *driver.Config) { cfg.Nodes[0].Conn.Password = "secret" })
		startLoad(t, 60, statementOn(first.DB, "select 1"))
		startLoad(t, 60, statementOn(second.DB, "select 1"))
		fullSeconds := 0
		for range 70 {
			time.Sleep(time.Second)
			if first.sim.Node(1).Status().Connections >= 60 {
				fullSeconds++
			}
		}
		require.LessOrEqual(t, fullSeconds, 6)
	})
}

func TestEarnedSlotsGoWithTheirConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 40*time.Millisecond, 1000)
		db.SetMaxIdleConns(100)
		load := func(callers int, d time.Duration) { repeat(t, callers, d, func() { execOK(t, db.DB, "select 1") }) }
		load(60, 3*time.Second)
		load(4, 28*time.Second)
		require.GreaterOrEqual(t, db.sockets.open.Load(), int64(60))
		load(4, 5*time.Second)
		require.EqualValues(t, 16, db.sockets.open.Load())
		require.EqualValues(t, 16, drivertest.ClusterOf(t, db.DB).Stat().MaxConns())
	})
}

func TestHardLimitsEarnNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 30*time.Millisecond, 1000, "max_conns_per_node=16")
		startLoad(t, 50, statementOn(db.DB, "select 1")).perSecond(2 * time.Second)
		require.EqualValues(t, 16, db.sockets.peak.Load())
	})
	synctest.Test(t, func(t *testing.T) {
		db := openAtDistance(t, 30*time.Millisecond, 1000)
		cfg := drivertest.Config(t, db.sim.DSN())
		cfg.Nodes[0].Conn.Password = "secret"
		db.sockets.install(&cfg, db.sim)
		pool, err := cluster.Open(t.Context(), cfg)
		require.NoError(t, err)
		t.Cleanup(func() { pool.Close() })
		startLoad(t, 50, func(ctx context.Context) error {
			_, err := pool.Exec(ctx, "select 1")
			return err
		}).perSecond(2 * time.Second)
		require.EqualValues(t, 16, db.sockets.peak.Load())
	})
}

// The slow writer's statements stay below 50 ms, and more slots don't make them slower.
func TestSlowWriterEarnsNoSlot(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		_, err := sim.Node(1).Delay(simnode.Statements("% as work"), 30*time.Millisecond, 0)
		require.NoError(t, err)
		var load sync.WaitGroup
		defer load.Wait()
		load.Go(func() { // ends by itself
			repeat(t, 150, 1500*time.Millisecond, func() { execOK(t, db, "select pg_sleep(0.015) as work") })
		})
		// Count while the load runs. Later, connections may be missing because they are being replaced: from the age
		// of 2 s, or when the handles close.
		time.Sleep(1400 * time.Millisecond)
		require.Equal(t, []int{16, 49, 49}, nodeConns(t, db))
	})
}

// The transactions conflict often enough to share a limiter, but not so often that it lowers its limit to 16.
func TestWorkThatOftenConflictsEarnsSlots(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		const rows, roundTrip = 500, 20 * time.Millisecond
		db := openAtDistance(t, roundTrip, 1000)
		execOK(t, db.DB, fmt.Sprintf("create table t (id int primary key, n int); insert into t select generate_series(0, %d), 0", rows))
		options := &driver.TxOptions{Isolation: sql.LevelRepeatableRead}
		load := startLoad(t, 150, func(ctx context.Context) error {
			id := rand.N(rows)
			return driver.RunTx(ctx, db.DB, options, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "update t set n = n + 1 where id = $1", id)
				return err
			})
		})
		time.Sleep(6 * time.Second)
		const with16 = 16 / (2 * float64(roundTrip) / float64(time.Second))
		require.Greater(t, load.perSecond(10*time.Second), 3*with16)
	})
}
