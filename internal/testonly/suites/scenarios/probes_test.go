package scenarios_test

import (
	"context"
	"database/sql"
	"net/url"
	"strings"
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
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// TestWhatProbesAsk reads the probes in the logs of a primary and its standby.
func TestWhatProbesAsk(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_statement": "all"}})
	standby := primary.Standby(t)
	const (
		period                         = 20 * time.Second
		rarely, always                 = 4, 80 // every 5 s, and every 250 ms at least
		timeline, progress, unprepared = "received_tli", "confirmed_flush_lsn", "execute <unnamed>"
	)
	asked := func() func(string) int {
		pass(period)
		from := len(standby.Log())
		pass(period)
		log := standby.Log()[from:]
		return func(text string) int { return strings.Count(log, text) }
	}
	servers := []*pgtest.Server{primary, standby}
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers, "max_lag=10s", "read_from=prefer_replicas"))
		require.NoError(t, db.Ping())
		count := asked()
		assert.GreaterOrEqual(t, count(progress), always)
		assert.LessOrEqual(t, count(timeline), rarely)
		assert.Zero(t, count(unprepared))
	})
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers))
		require.NoError(t, db.Ping())
		count := asked()
		assert.InDelta(t, rarely, count(progress), 1)
		assert.InDelta(t, rarely, count(timeline), 1)

		outside(primary.Stop)
		count = asked()
		assert.GreaterOrEqual(t, count(timeline), always, "while a member is unreachable")
		assert.LessOrEqual(t, count(progress), 3*rarely, "the trials ask too, every 3 s")

		outside(primary.Restart)
		pass(period)
		outside(standby.Promote)
		pass(health.DefaultProbeInterval + time.Millisecond)
		nodes := drivertest.ClusterOf(t, db).Stats().Nodes
		assert.Equal(t, []cluster.Role{cluster.RoleSuperseded, cluster.RoleWriter}, []cluster.Role{nodes[0].Role, nodes[1].Role})
	})
}

// The program's role may not run the probe's queries, and it deallocates them.
func TestProbesShareASessionWithTheProgram(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, "create role tenant")
	drivertest.Control(t, primary, "create function forget() returns void language plpgsql as $$ begin execute 'deallocate all'; end $$")
	drivertest.Control(t, primary, "revoke execute on function pg_is_in_recovery() from public")
	servers := []*pgtest.Server{primary, primary.Standby(t)}
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenWith(t, drivertest.Listed(servers, "max_lag=10s"), func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "set role tenant; set statement_timeout = '77s'")
				return err
			}
		})
		db.SetMaxOpenConns(1)
		session := func() (state string) {
			require.NoError(t, db.QueryRow("select concat_ws(' ', current_user, current_setting('statement_timeout'), pg_backend_pid())").Scan(&state))
			return state
		}
		before := session()
		require.Contains(t, before, "tenant 77s")
		pass(10 * time.Second)
		for _, deallocation := range []string{"deallocate all", "select forget()"} { // the driver can't recognise the second
			_, err := db.Exec(deallocation)
			require.NoError(t, err)
			pass(20 * time.Second) // even the rare queries are prepared again
			require.Equal(t, before, session())
			require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
		}
		require.Equal(t, 1, strings.Count(primary.Log(), `prepared statement "anywriter_probe_`), "only one probe misses its statement")
		require.NotContains(t, primary.Log(), "permission denied")
	})
}

func TestFenceIsExaminedUnderTheRoleOfTheLogin(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create role reader")
	synctest.Test(t, func(t *testing.T) {
		servers := []*pgtest.Server{server}
		params := drivertest.InstallFence(t, drivertest.Listed(servers), "fences.commits")
		db := drivertest.OpenWith(t, drivertest.Listed(servers, append(params, "pool_max_conn_lifetime=5s")...), func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "set role reader")
				return err
			}
		})
		for range 100 { // each lifetime brings an examination
			require.NoError(t, db.Ping())
			pass(200 * time.Millisecond)
		}
		require.NotContains(t, server.Log(), "permission denied")
	})
}

// openWithHook opens a DB with one handle, whose AfterConnect runs a statement.
func openWithHook(t *testing.T, dsn, statement string) *sql.DB {
	db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, statement)
			return err
		}
	})
	db.SetMaxOpenConns(1)
	return db
}

// requireStaysUp checks for some time that the probes find no fault with the first node.
func requireStaysUp(t *testing.T, db *sql.DB) {
	t.Helper()
	for range 1000 {
		pass(12 * time.Millisecond)
		require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
	}
}

