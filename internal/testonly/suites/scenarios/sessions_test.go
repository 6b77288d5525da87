package scenarios_test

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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

// These tests count what a program costs its servers: sessions, logins and dials.

// meteredDB is a DB on a simulated cluster whose logins can be slowed or denied.
type meteredDB struct {
	*sql.DB
	t   *testing.T
	sim *simnode.Sim

	dials, logins, loginNanos atomic.Int64
	denied                    atomic.Bool
	// lostDials is the number of dials whose connections a gateway has forgotten.
	lostDials atomic.Int64
}

// forgettableConn drops what is written to it once its gateway has forgotten it.
type forgettableConn struct {
	net.Conn
	forgotten func() bool
}

func (c forgettableConn) Write(b []byte) (int, error) {
	if c.forgotten() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c forgettableConn) NetConn() net.Conn { return c.Conn }

func withMeteredDB(t *testing.T, sim simnode.Config, handles int, params []string, test func(*testing.T, *meteredDB)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim.InMemory = true
		db := &meteredDB{t: t, sim: drivertest.StartSim(t, sim)}
		config := drivertest.Config(t, drivertest.WithParams(db.sim.DSN(), params...))
		config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			number := db.dials.Add(1)
			if !reached(ctx, time.Now().Add(time.Duration(db.loginNanos.Load()))) {
				return nil, ctx.Err()
			}
			conn, err := db.sim.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return forgettableConn{conn, func() bool { return number <= db.lostDials.Load() }}, nil
		}
		config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
			if db.logins.Add(1); db.denied.Load() {
				c.User = "unknown"
			}
			return nil
		}
		db.DB = sql.OpenDB(driver.NewConnector(config))
		defer func() { require.NoError(t, db.Close()) }()
		db.SetMaxOpenConns(handles)
		db.SetMaxIdleConns(handles)
		test(t, db)
	})
}

// run has some callers repeat a statement for a time.
func (db *meteredDB) run(callers int, d time.Duration, statement string) {
	repeatFor(callers, d, func() {
		_, err := db.Exec(statement)
		assert.NoError(db.t, err)
	})
}

func repeatFor(callers int, d time.Duration, call func()) {
	began := time.Now()
	var all sync.WaitGroup
	for range callers {
		all.Go(func() { // ends after d
			for time.Since(began) < d {
				call()
			}
		})
	}
	all.Wait()
}

func (db *meteredDB) sessions() (counts []int) {
	for _, n := range db.sim.Nodes() {
		counts = append(counts, n.Status().Connections)
	}
	return counts
}

func sleepSQL(d time.Duration) string { return fmt.Sprintf("select pg_sleep(%v)", d.Seconds()) }

var (
	oneServer    = simnode.Config{Nodes: 1}
	withReplicas = simnode.Config{SingleWriter: true}
)

func TestNoMoreSessionsThanHandles(t *testing.T) {
	for _, handles := range []int{1, 5} {
		for _, statement := range []string{sleepSQL(20 * time.Millisecond), sleepSQL(200 * time.Millisecond), "select pg_sleep(0.05), set_config('app.x', 'y', false)"} {
			t.Run(fmt.Sprint(handles, statement), func(t *testing.T) {
				withMeteredDB(t, withReplicas, handles, nil, func(t *testing.T, db *meteredDB) {
					db.run(2*handles, 5*time.Second, statement)
					pass(5 * time.Second)
					require.Equal(t, []int{handles, 1, 1}, db.sessions())
					require.EqualValues(t, handles+2, db.dials.Load())
				})
			})
		}
	}
}

func TestPoolCanUseAllOfItsLimit(t *testing.T) {
	const limit = 3
	withMeteredDB(t, simnode.Config{Nodes: 1, MaxConnections: limit}, 1, []string{"max_conns_per_node=3"}, func(t *testing.T, db *meteredDB) {
		pool := drivertest.ClusterOf(t, db.DB)
		for range limit {
			conn, err := pool.Acquire(within(t, 10*time.Millisecond))
			require.NoError(t, err)
			defer conn.Release()
			pass(3 * time.Second)
		}
		require.EqualValues(t, limit, db.logins.Load())
	})
}

