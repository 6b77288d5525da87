package drivertest

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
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
	cfg, err := driver.ParseConfig(WithParams(sim.DSN(), params...))
	require.NoError(t, err)
	cfg.Seed = 1
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	return sql.OpenDB(driver.NewConnector(cfg))
}
