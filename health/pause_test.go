package health

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPausedMonitorJudgesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		defer r.monitor.Close()
		r.nodes[1].set(frozen, 0)
		time.Sleep(DefaultProbeInterval) // its probe hangs
		r.monitor.Pause()
		require.Zero(t, r.nodes[1].probes(), "no probe is under way")
		before := r.monitor.View()
		r.monitor.Observe(0, EventRefused, time.Now())
		time.Sleep(time.Minute)
		require.Same(t, before, r.monitor.View())

		r.monitor.Forget()
		require.Equal(t, []State{Unknown, Unknown, Unknown}, []State{r.state(0), r.state(1), r.state(2)})
		r.monitor.Resume()
		r.wait(0, Up, 50*time.Millisecond)
		r.wait(1, Down, 2*Ceiling)
		require.Zero(t, r.monitor.View().Stalls, "a pause isn't a stall")
	})
}
