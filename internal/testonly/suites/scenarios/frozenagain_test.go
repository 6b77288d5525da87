package scenarios_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// TestFrozenAgain: a node that freezes repeatedly is cut off as soon each time, although the
// prober's last login has waited for the thaw.
func TestFrozenAgain(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
		db := drivertest.OpenSim(t, sim, true)
		defer func() { require.NoError(t, db.Close()) }()
		require.NoError(t, db.PingContext(t.Context()))
		time.Sleep(time.Second)
		for round, lasts := range []time.Duration{time.Second, 6 * time.Second, time.Second} {
			thaw, began := sim.Node(2).Freeze(), time.Now()
			drivertest.WaitState(t, db, 1, health.Down)
			t.Logf("round %d: down after %v", round, time.Since(began))
			assert.Less(t, time.Since(began), 700*time.Millisecond)
			time.Sleep(lasts)
			thaw()
			drivertest.WaitState(t, db, 1, health.Up)
		}
	})
}