func TestLongStatementCausesOnlyChecks(t *testing.T) {
	withMeteredDB(t, withReplicas, 1, nil, func(t *testing.T, db *meteredDB) {
		const seconds = 20
		db.run(1, time.Second, sleepSQL(seconds*time.Second))
		require.EqualValues(t, 3, db.logins.Load())
		require.InDelta(t, seconds, db.dials.Load()-db.logins.Load(), seconds/5)
		require.Equal(t, health.Up, drivertest.ClusterOf(t, db.DB).Stats().Nodes[0].State)
	})
}

func TestFreezeDuringALongStatementIsFoundInTime(t *testing.T) {
	for _, after := range []time.Duration{time.Millisecond, 200 * time.Millisecond, 300 * time.Millisecond, 7 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			withMeteredDB(t, simnode.Config{}, 1, []string{"max_writers=1"}, func(t *testing.T, db *meteredDB) {
				db.run(1, time.Second, "create table t as "+sleepSQL(time.Second)+" is null as v")
				pass(10 * time.Second)
				require.Equal(t, []int{2, 1, 1}, db.sessions(), "the prober has its own")
				time.AfterFunc(after, func() { db.sim.Node(1).Freeze() })
				began := time.Now()
				_, err := db.Exec("insert into t select pg_sleep(60) is null")
				require.ErrorAs(t, err, new(*cluster.OutcomeUnknownError))
				require.LessOrEqual(t, time.Since(began)-after, health.DefaultProbeInterval+health.CutFloor+time.Millisecond)
			})
		})
	}
}

func TestFirstCallAfterAFailoverNeedsNoLogin(t *testing.T) {
	withMeteredDB(t, simnode.Config{}, 4, []string{"max_writers=1"}, func(t *testing.T, db *meteredDB) {
		work := sleepSQL(50 * time.Millisecond)
		db.run(4, time.Second, work)
		db.denied.Store(true)
		start := db.sim.Node(1).Kill()
		db.run(1, time.Second, work)
		db.denied.Store(false)
		db.run(4, 3*time.Second, work) // the prober pauses after its denied logins
		require.Equal(t, []int{0, 4 + 1, 1}, db.sessions())
		start()
		db.run(4, 20*time.Second, work)
		require.Equal(t, []int{4 + 1, 1, 1}, db.sessions(), "a node without work has one session again")
	})
}

func TestSpreadWorkPrefersIdleConnections(t *testing.T) {
	const nodes, handles = 5, 10
	withMeteredDB(t, simnode.Config{Nodes: nodes}, handles, nil, func(t *testing.T, db *meteredDB) {
		shareOfFirst := func() float64 {
			pool := drivertest.ClusterOf(t, db.DB)
			before := pool.Stats().Nodes
			db.run(handles, 4*time.Second, "select pg_sleep(0.02 + random() / 50) as work")
			after, all := pool.Stats().Nodes, int64(0)
			for i := range after {
				all += after[i].Picks - before[i].Picks
			}
			return float64(after[0].Picks-before[0].Picks) / float64(all)
		}
		for i := range nodes { // or the first node that is up would get all handles for a moment
			drivertest.WaitState(t, db.DB, i, health.Up)
		}
		require.InDelta(t, 1.0/nodes, shareOfFirst(), 0.5/nodes)
		require.LessOrEqual(t, db.logins.Load(), int64(handles+3*nodes), "the first burst is uneven, and each prober has its own")

		heal, err := db.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 60*time.Millisecond, 0)
		require.NoError(t, err)
		require.Less(t, shareOfFirst(), 0.1/nodes, "a slow node")
		heal()
		db.sim.Node(1).Reset()
		pass(time.Minute)
		require.Greater(t, shareOfFirst(), 0.5/nodes, "a healed node")
	})
}

