package scenarios_test

import (
	"database/sql"
	"errors"
	"strings"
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
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func execAll(t *testing.T, s *pgtest.Server, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		drivertest.Control(t, s, statement)
	}
}

// withoutControlSystem starts a server whose role app may not call pg_control_system().
func withoutControlSystem(t *testing.T) *pgtest.Server {
	longtest.SkipBelow(t, longtest.Full)
	s := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"allow_system_table_mods": "on"}})
	execAll(t, s, "create role app login", "revoke execute on function pg_control_system from public")
	return s
}

func TestEngineIsDetectedWithoutControlSystem(t *testing.T) {
	t.Parallel()
	s := withoutControlSystem(t)
	detected := func() cluster.NodeStats {
		db := drivertest.OpenDSN(t, s.DSN()+"&user=app&discover=off")
		defer db.Close()
		require.NoError(t, db.Ping())
		return drivertest.ClusterOf(t, db).Stats().Nodes[0]
	}
	execAll(t, s, "create table pg_catalog.pg_dist_local_group as select 0 as groupid",
		"create table pg_catalog.pg_dist_node (groupid int, nodeport int, nodename text)",
		"grant select on pg_dist_local_group, pg_dist_node to public")
	for extension, want := range map[string]string{"plpgsql": "postgres", "spock": "spock", "pglogical": "pglogical", "bdr": "pgd", "citus": "citus"} {
		execAll(t, s, "update pg_extension set extname = '"+extension+"'")
		n := detected()
		assert.Equal(t, want, n.Engine)
		assert.Equal(t, want == "citus", n.Coordinator, want)
	}
	execAll(t, s, "create function pg_catalog.aurora_db_instance_identifier() returns text language sql return 'db-1'",
		"create function pg_catalog.aurora_replica_status(out server_id text, out replica_lag_in_msec real) language sql as $$ select 'db-1', 0::real $$")
	assert.Equal(t, "aurora", detected().Engine)
}

func TestDuplicateIsDetectedWithoutControlSystem(t *testing.T) {
	t.Parallel()
	s := withoutControlSystem(t)
	proxy := drivertest.StartProxy(t, s.Addr())
	synctest.Test(t, func(t *testing.T) {
		db, log := drivertest.OpenRoles(t, "postgres://app@"+s.Addr()+","+proxy.Addr().String()+"/postgres?sslmode=disable")
		virtualtime.Sleep(time.Second) // a prober logs in again when the pool has taken its connection
		nodes := drivertest.ClusterOf(t, db).Stats().Nodes
		assert.NotEmpty(t, nodes[0].SameAs+nodes[1].SameAs)
		assert.Contains(t, strings.Join(log.Warnings(), "\n"), "pg_control_system()", "a warning names the checks that are off")

		refusals := strings.Count(s.Log(), "permission denied")
		for range 4 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.QueryRowContext(t.Context(), "select 1").Scan(new(int)))
		}
		require.Equal(t, refusals, strings.Count(s.Log(), "permission denied"), "the pool's connections add no errors to the server's log")
	})
}

// Behind a pooler, probes run under the hook's role. Writes must not depend on its privileges.
func TestUnprivilegedRoleOfAHookBehindAPooler(t *testing.T) {
	t.Parallel()
	server := startPostgres(t)
	execAll(t, server, "create role tenant", "create table ledger (id int)", "grant insert on ledger to tenant",
		"revoke execute on function pg_control_system, pg_control_checkpoint, pg_control_recovery, pg_current_wal_flush_lsn from public")
	for _, mode := range []string{"session", "transaction"} {
		pooler := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode}})
		runWithoutStalls(t, mode, func(t *testing.T) {
			db := openWithHook(t, pooler.DSN()+"&pool_max_conn_lifetime=7s", "set role tenant")
			for id := range 20 {
				insert(t, db, id)
				pass(time.Second)
			}
			requireStaysUp(t, db)
		})
	}
}

