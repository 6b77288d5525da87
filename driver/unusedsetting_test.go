package driver_test

import (
	"bytes"
	"database/sql"
	"log"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

func TestSettingWithoutEffectIsReportedOnce(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for text, warns := range map[string]bool{
			"set search_path = secret":                                     true,
			"SET ROLE pg_monitor; set app.key = 'secret';":                 true,
			"select set_config('app.key', 'secret', false)":                true,
			"set search_path = secret; select 1":                           false,
			"select set_config('a.b', 'c', false), current_setting('a.b')": false,
			"select set_config('app.key', 'secret', true)":                 false,
			"set local search_path = secret":                               false,
			"set transaction isolation level serializable":                 false,
			"reset all":  false,
			"unlisten *": false,
			"set no_such_setting = 1 -- the caller gets an error instead":    false,
			"select 'set search_path = app', pg_advisory_unlock_all()::text": false,
		} {
			connector, warned := newConnector(t, drivertest.SharedDSN(t))
			db := sql.OpenDB(connector)
			for range 3 {
				_, err := db.Exec(text)
				require.Equal(t, strings.Contains(text, "no_such"), err != nil, text)
			}
			require.NoError(t, db.Close())
			if !warns {
				require.Empty(t, warned.all(), text)
				continue
			}
			require.Len(t, warned.all(), 1, text)
			require.Contains(t, warned.all()[0], "AfterConnect")
			require.NotContains(t, warned.all()[0], "secret")
		}
	})
}

func TestUsedSettingIsNotReported(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		connector, warned := newConnector(t, drivertest.SharedDSN(t))
		db, ctx := openWithSetup(t, connector, byExec("set work_mem = '7MB'")), t.Context()
		require.NoError(t, db.Ping())
		for _, use := range []func(*sql.Conn){
			func(conn *sql.Conn) { valueOf(t, conn, showPath) },
			func(conn *sql.Conn) { _, _ = conn.ExecContext(ctx, "select 1/0") },
			func(conn *sql.Conn) { _, _ = conn.ExecContext(ctx, "select 1; set search_path = public") },
			func(conn *sql.Conn) {
				valueOf(t, conn, showPath)
				_, _ = conn.ExecContext(ctx, "set search_path = public")
			},
			func(conn *sql.Conn) { _, _ = conn.PrepareContext(ctx, "select 2") },
			func(conn *sql.Conn) { _ = driver.WithPgx(ctx, conn, func(*pgx.Conn) error { return nil }) },
		} {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			_, err = conn.ExecContext(ctx, "set search_path = app")
			require.NoError(t, err)
			use(conn)
			require.NoError(t, conn.Close())
		}
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("set search_path = app")
		require.NoError(t, err)
		valueOf(t, tx, showPath)
		require.NoError(t, tx.Commit())
		require.Empty(t, warned.all())

		_, err = drivertest.ClusterOf(t, db).Exec(ctx, "set search_path = app")
		require.NoError(t, err)
		require.Len(t, warned.all(), 1, "pgx's interface resets the session too")
	})
}

func TestSettingIsNotReportedWithoutResets(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		connector, warned := newConnector(t, drivertest.WithParams(drivertest.SharedDSN(t), "session_reset=off"))
		_, err := openWithSetup(t, connector, inOrder()).Exec("set search_path = app")
		require.NoError(t, err)
		require.Empty(t, warned.all())
	})
}

func TestSettingWithoutEffectIsLoggedByDefault(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		var byDefault, own bytes.Buffer
		defer log.SetOutput(log.Writer())
		log.SetOutput(&byDefault)
		set := func(db *sql.DB) {
			_, err := db.Exec("set search_path = app")
			require.NoError(t, err)
		}
		silent, logging := drivertest.OpenShared(t), drivertest.OpenShared(t)
		drivertest.ClusterOf(t, silent).SetLogger(nil)
		drivertest.ClusterOf(t, logging).SetLogger(slog.New(slog.NewTextHandler(&own, &slog.HandlerOptions{Level: slog.LevelWarn})))
		listening, _ := newConnector(t, drivertest.SharedDSN(t))
		set(silent)
		set(logging)
		set(openWithSetup(t, listening, inOrder()))
		require.Empty(t, byDefault.String())
		require.Contains(t, own.String(), "anywriter: a SET has had no effect")

		set(drivertest.OpenShared(t))
		require.Contains(t, byDefault.String(), "anywriter: a SET has had no effect")
	})
}
