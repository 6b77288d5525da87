package scenarios_test

import (
	"database/sql"
	"fmt"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// logicalServers starts servers that publish the table ledger. The role app may call none of
// the functions that read the control file.
func logicalServers(t *testing.T, n int) (servers []*pgtest.Server) {
	longtest.SkipBelow(t, longtest.Full)
	for range n {
		s := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_level": "logical", "wal_retrieve_retry_interval": "200ms"}})
		execAll(t, s, "create table ledger (id int primary key)", "create sequence ids", "create publication own for table ledger",
			"create role app login", "grant all on ledger, ids to app",
			"revoke execute on function pg_control_system, pg_control_checkpoint, pg_control_recovery from public")
		servers = append(servers, s)
	}
	return servers
}

func subscriptionName(subscriber, provider *pgtest.Server) string {
	return fmt.Sprintf("to%d_from%d", subscriber.Port(), provider.Port())
}

// subscribe creates a subscription to the table ledger, and waits until it streams.
func subscribe(t *testing.T, subscriber, provider *pgtest.Server) {
	name := subscriptionName(subscriber, provider)
	execAll(t, subscriber, fmt.Sprintf("create subscription %s connection '%s' publication own with (copy_data = false)", name, provider.DSN()))
	drivertest.Replicated(t, subscriber, "select count(received_lsn)::text from pg_stat_subscription where subname = '"+name+"'", "1")
}

// writePorts returns the ports of the servers that get 30 writes, which aren't replicated.
func writePorts(t *testing.T, db *sql.DB) []int {
	return ports(t, func(int) *sql.Row { return db.QueryRow("select inet_server_port() from nextval('ids')") })
}

func requireNoWriter(t *testing.T, db *sql.DB) {
	t.Helper()
	eventually(t, func(c *assert.CollectT) {
		_, err := db.ExecContext(within(t, 1500*time.Millisecond), "select nextval('ids')")
		if assert.ErrorIs(t, err, driver.ErrNoNode) {
			assert.ErrorContains(c, err, "subscriber") // the error names the role only after the first probe
		}
	})
}

func TestSubscriberGetsNoWrites(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	// Both directions are tried, so the subscriber's identity sorts first in one of them.
	for i, provider := range servers {
		subscriber := servers[1-i]
		subscribe(t, subscriber, provider)
		for _, params := range [][]string{{}, {"engine=mesh"}, {"balancer=round_robin"}, {"user=app"}, {"user=app", "balancer=round_robin"}} {
			db := drivertest.OpenDSN(t, drivertest.Listed(servers, params...))
			assert.Equal(t, []int{provider.Port()}, writePorts(t, db), params)
			assert.Equal(t, []int{provider.Port()}, readPorts(t, db), params)
			assert.Equal(t, []int{provider.Port()}, ports(t, func(i int) *sql.Row {
				return db.QueryRowContext(driver.WithKey(t.Context(), fmt.Sprint(i)), "select inet_server_port() from nextval('ids')")
			}), params)
			require.NoError(t, db.Close())
		}
		execAll(t, subscriber, "drop subscription "+subscriptionName(subscriber, provider))
	}
}

func TestSubscriberServesReadsAndNamedWrites(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	provider, subscriber := servers[0], servers[1]
	subscribe(t, subscriber, provider)
	execAll(t, subscriber, "select pg_create_logical_replication_slot('cdc', 'pgoutput')::text")
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers, "read_from=prefer_replicas"))
		require.NoError(t, db.Ping())
		// The provider gets the reads until the subscriber has answered its first probe.
		c := drivertest.ClusterOf(t, db)
		eventually(t, func(t *assert.CollectT) {
			nodes := c.Stats().Nodes
			assert.True(t, !nodes[0].GetsReads && nodes[1].GetsReads)
		})
		require.Equal(t, []int{subscriber.Port()}, readPorts(t, db))
		require.Contains(t, drivertest.ClusterOf(t, db).Stats().Nodes[1].Note, "subscriber")
		var port int
		named := driver.WithNode(t.Context(), subscriber.Addr())
		require.NoError(t, db.QueryRowContext(named, "insert into ledger values (0) returning inet_server_port()").Scan(&port))
		require.Equal(t, subscriber.Port(), port)

		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.QueryRowContext(t.Context(), whichPort).Scan(&port))
		require.NoError(t, conn.QueryRowContext(t.Context(), "insert into ledger values (1) returning inet_server_port()").Scan(&port))
		require.Equal(t, provider.Port(), port, "a session that has only read moves to the provider")

		independent := drivertest.OpenDSN(t, drivertest.Listed(servers, "engine=independent", "balancer=round_robin"))
		drivertest.WaitRoles(t, independent, cluster.RoleWriter, cluster.RoleWriter)
	})
}

