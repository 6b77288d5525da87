package scenarios_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the benchmark's peer
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// untilRest is the time after an operation by which a DB rests.
const untilRest = 33 * time.Second

// tenant is a DB with one address that has run one statement.
type tenant struct {
	*sql.DB
	t    *testing.T
	sim  *simnode.Sim
	door *doorway
}

// tenantOptions are all optional.
type tenantOptions struct {
	params string
	change func(*driver.Config, *tenant)
	wrap   func(sqldriver.Connector) sqldriver.Connector
}

func withTenant(t *testing.T, o tenantOptions, test func(*testing.T, *tenant)) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: 100 * time.Microsecond})
		db := &tenant{t: t, sim: sim, door: &doorway{sim: sim}}
		config := drivertest.Config(t, sim.DSN()+o.params)
		config.DialFunc = db.door.dial
		if o.change != nil {
			o.change(&config, db)
		}
		var connector sqldriver.Connector = driver.NewConnector(config)
		defer connector.(*driver.Connector).Close()
		if o.wrap != nil {
			connector = o.wrap(connector)
		}
		db.DB = sql.OpenDB(connector)
		defer db.Close()
		db.exec("create table rows (id int)")
		test(t, db)
	})
}

// exec runs a statement, and returns how long it took.
func (db *tenant) exec(statement string) time.Duration {
	db.t.Helper()
	began := time.Now()
	_, err := db.Exec(statement)
	require.NoError(db.t, err)
	return time.Since(began)
}

func (db *tenant) open() int {
	open, _ := db.door.count()
	return open
}

func (db *tenant) dials() int {
	_, dials := db.door.count()
	return dials
}

// probes reports whether a probe is sent within the next second, or a liveness check while no session is free.
func (db *tenant) probes() bool {
	db.door.probed.Store(nil)
	dials := db.dials()
	time.Sleep(time.Second)
	return db.door.probed.Load() != nil || db.dials() > dials
}

func TestUnusedDBRests(t *testing.T) {
	withTenant(t, tenantOptions{}, func(t *testing.T, db *tenant) {
		for range 2 {
			time.Sleep(28 * time.Second)
			require.True(t, db.probes())
			require.Equal(t, 1, db.open())
			time.Sleep(4 * time.Second)
			require.False(t, db.probes())
			require.Equal(t, 1, db.open(), "the idle connection stays")

			dials := db.dials()
			require.Less(t, db.exec("insert into rows values (1)"), 10*time.Millisecond)
			require.Equal(t, dials, db.dials(), "the first operation needs no login")
		}
	})
}

func TestIdleConnectionsExpireDuringARest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Run("by their lifetime", func(t *testing.T) {
		withTenant(t, tenantOptions{params: "&pool_max_conn_lifetime=50s"}, func(t *testing.T, db *tenant) {
			time.Sleep(untilRest)
			dials := db.dials()
			time.Sleep(time.Minute)
			require.Zero(t, db.open())
			require.Equal(t, dials, db.dials(), "none is replaced")
			db.exec("select 1")
			require.Equal(t, dials+1, db.dials(), "the operation gets the prober's connection")
		})
	})
	t.Run("with their handles", func(t *testing.T) {
		withTenant(t, tenantOptions{}, func(t *testing.T, db *tenant) {
			db.SetMaxIdleConns(4)
			var all sync.WaitGroup
			for range 4 {
				all.Go(func() { db.exec("select pg_sleep(1)") })
			}
			all.Wait()
			time.Sleep(untilRest)
			require.Equal(t, 4, db.open())
			db.SetMaxIdleConns(1)
			time.Sleep(5 * time.Second)
			require.Equal(t, 1, db.open())
		})
	})
}

func TestRestTurnsIntoSleep(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		params  string
		trigger func(*tenant)
	}{
		"SetMaxIdleConns(0)": {trigger: func(db *tenant) {
			db.SetMaxIdleConns(0)
			time.Sleep(100 * time.Millisecond)
		}},
		"SetConnMaxIdleTime": {trigger: func(db *tenant) {
			db.SetConnMaxIdleTime(time.Second)
			time.Sleep(2 * time.Second)
		}},
		"pool_max_conn_idle_time": {params: "&pool_max_conn_idle_time=40s", trigger: func(*tenant) { time.Sleep(20 * time.Second) }},
	} {
		for wrapper, wrap := range wrappers {
			if c.params != "" && wrap != nil {
				continue // the handle holds its connection
			}
			t.Run(name+", "+wrapper, func(t *testing.T) {
				withTenant(t, tenantOptions{params: c.params, wrap: wrap}, func(t *testing.T, db *tenant) {
					time.Sleep(untilRest)
					require.Equal(t, 1, db.open())
					dials := db.dials()
					c.trigger(db)
					require.Zero(t, db.open())
					drivertest.ClusterOf(t, db.DB).Stats()
					require.False(t, db.probes(), "Stats ends no sleep")
					require.Equal(t, dials, db.dials())
					db.exec("select 1")
				})
			})
		}
	}
}

