package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
)

// leftState is one kind of state that a checkout can leave in a server session.
type leftState struct {
	do    string // statements of one sql.Conn, each sent by itself; separated by ;;
	check string // shows the state to whoever comes next
	clean string // what a fresh session shows; an SQLSTATE if it fails
	stays string // the modes of session_reset in which the next one sees the state
	anew  bool   // the session is replaced, since its state can't be undone
}

const always = "auto strict off"

// leftStates are all kinds of session state that PostgreSQL's documentation of
// DISCARD lists, by the ways that lead there.
var leftStates = map[string]leftState{
	"SET":                         {do: "set statement_timeout = '77s'", check: timeout, clean: "0", stays: "off"},
	"SET among several":           {do: "select 1; set statement_timeout = '33s'", check: timeout, clean: "0", stays: "off"},
	"SET before a failure":        {do: "begin;; set statement_timeout = '7s';; commit;; select 1/0", check: timeout, clean: "0", stays: "off"},
	"SET LOCAL":                   {do: "begin;; set local statement_timeout = '7s';; commit", check: timeout, clean: "0", stays: ""},
	"SET in a rolled back tx":     {do: "begin;; set statement_timeout = '7s';; rollback", check: timeout, clean: "0", stays: ""},
	"set_config":                  {do: "select set_config('statement_timeout', '55s', false)", check: timeout, clean: "0", stays: "off"},
	"set_config in a function":    {do: "select state_setting()", check: timeout, clean: "0", stays: "auto off"},
	"set_config in DO":            {do: "do $$ begin perform set_config('statement_timeout', '55s', false); end $$", check: timeout, clean: "0", stays: "auto off"},
	"SET ROLE":                    {do: "set role state_role", check: "select current_user::text", clean: "postgres", stays: "off"},
	"SET SESSION AUTHORIZATION":   {do: "set session authorization state_role", check: "select session_user::text", clean: "postgres", stays: "off"},
	"temporary table":             {do: "create temp table left_over (a int)", check: exists("left_over"), clean: "none", stays: "off"},
	"SELECT INTO TEMP":            {do: "select 1 as a into temp left_over", check: exists("left_over"), clean: "none", stays: "off"},
	"temporary view":              {do: "create temporary view left_over as select 1", check: exists("left_over"), clean: "none", stays: "off"},
	"temporary sequence":          {do: "create temp sequence left_over", check: exists("left_over"), clean: "none", stays: "off"},
	"temporary table by a schema": {do: "create table pg_temp.left_over (a int)", check: exists("left_over"), clean: "none", stays: "off"},
	"LISTEN":                      {do: "listen somewhere", check: "select count(*)::text from pg_listening_channels()", clean: "0", stays: "off"},
	"PREPARE":                     {do: "prepare left_stmt as select 1", check: "select count(*)::text from pg_prepared_statements where name = 'left_stmt'", clean: "0", stays: "off"},
	"DECLARE WITH HOLD":           {do: "declare left_cur cursor with hold for select 1", check: cursors, clean: "0", stays: "off"},
	"DECLARE in a transaction":    {do: "begin;; declare left_cur cursor for select 1;; commit", check: cursors, clean: "0", stays: ""},
	"advisory lock":               {do: "select pg_advisory_lock(4711)", check: locks, clean: "0", stays: "off"},
	"advisory lock, shared, try":  {do: "select pg_try_advisory_lock_shared(4711)", check: locks, clean: "0", stays: "off"},
	"advisory lock in a function": {do: "select state_lock()", check: locks, clean: "0", stays: "auto off"},
	"advisory lock of a tx":       {do: "begin;; select pg_advisory_xact_lock(4711);; commit", check: locks, clean: "0", stays: ""},
	"LOAD":                        {do: "load 'auto_explain'", check: "select coalesce(current_setting('auto_explain.log_analyze', true), 'none')", clean: "none", stays: "off", anew: true},
	"nextval":                     {do: "select nextval('state_seq')", check: "select currval('state_seq')::text", clean: "55000", stays: "auto off"},
	"nextval of a default":        {do: "insert into state_serial default values", check: "select lastval()::text", clean: "55000", stays: always},
	"open transaction":            {do: "begin;; insert into state_rows values (1)", check: "select count(*)::text from state_rows", clean: "0", stays: "", anew: true},
	"failed transaction":          {do: "begin;; select 1/0", check: "select 1::text", clean: "1", stays: "", anew: true},
}

const (
	timeout = "select current_setting('statement_timeout')"
	cursors = "select count(*)::text from pg_cursors where name = 'left_cur'"
	locks   = "select count(*)::text from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()"
)