func TestSubscriberWhileProviderIsDown(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	provider, subscriber := servers[0], servers[1]
	subscribe(t, subscriber, provider)
	list := drivertest.Listed(servers, "user=app")
	db := drivertest.OpenDSN(t, list)
	drivertest.Probed(t, db, 2)
	require.NoError(t, provider.Kill())
	drivertest.Replicated(t, subscriber, "select count(received_lsn)::text from pg_stat_subscription", "0")
	requireNoWriter(t, db)
	requireNoWriter(t, drivertest.OpenDSN(t, list))

	// Dropping the subscription is how an operator promotes a subscriber.
	name := subscriptionName(subscriber, provider)
	execAll(t, subscriber, "alter subscription "+name+" disable", "alter subscription "+name+" set (slot_name = none)", "drop subscription "+name)
	require.Equal(t, []int{subscriber.Port()}, writePorts(t, db))
}

func TestSubscriberTopologies(t *testing.T) {
	t.Parallel()
	const writer, readOnly = cluster.RoleWriter, cluster.RoleReadOnly
	servers := logicalServers(t, 3)
	a, b, c := servers[0], servers[1], servers[2]
	list := drivertest.Listed(servers, "engine=mesh", "balancer=round_robin", "max_writers=3", "probe_interval=50ms")
	db := drivertest.OpenDSN(t, list)

	subscribe(t, b, a)
	subscribe(t, c, b)
	require.Equal(t, []int{a.Port()}, writePorts(t, drivertest.OpenDSN(t, list)), "a chain")

	execAll(t, c, "drop subscription "+subscriptionName(c, b))
	subscribe(t, c, a)
	require.Equal(t, []int{a.Port()}, writePorts(t, drivertest.OpenDSN(t, list)), "two subscribers")
	drivertest.WaitRoles(t, db, writer, readOnly, readOnly)

	subscribe(t, a, b)
	drivertest.WaitRoles(t, db, writer, writer, readOnly)
	subscribe(t, a, c)
	drivertest.WaitRoles(t, db, writer, writer, writer)

	require.NoError(t, a.Kill())
	drivertest.Replicated(t, b, "select count(received_lsn)::text from pg_stat_subscription", "0")
	for _, db := range []*sql.DB{db, drivertest.OpenDSN(t, list)} {
		cl := drivertest.ClusterOf(t, db)
		eventually(t, func(t *assert.CollectT) {
			nodes := cl.Stats().Nodes
			assert.Equal(t, []bool{false, true, true}, []bool{nodes[0].GetsWrites, nodes[1].GetsWrites, nodes[2].GetsWrites})
		})
		eventually(t, func(collect *assert.CollectT) { // a node gets no work while its probe is late
			assert.ElementsMatch(collect, []int{b.Port(), c.Port()}, writePorts(t, db), "a mesh with a member down")
		})
	}
}

func TestSubscriberOfUnlistedProvider(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	subscriber := servers[1]
	subscribe(t, subscriber, servers[0])
	standby := subscriber.Standby(t)
	withStandby := drivertest.Listed([]*pgtest.Server{standby, subscriber})
	require.Equal(t, []int{subscriber.Port()}, writePorts(t, drivertest.OpenDSN(t, subscriber.DSN())))
	require.Equal(t, []int{subscriber.Port()}, writePorts(t, drivertest.OpenDSN(t, withStandby)))
	require.NoError(t, standby.Kill())
	require.Equal(t, []int{subscriber.Port()}, writePorts(t, drivertest.OpenDSN(t, withStandby)))
}

// A promoted copy is on a later timeline than the server that it subscribes to.
func TestSubscriberThatBeganAsStandby(t *testing.T) {
	t.Parallel()
	provider := logicalServers(t, 1)[0]
	subscriber := provider.Standby(t)
	require.NoError(t, subscriber.Promote())
	subscribe(t, subscriber, provider)
	db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{provider, subscriber}))
	require.Equal(t, []int{provider.Port()}, writePorts(t, db))
}

