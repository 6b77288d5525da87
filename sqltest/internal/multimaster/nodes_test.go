package multimaster

import (
	"database/sql"
	"net"
	"slices"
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

// draws is how often work runs to see where it goes. Round robin needs only three.
const draws = 9

// portsOf returns the distinct results of some runs of work.
func portsOf(work func() string) (ports []string) {
	for range draws {
		ports = append(ports, work())
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func TestAllNodesWorkWithABalancer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		db := n.open(t, "balancer=round_robin")
		_, err := db.Exec("create table t (id serial primary key, port text)")
		require.NoError(t, err)
		for _, node := range drivertest.ClusterOf(t, db).Stats().Nodes {
			assert.Equal(t, "multimaster", node.Engine)
			assert.True(t, node.GetsWrites && node.GetsReads, node.Addr)
		}
		writers, readers, token := map[string]bool{}, map[string]bool{}, new(driver.Token)
		ctx := driver.WithCausality(t.Context(), token)
		for i := 1; len(writers) < 3 || len(readers) < 3; i++ {
			require.Less(t, i, 5000, "writes went to %v, reads to %v", writers, readers)
			var port string
			var rows int
			require.NoError(t, db.QueryRowContext(ctx, "insert into t (port) values ("+portSQL+") returning port").Scan(&port))
			writers[port] = true
			require.NoError(t, db.QueryRowContext(ctx, "select "+portSQL+", count(*) from t").Scan(&port, &rows))
			readers[port] = true
			require.Equal(t, i, rows)
		}
	})
}

func TestDiscovery(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		seed := nodes{addrs: n.addrs[1:2]}
		c := drivertest.ClusterOf(t, openDB(t, "anywriter", seed.dsn("discover=sql")))
		require.ErrorContains(t, c.WaitDiscovery(t.Context()), "USAGE on the schema mtm")

		n.exec(t, "grant usage on schema mtm to app", "grant select on mtm.cluster_nodes to app")
		db := openDB(t, "anywriter", seed.dsn("discover=sql"))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
		for _, node := range drivertest.ClusterOf(t, db).Stats().Nodes {
			assert.Contains(t, n.addrs, node.Addr)
		}
	})
}

func TestOtherServersAreRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		refuses := func(other string) {
			t.Helper()
			var err error
			// In real time the first statement waits less than a second for the other server's login.
			synctest.Test(t, func(t *testing.T) {
				_, err = openDB(t, "anywriter", nodes{addrs: []string{n.addrs[0], other}}.dsn()).Exec("select 1")
			})
			require.ErrorAs(t, err, new(*cluster.IdentityError))
			require.ErrorContains(t, err, "engine=synchronous")
			require.Regexp(t, "multimaster, name the database that has the extension.*engine=synchronous", err.Error())
		}
		plain := pgtest.Start(t, pgtest.Options{})
		require.NoError(t, plain.Reinitialize())
		drivertest.Control(t, plain, "create role app login")
		refuses(plain.Addr())

		// The extension alone replicates nothing.
		drivertest.Control(t, plain, "insert into pg_extension values (99999, 'multimaster', 10, 11, false, '1.0')")
		refuses(plain.Addr())

		other := startStandIn(t)
		for _, c := range []nodes{n, other.nodes} {
			c.exec(t, "grant usage on schema mtm to app", "grant select on mtm.cluster_nodes to app")
		}
		refuses(other.addrs[1])
	})
}

func TestUnsoundFeaturesAreRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		const write = "create table t (id int primary key)"
		_, err := openDB(t, "anywriter", n.dsn("commit_fence=xid")).Exec(write)
		require.ErrorContains(t, err, "use commit_fence=table")

		db := n.open(t, "multimaster.wait_peer_commits=off")
		_, err = db.ExecContext(driver.WithCausality(t.Context(), new(driver.Token)), write)
		require.ErrorIs(t, err, driver.ErrNoCausality)
		require.ErrorContains(t, err, "multimaster.wait_peer_commits is off")

		n.exec(t, "grant usage on schema mtm to app", "grant select on mtm.local_tables to app", "insert into mtm.local_tables values ('anywriter', 'fence')")
		_, err = openDB(t, "anywriter", n.dsn("commit_fence=table")).Exec(write)
		require.ErrorContains(t, err, "it isn't replicated")
	})
}

func TestEngineSynchronous(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		db := n.open(t, "engine=synchronous", "commit_fence=table", "balancer=round_robin")
		_, err := db.Exec("create table t (id serial primary key)")
		require.NoError(t, err)
		assert.Len(t, portsOf(func() string { return value(t, db, "insert into t default values returning "+portSQL) }), 3)
		assert.Len(t, portsOf(func() string { return value(t, db, "select "+portSQL+" from t limit 1 for update") }), 1)
	})
}

func TestPgactiveIsAMesh(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	first, joined := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	require.NoError(t, joined.Reinitialize())
	for _, s := range []*pgtest.Server{first, joined} {
		nodes{admin: s}.exec(t, "create role app login", "insert into pg_extension values (99999, 'pgactive', 10, 11, false, '2.1.8')")
	}
	copied := first.Standby(t) // as by pgactive_init_copy
	require.NoError(t, copied.Promote())
	db := nodes{addrs: []string{first.Addr(), joined.Addr(), copied.Addr()}}.open(t)
	assert.Equal(t, "pgactive", drivertest.ClusterOf(t, db).Stats().Nodes[0].Engine)
	assert.Len(t, portsOf(func() string { return value(t, db, "select "+portSQL) }), 1)
	_, err := db.ExecContext(driver.WithCausality(t.Context(), new(driver.Token)), "select 1")
	require.ErrorIs(t, err, driver.ErrNoCausality)
}

// awaitStats waits until a condition holds for node i.
func awaitStats(t *testing.T, db *sql.DB, i int, holds func(cluster.NodeStats) bool) {
	t.Helper()
	require.Eventually(t, func() bool { return holds(drivertest.ClusterOf(t, db).Stats().Nodes[i]) },
		30*time.Second, 2*time.Millisecond, "node %d", i)
}

func TestSessionIsReset(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		n.exec(t, "create role owner", "grant owner to app", "alter role app set role = owner")
		db := n.open(t, "max_conns_per_node=1", "max_writers=1")
		const state = "select concat_ws(' ', pg_backend_pid(), current_user, current_setting('work_mem'), $1::int)"
		fresh := value(t, db, state, 1)
		for _, change := range []string{"set work_mem = '77MB'", "set role app"} {
			_, err := db.Exec(change + "; select 1")
			require.NoError(t, err)
			assert.Equal(t, fresh, value(t, db, state, 1))
		}
		for _, node := range drivertest.ClusterOf(t, db).Stats().Nodes {
			assert.Zero(t, node.Retries, "the cached statement was prepared again in time")
		}
	})
}