func TestWhatKeepsADBFromResting(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	stateListener := cluster.EventListener{StateChanged: func(string, health.State, health.Reason) {}}
	for name, o := range map[string]tenantOptions{
		"min_idle":     {params: "&min_idle=1"},
		"StateChanged": {change: func(c *driver.Config, _ *tenant) { c.Events = stateListener }},
		"discovery": {params: "&discover=func", change: func(c *driver.Config, db *tenant) {
			c.Discover = func(context.Context) ([]cluster.DiscoveredNode, error) {
				return []cluster.DiscoveredNode{{Addr: db.sim.Node(1).Addr()}}, nil
			}
		}},
		"two addresses": {change: func(c *driver.Config, db *tenant) {
			c.Nodes = append(c.Nodes, drivertest.Config(db.t, "host=other port=1 sslmode=disable").Nodes...)
		}},
		"a name with two addresses": {change: func(c *driver.Config, db *tenant) {
			c.DialFunc = nil
			c.Nodes[0].Conn.LookupFunc = (&addressList{addrs: []string{"127.0.0.1", "127.0.0.2"}}).lookup
			c.Nodes[0].Conn.DialFunc = db.door.dial
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withTenant(t, o, func(t *testing.T, db *tenant) {
				time.Sleep(untilRest)
				require.True(t, db.probes())
			})
		})
	}

	for name, begin := range map[string]func(*testing.T, *tenant) (end func()){
		"a transaction": func(t *testing.T, db *tenant) func() {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("insert into rows values (1)")
			require.NoError(t, err)
			return func() { require.NoError(t, tx.Commit()) }
		},
		"a sql.Conn": func(t *testing.T, db *tenant) func() {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select pg_advisory_lock(1)")
			require.NoError(t, err)
			return func() { require.NoError(t, conn.Close()) }
		},
		"Listen": func(t *testing.T, db *tenant) func() {
			return drivertest.ClusterOf(t, db.DB).Listen(cluster.EventListener{RoleChanged: func(string, cluster.Role, string) {}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTenant(t, tenantOptions{}, func(t *testing.T, db *tenant) {
				drivertest.ClusterOf(t, db.DB).Listen(cluster.EventListener{Warned: func(string) {}}) // it watches no health
				time.Sleep(untilRest)
				require.False(t, db.probes())
				end := begin(t, db)
				time.Sleep(untilRest)
				require.True(t, db.probes())
				end()
				time.Sleep(untilRest)
				require.False(t, db.probes())
			})
		})
	}
}

func TestPolledDBKeepsProbing(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	withTenant(t, tenantOptions{}, func(t *testing.T, db *tenant) {
		poll := func() cluster.NodeStats { return drivertest.ClusterOf(t, db.DB).Stats().Nodes[0] }
		poll()
		time.Sleep(40 * time.Second)
		require.Equal(t, "isn't probed while the pool is unused", poll().Note, "one call is no period")
		time.Sleep(35 * time.Second)
		db.sim.Node(1).Kill()
		time.Sleep(5 * time.Second)
		require.Equal(t, health.Down, poll().State)

		time.Sleep(82 * time.Second)
		dials := db.dials()
		time.Sleep(10 * time.Second)
		require.Equal(t, dials, db.dials(), "a DB rests even if its server is down")
		require.NoError(t, db.sim.Node(1).Start())
		require.NoError(t, db.sim.WaitReady(t.Context()))
		require.Less(t, db.exec("select 1"), 50*time.Millisecond)
	})
}

// checkoutHider is a wrapper without IsValid, behind which an idle handle holds its connection.
type checkoutHider struct {
	sqldriver.Connector
	resets bool
}

type execConn interface {
	sqldriver.Conn
	sqldriver.ExecerContext
}

func (w checkoutHider) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := w.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	if !w.resets {
		return struct{ execConn }{conn.(execConn)}, nil
	}
	return struct {
		execConn
		sqldriver.SessionResetter
	}{conn.(execConn), conn.(sqldriver.SessionResetter)}, nil
}

var wrappers = map[string]func(sqldriver.Connector) sqldriver.Connector{
	"no wrapper":      nil,
	"without IsValid": func(c sqldriver.Connector) sqldriver.Connector { return checkoutHider{c, true} },
	"without both":    func(c sqldriver.Connector) sqldriver.Connector { return checkoutHider{c, false} },
}

func TestRestBehindWrappers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, wrap := range wrappers {
		t.Run(name, func(t *testing.T) {
			withTenant(t, tenantOptions{wrap: wrap}, func(t *testing.T, db *tenant) {
				time.Sleep(untilRest)
				require.False(t, db.probes())
				require.Equal(t, 1, db.open())

				var long sync.WaitGroup
				long.Go(func() { db.exec("select pg_sleep(36)") })
				time.Sleep(untilRest)
				require.True(t, db.probes(), "a statement runs")
				long.Wait()
				for range 4 {
					time.Sleep(9 * time.Second)
					require.True(t, db.probes(), "statements come")
					db.exec("select 1")
				}
			})
		})
	}
}

