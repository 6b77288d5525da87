package scenarios_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

const (
	onlyStandbys  = "target_session_attrs=standby"
	preferStandby = "target_session_attrs=prefer-standby"
	ownFunction   = "create function own_port() returns text language sql volatile as $$ select current_setting('port') $$"
)

func listOf(params string, servers ...*pgtest.Server) string {
	return drivertest.Listed(servers, params)
}

// openPlain opens a DB without the fixtures' longer timeouts.
func openPlain(t *testing.T, driverName, dsn string) *sql.DB {
	db, err := sql.Open(driverName, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, db.Close()) })
	return db
}

// portsOfOpenTxs returns the servers of several read-only transactions that are open at once.
func portsOfOpenTxs(t *testing.T, db *sql.DB) map[string]bool {
	t.Helper()
	ports := map[string]bool{}
	for range 6 {
		tx, err := db.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
		require.NoError(t, err)
		defer tx.Rollback()
		ports[portOf(t, tx)] = true
	}
	return ports
}

func requireReadsOn(t *testing.T, db *sql.DB, want *pgtest.Server) {
	t.Helper()
	require.Equal(t, map[string]bool{port(want): true}, portsOfOpenTxs(t, db))
}

// runReplicaProgram checks what a program for a replica expects of any driver.
func runReplicaProgram(t *testing.T, db *sql.DB, want *pgtest.Server) {
	require.NoError(t, db.Ping())
	requireReadsOn(t, db, want)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.PingContext(t.Context()))
	tx, err := db.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	for _, on := range []reader{db, conn, tx} {
		var got string
		require.NoError(t, on.QueryRowContext(t.Context(), "select own_port()").Scan(&got))
		require.Equal(t, port(want), got)
	}
	require.NoError(t, tx.Commit())
	for _, write := range []string{"insert into ledger values (1)", "create table other ()", "select from ledger for update"} {
		_, err = db.Exec(write)
		drivertest.RequireState(t, err, "25006")
		_, err = conn.ExecContext(t.Context(), write)
		drivertest.RequireState(t, err, "25006")
	}
	_, err = db.Prepare("select from absent")
	drivertest.RequireState(t, err, "42P01")
}

// runReplicaPool does the same for cluster.Cluster.
func runReplicaPool(t *testing.T, pool *cluster.Cluster, want *pgtest.Server) {
	ctx, began, runs := t.Context(), time.Now(), 0
	require.NoError(t, pool.Ping(ctx))
	conn, err := pool.Acquire(ctx)
	require.NoError(t, err)
	defer conn.Release()
	var got string
	require.NoError(t, conn.Conn().QueryRow(ctx, "select own_port()").Scan(&got))
	require.Equal(t, port(want), got)
	drivertest.RequireState(t, pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		runs++
		_, err := tx.Exec(ctx, "insert into ledger values (1)")
		return err
	}), "25006")
	require.Equal(t, 1, runs)
	_, err = pool.CopyFrom(ctx, pgx.Identifier{"ledger"}, []string{"id"}, pgx.CopyFromRows([][]any{{1}}))
	drivertest.RequireState(t, err, "25006")
	require.Zero(t, time.Since(began))
}

