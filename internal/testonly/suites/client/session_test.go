package client_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// One handle serves statements on all nodes; a sql.Conn and what happens in it
// stays on one server session.
func TestAffinity(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	_, dsn := drivertest.Servers(t, 3)
	synctest.Test(t, func(t *testing.T) { // a late probe or a slow login would shift the shares
		db := drivertest.OpenDSN(t, dsn+"&balancer=round_robin")
		db.SetMaxOpenConns(1)
		ctx := context.Background()
		for i := range 3 {
			drivertest.WaitState(t, db, i, health.Up)
		}
		stmt, err := db.Prepare("select inet_server_port()")
		require.NoError(t, err)
		defer stmt.Close()
		ports := map[int]int{}
		for i := range 60 {
			var port int
			if i%2 == 0 {
				require.NoError(t, db.QueryRow("select inet_server_port()").Scan(&port))
			} else {
				require.NoError(t, stmt.QueryRow().Scan(&port))
			}
			ports[port]++
		}
		require.Len(t, ports, 3)
		for _, n := range ports {
			require.InDelta(t, 20, n, 4, "%v", ports)
		}
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		first := drivertest.BackendPID(t, conn)
		for range 20 {
			require.Equal(t, first, drivertest.BackendPID(t, conn))
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, first, drivertest.BackendPID(t, tx))
			require.NoError(t, tx.Rollback())
		}
		require.NoError(t, conn.Close())
		drivertest.CheckIdle(t, db)
	})
}

func TestEmptyTransactionTakesNoConnection(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		require.NoError(t, db.Ping())
		picks := drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks
		for range 5 {
			tx, err := db.BeginTx(context.Background(), &sql.TxOptions{Isolation: sql.LevelSerializable, ReadOnly: true})
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
			tx, err = db.Begin()
			require.NoError(t, err)
			require.NoError(t, tx.Rollback())
		}
		require.Equal(t, picks, drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks)
	})
}

func TestFirstStatementFails(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		for _, bad := range []string{"selec 1", "select 1/0", "select * from nothing_here"} {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec(bad)
			require.Error(t, err)
			_, err = tx.Exec("select 1")
			require.ErrorContains(t, err, "25P02", bad)
			require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted, bad)
		}
		drivertest.CheckIdle(t, db)
	})
}

// Several commands and Raw send the pending BEGIN by itself first.
func TestBeginAlone(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		_, err := db.Exec("drop table if exists alone cascade; create table alone (v int)")
		require.NoError(t, err)
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into alone values (1); insert into alone values (2)")
		require.NoError(t, err)
		require.NoError(t, tx.Rollback())

		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		tx, err = conn.BeginTx(ctx, nil)
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(ctx)
			if err != nil {
				return err
			}
			_, err = pc.CopyFrom(ctx, pgx.Identifier{"alone"}, []string{"v"}, pgx.CopyFromRows([][]any{{7}, {8}}))
			return err
		}))
		var n int
		require.NoError(t, tx.QueryRow("select count(*) from alone").Scan(&n))
		require.Equal(t, 2, n)
		require.NoError(t, tx.Rollback())
		require.NoError(t, conn.QueryRowContext(ctx, "select count(*) from alone").Scan(&n))
		require.Zero(t, n)
		require.NoError(t, conn.Close())
	})
}

// A rollback after a cancelled context keeps the server connection.
func TestRollbackKeepsConnection(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) { // a rollback has only a second
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		first := drivertest.BackendPID(t, db)
		for range 10 {
			ctx, cancel := context.WithCancel(context.Background())
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, "select 1")
			require.NoError(t, err)
			cancel()
			err = tx.Commit()
			require.Error(t, err)
			drivertest.CheckIdle(t, db)
		}
		require.Equal(t, first, drivertest.BackendPID(t, db))
	})
}

// A sql.Conn that loses its server connection after use doesn't move.
func TestLostSession(t *testing.T) {
	longtest.OverRealSockets(t, "a session that the server ends")
	db := drivertest.OpenShared(t)
	ctx := context.Background()
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "set statement_timeout = '10s'")
	require.NoError(t, err)
	_, err = drivertest.OpenPgx(t).Exec("select pg_terminate_backend($1)", drivertest.BackendPID(t, conn))
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "select 1")
	require.Error(t, err)
	require.NotErrorIs(t, err, sqldriver.ErrBadConn)
	_, err = conn.ExecContext(ctx, "select 1")
	require.ErrorIs(t, err, driver.ErrSessionLost)
	require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	_, err = conn.BeginTx(ctx, nil)
	require.ErrorIs(t, err, driver.ErrSessionLost)
	require.NoError(t, conn.Close())
	require.NoError(t, db.Ping())
	drivertest.CheckIdle(t, db)
}

