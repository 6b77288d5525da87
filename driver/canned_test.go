package driver_test

import (
	"context"
	"database/sql"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// openCanned opens the canned server through this driver and through pgx.
func openCanned(t testing.TB) (ours, theirs *sql.DB) {
	t.Helper()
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
}

// Two servers that belong to different clusters aren't used together.
func TestDifferentClusters(t *testing.T) {
	drivertest.CheckGoroutines(t)
	one, two := &drivertest.Canned{ClusterID: "red", NodeID: "1"}, &drivertest.Canned{ClusterID: "blue", NodeID: "1"}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if strings.HasPrefix(addr, "one") {
			return one.Dial(ctx, network, addr)
		}
		return two.Dial(ctx, network, addr)
	}
	for _, engine := range []string{"auto", "mesh"} {
		config, err := driver.ParseConfig(drivertest.Patient("postgres://u@one:1,two:2/db?sslmode=disable&engine=" + engine))
		require.NoError(t, err)
		config.DialFunc = dial
		db := sql.OpenDB(driver.NewConnector(config))
		_, err = db.Exec("insert")
		if engine == "auto" {
			require.ErrorContains(t, err, "red")
			require.ErrorContains(t, err, "blue")
			require.ErrorContains(t, err, "engine=independent")
		} else {
			require.NoError(t, err)
		}
		require.NoError(t, db.Close())
	}
	one.Running.Wait()
	two.Running.Wait()
}
