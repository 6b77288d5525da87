package status

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestReport(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
		require.NoError(t, err)
		defer sim.Close()
		_, err = sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 5*time.Millisecond, 0)
		require.NoError(t, err)
		sim.Node(2).SetReadOnly()
		sim.Node(3).Kill()
		config, err := cluster.ParseConfig(sim.DSN() + "&zones=a,b,c&zone=a&read_from=prefer_replicas")
		require.NoError(t, err)
		config.DialFunc = sim.Dial
		o, err := Open(t.Context(), config)
		require.NoError(t, err)
		defer o.Close()

		began := time.Now()
		o.Settle(t.Context(), time.Minute)
		text := o.Report(t.Context(), time.Minute).String()
		require.Less(t, time.Since(began), time.Second)
		require.Regexp(t, `Up +Writer +a +simnode 15\S* +10.00 ms +\d of 100 +writes\n`, text)
		require.Regexp(t, `Up +ReadOnly +b .* reads\n`, text)
		require.Regexp(t, `Down +Unknown +c +- +- +- +nothing\n`, text)
		require.Contains(t, text, "A write would go to "+sim.Node(1).Addr()+".\nA read would go to "+sim.Node(2).Addr()+".\n")
	})
}

func TestServerTextCannotCommandTheTerminal(t *testing.T) {
	text := Report{Nodes: []Node{{Version: "\x1b[2J", Note: "\x1b]0;x\a"}}}.String()
	require.NotContains(t, text, "\x1b")
}

func TestLagIsShown(t *testing.T) {
	r := Of(cluster.Stats{Nodes: []cluster.NodeStats{
		{Addr: "a", Reserve: true},
		{Addr: "b", Lag: 2500 * time.Millisecond, LagKnown: true, ReplicationStopped: true},
	}}, time.Time{})
	require.Regexp(t, `GETS +LAG\na .* nothing \(reserve\) +-\nb .* nothing +2.5 s \(stopped\)\n`, r.String())
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Regexp(t, `"lag_seconds":null.*"lag_seconds":2.5,"replication_stopped":true`, string(text))
}
