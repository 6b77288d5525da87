package scenarios_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

func startThree(t *testing.T) *simnode.Sim {
	return drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true, Latency: 100 * time.Microsecond})
}

func TestUnusedPoolGivesUpItsConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	noHandles := func(db *sql.DB) { db.SetMaxIdleConns(0) }
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		params      string
		ask         func(*sql.DB)
		kept, until time.Duration // until 0: for ever
	}{
		"SetMaxIdleConns(0)":     {ask: noHandles, kept: 40 * ms, until: 100 * ms},
		"SetConnMaxIdleTime":     {ask: func(db *sql.DB) { db.SetConnMaxIdleTime(2 * time.Second) }, kept: 1900 * ms, until: 4100 * ms},
		"min_idle=0":             {params: "&min_idle=0", kept: 900 * ms, until: 1600 * ms},
		"an idle time":           {params: "&pool_max_conn_idle_time=4s", kept: 3900 * ms, until: 6100 * ms},
		"both":                   {params: "&min_idle=0&pool_max_conn_idle_time=4s", kept: 3900 * ms, until: 6100 * ms},
		"the defaults":           {kept: 20 * time.Second},
		"min_idle asks for some": {params: "&min_idle=1&pool_max_conn_idle_time=1s", ask: noHandles, kept: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, door := openDoorway(t, startThree(t), c.params)
				if c.ask != nil {
					c.ask(db)
				}
				var changes atomic.Int64
				drivertest.ClusterOf(t, db).Listen(cluster.EventListener{StateChanged: func(string, health.State, health.Reason) { changes.Add(1) }})
				for range 2 {
					_, err := db.ExecContext(t.Context(), "select pg_sleep(3)") // work isn't disuse
					require.NoError(t, err)
					time.Sleep(c.kept)
					open, _ := door.count()
					require.GreaterOrEqual(t, open, 3, "one on each node")
					if c.until == 0 {
						return
					}
					time.Sleep(c.until - c.kept)
					open, dials := door.count()
					require.Zero(t, open)
					time.Sleep(15 * time.Second)
					_, later := door.count()
					require.Equal(t, dials, later, "it dials in its sleep")
				}
				require.LessOrEqual(t, changes.Load(), int64(3), "each node came up once")
			})
		})
	}
}

func TestWakingPoolAsksAgain(t *testing.T) {
	for name, fault := range map[string]func(*simnode.Node){
		"killed": func(n *simnode.Node) { n.Kill() }, "frozen": func(n *simnode.Node) { n.Freeze() },
		"read-only": func(n *simnode.Node) { n.SetReadOnly() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := startThree(t)
				db, _ := openDoorway(t, sim, "&min_idle=0&balancer=round_robin")
				_, err := db.ExecContext(t.Context(), "create table rows (id int primary key)")
				require.NoError(t, err)
				time.Sleep(2 * time.Second)
				fault(sim.Node(2))
				time.Sleep(5 * time.Second)
				c := drivertest.ClusterOf(t, db)
				before := c.Stats().Nodes[1]
				require.Equal(t, []any{health.Up, cluster.RoleWriter}, []any{before.State, before.Role}, "it doesn't know")
				began := time.Now()
				for i := range 9 {
					_, err := c.Exec(t.Context(), "insert into rows values ($1)", i)
					require.NoError(t, err)
				}
				require.Less(t, time.Since(began), time.Second)
				require.Equal(t, before.Picks, c.Stats().Nodes[1].Picks)
			})
		})
	}
}

// Operations come at every moment of falling asleep.
func TestPoolSleepsBetweenOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startThree(t)
		db, door := openDoorway(t, sim, "")
		db.SetMaxIdleConns(0)
		for pause := 55 * time.Millisecond; pause < 70*time.Millisecond; pause += 250 * time.Microsecond {
			var all sync.WaitGroup
			all.Go(func() { assert.NoError(t, db.QueryRow("select 1").Scan(new(int))) })
			all.Go(func() { assert.NoError(t, db.Ping()) })
			all.Wait()
			time.Sleep(pause)
		}
		time.Sleep(time.Second)
		require.NoError(t, drivertest.ClusterOf(t, db).SetNodes(t.Context(), drivertest.Config(t, listSim(sim, "", 2, 3))))
		time.Sleep(time.Second)
		open, _ := door.count()
		require.Zero(t, open)
	})
}

func TestManyTenantsOnFewSlots(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{MaxConnections: 100})
	for range 200 {
		db, err := sql.Open("anywriter", server.DSN())
		require.NoError(t, err)
		defer db.Close()
		db.SetMaxIdleConns(0)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		require.NoError(t, db.QueryRowContext(ctx, "select 1").Scan(new(int)))
	}
	require.NotContains(t, server.Log(), "too many clients")
	// A smart shutdown waits for exactly these.
	drivertest.Replicated(t, server, "select count(*) from pg_stat_activity where backend_type = 'client backend'", "1")
}
