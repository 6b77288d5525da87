package topology_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/simnode"
)

// The tests of this package put load on a topology through database/sql, against the
// simulator and in virtual time.

// startSim starts a simulated cluster for the length of the test.
func startSim(t *testing.T, cfg simnode.Config) *simnode.Sim {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	sim, err := simnode.Start(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	return sim
}

// openSim opens the driver on a simulated cluster, in memory or over TCP. The
// caller closes it.
func openSim(t *testing.T, sim *simnode.Sim, inMemory bool, params ...string) *sql.DB {
	t.Helper()
	cfg, err := driver.ParseConfig(withParams(sim.DSN(), params...))
	require.NoError(t, err)
	cfg.Seed = 1
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	return sql.OpenDB(driver.NewConnector(cfg))
}

func config(t *testing.T, dsn string) driver.Config {
	t.Helper()
	cfg, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	return cfg
}

func withParams(dsn string, params ...string) string {
	for _, p := range params {
		dsn += "&" + p
	}
	return dsn
}

func clusterOf(t testing.TB, db *sql.DB) *cluster.Cluster {
	t.Helper()
	c, err := driver.FromDB(db)
	require.NoError(t, err)
	return c
}

func waitState(t *testing.T, db *sql.DB, node int, states ...health.State) {
	t.Helper()
	require.Eventually(t, func() bool {
		s := clusterOf(t, db).Stats().Nodes[node].State
		for _, want := range states {
			if s == want {
				return true
			}
		}
		return false
	}, 20*time.Second, 5*time.Millisecond, "node %d doesn't become %v", node, states)
}

// checkIdle fails the test if the DB still holds leases or open handles.
func checkIdle(t testing.TB, db *sql.DB) {
	t.Helper()
	c := clusterOf(t, db)
	// database/sql takes a handle back just after the handle has released its lease.
	require.Eventually(t, func() bool { return c.Leases() == 0 && db.Stats().InUse == 0 }, 20*time.Second, time.Millisecond)
}