func exists(name string) string {
	return "select coalesce(to_regclass('pg_temp." + name + "')::text, 'none')"
}

func prepareStates(t *testing.T) {
	t.Helper()
	_, err := drivertest.OpenPgx(t).Exec(`
		do $$ begin create role state_role; exception when duplicate_object then null; end $$;
		create or replace function state_setting() returns text language sql as $$ select set_config('statement_timeout', '66s', false) $$;
		create or replace function state_lock() returns void language sql as $$ select pg_advisory_lock(4711) $$;
		drop sequence if exists state_seq; create sequence state_seq;
		drop table if exists state_serial, state_rows; create table state_serial (id serial); create table state_rows (id int)`)
	require.NoError(t, err)
}

// show returns what a checkout of its own sees: the value, or the SQLSTATE.
func show(t *testing.T, db *sql.DB, query string) string {
	t.Helper()
	var got string
	err := db.QueryRow(query).Scan(&got)
	var pgErr *pgconn.PgError
	if errors.As(err, &pgErr) {
		return pgErr.Code
	}
	require.NoError(t, err)
	return got
}

// TestSessionState leaves each kind of state behind, by statements and through
// Raw, in each mode of session_reset, and looks what the next user of the server
// session sees.
func TestSessionState(t *testing.T) {
	t.Parallel()
	prepareStates(t)
	modes := strings.Fields(always)
	if !longtest.AtLeast(t, longtest.Long) {
		modes = modes[:1]
	}
	for _, mode := range modes {
		for name, s := range leftStates {
			t.Run(mode+"/"+name, func(t *testing.T) {
				drivertest.WithShared(t, func(t *testing.T) {
					db := drivertest.OpenShared(t, "session_reset="+mode, "max_conns_per_node=1", "min_idle=1", "acquire_timeout=10s")
					require.Equal(t, s.clean, show(t, db, s.check), "before")
					before := drivertest.BackendPID(t, db)
					leaveState(t, db, s.do)
					got := show(t, db, s.check)
					if slices.Contains(strings.Fields(s.stays), mode) {
						require.NotEqual(t, s.clean, got)
						require.Equal(t, before, drivertest.BackendPID(t, db))
						return
					}
					require.Equal(t, s.clean, got)
					require.Equal(t, s.anew, before != drivertest.BackendPID(t, db), "whether the connection was replaced")
				})
			})
		}
	}
	for name, s := range leftStates {
		t.Run("Raw/"+name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1", "acquire_timeout=10s")
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				require.NoError(t, drivertest.WithPgx(t, conn, func(pc *pgx.Conn) error {
					for _, text := range strings.Split(s.do, ";;") {
						_, _ = pc.Exec(t.Context(), text) // some are meant to fail
					}
					return nil
				}))
				require.NoError(t, conn.Close())
				if name != "LOAD" { // nothing sees what Raw has loaded
					require.Equal(t, s.clean, show(t, db, s.check))
				}
			})
		})
	}
}

func leaveState(t *testing.T, db *sql.DB, do string) {
	t.Helper()
	conn, err := db.Conn(context.Background())
	require.NoError(t, err)
	for _, text := range strings.Split(do, ";;") {
		if _, err := conn.ExecContext(t.Context(), text); !strings.Contains(text, "1/0") {
			require.NoError(t, err, text)
		}
	}
	require.NoError(t, conn.Close())
}

// TestNoNeedlessReset counts round trips: a checkout that changed nothing causes
// none of the driver's own.
func TestNoNeedlessReset(t *testing.T) {
	prepareStates(t)
	unchanged := map[string]int64{ // text, round trips
		"select 1": 1,
		"select now(), current_setting('statement_timeout')":  1,
		"insert into state_rows values (2)":                   1,
		"select 1; select 2":                                  1,
		"begin;; set local statement_timeout = '7s';; commit": 3,
		"begin;; select pg_advisory_xact_lock(4711);; commit": 3,
		"select 1/0":             1,
		"show statement_timeout": 1,
		"create table if not exists state_more (id int)":                  1,
		"with x as (delete from state_rows returning id) select * from x": 1,
	}
	for _, mode := range []string{"auto", "strict"} {
		dsn, proxy := proxyTo(t, drivertest.SharedDSN(t), drivertest.Shared(t).Addr())
		drivertest.WithShared(t, func(t *testing.T) { // an idle second would add a ping
			db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, "session_reset="+mode,
				"max_conns_per_node=1", "min_idle=1", "probe_interval=1m", "default_query_exec_mode=exec"))
			// With one connection to the node, whoever comes next waits for the reset.
			trips := func(do string) int64 {
				return syncs(t, proxy, func() {
					leaveState(t, db, do)
					drivertest.BackendPID(t, db)
				}) - 1
			}
			drivertest.BackendPID(t, db)
			for do, want := range unchanged {
				require.Equal(t, want, trips(do), "%s, %s", mode, do)
			}
			require.EqualValues(t, 2, trips("set statement_timeout = '7s'"), "%s: the count is able to find a reset", mode)
			want := int64(1)
			if mode == "strict" {
				want = 2
			}
			require.Equal(t, want, trips("select state_setting()"), mode)
		})
	}
}

