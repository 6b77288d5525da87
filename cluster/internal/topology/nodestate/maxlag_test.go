package nodestate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// The prober moves from a stale standby to a current one behind the same address. Connections to the stale one need a
// check of their own throughout.
func TestLagSpeaksOnlyForTheServerThatWasMeasured(t *testing.T) {
	measured := func(run string, age time.Duration) LagMeasured {
		return LagMeasured{Lag: lag.Lag{Known: true, Age: age}, RunID: run, MaxLag: time.Second}
	}
	c, selfReport := newCluster(t, 1), readOnly(role.ReasonRecovery)
	selfReport.RunID = "stale"
	c.apply(0, identified(t, "x", "s/stale"), measured("stale", time.Minute), Probed{SelfReport: selfReport}, up)
	require.Empty(t, c.nodes[0].RunWithinMaxLag())

	c.apply(0, measured("current", 0))
	require.NotEqual(t, "stale", c.nodes[0].RunWithinMaxLag())
	selfReport.RunID = "current"
	c.apply(0, identified(t, "x", "s/current"), Probed{SelfReport: selfReport})
	require.Equal(t, "current", c.nodes[0].RunWithinMaxLag())

	selfReport.RunID = ""
	c.apply(0, identified(t, "x", "s/unmeasured"), Probed{SelfReport: selfReport})
	require.Empty(t, c.nodes[0].RunWithinMaxLag(), "the prober has moved on to a server that doesn't tell its progress")
}