// A session's lock outlasts the rollback of the attempt that has taken it.
func TestRetryLeavesNoLockOfItsFailedAttempt(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, _ *simnode.Sim, db *sql.DB) {
		_, err := db.Exec(`create sequence attempts;
			create function conflict_once() returns void language plpgsql as $$ begin
				if nextval('attempts') = 1 then raise serialization_failure; end if;
			end $$`)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()

		_, err = conn.ExecContext(ctx, "select pg_advisory_lock(1), conflict_once()")
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "select pg_advisory_unlock(1)")
		require.NoError(t, err)
		var locks int
		require.NoError(t, db.QueryRow("select count(*) from pg_locks where locktype = 'advisory'").Scan(&locks))
		require.Zero(t, locks)
	})
}

// conn.Exec("BEGIN") must not let the next write go elsewhere, nor be retried.
func TestHandMadeTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "drop table if exists hand cascade; create table hand (v int)")
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "BEGIN")
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "insert into hand values (1)")
		require.NoError(t, err)
		drivertest.Terminate(t, drivertest.OpenPgx(t), drivertest.BackendPID(t, conn))
		_, err = conn.ExecContext(ctx, "insert into hand values (2)")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
		require.NoError(t, conn.Close())
		_, err = db.Exec("begin")
		require.ErrorContains(t, err, "can't outlast a call on the DB or Pool")
		_, err = db.Exec("insert into hand values (3)")
		require.NoError(t, err)
		var n int
		require.NoError(t, db.QueryRow("select count(*) from hand").Scan(&n))
		require.Equal(t, 1, n)
		drivertest.CheckIdle(t, db)
	})
}

