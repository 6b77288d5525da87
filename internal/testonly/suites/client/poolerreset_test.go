//go:build unix

package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// poolModes are the modes of PgBouncer that allow transactions.
var poolModes = []string{"session", "transaction"}

// onConn runs statements in one checkout, and waits for the session's reset.
func onConn(t *testing.T, db *sql.DB, texts ...string) {
	t.Helper()
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer synctest.Wait()
	defer conn.Close()
	for _, text := range texts {
		require.NoError(t, errorOnly(conn.ExecContext(t.Context(), text)), text)
	}
}

// resetCauses returns uses of a DB after which the session is reset.
func resetCauses() map[string]func(*testing.T, *sql.DB) {
	causes := map[string]func(*testing.T, *sql.DB){}
	for _, text := range []string{
		"set work_mem = '1MB'", "set time zone 'America/Lima'", "select pg_advisory_lock_shared(89)", "create temp table passing (n int)", "discard all",
	} {
		causes[text] = func(t *testing.T, db *sql.DB) { onConn(t, db, text) }
	}
	for name, use := range rawUses {
		causes[name] = func(t *testing.T, db *sql.DB) { use(t, db, func(pc *pgx.Conn) { mustExec(t, pc, "select 1") }) }
		causes[name+" with SET"] = func(t *testing.T, db *sql.DB) {
			use(t, db, func(pc *pgx.Conn) { mustExec(t, pc, "set work_mem = '1MB'") })
		}
	}
	return causes
}

// PgBouncer applies a login's parameters by SET, so RESET ALL undoes them.
func TestResetKeepsTheLoginsSettingsBehindBouncer(t *testing.T) {
	const (
		direct   = "timezone=Asia/Tokyo&application_name=shop&client_encoding=LATIN1&datestyle=ISO,%20DMY&standard_conforming_strings=off"
		options  = "application_name=shop&options=-c%20TimeZone%3DAsia/Tokyo%20--client_encoding%3DLATIN1%20-cdatestyle%3DISO,%5C%20DMY&standard_conforming_strings=off"
		settings = `select concat_ws(' ', '2024-03-01 09:00'::timestamptz at time zone 'UTC', current_setting('application_name'),
			current_setting('client_encoding'), current_setting('DateStyle'), current_setting('standard_conforming_strings'))`
	)
	logins := []string{direct}
	if pgtest.BouncerTracksStatements(t) { // older versions refuse options
		logins = append(logins, options)
	}
	for _, mode := range poolModes {
		t.Run(mode, func(t *testing.T) {
			b := startBouncer(t, mode)
			for _, login := range logins {
				synctest.Test(t, func(t *testing.T) {
					db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, login))
					for name, cause := range resetCauses() {
						cause(t, db)
						require.Equal(t, "2024-03-01 00:00:00 shop LATIN1 ISO, DMY off", valueIn[string](t, db, settings), name)
					}
				})
			}
		})
	}
}

func TestHookFindsTheLoginsSettingsBehindBouncer(t *testing.T) {
	b := startBouncer(t, "session")
	synctest.Test(t, func(t *testing.T) {
		var zones []string
		db := drivertest.OpenWith(t, drivertest.WithParams(b.DSN(), oneQuietConn, "timezone=Asia/Tokyo"), func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				zones = append(zones, conn.PgConn().ParameterStatus("TimeZone"))
				return conn.PgConn().Exec(ctx, "set time zone 'America/Lima'").Close()
			}
		})
		onConn(t, db, "set work_mem = '1MB'")
		require.Equal(t, "America/Lima", valueIn[string](t, db, "show time zone"))
		require.Equal(t, []string{"Asia/Tokyo", "Asia/Tokyo"}, zones)
	})
}

// startSettingPooler starts a stand-in for a pooler in session mode that applies a login's parameters by SET,
// as Odyssey does. It is a PgBouncer that ignores the parameters, and whose sessions have run commands.
func startSettingPooler(t *testing.T, commands string) *pgtest.Bouncer {
	return drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{
		Settings: map[string]string{
			"pool_mode": "session", "server_reset_query": "",
			"ignore_startup_parameters": "search_path, role, statement_timeout, track_counts, app.tenant, " +
				"default_transaction_isolation, default_transaction_read_only, default_transaction_deferrable",
		},
		ConnectQuery: commands,
	})
}

