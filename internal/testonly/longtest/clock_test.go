package longtest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// verdictTB notes how a test would have ended.
type verdictTB struct {
	testing.TB
	failed, skipped bool
}

func (v *verdictTB) Fatal(...any)         { v.failed = true }
func (v *verdictTB) Skipf(string, ...any) { v.skipped = true }

func refusesClock(t *testing.T) bool {
	verdict := &verdictTB{TB: t}
	CheckClock(verdict)
	return verdict.failed
}

func TestRealClockNeedsAMarkAtDepthQuick(t *testing.T) {
	t.Setenv(depthVariable, "quick")
	require.True(t, refusesClock(t))
	t.Run("marked", func(t *testing.T) {
		OverRealSockets(t, "a fault")
		t.Run("subtest", func(t *testing.T) { require.False(t, refusesClock(t)) })
		require.False(t, allowsRealTime(t.Name()+"Too"))
	})
	require.True(t, refusesClock(t))
	t.Setenv(depthVariable, "full")
	require.False(t, refusesClock(t))
}

func TestRealTimeIsLeftToDepthFullAndTheRaceDetector(t *testing.T) {
	for depth, skipped := range map[string]bool{"quick": !Race, "full": false} {
		t.Setenv(depthVariable, depth)
		verdict := &verdictTB{TB: t}
		NeedsRealTime(verdict)
		require.Equal(t, skipped, verdict.skipped, depth)
		require.False(t, refusesClock(t), depth)
	}
}