func TestContextErrors(t *testing.T) {
	longtest.OverRealSockets(t, "a deadline during a statement")
	db := drivertest.OpenShared(t)
	defer failOnBrokenNode(t, db)()
	require.NoError(t, db.Ping()) // so the deadline ends a statement, and not a login
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := db.ExecContext(ctx, "select 1")
	require.ErrorIs(t, err, context.Canceled)
	ctx, cancel = context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	began := time.Now()
	_, err = db.ExecContext(ctx, "select pg_sleep(60)")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Less(t, time.Since(began), 20*time.Second)
	require.NoError(t, db.Ping())
	drivertest.CheckIdle(t, db)
	drivertest.RequireNoFault(t, db)
}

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
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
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
					for text := range strings.SplitSeq(s.do, ";;") {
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
	for text := range strings.SplitSeq(do, ";;") {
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

// execOnConn runs a text on a sql.Conn, whose end resets the session.
func execOnConn(t *testing.T, db *sql.DB, text string) error {
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	return errors.Join(errorOnly(conn.ExecContext(t.Context(), text)), conn.Close())
}

// execAcquired is execOnConn for a pool.
func execAcquired(t *testing.T, p *anyPool, text string) {
	require.NoError(t, p.acquireFunc(t.Context(), func(c poolConn) error { return errorOnly(c.Exec(t.Context(), text)) }))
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
			err := execOnConn(t, db, "set search_path = nowhere")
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

// left is one thing that a session may leave behind: how, what shows it, and what a
// fresh session shows.
type left struct{ do, show, fresh string }

var (
	leftRole      = left{"set role reset_other", "select current_user::text", "reset_owner"}
	leftUser      = left{"set session authorization reset_other", "select session_user::text", "reset_app"}
	leftPath      = left{"set search_path = elsewhere", "show search_path", `"$user", public`}
	leftReadOnly  = left{"set default_transaction_read_only = on", "show transaction_read_only", "off"}
	leftIsolation = left{"set session characteristics as transaction isolation level serializable", "show transaction_isolation", "read committed"}
	leftTable     = left{"create temp table reset_left (v int)", "select (to_regclass('pg_temp.reset_left') is null)::text", "true"}
	leftCursor    = left{"declare reset_cursor cursor with hold for select 1", "select count(*)::text from pg_cursors where name = 'reset_cursor'", "0"}
	leftSequence  = left{"select nextval('reset_seq')", "select lastval()::text", "55000"}
	leftListen    = left{"listen somewhere", "select count(*)::text from pg_listening_channels()", "0"}
	leftLock      = left{"select pg_advisory_lock(4711)", "select count(*)::text from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()", "0"}
)

var allLeft = []left{leftRole, leftUser, leftPath, leftReadOnly, leftIsolation, leftTable, leftCursor, leftSequence, leftListen, leftLock}

// resets says of each profile what its engine's sessions can have.
var resets = map[string][]left{
	"":            allLeft,
	"simnode":     allLeft,
	"aurora":      allLeft,
	"postgres":    allLeft,
	"citus":       allLeft,
	"pgd":         allLeft,
	"spock":       allLeft,
	"pglogical":   allLeft,
	"pgactive":    allLeft,
	"multimaster": allLeft,
	"synchronous": allLeft,
	// SET SESSION AUTHORIZATION knows DEFAULT only.
	"cockroachdb": {leftRole, leftPath, leftReadOnly, leftIsolation, leftTable, leftCursor, leftSequence},
	"yugabyte":    {leftRole, leftUser, leftPath, leftReadOnly, leftIsolation, leftTable, leftCursor, leftSequence},
	// A role can be set only by SET LOCAL.
	"dsql": {leftPath, leftReadOnly, leftIsolation},
}

func profileOf(t *testing.T, name string) engine.Profile {
	profile, ok := engine.ByName(name)
	require.True(t, ok, name)
	return profile
}

func connectAs(t *testing.T, s *pgtest.Server, user string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=postgres", s.SocketDir(), s.Port(), user))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(t.Context()) }) // the server goes anyway
	return conn
}

// shown is what a query shows, or the code with which it fails.
func shown(t *testing.T, conn *pgx.Conn, query string) string {
	t.Helper()
	var got string
	err := conn.QueryRow(t.Context(), query).Scan(&got)
	var code interface{ SQLState() string }
	if errors.As(err, &code) {
		return code.SQLState()
	}
	require.NoError(t, err)
	return got
}

// TestReset leaves everything behind in a session of PostgreSQL, which stands in for
// the engines, and looks what each one's Reset leaves of it. The user has a role of
// its own setting, which the next checkout must have again.
func TestReset(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	checkResets(t, func(user string) *pgx.Conn { return connectAs(t, server, user) }, append(engine.All(), engine.Unknown())...)
}

func TestResetOnSimulator(t *testing.T) {
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1})
	require.NoError(t, err)
	defer func() { require.NoError(t, sim.Close()) }()
	checkResets(t, func(user string) *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), "postgres://"+user+"@"+sim.Node(1).Addr()+"/postgres?sslmode=disable")
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(t.Context()) }) // the node goes anyway
		return conn
	}, profileOf(t, "simnode"))
}

func checkResets(t *testing.T, connect func(user string) *pgx.Conn, profiles ...engine.Profile) {
	_, err := connect("postgres").Exec(t.Context(), `create role reset_app login superuser; create role reset_owner superuser;
		create role reset_other; alter role reset_app set role = 'reset_owner'; create sequence reset_seq`)
	require.NoError(t, err)
	for _, p := range profiles {
		require.Contains(t, resets, p.Name)
		for _, l := range resets[p.Name] {
			conn := connect("reset_app")
			require.Equal(t, l.fresh, shown(t, conn, l.show), "%v: %s", p, l.do)
			_, err := conn.Exec(t.Context(), l.do)
			require.NoError(t, err)
			require.NotEqual(t, l.fresh, shown(t, conn, l.show), "%v: %s leaves nothing", p, l.do)
			require.NoError(t, conn.PgConn().Exec(t.Context(), p.Reset).Close(), "%v", p)
			if p.AfterReset != "" {
				require.NoError(t, conn.PgConn().Exec(t.Context(), p.AfterReset).Close(), "%v", p)
				require.NoError(t, conn.DeallocateAll(t.Context()))
			}
			require.Equal(t, l.fresh, shown(t, conn, l.show), "%v: %s", p, l.do)
			require.Equal(t, "reset_owner", shown(t, conn, leftRole.show), "%v: %s", p, l.do)
			require.NoError(t, conn.Close(t.Context()))
		}
	}
}