const (
	// Only the login's own user may set track_counts, so the role must be restored after it.
	unreportedLogin    = "search_path=app,public&role=pg_monitor&statement_timeout=90000&track_counts=false&app.tenant=acme&default_transaction_isolation=repeatable%20read"
	unreportedCommands = `set search_path = app, public; set statement_timeout = 90000; set track_counts = false; set app.tenant = acme; ` +
		`set default_transaction_isolation = "repeatable read"; set role pg_monitor`
	unreportedSettings = `select concat_ws('|', current_setting('search_path'), current_user, current_setting('statement_timeout'),
		current_setting('track_counts'), current_setting('app.tenant'), current_setting('transaction_isolation'))`
)

// The engines' resets use different protocols. The server also refuses YugabyteDB's query for its identity, as an
// old version does. A pooler with a small process ID must be recognised without that query.
func TestResetKeepsTheLoginsUnreportedSettings(t *testing.T) {
	for _, engine := range []string{"postgres", "yugabyte"} {
		for name, dial := range map[string]cluster.DialFunc{"large process ID": dialWithLargeProcessID, "small process ID": dialWithSmallProcessID} {
			t.Run(engine+"/"+name, func(t *testing.T) {
				b := startSettingPooler(t, unreportedCommands)
				drivertest.WithShared(t, func(t *testing.T) {
					dsn := drivertest.WithParams(b.DSN(), oneQuietConn, unreportedLogin, "engine="+engine)
					db := drivertest.OpenWith(t, dsn, func(c *driver.Config) { c.DialFunc = dial })
					const want = "app, public|pg_monitor|90s|off|acme|repeatable read"
					require.Equal(t, want, valueIn[string](t, db, unreportedSettings))
					for _, text := range []string{"set work_mem = '1MB'", "set search_path = other", "reset role", "select pg_advisory_lock_shared(89)", "discard all"} {
						onConn(t, db, text)
						require.Equal(t, want, valueIn[string](t, db, unreportedSettings), text)
					}
				})
			})
		}
	}
}

// The pooler has ignored the login's parameters, and another client has left its own.
func TestResetImposesNoSettingsOfANeighbour(t *testing.T) {
	b := startSettingPooler(t, unreportedCommands)
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, "search_path=mine&role=pg_read_all_data&statement_timeout=90&app.tenant=ACME"))
		onConn(t, db, "reset all")
		require.Equal(t, `"$user", public|postgres|0|on||read committed`, valueIn[string](t, db, unreportedSettings))
	})
}

// The pooler has ignored the login's search_path, which only happened to be the database's default.
func TestResetImposesNoFormerDefault(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "alter database postgres set search_path = v1")
	b := server.Bouncer(t, pgtest.BouncerOptions{
		Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1", "ignore_startup_parameters": "search_path"},
	})
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, "search_path=v1"))
		neighbour := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn))
		require.Equal(t, "v1", valueIn[string](t, db, "show search_path"))
		drivertest.Control(t, server, "alter database postgres set search_path = v2")
		_, err := b.Command(t.Context(), "reconnect")
		require.NoError(t, err)
		require.Equal(t, "v2", valueIn[string](t, neighbour, "show search_path"))

		onConn(t, db, "set work_mem = '1MB'")
		execOK(t, db, "select 1") // waits for the reset
		require.Equal(t, "v2", valueIn[string](t, neighbour, "show search_path"))
	})
}

func TestResetKeepsTheLoginsSettingsIfTheirListIsRefused(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create role app login")
	drivertest.Control(t, server, "revoke execute on function pg_show_all_settings from public")
	b := server.Bouncer(t, pgtest.BouncerOptions{
		Settings: map[string]string{"ignore_startup_parameters": "search_path", "server_reset_query": ""},
		Users:    []string{"app"}, ConnectQuery: "set search_path = mine",
	})
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, "user=app", "search_path=mine"))
		onConn(t, db, "set search_path = other")
		require.Equal(t, "app mine", valueIn[string](t, db, "select current_user || ' ' || current_setting('search_path')"))
	})
}