// pglogicalServers is logicalServers with a pglogical node on each server.
func pglogicalServers(t *testing.T, n int) []*pgtest.Server {
	servers := logicalServers(t, n)
	for i, s := range servers {
		if drivertest.Control(t, s, "select count(*)::text from pg_available_extensions where name = 'pglogical'") == "0" {
			pgtest.Missing(t, "pglogical isn't installed; on Debian it is postgresql-15-pglogical")
		}
		execAll(t, s, "alter system set shared_preload_libraries = pglogical")
		if drivertest.Control(t, s, "select count(*)::text from pg_settings where name = 'output_plugin_libraries'") != "0" {
			execAll(t, s, "alter system set output_plugin_libraries = pglogical_output")
		}
		require.NoError(t, s.Restart())
		execAll(t, s, "create extension pglogical", fmt.Sprintf("select pglogical.create_node('n%d', '%s')::text", i, s.DSN()),
			"select pglogical.replication_set_add_table('default', 'ledger')::text")
	}
	return servers
}

// subscribePglogical creates a subscription that copies the table first, and waits until the
// condition holds on the subscriber.
func subscribePglogical(t *testing.T, subscriber, provider *pgtest.Server, condition string) {
	execAll(t, subscriber, fmt.Sprintf("select pglogical.create_subscription('s', '%s')::text", provider.DSN()))
	eventually(t, func(c *assert.CollectT) {
		// pglogical's manager can miss its wake-up. Any signal wakes it.
		execAll(t, subscriber, "select count(pg_log_backend_memory_contexts(pid))::text from pg_stat_activity where application_name like 'pglogical manager%'")
		assert.Equal(c, "true", drivertest.Control(t, subscriber, "select ("+condition+")::text"))
	})
}

const noApplyWorker = "not exists (select from pg_stat_activity where application_name like 'pglogical apply%')"

func TestPglogicalSubscriberGetsNoWrites(t *testing.T) {
	t.Parallel()
	servers := pglogicalServers(t, 2)
	provider, subscriber := servers[0], servers[1]
	if fmt.Sprint(provider.Port()) < fmt.Sprint(subscriber.Port()) {
		provider, subscriber = subscriber, provider // the subscriber's identity sorts first
	}
	subscribePglogical(t, subscriber, provider, "select status = 'replicating' from pglogical.show_subscription_status()")
	for i, user := range []string{"user=postgres", "user=app"} {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers, user))
		for k := range 20 {
			_, err := db.Exec("insert into ledger values ($1)", 20*i+k)
			require.NoError(t, err)
		}
		require.Equal(t, fmt.Sprint(20*(i+1)), drivertest.Control(t, provider, "select count(*)::text from ledger"), user)
	}
	require.NoError(t, provider.Kill())
	drivertest.Replicated(t, subscriber, "select ("+noApplyWorker+")::text", "true")
	requireNoWriter(t, drivertest.OpenDSN(t, drivertest.Listed(servers, "user=app")))
}

