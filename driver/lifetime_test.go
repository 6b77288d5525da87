package driver_test

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

const lifetime = 2 * time.Second

// ageTracer records the greatest age at which a connection has run a statement.
type ageTracer struct {
	mu       sync.Mutex
	openedAt map[*pgx.Conn]time.Time
	oldest   time.Duration
}

func (*ageTracer) TraceConnectStart(ctx context.Context, _ pgx.TraceConnectStartData) context.Context {
	return ctx
}

func (a *ageTracer) TraceConnectEnd(_ context.Context, data pgx.TraceConnectEndData) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.openedAt[data.Conn] = time.Now()
}

func (a *ageTracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.oldest = max(a.oldest, time.Since(a.openedAt[conn]))
	return ctx
}

func (*ageTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// takeOldest returns the greatest age since the last call.
func (a *ageTracer) takeOldest() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	oldest := a.oldest
	a.oldest = 0
	return oldest
}

func startOneNode(t *testing.T) *simnode.Sim {
	return drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
}

// agedConfig returns the configuration for a simulated node, with an ageTracer.
func agedConfig(t *testing.T, params ...string) (driver.Config, *ageTracer) {
	sim := startOneNode(t)
	cfg, ages := drivertest.Config(t, drivertest.WithParams(sim.DSN(), params...)), &ageTracer{openedAt: map[*pgx.Conn]time.Time{}}
	cfg.DialFunc, cfg.Nodes[0].Conn.Tracer = sim.Dial, ages
	return cfg, ages
}

func closeLater(t *testing.T, db *sql.DB) *sql.DB {
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// keepBusy runs overlapping statements for a time, without a pause in which the pool could sleep.
func keepBusy(t *testing.T, db *sql.DB, workers int, d time.Duration) {
	var all sync.WaitGroup
	for i := range workers {
		all.Go(func() { // ends after d
			random := rand.New(rand.NewPCG(1, uint64(i)))
			for began := time.Now(); time.Since(began) < d; {
				_, err := db.ExecContext(t.Context(), "select pg_sleep(0.04)")
				assert.NoError(t, err)
				time.Sleep(time.Duration(random.IntN(40)) * time.Millisecond)
			}
		})
	}
	all.Wait()
}

// handleUses are the ways in which database/sql may treat the handles of a busy pool.
var handleUses = map[string]struct {
	workers int
	set     func(*sql.DB)
}{
	"one handle":      {1, func(*sql.DB) {}},
	"surplus handles": {8, func(*sql.DB) {}}, // none of them lives for as long as the lifetime
	"kept handles":    {4, func(db *sql.DB) { db.SetMaxIdleConns(16) }},
	"no idle handle":  {2, func(db *sql.DB) { db.SetMaxIdleConns(0) }},
	"queued callers":  {4, func(db *sql.DB) { db.SetMaxOpenConns(2) }},
	"idle time":       {4, func(db *sql.DB) { db.SetMaxIdleConns(16); db.SetConnMaxIdleTime(10 * time.Millisecond) }},
}

func TestConnMaxLifetimeRetiresConnections(t *testing.T) {
	for name, use := range handleUses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, ages := agedConfig(t)
				db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
				use.set(db)
				db.SetConnMaxLifetime(lifetime)
				keepBusy(t, db, use.workers, 3*lifetime)
				oldest := ages.takeOldest()
				require.LessOrEqual(t, oldest, lifetime)
				require.Greater(t, oldest, lifetime*3/4, "connections are used for most of their lifetime")
			})
		})
	}
}

// poolProgram is a load on a DB, and the settings of its pool.
type poolProgram struct {
	workers, maxIdle int
	// pause is the mean time between a worker's statements, which take 40 ms on average.
	pause              time.Duration
	lifetime, idleTime time.Duration
	// hides has the methods that a wrapper doesn't forward.
	hides     forwards
	holdsConn bool
}

// run runs the program for a time. It returns when connections were opened, and the greatest age
// at which one has run a statement.
func (p poolProgram) run(t *testing.T, d time.Duration, peer bool) (logins []time.Time, oldest time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ages := agedConfig(t)
		var connector sqldriver.Connector = driver.NewConnector(cfg)
		if peer {
			cfg.Nodes[0].Conn.DialFunc = pgconn.DialFunc(cfg.DialFunc)
			connector = stdlib.GetConnector(*cfg.Nodes[0].Conn)
		} else if p.hides != 0 {
			connector = wrap(connector, forwardsAll&^p.hides)
		}
		db := closeLater(t, sql.OpenDB(connector))
		db.SetMaxIdleConns(p.maxIdle)
		db.SetConnMaxLifetime(p.lifetime)
		db.SetConnMaxIdleTime(p.idleTime)
		if p.holdsConn {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
		}
		var seeds atomic.Uint64
		inParallel(p.workers, func() {
			random := rand.New(rand.NewPCG(1, seeds.Add(1)))
			for began := time.Now(); time.Since(began) < d; {
				time.Sleep(time.Duration(random.ExpFloat64() * float64(p.pause)))
				_, err := db.Exec("select pg_sleep($1)", random.ExpFloat64()*0.04)
				assert.NoError(t, err)
			}
		})
		oldest = ages.takeOldest()
		ages.mu.Lock()
		defer ages.mu.Unlock()
		logins = slices.SortedFunc(maps.Values(ages.openedAt), time.Time.Compare)
	})
	return logins, oldest
}

