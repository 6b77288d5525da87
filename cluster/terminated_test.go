package cluster_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
)

// The server ends the session in the middle of a result: the rows report it,
// nothing is given out twice, and the node isn't blamed.
func TestFatalInTheMiddleOfRows(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		control := drivertest.OpenPgx(t)
		for _, query := range []string{
			"select g, pg_backend_pid(), repeat('x', 1000) from generate_series(1, 100000) g",
			"select g, pg_backend_pid(), repeat('x', 1000) from generate_series(1, 100000) g where $1::int = 1",
		} {
			var args []any
			if strings.Contains(query, "$1") {
				args = []any{1}
			}
			rows, err := db.Query(query, args...)
			require.NoError(t, err)
			count, backend := 0, 0
			for rows.Next() {
				var g int
				require.NoError(t, rows.Scan(&g, &backend, new(sql.RawBytes)))
				if count++; count == 10 {
					drivertest.Terminate(t, control, backend)
				}
				require.Equal(t, count, g, "no row comes twice")
			}
			err = rows.Err()
			require.Error(t, err) // the farewell, or the end of the connection before it
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "it was a read")
			require.NoError(t, db.Ping())
		}
		drivertest.CheckIdle(t, db)
	})
}

// One terminated session is no reason to leave a node alone.
func TestOneTerminatedSessionIsTheSessions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	nodes, dsn := drivertest.Servers(t, 2)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, dsn)
		for i := range nodes {
			drivertest.WaitState(t, db, i, health.Up)
		}
		ctx := driver.WithNode(context.Background(), nodes[0].Addr())
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		var backend int
		require.NoError(t, conn.QueryRowContext(ctx, "select pg_backend_pid()").Scan(&backend))
		control, err := sql.Open("pgx", nodes[0].DSN())
		require.NoError(t, err)
		defer control.Close()
		drivertest.Terminate(t, control, backend)
		_, err = conn.ExecContext(ctx, "select 1")
		require.Error(t, err)
		for range 50 {
			require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
			_, err = db.ExecContext(ctx, "select 1")
			require.NoError(t, err)
		}
		require.NoError(t, conn.Close())

		// A server that is shut down says so to everybody: it is drained or down.
		outside(nodes[0].Stop)
		for range 50 {
			_, err = db.Exec("select 1")
			require.NoError(t, err)
		}
		drivertest.WaitState(t, db, 0, health.Draining, health.Down)
	})
}