func TestUnreportedSettingsCostNoRoundTrip(t *testing.T) {
	b := startSettingPooler(t, unreportedCommands)
	dsn, proxy := proxyTo(t, b.DSN(), b.Addr())
	roundTrips := func(login string) (n int64) {
		drivertest.WithShared(t, func(t *testing.T) {
			counts := sentBy(proxy, func() {
				db := drivertest.OpenWith(t, drivertest.WithParams(dsn, oneQuietConn, login), func(c *driver.Config) { c.DialFunc = dialWithLargeProcessID })
				onConn(t, db, "set work_mem = '1MB'")
			})
			n = counts.queries + counts.syncs
		})
		return n
	}
	require.Equal(t, roundTrips(""), roundTrips(unreportedLogin))
}

// A query that waited for the writer would run into the hook's timeout, and the reset would lose search_path.
func TestQueryForTheLoginsSettingsIsNotDeferred(t *testing.T) {
	b := startSettingPooler(t, "set search_path = app")
	drivertest.WithShared(t, func(t *testing.T) {
		writer, err := drivertest.OpenPgx(t).BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
		require.NoError(t, err)
		defer writer.Rollback()
		execOK(t, writer, "select 1")
		db := drivertest.OpenWith(t, drivertest.WithParams(b.DSN(), oneQuietConn, "search_path=app"), func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				return conn.PgConn().Exec(ctx, `set statement_timeout = '20s';
					set session characteristics as transaction isolation level serializable, read only, deferrable`).Close()
			}
		})
		execOK(t, db, "show work_mem")
		require.NoError(t, writer.Rollback())
		onConn(t, db, "set work_mem = '1MB'")
		require.Equal(t, "app", valueIn[string](t, db, "show search_path"))
	})
}

// The role may not read this parameter.
func TestRefusedQueryForTheLoginsSettingsIsIgnored(t *testing.T) {
	b := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{
		Settings:     map[string]string{"ignore_startup_parameters": "dynamic_library_path", "server_reset_query": ""},
		ConnectQuery: "set role pg_read_all_data",
	})
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, "dynamic_library_path=x", "retry_max_attempts=1"))
		require.Equal(t, "pg_read_all_data", valueIn[string](t, db, "select current_user::text"))
	})
}

// startConnectQueryBouncer starts a PgBouncer whose only session has the settings of connectQueryState.
func startConnectQueryBouncer(t *testing.T) *pgtest.Bouncer {
	return drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{
		Settings:     map[string]string{"pool_mode": "transaction", "default_pool_size": "1"},
		ConnectQuery: "set search_path = tenant, public; set role pg_monitor",
	})
}

const (
	pathAndRole       = "select current_setting('search_path') || ' ' || current_user"
	connectQueryState = "tenant, public pg_monitor"
	defaultState      = `"$user", public postgres`
)

func TestRawUseKeepsTheConnectQuery(t *testing.T) {
	b := startConnectQueryBouncer(t)
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.WithParams(b.DSN(), oneQuietConn)
		db, neighbour := drivertest.OpenDSN(t, dsn), drivertest.OpenDSN(t, dsn)
		// One in a thousand of PgBouncer's logins names a process ID that could be Pgpool-II's.
		withSmallPID := drivertest.OpenWith(t, dsn, func(c *driver.Config) { c.DialFunc = dialWithSmallProcessID })
		const leftovers = `select (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()) +
			(select count(*) from pg_class where relnamespace = pg_my_temp_schema()) +
			(select count(*) from pg_cursors where is_holdable) + (select count(*) from pg_listening_channels())`
		for _, db := range []*sql.DB{db, withSmallPID} {
			for name, use := range rawUses {
				use(t, db, func(pc *pgx.Conn) {
					mustExec(t, pc, "select pg_advisory_lock(89); create temp table passing (n int); listen news; declare held cursor with hold for select 1")
				})
				for _, client := range []*sql.DB{db, neighbour} {
					require.Equal(t, connectQueryState, valueIn[string](t, client, pathAndRole), name)
					require.Zero(t, valueIn[int](t, client, leftovers), name)
				}
			}
		}
	})
}