// Some shared hosts hide the view, but not the function behind it.
func TestRolesAreKnownWithoutPgSettings(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	primary := pgtest.Start(t, everywhere)
	execAll(t, primary, "create role app login", "create role reader login", "alter role reader set default_transaction_read_only = on",
		"create table ledger (id int)", "grant insert on ledger to app", "revoke select on pg_settings from public")
	standby := primary.Standby(t)
	requireRoles := func(t *testing.T, db *sql.DB, roles ...cluster.Role) {
		t.Helper()
		pass(3 * time.Second)
		for i, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
			require.Equal(t, health.Up, n.State, n.Note)
			require.Equal(t, roles[i], n.Role)
		}
	}
	runWithoutStalls(t, "a list", func(t *testing.T) {
		db := drivertest.OpenDSN(t, listOf("user=app&read_from=prefer_replicas", primary, standby))
		insert(t, db, 1)
		requireRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
		require.Equal(t, port(standby), portOf(t, db))
		refusals := strings.Count(primary.Log(), "permission denied")
		pass(10 * time.Second)
		require.Equal(t, refusals, strings.Count(primary.Log(), "permission denied"), "a session asks once")
	})
	runWithoutStalls(t, "read-only by choice", func(t *testing.T) {
		db := drivertest.OpenDSN(t, listOf("user=reader", primary))
		require.NoError(t, db.Ping())
		requireRoles(t, db, cluster.RoleWriter)
	})
	runWithoutStalls(t, "one name for both", func(t *testing.T) {
		db := named(t, addressesOf(standby, primary), "user=app")
		for range 4 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.Equal(t, port(primary), portOf(t, conn))
		}
	})
	require.NoError(t, primary.Set("default_transaction_read_only", "on"))
	drivertest.Replicated(t, primary, "show default_transaction_read_only", "on")
	runWithoutStalls(t, "read-only by configuration", func(t *testing.T) {
		db := drivertest.OpenDSN(t, listOf("user=app", primary))
		require.Equal(t, port(primary), portOf(t, db))
		requireRoles(t, db, cluster.RoleReadOnly)
	})
}

func TestWarningOfMaxLagWithoutPgDatabase(t *testing.T) {
	t.Parallel()
	primary, standby := pair(t, "create role app login", "revoke select on pg_database from public")
	for params, warnings := range map[string]int{"user=app&max_lag=1s": 2, "user=app": 0, "max_lag=1s": 0} {
		runWithoutStalls(t, params, func(t *testing.T) {
			db, log := drivertest.OpenRoles(t, listOf("read_from=prefer_replicas&"+params, primary, standby))
			pass(3 * time.Second)
			require.Equal(t, port(standby), portOf(t, db))
			all := strings.Join(log.Warnings(), "\n")
			require.Equal(t, warnings, strings.Count(all, "max_lag"), all)
			require.Equal(t, warnings, strings.Count(all, "permission denied for table pg_database"), "each warning has its cause")
		})
	}
}

// Without these privileges, an old primary looks like the promoted server.
func TestRivalsThatCannotBeCheckedGetNoWrites(t *testing.T) {
	t.Parallel()
	old, promoted := pair(t, "create role app login")
	require.NoError(t, promoted.Promote())
	execBoth := func(statement string) {
		execAll(t, old, statement)
		execAll(t, promoted, statement)
	}
	execBoth("create sequence ids")
	execBoth("grant all on ids to app")
	list := listOf("user=app", old, promoted)
	for _, function := range []string{"pg_control_system", "pg_control_checkpoint"} {
		execBoth("revoke execute on function " + function + " from public")
		runWithoutStalls(t, function, func(t *testing.T) {
			_, err := drivertest.OpenDSN(t, list).ExecContext(within(t, 5*time.Second), "select nextval('ids')")
			require.ErrorIs(t, err, cluster.ErrNoNode)
			require.ErrorContains(t, err, "the role lacks a privilege")

			require.Equal(t, []int{promoted.Port()}, writePorts(t, drivertest.OpenDSN(t, listOf("user=app", promoted))), "one server")
			require.NotEmpty(t, writePorts(t, drivertest.OpenDSN(t, list+"&engine=mesh&writer_order=identity")), "a named mesh")
		})
		execBoth("grant execute on function " + function + " to public")
	}
	execBoth("revoke execute on function pg_control_checkpoint from public")
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, list+"&read_from=any")
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		tx, err := conn.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
		require.NoError(t, err)
		_, err = tx.Exec("set application_name = 'bound'")
		require.NoError(t, errors.Join(err, tx.Commit()))
		_, err = conn.ExecContext(t.Context(), "select nextval('ids')")
		require.ErrorContains(t, err, "takes no writes", "a session that can't leave its node")

		outside(old.Kill)
		pass(3 * time.Second)
		require.Equal(t, []int{promoted.Port()}, writePorts(t, db), "the operator has stopped the old primary")
	})
}