func TestLoginsAndAgesBesidePgx(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const ms, duration = time.Millisecond, 45 * time.Second
	for name, c := range map[string]struct {
		poolProgram
		// most is the most logins, or 0 for twice as many as with pgx.
		most int
	}{
		"defaults":                  {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 2}, 40},
		"a held Conn":               {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 2, holdsConn: true}, 40},
		"a lifetime":                {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 2, lifetime: 10 * time.Second}, 130},
		"kept handles":              {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 16}, 0},
		"kept handles, a lifetime":  {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 16, lifetime: 10 * time.Second}, 0},
		"kept handles, idle time":   {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 16, idleTime: 5 * time.Second}, 0},
		"kept handles, no IsValid":  {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 16, hides: forwardsValid}, 0},
		"kept handles, no Reset":    {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 16, hides: forwardsReset}, 0},
		"kept handles, neither":     {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 16, hides: forwardsValid | forwardsReset}, 48},
		"no IsValid":                {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 2, hides: forwardsValid}, 400},
		"no IsValid, a lifetime":    {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 2, hides: forwardsValid, lifetime: 10 * time.Second}, 400},
		"no idle handle":            {poolProgram{workers: 16, pause: 40 * ms, lifetime: 10 * time.Second}, 400},
		"one idle handle":           {poolProgram{workers: 16, pause: 40 * ms, maxIdle: 1}, 40},
		"light":                     {poolProgram{workers: 16, pause: 500 * ms, maxIdle: 2}, 30},
		"one goroutine":             {poolProgram{workers: 1, pause: 100 * ms, maxIdle: 2}, 0},
		"one goroutine, a lifetime": {poolProgram{workers: 1, pause: 100 * ms, maxIdle: 2, lifetime: 5 * time.Second}, 0},
		"quiet, a lifetime":         {poolProgram{workers: 1, pause: 3 * time.Second, maxIdle: 2, lifetime: 10 * time.Second}, 0},
		"half a second":             {poolProgram{workers: 1, pause: 300 * ms, maxIdle: 2, lifetime: 500 * ms}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			logins, oldest := c.run(t, duration, false)
			if c.lifetime != 0 {
				require.LessOrEqual(t, oldest, c.lifetime)
			}
			if c.most != 0 && !longtest.AtLeast(t, longtest.Long) { // pgx's thousands of logins are only for the log
				require.LessOrEqual(t, len(logins), c.most)
				return
			}
			peer, _ := c.run(t, duration, true)
			t.Log(len(logins), "logins, and", len(peer), "with pgx")
			require.LessOrEqual(t, len(logins), cmp.Or(c.most, 2*len(peer)))
		})
	}
}

// Only the first expiry shows the lifetime, so the first connections end together.
func TestConnectionsRetireAtDifferentTimes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, maxIdle := range []int{2, 8} {
		const lifetime = 10 * time.Second
		logins, oldest := poolProgram{workers: 8, maxIdle: maxIdle, lifetime: lifetime}.run(t, 4*lifetime+time.Second, false)
		require.LessOrEqual(t, oldest, lifetime)
		later := logins[slices.IndexFunc(logins, func(at time.Time) bool { return at.Sub(logins[0]) > lifetime*3/2 }):]
		const many = 7
		require.Greater(t, len(later), 2*many)
		for i, at := range later[many:] {
			require.Greater(t, at.Sub(later[i]), lifetime/100)
		}
	}
}

func TestConnMaxLifetimeBehindWrappers(t *testing.T) {
	for f, limit := range map[forwards]time.Duration{
		forwardsAll:                  lifetime,
		forwardsAll &^ forwardsValid: lifetime,
		forwardsAll &^ forwardsReset: lifetime,
		forwardsStmt | forwardsClose: 2 * lifetime, // a handle keeps its connection until it expires itself
	} {
		t.Run(f.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, ages := agedConfig(t)
				db := closeLater(t, sql.OpenDB(wrap(driver.NewConnector(cfg), f)))
				db.SetConnMaxLifetime(lifetime)
				keepBusy(t, db, 4, 3*lifetime)
				require.LessOrEqual(t, ages.takeOldest(), limit)
			})
		})
	}
}

func TestConnMaxLifetimeCanBeChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ages := agedConfig(t)
		db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		oldestWith := func(d time.Duration) time.Duration {
			db.SetConnMaxLifetime(d)
			keepBusy(t, db, 1, time.Second) // the time to notice
			ages.takeOldest()
			keepBusy(t, db, 1, 2*lifetime)
			return ages.takeOldest()
		}
		require.Greater(t, oldestWith(time.Hour), 2*lifetime)
		require.LessOrEqual(t, oldestWith(lifetime), lifetime)
		require.Greater(t, oldestWith(0), 2*lifetime)
	})
}

func TestShortestLifetimeApplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ages := agedConfig(t, "pool_max_conn_lifetime=1s")
		db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		db.SetConnMaxLifetime(time.Hour)
		keepBusy(t, db, 1, lifetime)
		require.LessOrEqual(t, ages.takeOldest(), 1200*time.Millisecond, "the key's lifetime and its jitter")
	})
	synctest.Test(t, func(t *testing.T) {
		cfg, ages := agedConfig(t)
		shared := driver.NewConnector(cfg)
		first, second := closeLater(t, sql.OpenDB(shared)), closeLater(t, sql.OpenDB(shared))
		second.SetConnMaxLifetime(lifetime)
		require.NoError(t, first.Ping())
		keepBusy(t, second, 1, 3*lifetime)
		require.LessOrEqual(t, ages.takeOldest(), lifetime*11/10, "two DBs share the connector")
	})
}

// The pool's first connection is the prober's, which may have been open for a while.
func TestConnMaxLifetimeCountsFromTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ages := agedConfig(t, "probe_interval=1m", "min_idle=0", "pool_max_conn_idle_time=1h")
		db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		db.SetConnMaxLifetime(lifetime)
		drivertest.ClusterOf(t, db)
		time.Sleep(lifetime / 2)
		keepBusy(t, db, 1, 2*lifetime)
		require.LessOrEqual(t, ages.takeOldest(), lifetime)
	})
}

func TestTinyLifetimeStarvesNoStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := agedConfig(t, "acquire_timeout=5s")
		cfg.AfterConnect = func(context.Context, *pgx.Conn) error {
			time.Sleep(700 * time.Millisecond) // longer than an operation waits for one dial
			return nil
		}
		db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		db.SetConnMaxLifetime(time.Nanosecond)
		keepBusy(t, db, 2, 2*lifetime)
	})
}

func TestConnMaxLifetimeSparesSessionsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := agedConfig(t)
		db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		db.SetConnMaxLifetime(lifetime)
		tx, err := db.Begin()
		require.NoError(t, err)
		pid := drivertest.BackendPID(t, tx)
		time.Sleep(10 * lifetime)
		require.Equal(t, pid, drivertest.BackendPID(t, tx))
		require.NoError(t, tx.Commit())
		require.NotEqual(t, pid, drivertest.BackendPID(t, db))
	})
}

// The old server stays up and takes writes, so only the age of its connections ends their use.
func TestConnMaxLifetimeFollowsMovedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var target atomic.Pointer[simnode.Sim]
		blue, green := startOneNode(t), startOneNode(t)
		target.Store(blue)
		cfg := drivertest.Config(t, blue.DSN())
		cfg.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
			sim := target.Load()
			return sim.Dial(ctx, network, sim.Node(1).Addr())
		}
		db := closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		db.SetConnMaxLifetime(lifetime)
		_, err := db.Exec("create table only_on_blue (n int)")
		require.NoError(t, err)
		keepBusy(t, db, 4, lifetime*3/2)
		target.Store(green)
		keepBusy(t, db, 4, lifetime)
		for range 20 {
			_, err := db.Exec("insert into only_on_blue values (1)")
			drivertest.RequireState(t, err, "42P01")
		}
	})
}

// No lifetime is set, and the handle that is older than the connections is closed as surplus.
func TestConnectionsWithoutProofOutlastFailingLogins(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, dial := range map[string]func(context.Context) error{
		"refused": func(context.Context) error { return &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED} },
		"hanging": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var failing atomic.Bool
				db := openCounted(t, func(cfg *driver.Config) {
					working := cfg.DialFunc
					cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
						if failing.Load() {
							return nil, dial(ctx)
						}
						return working(ctx, network, address)
					}
				})
				db.SetMaxIdleConns(1)
				first := holdConns(t, db.DB, 1, "transaction")
				time.Sleep(time.Second)
				second, err := db.Conn(t.Context())
				require.NoError(t, err)
				require.NoError(t, second.Close())
				first()
				failing.Store(true)
				time.Sleep(10 * time.Second)
				repeat(t, 1, 3*time.Minute, func() {
					_, err := db.ExecContext(within(t, 1200*time.Millisecond), "select pg_sleep(1)")
					assert.NoError(t, err)
				})
			})
		})
	}
}