// The node is as near as the other one, and only its statements are slow.
func TestIdleConnectionAttractsNoWorkToASlowNode(t *testing.T) {
	const handles, samples = 4, 10
	withMeteredDB(t, simnode.Config{Nodes: 2}, handles, nil, func(t *testing.T, db *meteredDB) {
		for range samples {
			for i, took := range []time.Duration{200 * time.Millisecond, time.Millisecond} {
				_, err := db.ExecContext(driver.WithNode(t.Context(), db.sim.Node(i+1).Addr()), sleepSQL(took))
				require.NoError(t, err)
			}
		}
		var calls sync.WaitGroup
		defer calls.Wait()
		for range handles {
			calls.Go(func() { db.run(1, time.Nanosecond, sleepSQL(10*time.Millisecond)) }) // ends with one statement
			pass(time.Millisecond)
		}
		require.Equal(t, handles, drivertest.ClusterOf(t, db.DB).Stats().Nodes[1].InFlight)
	})
}

func TestLateProbeKeepsItsSession(t *testing.T) {
	withMeteredDB(t, oneServer, 1, nil, func(t *testing.T, db *meteredDB) {
		var before, after int
		require.NoError(t, db.QueryRow("select pg_backend_pid()").Scan(&before))
		db.denied.Store(true)
		_, err := db.sim.Node(1).Delay(simnode.Statements("show simnode.role"), 5*time.Second, 1)
		require.NoError(t, err)
		pass(10 * time.Second)
		db.sim.RequireFired(t)
		require.NoError(t, db.QueryRow("select pg_backend_pid()").Scan(&after))
		require.Equal(t, before, after)
	})
}

func TestProbesDoNotSlowOneDistantHandle(t *testing.T) {
	for _, roundTrip := range []time.Duration{30 * time.Millisecond, 140 * time.Millisecond} {
		for _, pause := range []time.Duration{0, 330 * time.Millisecond} {
			t.Run(fmt.Sprint(roundTrip, pause), func(t *testing.T) {
				withMeteredDB(t, oneServer, 1, nil, func(t *testing.T, db *meteredDB) {
					_, err := db.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), roundTrip/2, 0)
					require.NoError(t, err)
					db.run(1, 2*time.Second, "select 1")
					const calls = 100
					began := time.Now()
					for range calls {
						db.run(1, time.Nanosecond, "select 1")
						pass(pause)
					}
					require.InEpsilon(t, roundTrip, time.Since(began)/calls-pause, 0.04)
					require.EqualValues(t, 1, db.logins.Load())
				})
			})
		}
	}
}

// These logins begin before any session of the pool has shown that the server works.
func TestSlowLoginsOfTheFirstCallsAreNotRepeated(t *testing.T) {
	const handles = 5
	withMeteredDB(t, oneServer, handles, nil, func(t *testing.T, db *meteredDB) {
		db.loginNanos.Store(int64(20 * time.Millisecond))
		time.AfterFunc(time.Millisecond, func() { db.loginNanos.Store(int64(900 * time.Millisecond)) })
		db.run(handles, 2*time.Second, sleepSQL(100*time.Millisecond))
		require.EqualValues(t, handles, db.logins.Load())
	})
}

func TestSlowLoginsCauseNoStorm(t *testing.T) {
	const handles = 6
	withMeteredDB(t, oneServer, handles, nil, func(t *testing.T, db *meteredDB) {
		work := sleepSQL(200 * time.Millisecond)
		db.run(1, time.Second, work)
		db.loginNanos.Store(int64(1500 * time.Millisecond))
		// Once logins have succeeded, the first session may be renewed.
		time.AfterFunc(1499*time.Millisecond, func() { assert.EqualValues(t, handles, db.logins.Load()) })
		db.run(handles, 2*time.Second, work)
	})
}

// The pool can't see the callers that wait in database/sql for a handle.
func TestNextCallerOfAHandleInheritsItsLogin(t *testing.T) {
	withMeteredDB(t, oneServer, 2, nil, func(t *testing.T, db *meteredDB) {
		defer drivertest.Hold(t, db.DB, db.sim.Node(1), 1)()
		db.loginNanos.Store(int64(200 * time.Millisecond))
		var err error
		repeatFor(1, 220*time.Millisecond, func() { _, err = db.ExecContext(within(t, 45*time.Millisecond), sleepSQL(20*time.Millisecond)) })
		require.NoError(t, err)
		require.EqualValues(t, 2, db.logins.Load())
	})
}

