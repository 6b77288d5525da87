package scenarios_test

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestCrowdedServers: where servers have room for few connections, those are used, and
// nobody asks for more again and again: with one connection each, operations that need a
// tenth of that all succeed.
func TestCrowdedServers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	for name, nodes := range map[string]int{"one": 1, "three": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: nodes, InMemory: true})
				db := drivertest.OpenSim(t, sim, true, "acquire_timeout=2s")
				defer func() { require.NoError(t, db.Close()) }()
				require.NoError(t, db.PingContext(t.Context()))
				time.Sleep(time.Second)
				opened := func() (n int64) {
					for _, s := range drivertest.ClusterOf(t, db).Stats().Nodes {
						n += s.Opened
					}
					return n
				}
				for i := range nodes {
					_, err := sim.Node(i + 1).SetMaxConnections(2) // one is the prober's
					require.NoError(t, err)
					sim.Node(i + 1).Reset()
				}
				time.Sleep(3 * time.Second)
				before := opened()
				var running sync.WaitGroup
				var done, failed atomic.Int64
				for range 100 {
					running.Go(func() { // ends after its operations
						for range 100 {
							if _, err := db.ExecContext(t.Context(), "select pg_sleep(0.0001)"); err != nil {
								failed.Add(1)
							}
							done.Add(1)
							time.Sleep(100 * time.Millisecond)
						}
					})
				}
				running.Wait()
				require.Equal(t, int64(10_000), done.Load())
				require.Zero(t, failed.Load())
				require.Less(t, opened()-before, int64(100*nodes), "connections opened in more than ten seconds")
			})
		})
	}
}

// TestNoRoomForNow: operations wait for a server without a free slot, whether the program
// has a connection to it or not, and are served when there is one.
func TestNoRoomForNow(t *testing.T) {
	t.Parallel()
	for name, late := range map[string]bool{"opened before": false, "opened meanwhile": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
				others := drivertest.OpenSim(t, sim, true, "min_idle=0")
				defer func() { require.NoError(t, others.Close()) }()
				require.NoError(t, others.PingContext(t.Context())) // two connections
				room := 2
				var db *sql.DB
				if !late {
					db = drivertest.OpenSim(t, sim, true, "min_idle=0")
					drivertest.WaitState(t, db, 0, health.Up)
					room++ // the prober's
				}
				undo, err := sim.Node(1).SetMaxConnections(room)
				require.NoError(t, err)
				if late {
					db = drivertest.OpenSim(t, sim, true, "min_idle=0")
				}
				defer func() { require.NoError(t, db.Close()) }()
				done := make(chan error, 1)
				go func() { // ends when it has been served
					_, err := db.ExecContext(t.Context(), "select 1")
					done <- err
				}()
				time.Sleep(20 * time.Second)
				undo()
				require.NoError(t, <-done)
			})
		})
	}
}

// TestNoRoomForGood: where a server never has room, an operation without a deadline ends,
// and says why.
func TestNoRoomForGood(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		others := drivertest.OpenSim(t, sim, true, "min_idle=0")
		defer func() { require.NoError(t, others.Close()) }()
		used, err := others.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { require.NoError(t, used.Rollback()) }()
		_, err = used.Exec("select 1")
		require.NoError(t, err)
		_, err = sim.Node(1).SetMaxConnections(1)
		require.NoError(t, err)
		db := drivertest.OpenSim(t, sim, true)
		defer func() { require.NoError(t, db.Close()) }()
		began := time.Now()
		_, err = db.ExecContext(t.Context(), "select 1")
		require.ErrorContains(t, err, "53300")
		require.InDelta(t, time.Minute, time.Since(began), float64(5*time.Second))
	})
}

// A server that refuses logins during its shutdown counts as full. That must end with its restart.
func TestRefusalOfAShutdownEndsWithIt(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		node := sim.Node(1)
		_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), time.Millisecond, 0)
		require.NoError(t, err)
		burst := func() {
			ctx, cancel := context.WithTimeout(driver.WithNode(t.Context(), node.Addr()), 20*time.Millisecond)
			defer cancel()
			var callers sync.WaitGroup
			for range 8 {
				callers.Go(func() { _, _ = db.ExecContext(ctx, "select 1") }) // ends with ctx
			}
			callers.Wait()
		}
		release := drivertest.Hold(t, db, node, 3)
		drivertest.Hold(t, db, node, 2)() // two idle connections will report the shutdown
		restart, err := node.Drain(t.Context())
		require.NoError(t, err)
		burst()
		release()
		virtualtime.Sleep(time.Second)
		restart()
		drivertest.WaitState(t, db, 0, health.Up)
		synctest.Wait() // the state is logged after it is published
		var log strings.Builder
		drivertest.ClusterOf(t, db).SetLogger(slog.New(slog.NewTextHandler(&log, nil)))
		burst()
		synctest.Wait()
		require.NotContains(t, log.String(), "node state")
	})
}
