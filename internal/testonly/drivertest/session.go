package drivertest

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
)

// BackendPID returns the process ID of the server session that answers q.
func BackendPID(t testing.TB, q interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
},
) int {
	t.Helper()
	var p int
	require.NoError(t, q.QueryRowContext(context.Background(), "select pg_backend_pid()").Scan(&p))
	return p
}

// Terminate ends a server session and returns when it is gone.
func Terminate(t *testing.T, control *sql.DB, pid int) {
	t.Helper()
	_, err := control.Exec("select pg_terminate_backend($1)", pid)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		var left int
		err := control.QueryRow("select count(*) from pg_stat_activity where pid = $1", pid).Scan(&left)
		return err == nil && left == 0
	}, 20*time.Second, time.Millisecond)
}

// WithPgx runs f on the pgx connection of a checkout.
func WithPgx(t *testing.T, conn *sql.Conn, f func(pc *pgx.Conn) error) error {
	t.Helper()
	return conn.Raw(func(dc any) error {
		pc, err := dc.(driver.PgxConn).PgxConn(t.Context())
		if err != nil {
			return err
		}
		return f(pc)
	})
}
