//go:build unix

package cluster_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// PgBouncer's console answers none of the driver's own queries, so the error names the remedy.
func TestBouncerConsoleNeedsPgx(t *testing.T) {
	bouncer := startBouncer(t, "session")
	virtualtime.Test(t, func(t *testing.T) {
		dsn := "postgres://postgres@" + bouncer.Addr() + "/pgbouncer?sslmode=disable&default_query_exec_mode=simple_protocol"
		var version string
		for _, params := range []string{"", "&engine=postgres", "&target_session_attrs=read-write"} {
			db := drivertest.OpenDSN(t, dsn+params)
			for range 2 {
				err := db.QueryRowContext(t.Context(), "show version").Scan(&version)
				require.ErrorContains(t, err, "PgBouncer's admin console", params)
				require.ErrorContains(t, err, "use plain pgx", params)
				require.NotContains(t, err.Error(), "without a server", params)
			}
		}

		plain, err := sql.Open("pgx", dsn)
		require.NoError(t, err)
		defer plain.Close()
		require.NoError(t, plain.QueryRowContext(t.Context(), "show version").Scan(&version))
		require.Contains(t, version, "PgBouncer")
	})
}

// Only PgBouncer reserves the name of its console.
func TestDatabaseNamedPgbouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create database pgbouncer")
	db := drivertest.OpenDSN(t, strings.Replace(server.DSN(), "/postgres?", "/pgbouncer?", 1))
	var name string
	require.NoError(t, db.QueryRowContext(t.Context(), "select current_database()").Scan(&name))
	require.Equal(t, "pgbouncer", name)
}