// Each DB has one node, so its probes run on the program's session.
func TestProbesIgnoreWhatALoginHookSets(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_statement": "all"}})
	drivertest.Control(t, primary, "create role tenant")
	drivertest.Control(t, primary, "revoke execute on function set_config(text, text, boolean) from public")
	standby := primary.Standby(t)
	for _, hook := range []string{
		"set default_transaction_isolation = serializable", "set role tenant", "set bytea_output = escape",
		"set extra_float_digits = -15", "set statement_timeout = '1min'",
	} {
		synctest.Test(t, func(t *testing.T) {
			db := openWithHook(t, drivertest.Listed([]*pgtest.Server{standby}, "target_session_attrs=standby"), hook)
			session := func() (pid int) {
				tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
				require.NoError(t, err, hook)
				defer tx.Rollback()
				return drivertest.BackendPID(t, tx)
			}
			before := session()
			from := len(standby.Log())
			requireStaysUp(t, db)
			require.NoError(t, db.Ping())
			require.Equal(t, before, session(), hook)
			require.NotContains(t, standby.Log()[from:], "ERROR", hook)
			require.NotContains(t, standby.Log(), "set_config", "that pins a session in some proxies")
		})
	}
}

// The server compiles a plan that needs a disabled step, which takes about a second.
func TestProbesAreNotCompiled(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{
		"jit": "on", "session_preload_libraries": "auto_explain", "auto_explain.log_min_duration": "0",
		"jit_inline_above_cost": "-1", "jit_optimize_above_cost": "-1", // so that a failure comes soon
	}})
	if drivertest.Control(t, primary, "select pg_jit_available()") != "true" {
		pgtest.Missing(t, "the server can't compile queries")
	}
	const noScans, noLoops = "set enable_seqscan = off", "set enable_nestloop = off"
	behindPooler := func(mode string) string {
		return primary.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode}}).DSN()
	}
	listed := drivertest.Listed([]*pgtest.Server{primary, primary.Standby(t)})
	for name, c := range map[string]struct{ dsn, hook string }{
		"no sequential scans":                     {listed, noScans},
		"every query is compiled":                 {listed, "set jit_above_cost = 0"},
		"no sequential scans in session mode":     {behindPooler("session"), noScans},
		"no nested loops in session mode":         {behindPooler("session"), noLoops},
		"no sequential scans in transaction mode": {behindPooler("transaction"), noScans},
		"no nested loops in transaction mode":     {behindPooler("transaction"), noLoops},
	} {
		runWithoutStalls(t, name, func(t *testing.T) {
			db := openWithHook(t, c.dsn, c.hook)
			drivertest.BackendPID(t, db)
			from := len(primary.Log())
			requireStaysUp(t, db)
			log := primary.Log()[from:]
			require.NotZero(t, strings.Count(log, "pg_replication_slots"))
			require.Zero(t, strings.Count(log, "JIT:"))
		})
	}
}

// A probe's answer names the server's run. In another format it would pass for that of another server.
func TestProbesBehindAPoolerIgnoreByteaOutput(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_statement": "all"}})
	for _, mode := range []string{"session", "transaction"} {
		pooler := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode}})
		runWithoutStalls(t, mode, func(t *testing.T) {
			db := openWithHook(t, pooler.DSN(), "set bytea_output = escape")
			drivertest.BackendPID(t, db)
			from := len(server.Log())
			requireStaysUp(t, db)
			log := server.Log()[from:]
			require.NotZero(t, strings.Count(log, "pg_replication_slots"))
			assert.Zero(t, strings.Count(log, "pg_control_system"), "the server isn't identified again")
			assert.Zero(t, strings.Count(log, "set local"))
		})
	}
}

// SET LOCAL ROLE doesn't undo this hook.
func TestRefusedProbeIsASignOfLife(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create role tenant")
	drivertest.Control(t, server, "revoke execute on function pg_is_in_recovery() from public")
	synctest.Test(t, func(t *testing.T) {
		db := openWithHook(t, drivertest.Listed([]*pgtest.Server{server}), "set session authorization tenant")
		before := drivertest.BackendPID(t, db)
		requireStaysUp(t, db)
		require.Equal(t, before, drivertest.BackendPID(t, db))
		require.InDelta(t, 3, strings.Count(server.Log(), "permission denied"), 2, "the query isn't repeated in each probe")
	})
}

// In statement mode, PgBouncer closes a session that an error has left in a transaction.
func TestRefusedQueryEndsNoSessionOfAPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "alter function pg_control_checkpoint rename to hidden_checkpoint")
	pooler := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "statement"}})
	synctest.Test(t, func(t *testing.T) {
		db := openWithHook(t, pooler.DSN(), "set bytea_output = escape")
		for range 10 {
			_, err := db.ExecContext(within(t, time.Second), "select 1")
			require.NoError(t, err)
			pass(time.Second)
		}
		require.NotContains(t, pooler.Log(), "transaction blocks not allowed")
		require.NotContains(t, server.Log(), "SET LOCAL can only be used")
	})
}

