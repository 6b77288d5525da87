package driver_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// openCanned opens the canned server through this driver and through pgx.
func openCanned(t testing.TB) (ours, theirs *sql.DB) {
	t.Helper()
	longtest.CheckClock(t)
	s := &drivertest.Canned{ClusterID: "c1", NodeID: "1"}
	config, err := driver.ParseConfig(drivertest.Patient("postgres://u@one:1/db?sslmode=disable"))
	require.NoError(t, err)
	config.DialFunc = s.Dial
	ours = sql.OpenDB(driver.NewConnector(config))
	plain, err := pgx.ParseConfig("postgres://u@one:1/db?sslmode=disable")
	require.NoError(t, err)
	plain.DialFunc = s.Dial
	plain.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	theirs = stdlib.OpenDB(*plain)
	t.Cleanup(func() {
		require.NoError(t, ours.Close())
		require.NoError(t, theirs.Close())
		s.Running.Wait()
	})
	return ours, theirs
}

func TestCannedServer(t *testing.T) {
	drivertest.CheckGoroutines(t)
	virtualtime.Test(t, func(t *testing.T) {
		ours, theirs := openCanned(t)
		for _, db := range []*sql.DB{ours, theirs} {
			var v int
			require.NoError(t, db.QueryRow("select 7").Scan(&v))
			require.Equal(t, 7, v)
			res, err := db.Exec("insert")
			require.NoError(t, err)
			n, err := res.RowsAffected()
			require.NoError(t, err)
			require.EqualValues(t, 1, n)
		}
	})
}