func TestFirstOperationAfterARest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, fault := range map[string]func(*testing.T, *tenant){
		"the server has restarted": func(t *testing.T, db *tenant) {
			db.sim.Node(1).Kill()
			require.NoError(t, db.sim.Node(1).Start())
			require.NoError(t, db.sim.WaitReady(t.Context()))
		},
		"a firewall has forgotten the connection": func(_ *testing.T, db *tenant) { db.door.forget() },
		"logins fail": func(_ *testing.T, db *tenant) { db.door.close(refused) },
	} {
		t.Run(name, func(t *testing.T) {
			withTenant(t, tenantOptions{}, func(t *testing.T, db *tenant) {
				time.Sleep(untilRest)
				require.False(t, db.probes())
				fault(t, db)
				for range 20 { // also while the prober comes back
					require.Less(t, db.exec("insert into rows values (1)"), 50*time.Millisecond)
					time.Sleep(50 * time.Millisecond)
				}
			})
		})
	}
}

// Operations come at every moment of the beginning of a rest.
func TestDBRestsBetweenOperations(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	withTenant(t, tenantOptions{}, func(t *testing.T, db *tenant) {
		for pause := 30 * time.Second; pause < untilRest; pause += 250 * time.Millisecond {
			time.Sleep(time.Until(time.Now().Add(pause).Round(250 * time.Millisecond)))
			var all sync.WaitGroup
			all.Go(func() { assert.NoError(t, db.Ping()) })
			assert.Less(t, db.exec("select 1"), 50*time.Millisecond)
			all.Wait()
		}
	})
}

func TestRestKeepsWhatIsKnownOfPromotions(t *testing.T) {
	old, promoted := pair(t)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		var e endpoints
		e.lead("rw", old)
		db := e.open(t, "rw:1")
		insert(t, db, 1)
		time.Sleep(untilRest)

		outside(old.Kill)
		outside(promoted.Promote)
		e.lead("rw", promoted)
		began := time.Now()
		insert(t, db, 2)
		require.Less(t, time.Since(began), 50*time.Millisecond)
		time.Sleep(untilRest)

		outside(promoted.Kill)
		outside(old.Restart)
		e.lead("rw", old)
		_, err := db.ExecContext(within(t, 3*time.Second), "insert into ledger values (3)")
		require.ErrorContains(t, err, "old primary")
		time.Sleep(untilRest)

		outside(promoted.Restart)
		e.lead("rw", promoted)
		insert(t, db, 4)
	})
	require.Equal(t, "0", drivertest.Control(t, old, "select count(*) from ledger where id > 1"))
	require.Equal(t, "2", drivertest.Control(t, promoted, "select count(*) from ledger where id > 1"))
}

func TestStandbyIsPromotedDuringARest(t *testing.T) {
	_, standby := pair(t)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		var e endpoints
		e.lead("ro", standby)
		db := e.open(t, "ro:1", "read_from=any")
		require.NoError(t, db.QueryRow("select 1").Scan(new(int)))
		time.Sleep(untilRest)
		outside(standby.Promote)
		began := time.Now()
		insert(t, db, 1)
		require.Less(t, time.Since(began), 50*time.Millisecond)
	})
}

func TestRestBehindAPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table ledger (id int)")
	pooler := poolerOf(t, server)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		var e endpoints
		e.lead("rw", pooler)
		db := e.open(t, "rw:1")
		insert(t, db, 1)
		time.Sleep(untilRest)
		dials := e.dials.Load()
		insert(t, db, 2)
		require.Equal(t, dials, e.dials.Load())
		time.Sleep(untilRest)
		require.Equal(t, "isn't probed while the pool is unused", drivertest.ClusterOf(t, db).Stats().Nodes[0].Note)
	})
}

// BenchmarkUnusedDBs reports the sessions and the processor time of 200 DBs that have each run one
// statement. A DB that rests should cost about what it does with pgx. It takes a minute for each driver:
//
//	go test ./internal/testonly/suites/scenarios -run '^$' -bench UnusedDBs -benchtime 1x
func BenchmarkUnusedDBs(b *testing.B) {
	const dbs, window = 200, 20 * time.Second
	for _, name := range []string{driver.Name, "pgx"} {
		b.Run(name, func(b *testing.B) {
			server := pgtest.Start(b, pgtest.Options{MaxConnections: 2*dbs + 10})
			for range dbs {
				db, err := sql.Open(name, server.DSN())
				require.NoError(b, err)
				defer db.Close()
				require.NoError(b, db.QueryRow("select 1").Scan(new(int)))
			}
			longtest.Elapse(b, untilRest)
			before := longtest.CPUTime()
			for b.Loop() {
				longtest.Elapse(b, window)
			}
			used := (longtest.CPUTime() - before) / time.Duration(b.N)
			sessions, err := strconv.Atoi(drivertest.Control(b, server, "select count(*) - 1 from pg_stat_activity where backend_type = 'client backend'"))
			require.NoError(b, err)
			b.ReportMetric(float64(sessions), "sessions")
			b.ReportMetric(100*used.Seconds()/window.Seconds(), "%core")
		})
	}
}
