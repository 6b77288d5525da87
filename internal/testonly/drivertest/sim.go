package drivertest

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// StartSim starts a simulated cluster for the length of the test.
func StartSim(t *testing.T, cfg simnode.Config) *simnode.Sim {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	sim, err := simnode.Start(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	return sim
}

// OpenSim opens the driver on a simulated cluster, in memory or over TCP. The
// caller closes it.
func OpenSim(t *testing.T, sim *simnode.Sim, inMemory bool, params ...string) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	cfg, err := driver.ParseConfig(WithParams(sim.DSN(), params...))
	require.NoError(t, err)
	cfg.Seed = 1
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	return sql.OpenDB(driver.NewConnector(cfg))
}

// InVirtualTime runs a test with a DB on three simulated nodes, in virtual time, and
// checks that the test leaves the DB idle.
func InVirtualTime(t *testing.T, params []string, test func(t *testing.T, sim *simnode.Sim, db *sql.DB)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sim := StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		db := OpenSim(t, sim, true, params...)
		defer func() { require.NoError(t, db.Close()) }()
		test(t, sim, db)
		CheckIdle(t, db)
	})
}

// Hold keeps n server connections of a node in use until the returned function
// is called, once or more.
func Hold(t *testing.T, db *sql.DB, node *simnode.Node, n int) (release func()) {
	t.Helper()
	return HoldAt(t, db, node.Addr(), n)
}

// HoldAt is Hold for the node with an address.
func HoldAt(t *testing.T, db *sql.DB, addr string, n int) (release func()) {
	t.Helper()
	held := make([]*sql.Conn, n)
	for i := range held {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		_, err = conn.ExecContext(driver.WithNode(t.Context(), addr), "select 1")
		require.NoError(t, err)
		held[i] = conn
	}
	return func() {
		for _, conn := range held {
			require.NoError(t, conn.Close())
		}
		held = nil
	}
}
