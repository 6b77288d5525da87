package scenarios_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

func TestHijackedConnectionBelongsToTheCaller(t *testing.T) {
	for name, event := range map[string]func(*testing.T, *simnode.Sim, *cluster.Cluster){
		"SetNodes": func(t *testing.T, sim *simnode.Sim, c *cluster.Cluster) {
			require.NoError(t, c.SetNodes(t.Context(), drivertest.Config(t, listSim(sim, "", 2))))
		},
		"Close": func(_ *testing.T, _ *simnode.Sim, c *cluster.Cluster) { c.Close() },
	} {
		// The first connection was opened by the prober, later ones by the pool.
		for which, wait := range map[string]time.Duration{"first": 0, "later": time.Second} {
			t.Run(name+", "+which, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
					config := drivertest.Config(t, listSim(sim, "", 1))
					config.DialFunc = sim.Dial
					c, err := cluster.Open(t.Context(), config)
					require.NoError(t, err)
					defer c.Close()
					time.Sleep(wait)
					conn, err := c.Acquire(t.Context())
					require.NoError(t, err)
					own := conn.Hijack()
					defer own.Close(context.Background())

					event(t, sim, c)
					time.Sleep(10 * time.Second)
					require.NoError(t, own.Ping(t.Context()))
					time.AfterFunc(time.Second, func() { _ = own.PgConn().CancelRequest(context.Background()) })
					_, err = own.Exec(t.Context(), "select pg_sleep(60)")
					require.ErrorContains(t, err, "57014")
				})
			})
		}
	}
}

func TestHijackedConnectionOutlivesDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
		config := drivertest.Config(t, listSim(sim, "", 1))
		config.DialFunc = sim.Dial
		config.Discover = func(context.Context) ([]cluster.DiscoveredNode, error) {
			time.Sleep(time.Second)
			return []cluster.DiscoveredNode{{Addr: sim.Node(2).Addr()}}, nil
		}
		c, err := cluster.Open(t.Context(), config)
		require.NoError(t, err)
		defer c.Close()
		conn, err := c.Acquire(t.Context())
		require.NoError(t, err)
		own := conn.Hijack()
		defer own.Close(context.Background())
		time.Sleep(10 * time.Second)
		require.Len(t, c.Stats().Nodes, 1)
		require.Equal(t, sim.Node(2).Addr(), c.Stats().Nodes[0].Addr)
		require.NoError(t, own.Ping(t.Context()))
	})
}