func TestStandbys(t *testing.T) {
	primary, first := pair(t, ownFunction)
	second := primary.Standby(t)
	for name, c := range map[string]struct {
		dsn, environment, ownKeys string
		want                      *pgtest.Server
	}{
		"standby":           {dsn: listOf(onlyStandbys, first, second), want: first},
		"read-only":         {dsn: listOf("target_session_attrs=read-only", primary, second, first), want: second},
		"environment":       {dsn: listOf("", primary, second, first), environment: "standby", want: second},
		"the writer's keys": {dsn: listOf(onlyStandbys, primary, first, second), ownKeys: "&commit_fence=table&read_from=any&max_lag=1h&hedge=p95", want: first},
		"read-only primary": {dsn: listOf("target_session_attrs=read-only&default_transaction_read_only=on", primary, first), want: primary},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("PGTARGETSESSIONATTRS", c.environment)
			runReplicaProgram(t, openPlain(t, "pgx", c.dsn), c.want)
			synctest.Test(t, func(t *testing.T) {
				db := openPlain(t, "anywriter", c.dsn+c.ownKeys)
				runReplicaProgram(t, db, c.want)
				runReplicaPool(t, drivertest.ClusterOf(t, db), c.want)
			})
		})
	}
	runWithoutStalls(t, "no standby", func(t *testing.T) {
		db := openPlain(t, "anywriter", listOf(onlyStandbys, primary))
		_, err := db.Exec("insert into ledger values (1)")
		for _, err := range []error{err, db.Ping()} {
			assert.ErrorContains(t, err, "no node available")
			assert.ErrorContains(t, err, "left out by "+onlyStandbys)
		}
	})
	runWithoutStalls(t, "refused login", func(t *testing.T) {
		err := openPlain(t, "anywriter", listOf(onlyStandbys+"&user=absent", primary, first)).Ping()
		drivertest.RequireState(t, err, "28000")
		require.NotErrorIs(t, err, driver.ErrNoNode)
	})
	runWithoutStalls(t, "without the key", func(t *testing.T) {
		for _, params := range []string{"", "read_from=any"} {
			db, log := openPlain(t, "anywriter", listOf(params, first, second)), make(chan string, 10)
			drivertest.ClusterOf(t, db).Listen(cluster.EventListener{Warned: func(message string) { log <- message }})
			assert.ErrorContains(t, db.Ping(), onlyStandbys)
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			assert.ErrorContains(t, err, onlyStandbys)
			require.NoError(t, tx.Rollback())
			require.Len(t, log, 1)
			assert.Contains(t, <-log, onlyStandbys)
		}
	})
	runWithoutStalls(t, "spreading", func(t *testing.T) {
		for _, params := range []string{
			preferStandby + "&balancer=round_robin", preferStandby + "&read_from=prefer_replicas", "read_from=prefer_replicas",
			onlyStandbys + "&balancer=round_robin",
		} {
			db := openPlain(t, "anywriter", listOf(params, primary, first, second))
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly, cluster.RoleReadOnly)
			assert.Equal(t, map[string]bool{port(first): true, port(second): true}, portsOfOpenTxs(t, db), params)
		}
	})
	runWithoutStalls(t, "spreading by the Config", func(t *testing.T) {
		for name, change := range map[string]func(*driver.Config){
			"Balancer": func(c *driver.Config) { c.Settings.Balancer = "round_robin" },
			"Picker":   func(c *driver.Config) { c.Picker = new(balancer.RoundRobin) },
			"ReadFrom": func(c *driver.Config) { c.Settings.ReadFrom = "prefer_replicas" },
		} {
			db := drivertest.OpenWith(t, listOf(preferStandby, primary, first, second), change)
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly, cluster.RoleReadOnly)
			assert.Equal(t, map[string]bool{port(first): true, port(second): true}, portsOfOpenTxs(t, db), name)
		}
	})
	t.Run("prefer-standby keeps to the first", func(t *testing.T) {
		dsn := listOf(preferStandby, primary, second, first)
		requireReadsOn(t, openPlain(t, "pgx", dsn), second)
		synctest.Test(t, func(t *testing.T) {
			db := openPlain(t, "anywriter", dsn)
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly, cluster.RoleReadOnly)
			requireReadsOn(t, db, second)
		})
	})
	runWithoutStalls(t, "random", func(t *testing.T) {
		for _, params := range []string{preferStandby, onlyStandbys} {
			chosen := map[string]bool{}
			for tries := 0; len(chosen) < 2; tries++ {
				require.Less(t, tries, 40)
				db := openPlain(t, "anywriter", listOf(params+"&load_balance_hosts=random", primary, first, second))
				chosen[portOf(t, db)] = true
				require.Len(t, portsOfOpenTxs(t, db), 1)
				require.NoError(t, db.Close())
			}
			require.NotContains(t, chosen, port(primary))
		}
	})
	runWithoutStalls(t, "prefer the first", func(t *testing.T) {
		db := openPlain(t, "anywriter", listOf(preferStandby+"&load_balance_hosts=disable&max_conns_per_node=6", primary, second, first))
		requireReadsOn(t, db, second)

		drivertest.Control(t, second, "select pg_wal_replay_pause()")
		defer drivertest.Control(t, second, "select pg_wal_replay_resume()")
		ctx := driver.WithCausality(t.Context(), new(driver.Token))
		_, err := db.ExecContext(ctx, "insert into ledger values (7)")
		require.NoError(t, err)
		require.NoError(t, db.QueryRowContext(ctx, "select id from ledger").Scan(new(int)), "a token leads past the standby")
	})
	runWithoutStalls(t, "a token whose position only the writer knows", func(t *testing.T) {
		db := openPlain(t, "anywriter", listOf(onlyStandbys, first))
		var token driver.Token
		require.NoError(t, token.UnmarshalText([]byte("v1.0.0.0.u")))
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(t.Context(), "select pg_advisory_lock(1)")
		require.NoError(t, err)
		err = conn.QueryRowContext(driver.WithCausality(t.Context(), &token), "select count(*) from ledger").Scan(new(int))
		require.ErrorContains(t, err, "only a writer knows the position")
		require.Equal(t, 1, drivertest.ClusterOf(t, db).Stats().Nodes[0].Conns, "a second session can't tell it either")
	})
	runWithoutStalls(t, "listener", func(t *testing.T) {
		db := openPlain(t, "anywriter", listOf(onlyStandbys, primary, first))
		require.ErrorIs(t, drivertest.StartListener(t.Context(), t, db).Err(t), cluster.ErrCannotListen)
	})
}