func TestNamedSettingsAndLocksKeepTheConnectQuery(t *testing.T) {
	b := startConnectQueryBouncer(t)
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.WithParams(b.DSN(), oneQuietConn)
		db, neighbour := drivertest.OpenDSN(t, dsn), drivertest.OpenDSN(t, dsn)
		const leftovers = `select current_setting('lock_timeout') || coalesce(current_setting('app.tenant', true), '') ||
			(select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid())`
		for _, text := range []string{
			"set lock_timeout = 900", "select pg_advisory_lock(89)", `set "App".tenant = 'a'; select set_config('lock_timeout', '900', false)`,
		} {
			onConn(t, db, text)
			require.Equal(t, connectQueryState, valueIn[string](t, neighbour, pathAndRole), text)
			require.Equal(t, "00", valueIn[string](t, neighbour, leftovers), text)
		}
		rawByAcquire(t, db, func(pc *pgx.Conn) { mustExec(t, pc, "set lock_timeout = 900") })
		synctest.Wait()
		require.Equal(t, connectQueryState, valueIn[string](t, neighbour, pathAndRole), "on the pgx.Conn")
		require.Equal(t, "00", valueIn[string](t, neighbour, leftovers), "on the pgx.Conn")
	})
}

func TestLockKeepsTheConnectQueryBesideAHook(t *testing.T) {
	execOK(t, drivertest.OpenPgx(t), `create or replace function public.set_tenant() returns text
		language sql as $$ select set_config('app.tenant', 'secret', false) $$`)
	b := startConnectQueryBouncer(t)
	drivertest.WithShared(t, func(t *testing.T) {
		const lock, unlock = "select pg_advisory_lock(89)", "select pg_advisory_unlock(89)"
		const leftovers = `select coalesce(current_setting('app.tenant', true), '') ||
			(select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid())`
		dsn := drivertest.WithParams(b.DSN(), oneQuietConn)
		neighbour := drivertest.OpenDSN(t, dsn)
		db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "set application_name = hooked")
				return err
			}
		})
		for _, texts := range [][]string{{lock, unlock}, {lock}} {
			onConn(t, db, texts...)
			require.Equal(t, connectQueryState, valueIn[string](t, neighbour, pathAndRole), texts)
			require.Equal(t, "0", valueIn[string](t, neighbour, leftovers), texts)
			require.Equal(t, "hooked", valueIn[string](t, db, "show application_name"), texts)
		}
		onConn(t, db, lock, "select public.set_tenant()", unlock)
		require.Equal(t, "0", valueIn[string](t, neighbour, leftovers), "after a function")
	})
}

// A reset of only the named parameters would leave these settings to the pooler's other clients.
func TestHiddenSettingGetsTheFullResetBehindBouncer(t *testing.T) {
	execOK(t, drivertest.OpenPgx(t), `create or replace function public.hide_setting() returns text
		language sql as $$ select set_config('lock_timeout', '900', false) $$`)
	hide := func(c *driver.Config) {
		done := false
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			if done {
				return nil
			}
			done = true
			return conn.PgConn().Exec(ctx, "set lock_timeout = 900").Close()
		}
	}
	const named = "set work_mem = '1MB'"
	for name, c := range map[string]struct {
		texts  []string
		change func(*driver.Config)
	}{
		"by a function":           {texts: []string{named, "select public.hide_setting()"}},
		"by a login hook":         {texts: []string{named}, change: hide},
		"beside a misspelled SET": {texts: []string{"set lock_timeout = 900", "set no_such_setting = 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := startConnectQueryBouncer(t)
			drivertest.WithShared(t, func(t *testing.T) {
				dsn := drivertest.WithParams(b.DSN(), oneQuietConn)
				db := drivertest.OpenWith(t, dsn, func(config *driver.Config) {
					if c.change != nil {
						c.change(config)
					}
				})
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				for _, text := range c.texts {
					_, err := conn.ExecContext(t.Context(), text)
					require.Equal(t, strings.Contains(text, "no_such"), err != nil, "%s: %v", text, err)
				}
				require.NoError(t, conn.Close())
				synctest.Wait()
				require.Equal(t, "0", valueIn[string](t, drivertest.OpenDSN(t, dsn), "show lock_timeout"))
			})
		})
	}
}

