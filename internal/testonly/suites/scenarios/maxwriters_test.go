package scenarios_test

import (
	"database/sql"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

// working returns the nodes that get any of many statements at once.
func working(t *testing.T, db *sql.DB) (nodes []int) {
	c := drivertest.ClusterOf(t, db)
	before := c.Stats().Nodes
	var all sync.WaitGroup
	for i := range 60 { // more than a node has connections
		all.Go(func() { // ends with its statement
			_, err := db.ExecContext(driver.WithKey(t.Context(), []string{"", "a", "b", "c"}[i%4]), "select pg_sleep(0.001)")
			assert.NoError(t, err)
		})
	}
	all.Wait()
	for i, n := range c.Stats().Nodes {
		if n.Picks > before[i].Picks {
			nodes = append(nodes, i+1)
		}
	}
	return nodes
}

func TestMaxWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		db := drivertest.OpenSim(t, sim, true, "max_writers=1")
		defer func() { require.NoError(t, db.Close()) }()
		require.Equal(t, []int{1}, working(t, db))
		time.Sleep(time.Second)
		next := drivertest.ClusterOf(t, db).Stats().Nodes[1]
		require.True(t, next.Reserve)
		require.Equal(t, 1, sim.Node(2).Status().Connections, "it has a session for the first call")

		sim.Node(1).Kill()
		began := time.Now()
		_, err := db.Exec("select 1")
		require.NoError(t, err)
		require.Less(t, time.Since(began), 50*time.Millisecond)
		require.Equal(t, []int{2}, working(t, db))

		require.NoError(t, sim.Node(1).Start())
		time.Sleep(time.Second)
		require.Equal(t, []int{2}, working(t, db), "a node that has just come back waits")
		time.Sleep(time.Minute)
		require.Equal(t, []int{1}, working(t, db))
	})
}

func TestDeadlineOutlastsFailover(t *testing.T) {
	for key, want := range map[string]error{"probe_interval=250ms": nil, "acquire_timeout=1s": driver.ErrNoNode} {
		drivertest.InVirtualTime(t, []string{key}, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
			require.NoError(t, db.Ping())
			for i := range 3 {
				sim.Node(i + 1).Kill()
			}
			time.Sleep(time.Second)
			_, err := db.Exec("select 1")
			require.ErrorIs(t, err, driver.ErrNoNode, "without a deadline")
			_, err = db.ExecContext(within(t, 3*time.Second), "select 1")
			require.ErrorIs(t, err, driver.ErrNoNode)

			var restart sync.WaitGroup
			defer restart.Wait()
			restart.Go(func() { // ends when the nodes are back
				time.Sleep(13 * time.Second)
				for i := range 3 {
					assert.NoError(t, sim.Node(i+1).Start())
				}
			})
			restart.Go(func() { // ends with its transaction
				tx, err := db.BeginTx(within(t, 30*time.Second), nil)
				if assert.NoError(t, err) {
					_, err = tx.Exec("select 1")
					assert.ErrorIs(t, err, want, "the deadline of BeginTx")
					assert.NoError(t, tx.Rollback())
				}
			})
			_, err = db.ExecContext(within(t, 30*time.Second), "select 1")
			require.ErrorIs(t, err, want)
		})
	}
}