func TestWorkStaysOnItsStandby(t *testing.T) {
	primary, first := pair(t)
	second := primary.Standby(t)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		const idle = "&pool_max_conn_idle_time=5s"
		only := openPlain(t, "anywriter", listOf(onlyStandbys+idle, primary, first, second))
		preferring := openPlain(t, "anywriter", listOf(preferStandby+idle+"&load_balance_hosts=disable", primary, first, second))
		bothReadOn := func(want *pgtest.Server) {
			t.Helper()
			requireReadsOn(t, only, want)
			requireReadsOn(t, preferring, want)
		}
		bothReadOn(first)
		outside(first.Kill)
		bothReadOn(second)
		outside(first.Restart)
		drivertest.WaitState(t, only, 1, health.Up)
		bothReadOn(second)
		virtualtime.Sleep(30 * time.Second) // the pools close their connections
		bothReadOn(second)

		outside(second.Promote)
		virtualtime.Sleep(time.Second)
		bothReadOn(first)
		outside(first.Kill)
		requireReadsOn(t, preferring, second)
		require.ErrorIs(t, only.Ping(), driver.ErrNoNode)
	})
}

// A reader endpoint leads to another standby after a promotion, and may lead to the primary for a time.
func TestEndpointOfStandbys(t *testing.T) {
	primary, first := pair(t)
	second := primary.Standby(t)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		var e endpoints
		e.lead("reader", first)
		db := e.open(t, "reader:1", onlyStandbys)
		require.Equal(t, port(first), portOf(t, db))
		virtualtime.Sleep(time.Minute)
		require.EqualValues(t, 1, e.dials.Load(), "nothing looks for a primary")

		tx, err := db.Begin()
		require.NoError(t, err)
		portOf(t, tx)
		e.lead("reader", primary)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err = db.ExecContext(ctx, "insert into ledger values (1)")
		require.ErrorIs(t, err, driver.ErrNoNode)
		require.NoError(t, tx.Commit())
		require.Equal(t, port(first), portOf(t, db), "the open connection stays in use")

		outside(first.Promote)
		e.lead("reader", second)
		virtualtime.Sleep(time.Second)
		requireReadsOn(t, db, second)
	})
}

const onlyReadOnly = "target_session_attrs=read-only"

// libpq and pgx judge a server at the login, before any hook.
func TestReadOnlyTargetIgnoresHooks(t *testing.T) {
	primary, standby := pair(t, "create role reader login", "alter role reader set default_transaction_read_only = on")
	hooks := map[string]func(c *driver.Config, statement string){
		"AfterConnect": func(c *driver.Config, statement string) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error { return conn.PgConn().Exec(ctx, statement).Close() }
		},
		"pgconn's AfterConnect": func(c *driver.Config, statement string) {
			for _, n := range c.Nodes {
				n.Conn.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error { return conn.Exec(ctx, statement).Close() }
			}
		},
	}
	for name, install := range hooks {
		open := func(t *testing.T, params, value string, servers ...*pgtest.Server) *sql.DB {
			return drivertest.OpenWith(t, listOf(onlyReadOnly+params, servers...), func(c *driver.Config) {
				install(c, "set default_transaction_read_only = "+value)
			})
		}
		t.Run(name+" sets it, and the standby restarts", func(t *testing.T) {
			drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
				db := open(t, "", "on", primary, standby)
				assert.Equal(t, port(standby), portOf(t, db))
				outside(standby.Stop)
				_, err := db.ExecContext(within(t, 20*time.Second), "select 1")
				assert.ErrorContains(t, err, "left out by "+onlyReadOnly)
				outside(standby.Restart)
				drivertest.WaitState(t, db, 1, health.Up)
				requireReadsOn(t, db, standby)
			})
		})
		t.Run(name+" sets it, and the primary becomes read-only", func(t *testing.T) {
			drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
				db := open(t, "", "on", primary)
				for _, value := range []string{"on", "off"} {
					outside(func() error { return primary.Set("default_transaction_read_only", value) })
					drivertest.Replicated(t, primary, "show default_transaction_read_only", value)
					pass(10 * time.Second)
					_, err := db.ExecContext(within(t, 20*time.Second), "select 1")
					assert.Equal(t, value == "on", err == nil, "%s: %v", value, err)
				}
			})
		})
		for _, params := range []string{"&user=reader", "&default_transaction_read_only=on"} {
			for _, value := range []string{"on", "off"} {
				runWithoutStalls(t, name+" turns it "+value+" after "+params, func(t *testing.T) {
					db := open(t, params, value, primary, standby)
					db.SetMaxOpenConns(1)
					for range 3 {
						require.Equal(t, port(primary), portOf(t, db))
						pass(6 * time.Second)
					}
				})
			}
		}
	}
}