// TestYugabyteReset lets PostgreSQL pass for several versions of YugabyteDB. One
// without advisory locks isn't asked to release them, which it would refuse.
func TestYugabyteReset(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	for _, c := range []struct {
		version, locks, listen string // the version, and the two settings as SQL
		unlocks, unlistens     bool
	}{
		{"11.2-YB-2.20.1.0-b97", "null", "null", false, false},
		{"11.2-YB-2024.2.3.0-b1", "null", "null", false, false},
		{"15.2-YB-2.25.1.0-b1", "'off'", "null", false, false},
		{"15.2-YB-2.25.1.0-b1", "'on'", "null", true, false},
		{"15.12-YB-2025.1.0.0-b0", "'on'", "null", true, false},
		{"15.12-YB-2025.2.3.0-b1", "null", "'off'", true, false},
		{"15.12-YB-2026.1.0.0-b1", "null", "'on'", true, true},
	} {
		reset := profileOf(t, "yugabyte").Reset
		for setting, value := range map[string]string{
			"pg_catalog.current_setting('server_version')":                 "'" + c.version + "'",
			"pg_catalog.current_setting('yb_enable_advisory_locks', true)": c.locks,
			"pg_catalog.current_setting('yb_enable_listen_notify', true)":  c.listen,
		} {
			require.Equal(t, 1, strings.Count(reset, setting))
			reset = strings.ReplaceAll(reset, setting, value)
		}
		conn := connectAs(t, server, "postgres")
		require.NoError(t, conn.PgConn().Exec(t.Context(), leftLock.do+"; "+leftListen.do).Close())
		require.NoError(t, conn.PgConn().Exec(t.Context(), reset).Close(), c.version)
		require.Equal(t, c.unlocks, shown(t, conn, leftLock.show) == "0", "%+v", c)
		require.Equal(t, c.unlistens, shown(t, conn, leftListen.show) == "0", "%+v", c)
		require.NoError(t, conn.Close(t.Context()))
	}
}

const (
	prepareTwice = `prepare "Twice" (int) as select 2 * $1`
	executeTwice = `execute "Twice"(21)`
)

// execInHook returns an AfterConnect that runs sql.
func execInHook(sql string, args ...any) func(context.Context, *pgx.Conn) error {
	return func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	}
}

// sessionSetups are login hooks, each with a query that returns 42 if the hook's work is in place.
var sessionSetups = map[string]struct {
	install func(*cluster.Config)
	check   string
}{
	"PREPARE": {func(c *cluster.Config) { c.AfterConnect = execInHook(prepareTwice) }, executeTwice},
	"PREPARE in pgconn's AfterConnect": {func(c *cluster.Config) {
		c.AfterConnect = nil
		c.Nodes[0].Conn.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error { return conn.Exec(ctx, prepareTwice).Close() }
	}, executeTwice},
	"PREPARE in a function": {func(c *cluster.Config) {
		c.AfterConnect = execInHook("do $do$ begin execute $$" + prepareTwice + "$$; end $do$")
	}, executeTwice},
	"pgconn's Prepare": {func(c *cluster.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.PgConn().Prepare(ctx, "Twice", "select 2 * $1::int", nil)
			return err
		}
	}, executeTwice},
	"pgx's Prepare, by name":    {func(*cluster.Config) {}, "answer"},
	"pgx's Prepare, by EXECUTE": {func(*cluster.Config) {}, "execute answer"},
	"pgx's statement cache": {func(c *cluster.Config) {
		c.AfterConnect = execInHook("select set_config('app.answer', $1, false)", "42")
	}, "select current_setting('app.answer')::int"},
	"pgx's Prepare without a name": {func(c *cluster.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			const sql = "select set_config('app.answer', '42', false)"
			if _, err := conn.Prepare(ctx, sql, sql); err != nil {
				return err
			}
			return execInHook(sql)(ctx, conn)
		}
	}, "select current_setting('app.answer')::int"},
	"other state": {func(c *cluster.Config) {
		c.AfterConnect = execInHook(`create temp table hooked as select 42 as n; listen hooked; select pg_advisory_lock_shared(42);
			create function pg_temp.hooked() returns int language sql as 'select n from hooked';
			declare hooked cursor with hold for select 1; prepare hooked as select pg_temp.hooked()`)
	}, "execute hooked"},
}

func prepareAnswer(c *cluster.Config) {
	c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Prepare(ctx, "answer", "select 42")
		return err
	}
}

