package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// BeforeConnect may have a function of its own look at each new connection, also where a
// name stands for several servers, which are examined as well.
func TestOwnValidationOfSeveralServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Canned{ClusterID: "blue", NodeID: "1"}
		config, err := driver.ParseConfig("postgres://u@bank.example:1/db?sslmode=disable&acquire_timeout=5s")
		require.NoError(t, err)
		config.Nodes[0].Conn.LookupFunc = (&addressList{addrs: []string{"10.0.0.1", "10.0.0.2"}}).lookup
		config.Nodes[0].Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := server.Dial(ctx, network, addr)
			return addressed{conn, addr}, err
		}
		validated := make(chan struct{}, 1000)
		config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
			c.ValidateConnect = func(context.Context, *pgconn.PgConn) error {
				validated <- struct{}{}
				return nil
			}
			return nil
		}
		db := sql.OpenDB(driver.NewConnector(config))
		defer db.Close()
		for range 3 {
			_, err = db.Exec("insert a")
			require.NoError(t, err)
		}
		require.NotEmpty(t, validated)
		require.NoError(t, db.Close())
		server.Running.Wait()
	})
}
