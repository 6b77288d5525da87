package driver_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestClusterEndsWithoutCloser closes a DB behind a wrapper that has no Close for its
// connector: the cluster must not go on watching the nodes for ever.
func TestClusterEndsWithoutCloser(t *testing.T) {
	longtest.NeedsRealTime(t) // the garbage collector closes the cluster
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
	c := func() *cluster.Cluster {
		cfg, err := driver.ParseConfig(drivertest.Patient(sim.DSN()))
		require.NoError(t, err)
		db := sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll&^forwardsClose))
		require.NoError(t, db.PingContext(t.Context()))
		c := drivertest.ClusterOf(t, db)
		require.NoError(t, db.Close())
		return c
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		return errors.Is(c.NewSession().Ping(context.Background()), driver.ErrClosed)
	}, 20*time.Second, 10*time.Millisecond)
	c.Close() // waits for its end
}

// byName is a wrapper of a driver that can only open handles by name.
type byName struct{ sqldriver.Driver }

func init() { sql.Register("anywriter-by-name", byName{driver.Driver{}}) }

// TestHandlesByNameShareACluster opens handles through a wrapper that has no
// OpenConnector.
func TestHandlesByNameShareACluster(t *testing.T) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
	virtualtime.Test(t, func(t *testing.T) {
		db, err := sql.Open("anywriter-by-name", drivertest.Patient(sim.DSN()))
		require.NoError(t, err)
		c := drivertest.ClusterOf(t, db)
		var conns []*sql.Conn
		for range 5 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
			conns = append(conns, conn)
		}
		require.Equal(t, 5, c.Leases())
		for _, conn := range conns {
			require.NoError(t, conn.Close())
		}
		require.NoError(t, db.Close())
		require.ErrorIs(t, c.NewSession().Ping(t.Context()), driver.ErrClosed)

		bad, err := sql.Open("anywriter-by-name", "postgres://h/db?blancer=p2c")
		require.NoError(t, err)
		defer func() { require.NoError(t, bad.Close()) }()
		require.ErrorContains(t, bad.PingContext(t.Context()), "blancer")
	})
}

// TestUnwrappedHandleKeepsItsConnection looks at the very first checkout, before the
// driver has heard of the end of any: a wrapped handle gives way, any other doesn't.
func TestUnwrappedHandleKeepsItsConnection(t *testing.T) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
	virtualtime.Test(t, func(t *testing.T) {
		cfg, err := driver.ParseConfig(drivertest.Patient(drivertest.WithParams(sim.DSN(), "max_conns_per_node=1")))
		require.NoError(t, err)
		for want, connector := range []sqldriver.Connector{wrap(driver.NewConnector(cfg), forwardsAll), driver.NewConnector(cfg)} {
			db := sql.OpenDB(connector)
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
			x, err := driver.Explain(conn)
			require.NoError(t, err)
			require.Equal(t, []string{"holds no server connection", "clean"}[want], x.Session)
			require.NoError(t, conn.Close())
			require.NoError(t, db.Close())
		}
	})
}