// A worker has the only session whenever a request comes, and no request lasts as long as a login.
func TestPoolGrowsAlthoughLoginsOutlastTheDeadlines(t *testing.T) {
	const requests, period, login, deadline = 30, time.Second, 400 * time.Millisecond, 100 * time.Millisecond
	for name, work := range map[string]struct{ statement, pause time.Duration }{
		"the session is always busy":     {50 * time.Millisecond, 0},
		"it is idle before a login ends": {150 * time.Millisecond, period - 150*time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withMeteredDB(t, oneServer, 10, nil, func(t *testing.T, db *meteredDB) {
				require.NoError(t, db.Ping())
				db.loginNanos.Store(int64(login))
				var worker sync.WaitGroup
				defer worker.Wait()
				worker.Go(func() { // ends with the requests
					repeatFor(1, requests*period, func() {
						db.run(1, time.Nanosecond, sleepSQL(work.statement))
						pass(work.pause)
					})
				})
				pass(10 * time.Millisecond)
				failed := 0
				repeatFor(1, requests*period, func() {
					next := time.Now().Add(period)
					if _, err := db.ExecContext(within(t, deadline), "select 1"); err != nil {
						failed++
					}
					pass(time.Until(next))
				})
				require.LessOrEqual(t, failed, 1)
			})
		})
	}
}

// A worker has the only session. A request that gets a new one just before its deadline must not close it with a statement.
func TestDistantPoolGrowsAlthoughLoginsEndJustBeforeADeadline(t *testing.T) {
	const ms = time.Millisecond
	const requests, dial, deadline = 15, 400 * ms, 100 * ms
	for _, roundTrip := range []time.Duration{20 * ms, 24 * ms, 30 * ms, 40 * ms} {
		for _, pause := range []time.Duration{100 * ms, 300 * ms, 500 * ms} {
			t.Run(fmt.Sprintf("%v away, pauses of %v", roundTrip, pause), func(t *testing.T) {
				withMeteredDB(t, oneServer, 10, nil, func(t *testing.T, db *meteredDB) {
					_, err := db.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), roundTrip/2, 0)
					require.NoError(t, err)
					require.NoError(t, db.Ping())
					pass(3 * time.Second)
					db.loginNanos.Store(int64(dial))
					var worker sync.WaitGroup
					defer worker.Wait()
					worker.Go(func() { db.run(1, time.Nanosecond, sleepSQL(requests*(deadline+pause))) }) // ends with the statement
					pass(150 * ms)
					failed := 0
					for range requests {
						if _, err := db.ExecContext(within(t, deadline), "select 1"); err != nil {
							failed++
						}
						pass(pause)
					}
					endWithinLogin := int((dial+3*roundTrip-deadline)/(deadline+pause)) + 1
					require.LessOrEqual(t, failed, endWithinLogin+1)
				})
			})
		}
	}
}

func TestLoginOutlastsItsCaller(t *testing.T) {
	for name, heldFor := range map[string]time.Duration{"a connection serves calls": 0, "the only one is never released": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withMeteredDB(t, oneServer, 2, nil, func(t *testing.T, db *meteredDB) {
				release := drivertest.Hold(t, db.DB, db.sim.Node(1), 1)
				pass(heldFor)
				db.loginNanos.Store(int64(time.Second))
				_, err := db.ExecContext(within(t, 50*time.Millisecond), "select 1")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				release()
				pass(1500 * time.Millisecond)
				require.Equal(t, []int{2}, db.sessions())
			})
		})
	}
}

func TestStandbysAreDialedOnceWhileThePrimaryLogsIn(t *testing.T) {
	withMeteredDB(t, withReplicas, 1, nil, func(t *testing.T, db *meteredDB) {
		// The primary responds at once, but its first probe ends long after those of the standbys.
		_, err := db.sim.Node(1).Delay(simnode.Statements("show simnode.role"), 900*time.Millisecond, 1)
		require.NoError(t, err)
		db.run(1, time.Nanosecond, "create table t as "+sleepSQL(time.Millisecond)+" is null as v")
		db.sim.RequireFired(t)
		require.EqualValues(t, 3, db.logins.Load())
	})
}

func TestStandbysAreDialedRarelyDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage = 9 * time.Second
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true, PromoteAfter: outage})
		var dials atomic.Int64
		db := drivertest.OpenWith(t, sim.DSN(), func(c *driver.Config) {
			c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == sim.Node(3).Addr() {
					dials.Add(1)
				}
				return sim.Dial(ctx, network, addr)
			}
		})
		require.NoError(t, db.Ping())
		sim.Node(1).Kill()
		dials.Store(0)
		_, err := db.ExecContext(within(t, outage+time.Second), "create table t (v int)")
		require.NoError(t, err)
		require.LessOrEqual(t, dials.Load(), int64(outage/(2*time.Second)))
	})
}

func TestSilentOnlySessionIsReplaced(t *testing.T) {
	withMeteredDB(t, oneServer, 1, []string{"max_conns_per_node=1"}, func(t *testing.T, db *meteredDB) {
		require.NoError(t, db.Ping())
		pass(2100 * time.Millisecond)
		db.lostDials.Store(db.dials.Load())
		_, err := db.ExecContext(within(t, time.Second), "select 1")
		require.NoError(t, err)
	})
}

func TestCallsThatKeepGivingUpShareOneLogin(t *testing.T) {
	withMeteredDB(t, oneServer, 2, nil, func(t *testing.T, db *meteredDB) {
		tx, err := db.Begin()
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.Exec("select 1")
		require.NoError(t, err)
		db.loginNanos.Store(int64(1500 * time.Millisecond))
		for range 5 {
			_, err := db.ExecContext(within(t, 10*time.Millisecond), "select 1")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			pass(30 * time.Millisecond)
		}
		require.EqualValues(t, 2, db.logins.Load())
	})
}

func TestDistantNodeFreezesBesideAnIdleSession(t *testing.T) {
	for calls := 100; calls < 140; calls += 10 {
		t.Run(fmt.Sprint(calls), func(t *testing.T) {
			withMeteredDB(t, withReplicas, 2, nil, func(t *testing.T, db *meteredDB) {
				_, err := db.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 25*time.Millisecond, 0)
				require.NoError(t, err)
				db.run(2, time.Millisecond, sleepSQL(time.Second))
				db.run(1, time.Duration(calls)*50*time.Millisecond, "select 1")
				defer db.sim.Node(1).Freeze()()
				_, _ = db.ExecContext(within(t, 900*time.Millisecond), sleepSQL(time.Second))
				require.Equal(t, health.Down, drivertest.ClusterOf(t, db.DB).Stats().Nodes[0].State)
			})
		})
	}
}

// A function such as lastval needs the session of the previous call, which it gets with pgx.
func TestProbesLeaveOneCallerItsSession(t *testing.T) {
	withMeteredDB(t, oneServer, 3, nil, func(t *testing.T, db *meteredDB) {
		_, err := db.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 10*time.Millisecond, 0)
		require.NoError(t, err)
		db.run(3, time.Nanosecond, sleepSQL(time.Second))
		for i := range 100 {
			session := drivertest.BackendPID(t, db)
			pass(time.Duration(i) * 3 * time.Millisecond)
			require.Equal(t, session, drivertest.BackendPID(t, db), "call %d", i)
		}
	})
}

// A proxy closes idle connections without a word.
func TestClosedIdleConnectionSaysNothingOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1})
		var changes atomic.Int64
		db := drivertest.OpenWith(t, sim.DSN(), func(c *driver.Config) {
			c.DialFunc = sim.Dial
			c.Events.StateChanged = func(string, health.State, health.Reason) { changes.Add(1) }
		})
		drivertest.Hold(t, db, sim.Node(1), 2)()
		pass(time.Second)
		sim.Node(1).Reset()
		pass(time.Second)
		require.EqualValues(t, 1, changes.Load(), "from Unknown to Up")
	})
}
