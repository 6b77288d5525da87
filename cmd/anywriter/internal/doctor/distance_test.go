package doctor

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
)

func TestStatusAndDoctorNameAFarNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
		require.NoError(t, err)
		defer sim.Close()
		sim.SetLatency(simnode.AtClients(), simnode.AtNode(3), 35*time.Millisecond, 0)

		report := observe(t, sim, sim.DSN())
		require.Equal(t, []string{sim.Node(1).Addr(), sim.Node(2).Addr()}, report.Reads)
		require.Contains(t, fmt.Sprint(report), sim.Node(3).Addr()+": passed over for its distance")
		require.NotNil(t, report.Nodes[2].MaxConnections, "status still asks the node")
		findings := diagnose(t, sim.Dial, sim.DSN())
		require.Contains(t, findings, "It is passed over for its distance")
		require.Contains(t, findings, "Writes can go to 3 of 3 nodes, reads to 3.")
	})
}