// What AfterConnect has set outlives the reset of the session.
func TestAfterConnectSettingsStay(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.WithParams(drivertest.SharedDSN(t), "max_conns_per_node=1", "min_idle=1")
		var calls atomic.Int64
		db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				calls.Add(1)
				_, err := conn.Exec(ctx, "set search_path = pg_temp, public")
				return err
			}
		})
		before := drivertest.BackendPID(t, db)
		for range 2 {
			var path string
			require.NoError(t, db.QueryRow("show search_path").Scan(&path))
			require.Equal(t, "pg_temp, public", path)
			_, err := db.Exec("set search_path = nowhere")
			require.NoError(t, err)
		}
		require.Equal(t, before, drivertest.BackendPID(t, db))
		require.EqualValues(t, 3, calls.Load(), "once for the connection, and after each reset")
	})
}

// What pgx itself has prepared on a connection given to Raw doesn't outlive the
// reset, and pgx knows that; nor do notifications that nobody has read.
func TestRawTwice(t *testing.T) {
	longtest.NeedsRealTime(t) // a deadline ends a read
	db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
	other := drivertest.OpenPgx(t)
	ctx := context.Background()
	raw := func(f func(*pgx.Conn) error) {
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(ctx)
			if err != nil {
				return err
			}
			return f(pc)
		}))
		require.NoError(t, conn.Close())
	}
	for range 3 {
		raw(func(pc *pgx.Conn) error {
			var n pgtype.Int4
			if err := pc.QueryRow(ctx, "select $1::int + 1", 1).Scan(&n); err != nil {
				return err
			}
			if _, err := pc.Exec(ctx, "listen raw_twice"); err != nil {
				return err
			}
			if _, err := other.Exec("notify raw_twice, 'old'"); err != nil {
				return err
			}
			return pc.Ping(ctx) // reads the notification, which pgx keeps
		})
	}
	raw(func(pc *pgx.Conn) error {
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		n, err := pc.WaitForNotification(short)
		require.ErrorIs(t, err, context.DeadlineExceeded, "%+v", n)
		return nil
	})
}

// A function of the application's own may change the session without the text
// showing it: only session_reset=strict undoes that.
func TestStrictResetSeesUnknownFunctions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for mode, want := range map[string]string{"auto": "66s", "strict": "0", "off": "66s"} {
			db := drivertest.OpenShared(t, "session_reset="+mode, "max_conns_per_node=1", "min_idle=1")
			_, err := db.Exec(`create or replace function leave_setting() returns text language sql as
			$$ select set_config('statement_timeout', '66s', false) $$`)
			require.NoError(t, err)
			_, err = db.Exec("select leave_setting()")
			require.NoError(t, err)
			var got string
			require.NoError(t, db.QueryRow("select current_setting('statement_timeout')").Scan(&got))
			if got == "66000ms" || got == "66s" || got == "1min 6s" {
				got = "66s"
			}
			require.Equal(t, want, got, mode)
		}
	})
}

// With session_reset=off statements in a row meet the same server session, as
// with plain pgx, also when there are others in the pool.
func TestOffMeetsTheSameSession(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "session_reset=off", "min_idle=4")
		require.Eventually(t, func() bool { return drivertest.ClusterOf(t, db).Stats().Nodes[0].Idle >= 4 }, 20*time.Second, time.Millisecond)
		_, err := db.Exec("set statement_timeout = '70s'")
		require.NoError(t, err)
		first := drivertest.BackendPID(t, db)
		for range 20 {
			require.Equal(t, first, drivertest.BackendPID(t, db))
		}
	})
}

func TestRawIsReset(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		ctx := context.Background()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(ctx)
			if err == nil {
				_, err = pc.Exec(ctx, "set statement_timeout = '44s'")
			}
			return err
		}))
		require.NoError(t, conn.Close())
		var got string
		require.NoError(t, db.QueryRow("select current_setting('statement_timeout')").Scan(&got))
		require.Equal(t, "0", got)
	})
}
