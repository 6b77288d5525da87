package scenarios_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// ports returns the ports of the servers that get 30 statements.
func ports(t *testing.T, query func(i int) *sql.Row) []int {
	var out []int
	for i := range 30 {
		var port int
		require.NoError(t, query(i).Scan(&port))
		out = append(out, port)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

const whichPort = "select current_setting('port')::int"

func readPorts(t *testing.T, db *sql.DB) []int {
	return ports(t, func(int) *sql.Row { return db.QueryRow(whichPort) })
}

func TestStandbyLags(t *testing.T) {
	t.Parallel()
	primary, standby := pair(t, "create role plain login")
	list := drivertest.Listed([]*pgtest.Server{primary, standby}, "user=plain", "read_from=prefer_replicas", "probe_interval=20ms",
		"balancer=round_robin") // so reads that may use both nodes do use both
	db, log := drivertest.OpenRoles(t, list+"&max_lag=1s")
	c := drivertest.ClusterOf(t, db)
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	for stop, resume := range map[string]string{
		"select pg_wal_replay_pause()::text":     "select pg_wal_replay_resume()::text",
		"alter system set primary_conninfo = ''": fmt.Sprintf("alter system set primary_conninfo = 'host=%s port=%d user=postgres'", primary.SocketDir(), primary.Port()),
	} {
		eventually(t, func(t *assert.CollectT) {
			n := c.Stats().Nodes[1]
			assert.Equal(t, []any{true, time.Duration(0), false, true}, []any{n.LagKnown, n.Lag, n.ReplicationStopped, n.GetsReads})
		})
		// The primary gets reads while a probe of the standby is late, or a connection to it takes long.
		eventually(t, func(c *assert.CollectT) { assert.Equal(c, []int{standby.Port()}, readPorts(t, db)) })

		drivertest.Control(t, standby, stop)
		drivertest.Control(t, standby, "select pg_reload_conf()")
		eventually(t, func(t *assert.CollectT) { assert.True(t, c.Stats().Nodes[1].ReplicationStopped) })
		drivertest.Control(t, primary, "insert into ledger values (1)")
		eventually(t, func(t *assert.CollectT) { assert.Greater(t, c.Stats().Nodes[1].Lag, time.Second) })
		n := c.Stats().Nodes[1]
		require.True(t, n.Lagging)
		require.Contains(t, n.Note, "max_lag is 1s")
		require.Equal(t, []int{primary.Port()}, readPorts(t, db))
		require.Equal(t, []int{standby.Port()}, ports(t, func(int) *sql.Row {
			return db.QueryRowContext(driver.WithNode(t.Context(), standby.Addr()), whichPort)
		}))

		started := drivertest.OpenDSN(t, list+"&max_lag=1s")
		require.Equal(t, []int{primary.Port()}, readPorts(t, started), "from a program's first read on")

		drivertest.Control(t, standby, resume)
		drivertest.Control(t, standby, "select pg_reload_conf()")
	}
	require.Contains(t, strings.Join(log.Warnings(), "\n"), "lags by") // the standby may also lag at the first probe
}

// logicalMesh starts servers of which each subscribes to a table of each other one.
func logicalMesh(t *testing.T, n int) (servers []*pgtest.Server) {
	longtest.SkipBelow(t, longtest.Full)
	for i := range n {
		s := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_level": "logical", "wal_retrieve_retry_interval": "100ms"}})
		for k := range n {
			drivertest.Control(t, s, fmt.Sprintf("create table t%d (id int)", k))
		}
		drivertest.Control(t, s, fmt.Sprintf("create publication own for table t%d", i))
		servers = append(servers, s)
	}
	for to, s := range servers {
		for from, provider := range servers {
			if from != to {
				drivertest.Control(t, s, fmt.Sprintf("create subscription to%d_from%d connection '%s' publication own with (copy_data = false)", to, from, provider.DSN()))
			}
		}
	}
	return servers
}

func TestMeshNodeLags(t *testing.T) {
	t.Parallel()
	servers := logicalMesh(t, 2)
	db := drivertest.OpenDSN(t, drivertest.Listed(servers, "engine=mesh", "balancer=round_robin", "max_writers=2", "max_lag=3s", "probe_interval=50ms"))
	c := drivertest.ClusterOf(t, db)
	healthy := func(t *assert.CollectT) {
		for _, n := range c.Stats().Nodes {
			assert.Equal(t, []any{true, time.Duration(0), false, true}, []any{n.LagKnown, n.Lag, n.ReplicationStopped, n.GetsWrites})
		}
	}
	eventually(t, healthy)
	drivertest.Control(t, servers[1], "alter subscription to1_from0 disable")
	eventually(t, func(t *assert.CollectT) { assert.True(t, c.Stats().Nodes[1].ReplicationStopped) })
	drivertest.Control(t, servers[0], "insert into t0 values (1)")
	eventually(t, func(t *assert.CollectT) { assert.True(t, c.Stats().Nodes[1].Lagging) })
	require.Equal(t, []int{servers[0].Port()}, readPorts(t, db))

	drivertest.Control(t, servers[1], "alter subscription to1_from0 enable")
	eventually(t, healthy)
	eventually(t, func(c *assert.CollectT) { assert.Len(c, readPorts(t, db), 2) }) // a node gets no work while its probe is late
}

func TestMeshHasOneWriter(t *testing.T) {
	t.Parallel()
	servers := logicalMesh(t, 3)
	reversed := slices.Clone(servers)
	slices.Reverse(reversed)
	synctest.Test(t, func(t *testing.T) {
		open := func(list []*pgtest.Server, params ...string) *sql.DB {
			db := drivertest.OpenDSN(t, drivertest.Listed(list, params...))
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
			return db
		}
		db := open(servers, "engine=mesh")
		writer := readPorts(t, db)
		require.Len(t, writer, 1)
		require.Equal(t, writer, readPorts(t, open(reversed, "engine=mesh")))
		require.Equal(t, writer, readPorts(t, open(reversed)), "copies with subscriptions are a mesh without a key")

		require.Equal(t, writer, readPorts(t, open(servers, "engine=mesh", "balancer=round_robin")))
		require.Len(t, readPorts(t, open(servers, "engine=mesh", "balancer=round_robin", "max_writers=2")), 2)
		portsByKey := func(db *sql.DB) []int {
			return ports(t, func(i int) *sql.Row { return db.QueryRowContext(driver.WithKey(t.Context(), fmt.Sprint(i)), whichPort) })
		}
		require.Equal(t, writer, portsByKey(db))
		require.Len(t, portsByKey(open(servers, "engine=mesh", "max_writers=3")), 3)
		require.Len(t, ports(t, func(i int) *sql.Row {
			return db.QueryRowContext(driver.WithNode(t.Context(), servers[i%3].Addr()), "insert into t0 values (1) returning inet_server_port()")
		}), 3)
	})
}

func TestSubscriberOfAStandbyLags(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	primary, subscriber := servers[0], servers[1]
	if primary.Major() < 16 {
		t.Skipf("a standby has logical slots from PostgreSQL 16 on: set %s", pgtest.BinEnv)
	}
	standby := primary.Standby(t)
	created := make(chan error, 1)
	go func() { // ends when the primary has logged a snapshot
		_, err := drivertest.TryControl(subscriber, "create subscription own connection '"+standby.DSN()+"' publication own with (copy_data = false)")
		created <- err
	}()
	eventually(t, func(c *assert.CollectT) {
		drivertest.Control(t, primary, "select pg_log_standby_snapshot()")
		assert.Len(c, created, 1)
	})
	require.NoError(t, <-created)

	list := drivertest.Listed([]*pgtest.Server{primary, standby, subscriber}, "user=app", "read_from=any", "balancer=round_robin", "max_lag=2s")
	db := drivertest.OpenDSN(t, list)
	stats := drivertest.ClusterOf(t, db).Stats
	for i, c := range []struct {
		server       *pgtest.Server
		stop, resume string
	}{
		{subscriber, "alter subscription own disable", "alter subscription own enable"},
		{standby, "select pg_wal_replay_pause()", "select pg_wal_replay_resume()"},
		{standby, "alter system set primary_conninfo = ''", fmt.Sprintf("alter system set primary_conninfo = 'host=%s port=%d user=postgres'", primary.SocketDir(), primary.Port())},
	} {
		eventually(t, func(c *assert.CollectT) { assert.Contains(c, readPorts(t, db), subscriber.Port()) })
		execAll(t, c.server, c.stop, "select pg_reload_conf()")
		eventually(t, func(t *assert.CollectT) {
			assert.True(t, slices.ContainsFunc(stats().Nodes, func(n cluster.NodeStats) bool { return n.ReplicationStopped }), c.stop)
		})
		drivertest.Control(t, primary, fmt.Sprintf("insert into ledger values (%d)", i))
		eventually(t, func(t *assert.CollectT) { assert.True(t, stats().Nodes[2].Lagging, c.stop) })
		require.NotContains(t, readPorts(t, db), subscriber.Port(), c.stop)
		require.NotContains(t, readPorts(t, drivertest.OpenDSN(t, list)), subscriber.Port(), "from a program's first read on: %s", c.stop)
		execAll(t, c.server, c.resume, "select pg_reload_conf()")
	}
}

// One standby is promoted, and the other replays more of the old primary's log before that stops.
func TestStandbyBeyondAPromotionLagsOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old, promoted := pair(t, "create role plain login")
	ahead := old.Standby(t)
	require.NoError(t, promoted.Promote())
	drivertest.Control(t, old, "create table discarded as select generate_series(1, 10000)")
	control := drivertest.OpenDSN(t, drivertest.WithParams(ahead.DSN(), "read_from=any"))
	eventually(t, func(t *assert.CollectT) {
		assert.NoError(t, control.QueryRow("select count(*) from discarded").Scan(new(int)))
	})
	require.NoError(t, old.Stop())

	db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{promoted, ahead}, "user=plain", "read_from=prefer_replicas", "max_lag=1s"))
	c := drivertest.ClusterOf(t, db)
	eventually(t, func(t *assert.CollectT) {
		assert.Contains(t, c.Stats().Nodes[1].Note, "has replayed changes that the promoted primary lacks")
	})
	require.Equal(t, []int{promoted.Port()}, readPorts(t, db))
}
