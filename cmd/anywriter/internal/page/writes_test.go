package page

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

func TestHeadlineNamesAProblemOfRealServers(t *testing.T) {
	report := status.Report{Nodes: []status.Node{{Addr: "a:1", State: "Up"}}, Writes: []string{"a:1"}}
	r := recorder{config: Config{Report: func(context.Context) status.Report { return report }}}
	require.False(t, r.next(t.Context()).Alarm)

	report.Problems = []replication.Finding{{Node: "a:1", What: "Commits wait.", Remedy: "Start the standby."}}
	f := r.next(t.Context())
	require.True(t, f.Alarm)
	require.Equal(t, "Problem at a:1: Commits wait.", f.Headline)
	require.True(t, f.Nodes[0].HasProblem)
	require.Equal(t, "Commits wait. Start the standby.", f.Nodes[0].Note)
	require.Contains(t, f.Events[len(f.Events)-1].Text, "Commits wait.")

	report.Problems, report.Warnings = nil, []replication.Finding{{Node: "a:1", What: "Commits couldn't be checked.", Remedy: "Grant a role."}}
	f = r.next(t.Context())
	require.Equal(t, "1 of 1 nodes take writes; warning at a:1: Commits couldn't be checked.", f.Headline)
	require.Equal(t, "Commits couldn't be checked. Grant a role.", f.Nodes[0].Note)
}

func TestTrialsOfCommitsLeaveOtherFaultsAlone(t *testing.T) {
	for name, cfg := range map[string]simnode.Config{"several writers": {}, "one writer": {SingleWriter: true}, "DSQL": {DSQL: true}} {
		synctest.Test(t, func(t *testing.T) {
			cfg.InMemory = true
			sim := drivertest.StartSim(t, cfg)
			c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{sim.DSN()}, DialFunc: sim.Dial})
			require.NoError(t, err)
			defer c.Close()
			r := recorder{config: Simulated("sim", sim, c)}
			time.Sleep(time.Second)
			length := sim.LogLength()
			healthy := r.next(t.Context())
			require.Equal(t, length, sim.LogLength(), "%s: no trial without a fault", name)

			_, err = sim.RejectCommits(1)
			require.NoError(t, err)
			require.Equal(t, healthy.Headline+"; 1 fault is active: reject with 40001: commits", r.next(t.Context()).Headline, name)
			require.Zero(t, sim.Injections()[0].Hits, name)

			for storage := 1; storage <= 3; storage++ {
				_, err = sim.FailStorage(storage, 1)
				require.NoError(t, err)
			}
			require.Contains(t, r.next(t.Context()).Headline, "No write commits: ", name)
		})
	}
}

func TestTimeLineFollowsANodeFromStartToRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startSim(t)
		addr := sim.Node(1).Addr()
		r := recorder{config: Config{Sim: sim, Report: func(context.Context) status.Report {
			return status.Of(cluster.Stats{Nodes: []cluster.NodeStats{{Addr: addr}}}, time.Now())
		}}}
		require.NotContains(t, r.next(t.Context()).Headline, "No write commits", "the driver hasn't heard from any node yet")
		require.NoError(t, sim.RemoveNode(t.Context(), 1))
		events := r.next(t.Context()).Events
		require.Equal(t, "node 1 has left the cluster", events[len(events)-1].Text)
	})
}
