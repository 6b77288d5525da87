package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/simnode"
)

func TestStatusReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
		o, err := status.Open(t.Context(), config)
		require.NoError(t, err)
		defer o.Close()

		began := time.Now()
		o.Settle(t.Context(), time.Minute)
		report := o.Report(t.Context(), time.Minute)
		require.Equal(t, "p2c", report.Balancer)
		text := report.String()
		require.Less(t, time.Since(began), time.Second)
		require.Regexp(t, `Up +Writer +a +simnode 18\S* +10.00 ms +\d of 100 +writes\n`, text)
		require.Regexp(t, `Up +ReadOnly +b .* reads\n`, text)
		require.Regexp(t, `Down +Unknown +c +- +- +- +nothing\n`, text)
		require.Contains(t, text, "A write would go to "+sim.Node(1).Addr()+".\nA read would go to "+sim.Node(2).Addr()+".\n")
		require.Regexp(t, "\nThe driver sends plain transactions.* to "+sim.Node(1).Addr()+", because .*balancer=p2c.*\n$", text)
	})
}
