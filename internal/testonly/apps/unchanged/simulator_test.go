package unchanged

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

// inVirtualTime runs a test on three simulated nodes.
func inVirtualTime(t *testing.T, name string, test func(*testing.T, *testbed)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
			for _, n := range sim.Nodes() { // without it the requests of a burst wouldn't overlap
				_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(n.Number()), 200*time.Microsecond, 50*time.Microsecond)
				require.NoError(t, err)
			}
			test(t, simulator(sim))
		})
	})
}

func TestOnSimulator(t *testing.T) {
	inVirtualTime(t, "no fault", func(t *testing.T, b *testbed) {
		got := b.run(t, noFault, 0, noKeys)[noKeys]
		assert.Empty(t, got.others)
		assert.Zero(t, got.damage)
	})

	inVirtualTime(t, "restart", func(t *testing.T, b *testbed) {
		got := b.run(t, "restart", jobTime/2, noKeys)[noKeys]
		assert.NotEmpty(t, got.inFlight, "the fault has hit no request")
		assert.Empty(t, got.others)
		assert.LessOrEqual(t, got.jobsTwice, len(got.inFlight), "a job runs again only after its worker has failed")
		assert.Equal(t, damage{jobsTwice: got.jobsTwice}, got.damage)
	})

	// This shows that the requests contend, and that the audit notices it.
	inVirtualTime(t, "a balancer does harm", func(t *testing.T, b *testbed) {
		spread := client{"round robin", "&balancer=round_robin"}
		got := b.run(t, noFault, 0, spread)[spread]
		assert.NotEmpty(t, got.others)
		assert.NotZero(t, got.jobsTwice)
	})
}
