package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// TestManyOnFewConnections: two thousand goroutines on sixteen connections of nodes that
// are well wait for their turn, for as long as their deadlines say.
func TestManyOnFewConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, statement := range map[string]string{
		"alike": "select pg_sleep(0.02)", "some slow": "select pg_sleep(case when random() < 0.02 then 1 else 0.005 end)",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, db := farSim(t, "max_conns_per_node=5")
				defer func() { require.NoError(t, db.Close()) }()
				var running sync.WaitGroup
				var failed atomic.Int64
				for range 2000 {
					running.Go(func() { // ends after its operations
						for range 3 {
							ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
							_, err := db.ExecContext(ctx, statement)
							cancel()
							if err != nil && failed.Add(1) == 1 {
								t.Errorf("the first failure: %v", err)
							}
						}
					})
				}
				running.Wait()
				assert.Zero(t, failed.Load(), "of 6,000")
				drivertest.CheckIdle(t, db)
			})
		})
	}
}

// TestWaitForAConnectionInUse: without acquire_timeout an operation waits for a
// connection until its context ends, and its error says so. When the node that it waits
// for dies, it waits for a second more.
func TestWaitForAConnectionInUse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim, db := farSim(t, "max_conns_per_node=1")
		defer func() { require.NoError(t, db.Close()) }()
		for range 3 {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer func() { _ = tx.Rollback() }()
			_, err = tx.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		began := time.Now()
		_, err := db.ExecContext(ctx, "select 1")
		require.Equal(t, 7*time.Second, time.Since(began))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, driver.ErrNoNode)
		require.ErrorContains(t, err, "connections are in use")
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))

		done := make(chan error, 1)
		go func() { // ends outage_wait after the last node's end
			_, err := db.ExecContext(t.Context(), "select 1")
			done <- err
		}()
		time.Sleep(time.Minute)
		for i := range sim.Nodes() {
			require.Empty(t, done)
			sim.Node(i + 1).Kill()
			drivertest.WaitState(t, db, i, health.Down)
		}
		down := time.Now()
		err = <-done
		require.ErrorIs(t, err, driver.ErrNoNode)
		require.InDelta(t, 150*time.Second, time.Since(down), float64(100*time.Millisecond))
	})
}

// TestSlowLogins: operations wait for connections that take two seconds to open, as at a
// server that has just been started or is far away, and none of them fails.
func TestSlowLogins(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{300 * time.Millisecond, 2 * time.Second, 5 * time.Second} {
		t.Run(takes.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1})
				cfg := drivertest.Config(t, sim.DSN()+"&min_idle=0")
				var slow atomic.Bool
				cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if slow.Load() {
						select {
						case <-time.After(takes):
						case <-ctx.Done():
							return nil, ctx.Err()
						}
					}
					return sim.Dial(ctx, network, addr)
				}
				db := sql.OpenDB(driver.NewConnector(cfg))
				defer func() { require.NoError(t, db.Close()) }()
				drivertest.WaitState(t, db, 0, health.Up)
				slow.Store(true) // the prober has its connection
				began := time.Now()
				var running sync.WaitGroup
				for range 40 {
					running.Go(func() { // ends with its operation
						_, err := db.ExecContext(t.Context(), "select pg_sleep(0.01)")
						assert.NoError(t, err)
					})
				}
				running.Wait()
				assert.Less(t, time.Since(began), takes+800*time.Millisecond)
			})
		})
	}
}
