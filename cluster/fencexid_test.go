package cluster_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestFenceByIDWhenOriginFails stops a node in the middle of commits, a little later in each
// round. Each transaction must be written once.
func TestFenceByIDWhenOriginFails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{"kill": (*simnode.Node).Kill, "freeze": (*simnode.Node).Freeze} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) { failOrigins(t, fault) })
		})
	}
}

func failOrigins(t *testing.T, fault func(*simnode.Node) simnode.Undo) {
	longtest.CheckClock(t)
	const rounds, writers = 6, 12
	sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 500 * time.Microsecond, Jitter: 200 * time.Microsecond})
	cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), "commit_fence=xid", "fence_resolve_timeout=10s"))
	require.NoError(t, err)
	var resolved atomic.Int64
	cfg.DialFunc, cfg.Events.Resolved = sim.Dial, func(string, driver.Outcome, time.Duration) { resolved.Add(1) }
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.Exec("create table once (id int)")
	require.NoError(t, err)
	for round := range rounds {
		var workers sync.WaitGroup
		for w := range writers {
			workers.Go(func() { // ends when its transaction has an outcome
				err := driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "insert into once values ($1)", round*writers+w)
					time.Sleep(time.Duration(w) * 100 * time.Microsecond)
					return err
				})
				if err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			})
		}
		time.Sleep(time.Duration(100+400*round) * time.Microsecond)
		undo := fault(sim.Nodes()[round%3])
		time.Sleep(time.Second) // only a frozen node itself can end its open transactions
		undo()
		workers.Wait()
		require.NoError(t, sim.WaitReady(t.Context()))
		time.Sleep(time.Second) // for a late commit, and until the driver uses the node again
	}
	var rows, distinct int
	require.NoError(t, db.QueryRow("select count(*), count(distinct id) from once").Scan(&rows, &distinct))
	require.Equal(t, [2]int{rounds * writers, rounds * writers}, [2]int{rows, distinct})
	require.Positive(t, resolved.Load())
}
