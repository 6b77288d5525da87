package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// The function reads with a built-in name, and then the only server restarts. Only the catalog
// can show that the read hasn't written, so Retry waits for the server and then goes on.
func TestRetryAfterReadAndRestart(t *testing.T) {
	t.Parallel()
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		db := drivertest.OpenSim(t, sim, true)
		defer db.Close()
		require.NoError(t, errorOnly(db.Exec("create table marks (id int)")))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		calls := 0
		require.NoError(t, driver.Retry(ctx, nil, func(ctx context.Context) error {
			require.NoError(t, errorOnly(db.ExecContext(ctx, "select count(*) from marks")))
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer tx.Rollback()
			require.NoError(t, errorOnly(tx.ExecContext(ctx, "insert into marks values (1)")))
			if calls++; calls == 1 {
				time.AfterFunc(3*time.Second, sim.Node(1).Kill())
			}
			if _, err := tx.ExecContext(ctx, "insert into marks values (2)"); err != nil {
				return err
			}
			return tx.Commit()
		}))
		require.Equal(t, 2, calls)
	})
}
