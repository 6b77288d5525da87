package main

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// trafficCounts has what the page's charts are made of.
type trafficCounts struct{ succeeded, failed, retried int64 }

// startTraffic runs the page's traffic until stop is called. counts returns what was added since its last call.
func startTraffic(t *testing.T, sim *simnode.Sim) (counts func() trafficCounts, stop func()) {
	c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{pageDSN(sim)}, DialFunc: sim.Dial})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	virtualtime.Sleep(time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { newTraffic(sim, c).run(ctx) }) // ends with stop
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	var before trafficCounts
	return func() trafficCounts {
		stats := c.Stats()
		now := trafficCounts{failed: stats.NoNode}
		for _, n := range stats.Nodes {
			now.succeeded += n.Ops - n.Errors
			now.failed += n.Errors
			now.retried += n.Retries
		}
		added := trafficCounts{now.succeeded - before.succeeded, now.failed - before.failed, now.retried - before.retried}
		before = now
		return added
	}, stop
}

func TestTrafficOnAHealthyClusterNeverFails(t *testing.T) {
	for name, cfg := range map[string]simnode.Config{
		"strict": {}, "eventual": {Mode: simnode.Eventual}, "one writer": {SingleWriter: true}, "DSQL": {DSQL: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg.InMemory, cfg.Latency = true, 5*time.Millisecond
			sim := drivertest.StartSim(t, cfg)
			if !cfg.DSQL {
				require.NoError(t, sim.Node(3).SetLag(100*time.Millisecond))
			}
			counts, stop := startTraffic(t, sim)
			virtualtime.Sleep(time.Second)
			stop()
			assert.Zero(t, counts().failed, name)
			assert.Greater(t, sim.LogLength(), uint64(2*trafficWriters), "%s: it writes", name)
		})
	}
}

func TestTrafficShowsFailuresAndReadsDuringAnOutage(t *testing.T) {
	for name, fault := range map[string]func(*simnode.Node){
		"kill":    func(n *simnode.Node) { n.Kill() },
		"freeze":  func(n *simnode.Node) { n.Freeze() },
		"isolate": func(n *simnode.Node) { n.Isolate() },
	} {
		for _, beginsFirst := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
				outage := func() { fault(sim.Node(1)); fault(sim.Node(2)) }
				if !beginsFirst {
					outage()
				}
				counts, _ := startTraffic(t, sim)
				if beginsFirst {
					virtualtime.Sleep(300 * time.Millisecond)
					outage()
				}
				virtualtime.Sleep(time.Second)
				counts()
				virtualtime.Sleep(1500 * time.Millisecond) // the page takes a frame each 500 ms
				got := counts()
				assert.Greater(t, got.failed, got.retried, "%s, traffic first: %t", name, beginsFirst)
				assert.Greater(t, got.succeeded, int64(demoRate), "%s, traffic first: %t", name, beginsFirst)
			})
		}
	}
}