// pglogical shortens a database's name in that of the origin, and replaces some of its characters.
func TestPglogicalSubscriberOfAnyDatabaseGetsNoWrites(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	opts := pgtest.Options{Settings: map[string]string{"max_worker_processes": "32"}}
	provider, subscriber := pgtest.StartPglogical(t, opts), pgtest.StartPglogical(t, opts)
	servers := []*pgtest.Server{provider, subscriber}
	names := []string{"shop", "my-shop", "Sales", "billing_production", "exactly_16_bytes", "büro", "bücher_und_zeitschriften"}
	dsnOf := func(s *pgtest.Server, name string) string {
		return fmt.Sprintf("host=127.0.0.1 port=%d user=postgres sslmode=disable dbname=%s", s.Port(), name)
	}
	execIn := func(s *pgtest.Server, name, text string) {
		conn, err := pgconn.Connect(t.Context(), dsnOf(s, name))
		require.NoError(t, err)
		defer conn.Close(t.Context())
		require.NoError(t, conn.Exec(t.Context(), text).Close())
	}
	for _, name := range names {
		for i, s := range servers {
			execIn(s, "postgres", `create database "`+name+`"`)
			execIn(s, name, fmt.Sprintf("create sequence ids; create extension pglogical; select pglogical.create_node('n%d', '%s')", i, dsnOf(s, name)))
		}
		execIn(subscriber, name, fmt.Sprintf("select pglogical.create_subscription('s', '%s', synchronize_data => false)", dsnOf(provider, name)))
	}
	eventually(t, func(c *assert.CollectT) {
		// pglogical's processes can miss their wake-up. Any signal wakes them.
		execAll(t, subscriber, "select count(pg_log_backend_memory_contexts(pid))::text from pg_stat_activity where application_name ~ '^pglogical (manager|supervisor)'")
		assert.Equal(c, fmt.Sprint(len(names)), drivertest.Control(t, provider, "select count(*)::text from pg_stat_replication where state = 'streaming'"))
	})
	// The name of this database begins like that of a subscriber, but it subscribes to nothing.
	const sibling = "billing_preproduction"
	execAll(t, subscriber, "create role app login", "create database "+sibling)
	execAll(t, provider, "create role app login")
	execIn(subscriber, sibling, "create sequence ids; create extension pglogical")
	for _, name := range append(names, sibling) {
		execIn(subscriber, name, "grant all on ids to app; revoke execute on function hashname from public")
	}
	// Disable the subscriptions. Otherwise pglogical restarts their workers 5 s after the kill, and they briefly look connected.
	for _, name := range names {
		execIn(subscriber, name, "select pglogical.alter_subscription_disable('s')")
	}
	drivertest.Replicated(t, subscriber, "select ("+noApplyWorker+")::text", "true")
	require.NoError(t, provider.Kill())
	for _, user := range []string{"user=postgres", "user=app"} {
		for _, name := range names {
			runWithoutStalls(t, name+" "+user, func(t *testing.T) {
				db := drivertest.OpenDSN(t, drivertest.Listed(servers, user, "dbname="+url.QueryEscape(name)))
				_, err := db.ExecContext(within(t, 5*time.Second), "select nextval('ids')")
				require.ErrorIs(t, err, driver.ErrNoNode)
				require.ErrorContains(t, err, "subscriber")
			})
		}
		runWithoutStalls(t, sibling+" "+user, func(t *testing.T) {
			db := drivertest.OpenDSN(t, drivertest.Listed(servers, user, "dbname="+sibling))
			require.Equal(t, []int{subscriber.Port()}, writePorts(t, db))
		})
	}
}

// The servers imitate the functions by which the driver recognises Aurora.
func TestSubscriberOnAuroraGetsNoWrites(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	subscriber, provider := servers[0], servers[1]
	for _, s := range servers {
		execAll(t, s, "create function pg_catalog.aurora_db_instance_identifier() returns text language sql return 'db-"+port(s)+"'",
			"create function pg_catalog.aurora_replica_status(out server_id text, out replica_lag_in_msec real, out last_update_timestamp timestamptz) "+
				"language sql as $$ select 'db', 0::real, now() $$")
	}
	subscribe(t, subscriber, provider)
	list := drivertest.Listed(servers, "user=app", "writer_order=listed", "engine=mesh")
	runWithoutStalls(t, "the provider runs", func(t *testing.T) {
		db := drivertest.OpenDSN(t, list)
		require.Equal(t, []int{provider.Port()}, writePorts(t, db))
		require.Equal(t, "aurora", drivertest.ClusterOf(t, db).Stats().Nodes[0].Engine)
	})
	require.NoError(t, provider.Kill())
	drivertest.Replicated(t, subscriber, "select count(received_lsn)::text from pg_stat_subscription", "0")
	db := drivertest.OpenDSN(t, list)
	requireNoWriter(t, db)

	name := subscriptionName(subscriber, provider)
	execAll(t, subscriber, "alter subscription "+name+" disable", "alter subscription "+name+" set (slot_name = none)", "drop subscription "+name)
	require.Equal(t, []int{subscriber.Port()}, writePorts(t, db), "the operator has promoted it")
}

// A subscriber doesn't refuse writes as a standby does, so the driver has to.
func TestSessionBoundToSubscriberDoesNotWrite(t *testing.T) {
	t.Parallel()
	servers := logicalServers(t, 2)
	subscribe(t, servers[1], servers[0])
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers, "read_from=prefer_replicas"))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		tx, err := conn.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
		require.NoError(t, err)
		_, err = tx.Exec("set application_name = 'bound'")
		require.NoError(t, err)
		require.NoError(t, tx.Commit())

		_, err = conn.ExecContext(t.Context(), "insert into ledger values (1)")
		assert.ErrorContains(t, err, "takes no writes")
		assert.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
		tx, err = conn.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.Exec("insert into ledger values (2)")
		assert.ErrorContains(t, err, "takes no writes")
		require.NoError(t, tx.Rollback())
		var rows int
		require.NoError(t, conn.QueryRowContext(t.Context(), "select count(*) from ledger").Scan(&rows))
		require.Zero(t, rows)
	})
}
