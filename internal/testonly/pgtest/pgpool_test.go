//go:build unix

package pgtest_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// countRows returns the number of rows that a new session sees in table t.
func countRows(t *testing.T, dsn string) (n int) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, conn.QueryRow(t.Context(), "select count(*) from t").Scan(&n))
	return n
}

func execOn(t *testing.T, dsn, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), sql)
	require.NoError(t, err)
}

func TestPgpoolReadsFromDelayedStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	primary := pgtest.Start(t, pgtest.Options{})
	execOn(t, primary.DSN(), "create table t (id int)")
	standby := primary.Standby(t)
	require.NoError(t, standby.DelayReplay(time.Hour))
	pgpool := pgtest.StartPgpool(t, pgtest.PgpoolOptions{SpareFirst: true}, primary, standby)

	execOn(t, pgpool.DSN(), "insert into t values (1)")
	require.Equal(t, 1, countRows(t, primary.DSN()))
	require.Zero(t, countRows(t, pgpool.DSN()))
	attached, err := pgpool.Attached(t.Context())
	require.NoError(t, err)
	require.Equal(t, []bool{true, true}, attached)
}

func TestNativePgpoolWritesToAllServers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	first, second := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	pgpool := pgtest.StartPgpool(t, pgtest.PgpoolOptions{Native: true}, first, second)

	execOn(t, pgpool.DSN(), "create table t (id int)")
	execOn(t, pgpool.DSN(), "insert into t values (1)")
	require.Equal(t, 1, countRows(t, first.DSN()))
	require.Equal(t, 1, countRows(t, second.DSN()))
}
