package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// TestNameWithStuckServer has a name for two servers of which one lets clients log in and
// then answers nothing: the other one serves.
func TestNameWithStuckServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		well := &drivertest.Canned{ClusterID: "blue", NodeID: "1"}
		stuck := &drivertest.Canned{ClusterID: "blue", NodeID: "2", End: func(string) string {
			<-free
			return ""
		}}
		config, err := driver.ParseConfig("postgres://u@bank.example:1/db?sslmode=disable&connect_timeout=1&acquire_timeout=20s")
		require.NoError(t, err)
		config.Nodes[0].Conn.LookupFunc = (&addressList{addrs: []string{"10.0.0.1", "10.0.0.2"}}).lookup
		config.Nodes[0].Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			server := well
			if addr == "10.0.0.1:1" {
				server = stuck
			}
			conn, err := server.Dial(ctx, network, addr)
			return addressed{conn, addr}, err
		}
		db := sql.OpenDB(driver.NewConnector(config))
		defer db.Close()
		for range 20 {
			_, err = db.Exec("insert a")
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		close(free)
		require.NoError(t, db.Close())
		well.Running.Wait()
		stuck.Running.Wait()
	})
}
