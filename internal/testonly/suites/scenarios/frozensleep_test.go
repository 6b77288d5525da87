package scenarios_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func TestWakingPoolSkipsAFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		db := drivertest.OpenSim(t, sim, true)
		defer func() { require.NoError(t, db.Close()) }()
		db.SetMaxIdleConns(0)
		require.NoError(t, db.Ping())
		defer sim.Node(1).Freeze()()
		time.Sleep(5 * time.Second)
		for i := range 8 {
			began := time.Now()
			_, err := db.Exec("select 1")
			require.NoError(t, err)
			if i > 0 {
				require.Less(t, time.Since(began), 250*time.Millisecond)
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
}

func TestFirstWakeSkipsANodeThatHasDelayedTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		defer sim.Node(1).Freeze()()
		db := drivertest.OpenWith(t, sim.DSN(), func(c *driver.Config) { c.DialFunc = sim.Dial })
		db.SetMaxIdleConns(0)
		require.NoError(t, db.Ping())
		virtualtime.Sleep(3 * time.Second)
		began := time.Now()
		require.NoError(t, db.Ping())
		require.Less(t, time.Since(began), 250*time.Millisecond)
	})
}