// A setting must not reach the pooler's other clients, even if that undoes the connect_query.
func TestVisibleSettingGetsTheFullResetBehindBouncer(t *testing.T) {
	const set = "select set_config('search' || '_path', 'other', false)" // the text doesn't show the name
	nothing := func(*pgx.Conn) {}
	for name, c := range map[string]struct {
		param string
		use   func(*testing.T, *sql.DB)
	}{
		"on the pgx.Conn": {use: func(t *testing.T, db *sql.DB) { rawByAcquire(t, db, func(pc *pgx.Conn) { mustExec(t, pc, set) }) }},
		"before the raw use": {use: func(t *testing.T, db *sql.DB) {
			tx := begin(t, drivertest.ClusterOf(t, db))
			mustExec(t, tx, set)
			nothing(tx.Conn())
			require.NoError(t, tx.Commit(t.Context()))
		}},
		"in BeginQuery": {use: func(t *testing.T, db *sql.DB) {
			tx, err := drivertest.ClusterOf(t, db).BeginTx(t.Context(), pgx.TxOptions{BeginQuery: "begin; " + set})
			require.NoError(t, err)
			nothing(tx.Conn())
			require.NoError(t, tx.Commit(t.Context()))
		}},
		"strict":          {param: "session_reset=strict", use: func(t *testing.T, db *sql.DB) { rawByAcquire(t, db, nothing) }},
		"without raw use": {use: func(t *testing.T, db *sql.DB) { onConn(t, db, set) }},
	} {
		t.Run(name, func(t *testing.T) {
			b := startConnectQueryBouncer(t)
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, c.param))
				c.use(t, db)
				synctest.Wait()
				require.Equal(t, defaultState, valueIn[string](t, db, pathAndRole))
			})
		})
	}
}

// River's InsertTx takes the *pgx.Conn only for its configuration.
func TestRawUseThatSendsNothingCostsNothingBehindAPooler(t *testing.T) {
	b := startBouncer(t, "transaction")
	dsn, proxy := proxyTo(t, b.DSN(), b.Addr())
	const insert = "insert into silent_rows values ($1)"
	for name, c := range map[string]struct {
		param, first string
		pause        time.Duration
		ctx          func(context.Context) context.Context
	}{
		"write":              {first: "select 1"},
		"SET LOCAL":          {first: "set local work_mem = '1MB'"},
		"ping before COMMIT": {first: "select 1", pause: 2 * time.Second},
		"fence":              {first: "select 1", param: "commit_fence=xid"},
		"causality":          {first: "select 1", ctx: func(ctx context.Context) context.Context { return cluster.WithCausality(ctx, new(cluster.Token)) }},
	} {
		t.Run(name, func(t *testing.T) {
			resets := proxy.MustAdd(faultproxy.Rule{
				Direction: faultproxy.ToServer, Type: faultproxy.AnyType, Action: faultproxy.Observe,
				Match: func(m faultproxy.Message) bool { return bytes.Contains(m.Bytes, []byte("unlisten")) },
			})
			drivertest.WithShared(t, func(t *testing.T) {
				execOK(t, drivertest.OpenPgx(t), "create table if not exists silent_rows (n int)")
				var hooks atomic.Int32
				pool := drivertest.ClusterOf(t, drivertest.OpenWith(t, drivertest.WithParams(dsn, oneQuietConn, c.param), func(config *driver.Config) {
					config.DialFunc = dialWithLargeProcessID
					config.AfterConnect = func(context.Context, *pgx.Conn) error {
						hooks.Add(1)
						return nil
					}
				}))
				ctx := t.Context()
				if c.ctx != nil {
					ctx = c.ctx(ctx)
				}
				conns := map[*pgx.Conn]bool{}
				for range 3 {
					require.NoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
						mustExec(t, tx, c.first)
						require.NotNil(t, tx.Conn().Config())
						conns[tx.Conn()] = true
						_, err := tx.Exec(ctx, insert, 1)
						virtualtime.Sleep(c.pause)
						return err
					}))
					synctest.Wait()
				}
				require.Len(t, conns, 1)
				require.EqualValues(t, 1, hooks.Load())
				require.Zero(t, resets.Hits())
			})
		})
	}
}

// largeProcess is the opposite of smallProcess: no login names a process ID that could be Pgpool-II's.
// A test that counts the messages to PgBouncer needs it, or it fails at one login in a thousand.
type largeProcess struct{ net.Conn }