// A reset calls the login hooks again. That costs neither the server session nor the hooks' work.
func TestResetKeepsSessionWithLoginHook(t *testing.T) {
	for name, setup := range sessionSetups {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				p := openOurPool(t, drivertest.SharedDSN(t), prepareAnswer, setup.install)
				defer p.close()
				pid := scanned[int](t, p, backendPID)
				for _, request := range []string{
					"set work_mem = '2MB'", "set work_mem = '3MB'", "deallocate all", "listen other", "discard all",
					"prepare other as select 1", "create temp table other ()", "discard plans", "reset all",
				} {
					execAcquired(t, p, request)
					require.Equal(t, 42, scanned[int](t, p, setup.check), request)
					require.Equal(t, pid, scanned[int](t, p, backendPID), request)
				}
			})
		})
	}
}

func TestResetKeepsDriverStatementsWithLoginHook(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t), sessionSetups["PREPARE"].install)
		defer p.close()
		const preparedAt = "select prepare_time::text from pg_prepared_statements where statement = current_query()"
		before := scanned[string](t, p, preparedAt)
		execAcquired(t, p, "set work_mem = '2MB'")
		require.Equal(t, before, scanned[string](t, p, preparedAt))
	})
}

func TestResetKeepsSimulatedSessionWithLoginHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		p := openOurPool(t, sim.DSN(), sessionSetups["PREPARE"].install, func(c *cluster.Config) { c.DialFunc = sim.Dial })
		defer p.close()
		for range 20 {
			execAcquired(t, p, "set application_name = 'request'")
			require.Equal(t, 42, scanned[int](t, p, executeTwice))
		}
		require.EqualValues(t, 1, p.stat().NewConnsCount())
	})
}

// Behind a pooler the driver deallocates nothing, because the names may be another client's.
// It replaces its connection to the pooler instead.
func TestLoginHookPreparesBehindSessionPooler(t *testing.T) {
	bouncer := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "session"}})
	synctest.Test(t, func(t *testing.T) {
		p := openOurPool(t, bouncer.DSN(), sessionSetups["PREPARE"].install)
		defer p.close()
		for range 5 {
			execAcquired(t, p, "set work_mem = '2MB'")
			require.Equal(t, 42, scanned[int](t, p, executeTwice))
		}
	})
}

// A proxy that answers a simple query with ReadyForQuery alone hasn't run it, or is out of step.
func TestSimpleQueryWithoutAResultFails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	open := func(t *testing.T, ignored string, params ...string) *sql.DB {
		server := &drivertest.Canned{ClusterID: "c1", NodeID: "1", Ignored: ignored}
		t.Cleanup(server.Running.Wait)
		dsn := drivertest.WithParams(drivertest.Patient("postgres://u@one:1/db?sslmode=disable"), params...)
		return drivertest.OpenWith(t, dsn, func(c *driver.Config) { c.DialFunc = server.Dial })
	}
	const script = "insert into a default values; insert into b default values"
	t.Run("several commands", func(t *testing.T) {
		db := open(t, script)
		_, err := db.Exec(script)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
		require.ErrorContains(t, err, "no result")
	})
	t.Run("simple_protocol", func(t *testing.T) {
		const insert = "insert into a default values"
		_, err := open(t, insert, "default_query_exec_mode=simple_protocol").Exec(insert)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
	t.Run("BEGIN", func(t *testing.T) {
		tx, err := open(t, "begin").Begin()
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.Exec(script)
		require.ErrorContains(t, err, "no result", "the statements would each be committed")
	})
}

// TestAbsentOnSimulator holds what becomes of features that the simulator lacks:
// each is a definite abort with 0A000 that isn't retried, outside a transaction and
// inside.
func TestAbsentOnSimulator(t *testing.T) { synctest.Test(t, absentOnSimulator) }

func absentOnSimulator(t *testing.T) {
	sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
	db := drivertest.OpenSim(t, sim, true)
	defer func() { require.NoError(t, db.Close()) }()
	_, err := db.Exec("create table here (id int primary key)")
	require.NoError(t, err)
	check := func(what string, err error) {
		t.Helper()
		require.ErrorContains(t, err, "0A000", what)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), what)
		require.False(t, driver.IsRetryable(err), what)
	}
	for _, query := range []string{
		"prepare transaction 'x'",
		"create rule r as on delete to here do instead nothing", "select '((0,0),1)'::circle", "alter system set work_mem = '1MB'", "create foreign data wrapper w",
	} {
		_, err := db.Exec(query)
		check(query, err)
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec(query)
		check("in a transaction: "+query, err)
		require.NoError(t, tx.Rollback())
	}
	_, err = db.Exec("copy here from stdin")
	require.ErrorContains(t, err, "CopyFrom")
	require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
}