// A standby refuses every query of a SERIALIZABLE transaction. The program names another level.
func TestSerializableDefaultOnAStandby(t *testing.T) {
	primary, standby := pair(t, ownFunction, "create role strict login", "alter role strict set default_transaction_isolation = serializable",
		"create database strict", "alter database strict set default_transaction_isolation = serializable")
	strictServer := primary.Standby(t)
	pooler := strictServer.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
	execAll(t, strictServer, "alter system set default_transaction_isolation = serializable", "select pg_reload_conf()")
	drivertest.Replicated(t, strictServer, "show default_transaction_isolation", "serializable")
	const role = preferStandby + "&user=strict"
	for name, c := range map[string]struct {
		dsn    string
		server *pgtest.Server
		change func(*driver.Config)
	}{
		"role":      {dsn: listOf(role, primary, standby), server: standby},
		"database":  {dsn: listOf(preferStandby+"&dbname=strict", primary, standby), server: standby},
		"server":    {dsn: listOf(preferStandby, primary, strictServer), server: strictServer},
		"DSN":       {dsn: listOf(preferStandby+"&default_transaction_isolation=serializable", primary, standby), server: standby},
		"max_lag":   {dsn: listOf(role+"&max_lag=1h", primary, standby), server: standby},
		"pooler":    {dsn: drivertest.WithParams(pooler.DSN(), onlyStandbys), server: strictServer},
		"discovery": {dsn: listOf(onlyStandbys+"&user=strict&discover=sql&discover_interval=1s&discover_query="+url.PathEscape("select '"+standby.Addr()+"'"), standby), server: standby},
		"a name with two addresses": {dsn: listOf(onlyStandbys+"&user=strict", standby), server: standby, change: func(c *driver.Config) {
			c.Nodes[0].Conn.Host = "standbys.test"
			c.Nodes[0].Conn.LookupFunc = func(context.Context, string) ([]string, error) {
				return []string{standby.Addr(), "127.0.0.2:" + port(standby)}, nil
			}
		}},
		"a hook that is run again": {dsn: listOf(role, primary, standby), server: standby, change: func(c *driver.Config) {
			c.AfterConnect = func(context.Context, *pgx.Conn) error { return nil }
		}},
	} {
		runWithoutStalls(t, name, func(t *testing.T) {
			from := len(c.server.Log())
			db := drivertest.OpenWith(t, c.dsn, func(config *driver.Config) {
				if c.change != nil {
					c.change(config)
				}
			})
			for range 3 {
				require.NoError(t, db.Ping())
				pass(3 * time.Second)
				tx, err := db.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
				require.NoError(t, err)
				assert.Equal(t, port(c.server), portOf(t, tx))
				if name != "pooler" {
					_, err = tx.Exec("set lock_timeout = '1s'") // the session is reset afterwards
					require.NoError(t, err)
				}
				require.NoError(t, tx.Commit())
			}
			require.NoError(t, db.Close())
			require.NotRegexp(t, "ERROR|WARNING", c.server.Log()[from:])
		})
	}
	runWithoutStalls(t, "causality", func(t *testing.T) {
		from := len(standby.Log())
		db := drivertest.OpenDSN(t, listOf(role, primary, standby))
		ctx := driver.WithCausality(t.Context(), new(driver.Token))
		_, err := db.ExecContext(ctx, "select txid_current()")
		require.NoError(t, err)
		drivertest.Replicated(t, standby, "select (pg_last_wal_replay_lsn() >= '"+drivertest.Control(t, primary, "select pg_current_wal_lsn()")+"')::text", "true")
		tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
		require.NoError(t, err)
		var servedBy string
		require.NoError(t, tx.QueryRowContext(ctx, "select current_setting('port')").Scan(&servedBy))
		require.NoError(t, tx.Commit())
		require.NotRegexp(t, "ERROR|WARNING", standby.Log()[from:])
	})
	runWithoutStalls(t, "the process ID is secret", func(t *testing.T) {
		drivertest.Control(t, primary, "revoke execute on function pg_backend_pid() from public")
		drivertest.Replicated(t, standby, "select has_function_privilege('strict', 'pg_backend_pid()', 'execute')::text", "false")
		tx, err := drivertest.OpenDSN(t, listOf(onlyStandbys+"&user=strict", standby)).BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		require.NoError(t, err)
		var level string
		require.NoError(t, tx.QueryRow("select current_setting($1)", "transaction_isolation").Scan(&level))
		require.Equal(t, "repeatable read", level)
		require.NoError(t, tx.Commit())
	})
}