func (l largeProcess) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	if _, key, found := bytes.Cut(b[:n], []byte{'K', 0, 0, 0, 12}); found && len(key) > 0 {
		key[0] |= 0x40
	}
	return n, err
}

func dialWithLargeProcessID(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	return largeProcess{conn}, err
}

func TestRawUseThatSendsNothingStillGetsAResetThatIsDue(t *testing.T) {
	const lock = "select pg_advisory_lock_shared(96)"
	b := startBouncer(t, "session")
	for name, c := range map[string]struct {
		dsn string
		use func(*testing.T, pgx.Tx)
	}{
		"lock before": {b.DSN(), func(t *testing.T, tx pgx.Tx) { mustExec(t, tx, lock) }},
		"lock after": {b.DSN(), func(t *testing.T, tx pgx.Tx) {
			tx.Conn()
			mustExec(t, tx, lock)
		}},
		"call on the PgConn": {b.DSN(), func(t *testing.T, tx pgx.Tx) {
			require.NoError(t, tx.Conn().PgConn().Exec(t.Context(), lock).Close())
			mustExec(t, tx, "select 1")
		}},
		"function on the pgx.Conn": {b.DSN(), func(t *testing.T, tx pgx.Tx) { mustExec(t, tx.Conn(), "select hide_lock()") }},
		"direct":                   {drivertest.SharedDSN(t), func(t *testing.T, tx pgx.Tx) { mustExec(t, tx, "select hide_lock()") }},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				control := drivertest.OpenPgx(t)
				execOK(t, control, "create or replace function hide_lock() returns void language sql as '"+lock+"'")
				pool := drivertest.ClusterOf(t, drivertest.OpenDSN(t, drivertest.WithParams(c.dsn, oneQuietConn)))
				require.NoError(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
					c.use(t, tx)
					tx.Conn()
					return nil
				}))
				synctest.Wait()
				require.Zero(t, valueIn[int](t, control, "select count(*) from pg_locks where locktype = 'advisory' and objid = 96"))
			})
		})
	}
}

// In session mode, PgBouncer removes a hidden setting when its client leaves.
func TestRawUseThatMayHideASettingEndsItsConnectionToAPooler(t *testing.T) {
	b := startBouncer(t, "session")
	drivertest.WithShared(t, func(t *testing.T) {
		execOK(t, drivertest.OpenPgx(t), `drop table if exists hiding; create table hiding (n int);
			create or replace function hide() returns text language sql as $$ select set_config('work_mem', '1MB', false) $$;
			create or replace function hide_in_trigger() returns trigger language plpgsql as 'begin perform hide(); return null; end';
			create trigger hides after insert or truncate on hiding execute function hide_in_trigger()`)
		dsn := drivertest.WithParams(b.DSN(), oneQuietConn)
		db := drivertest.OpenDSN(t, dsn)
		connOf := func(db *sql.DB, use func(*pgx.Conn)) (conn *pgx.Conn) {
			rawByAcquire(t, db, func(pc *pgx.Conn) {
				conn = pc
				use(pc)
			})
			return conn
		}
		read := func(pc *pgx.Conn) {
			require.Equal(t, "4MB", scanned[string](t, pc, "select current_setting('work_mem')"))
		}
		for name, use := range map[string]func(*pgx.Conn){
			"function": func(pc *pgx.Conn) { mustExec(t, pc, "select hide()") },
			"write":    func(pc *pgx.Conn) { mustExec(t, pc, "insert into hiding values (1)") },
			"TRUNCATE": func(pc *pgx.Conn) { mustExec(t, pc, "truncate hiding") },
			"COPY": func(pc *pgx.Conn) {
				_, err := pc.CopyFrom(t.Context(), pgx.Identifier{"hiding"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}}))
				require.NoError(t, err)
			},
		} {
			require.NotSame(t, connOf(db, use), connOf(db, read), name)
		}

		first := connOf(db, read)
		execOK(t, db, "delete from hiding")
		connOf(db, read)
		require.Same(t, first, connOf(db, read), "the write of an earlier checkout doesn't count")

		hooked := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
			c.AfterConnect = func(context.Context, *pgx.Conn) error { return nil }
		})
		require.NotSame(t, connOf(hooked, read), connOf(hooked, read), "a hook needs a session without its settings")
	})
}
