package scenarios_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// TestOtherClusterIsRefused gives the driver addresses of two clusters in one
// list: writing to both as if they were one would lose data.
func TestOtherClusterIsRefused(t *testing.T) {
	one := drivertest.StartSim(t, simnode.Config{Nodes: 1, Seed: 1})
	two := drivertest.StartSim(t, simnode.Config{Nodes: 1, Seed: 1})
	list := fmt.Sprintf("postgres://postgres@%s,%s/postgres?sslmode=disable", one.Node(1).Addr(), two.Node(1).Addr())
	synctest.Test(t, func(t *testing.T) {
		db, err := sql.Open(driver.Name, drivertest.Patient(list))
		require.NoError(t, err)
		defer func() { require.NoError(t, db.Close()) }()
		err = db.PingContext(t.Context())
		require.ErrorContains(t, err, "cluster")
		require.ErrorContains(t, err, one.Node(1).Addr())
		require.ErrorContains(t, err, two.Node(1).Addr())

		independent, err := sql.Open(driver.Name, drivertest.Patient(list+"&engine=independent"))
		require.NoError(t, err)
		defer func() { require.NoError(t, independent.Close()) }()
		require.NoError(t, independent.PingContext(t.Context()))
	})
}

// Two servers that belong to different clusters aren't used together.
func TestDifferentClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
	})
}

func TestOneServerTwice(t *testing.T) {
	longtest.NeedsRealTime(t) // it uses the system's resolver
	ctx := context.Background()

	// One server under two names: one node and a warning.
	_, port, err := net.SplitHostPort(drivertest.Shared(t).Addr())
	require.NoError(t, err)
	warned := make(chan string, 10)
	config, err := driver.ParseConfig("postgres://postgres@127.0.0.1:" + port + ",localhost:" + port + "/postgres?sslmode=disable&acquire_timeout=20s")
	require.NoError(t, err)
	config.Events.Warned = func(m string) { warned <- m }
	twice := sql.OpenDB(driver.NewConnector(config))
	defer twice.Close()
	require.NoError(t, twice.PingContext(ctx))
	require.Contains(t, <-warned, "same server")
	for range 10 {
		_, err := twice.Exec("select 1")
		require.NoError(t, err)
	}
	used := 0
	for _, n := range drivertest.ClusterOf(t, twice).Stats().Nodes {
		if n.Ops > 0 {
			used++
		}
	}
	require.Equal(t, 1, used)
}
