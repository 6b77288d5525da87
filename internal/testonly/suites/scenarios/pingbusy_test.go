package scenarios_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

// TestPingWaitsForBusyNode: without acquire_timeout, Ping waits for a node that is well but
// busy for as long as its context allows.
func TestPingWaitsForBusyNode(t *testing.T) {
	t.Parallel()
	for name, occupy := range map[string]func(*testing.T, *simnode.Sim, *sql.DB) (free func()){
		"all connections are in use": func(t *testing.T, _ *simnode.Sim, db *sql.DB) func() {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			_, err = tx.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
			return func() { _ = tx.Rollback() }
		},
		"statements queue at the node": func(t *testing.T, sim *simnode.Sim, _ *sql.DB) func() {
			undo, err := sim.Node(1).Delay(simnode.Statements("%"), 4*time.Second, 0)
			require.NoError(t, err)
			return undo
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
				db := drivertest.OpenSim(t, sim, true, "max_conns_per_node=1", "min_idle=1")
				defer func() { require.NoError(t, db.Close()) }()
				require.NoError(t, db.PingContext(t.Context()))
				time.Sleep(500 * time.Millisecond)
				time.AfterFunc(6*time.Second, occupy(t, sim, db))
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				err := db.PingContext(ctx)
				require.ErrorIs(t, err, driver.ErrNoNode)
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.NoError(t, db.PingContext(t.Context()))
			})
		})
	}
}