// PgBouncer's connect_query is a part of the login, although the server takes it for a SET like a hook's.
func TestReadOnlyTargetBehindAPooler(t *testing.T) {
	t.Parallel()
	server := startPostgres(t)
	const setDefault = "set default_transaction_read_only = "
	start := func(t *testing.T, mode, connectQuery string) string {
		settings := map[string]string{"pool_mode": mode, "server_reset_query": ""} // DISCARD ALL would undo connect_query
		return drivertest.WithParams(server.Bouncer(t, pgtest.BouncerOptions{Settings: settings, ConnectQuery: connectQuery}).DSN(), onlyReadOnly)
	}
	requireMatches := func(t *testing.T, db *sql.DB, want bool) {
		db.SetMaxOpenConns(1)
		for range 2 {
			if _, err := db.ExecContext(within(t, 2*time.Second), "select 1"); want {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, "left out by "+onlyReadOnly)
			}
			pass(time.Second)
		}
	}
	for _, mode := range []string{"session", "transaction"} {
		for name, c := range map[string]struct {
			connectQuery, hook string
			matches            bool
		}{
			"connect_query":       {setDefault + "on", "select 1", true},
			"a hook turns it off": {setDefault + "on", setDefault + "off", true},
			"only a hook sets it": {"", setDefault + "on", false},
		} {
			for kind, install := range loginHooks {
				t.Run(mode+"/"+name+"/"+kind, func(t *testing.T) {
					dsn := start(t, mode, c.connectQuery)
					synctest.Test(t, func(t *testing.T) {
						requireMatches(t, drivertest.OpenWith(t, dsn, func(config *driver.Config) {
							install(config, func(ctx context.Context, conn *pgconn.PgConn) error { return conn.Exec(ctx, c.hook).Close() })
						}), c.matches)
					})
				})
			}
		}
		t.Run(mode+"/session_reset=off", func(t *testing.T) {
			dsn := start(t, mode, setDefault+"on") + "&session_reset=off"
			synctest.Test(t, func(t *testing.T) { requireMatches(t, drivertest.OpenDSN(t, dsn), true) })
		})
	}
	t.Run("the pooler reports what the server once was", func(t *testing.T) {
		dsn := start(t, "transaction", "")
		for _, value := range []string{"on", "off"} {
			require.NoError(t, server.Set("default_transaction_read_only", value))
			drivertest.Replicated(t, server, "show default_transaction_read_only", value)
			synctest.Test(t, func(t *testing.T) { requireMatches(t, openWithHook(t, dsn, "select 1"), value == "on") })
		}
	})
}

// YugabyteDB has no standbys, and its profile asks for no role. Older versions don't report the setting.
func TestReadOnlyTargetOnAnEngineWithoutRoles(t *testing.T) {
	server, _ := pair(t, "create role reader login", "alter role reader set default_transaction_read_only = on")
	for params, matches := range map[string]bool{
		"":                                   false,
		"&default_transaction_read_only=off": false,
		"&default_transaction_read_only=on":  true,
		"&options=-c%20default_transaction_read_only%3Dtrue": true,
		"&user=reader": true,
	} {
		runWithoutStalls(t, params, func(t *testing.T) {
			_, err := openPlain(t, "anywriter", listOf(onlyReadOnly+"&engine=yugabyte"+params, server)).Exec("select 1")
			require.Equal(t, matches, err == nil, err)
		})
	}
}

// A former primary that was made read-only lacks the writes of its successor.
func TestReadWriteTargetGivesAReadOnlyPrimaryNoWork(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	former := pgtest.Start(t, pgtest.Options{})
	require.NoError(t, former.Set("default_transaction_read_only", "on"))
	drivertest.Replicated(t, former, "show default_transaction_read_only", "on")
	for target, serves := range map[string]bool{"read-write": false, "primary": true, "any": true} {
		check := func(t *testing.T, driverName string) {
			db := openPlain(t, driverName, listOf("target_session_attrs="+target, former))
			inTx := func() error {
				tx, err := db.Begin()
				if err != nil {
					return err
				}
				defer tx.Rollback()
				return tx.QueryRow("select 1").Scan(new(int))
			}
			for _, err := range []error{db.QueryRow("select 1").Scan(new(int)), inTx(), db.Ping()} {
				if serves {
					assert.NoError(t, err, driverName)
				} else {
					assert.Regexp(t, "read.only", err, driverName)
				}
			}
		}
		t.Run(target, func(t *testing.T) {
			check(t, "pgx")
			synctest.Test(t, func(t *testing.T) { check(t, "anywriter") })
		})
	}
}
