package topology

import (
	"cmp"
	"context"
	"math/rand/v2"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/topology/admission"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/health"
)

// Open starts watching the nodes and connecting to them, and returns at once. The caller must
// call Close.
func Open(config Config) (*Topology, error) {
	picker, err := balancer.Parse(config.Settings.Balancer)
	if err != nil {
		return nil, err
	}
	t := &Topology{
		config: config, settings: config.Settings, picker: cmp.Or(config.Picker, picker), clock: config.Clock, events: config.Events,
		changeLock: make(chan struct{}, 1),
	}
	if profile, ok := engine.ByName(config.Settings.Engine); ok {
		t.namedEngine = &profile
	}
	t.seeding.seed.Store(cmp.Or(config.Seed, rand.Uint64()))
	t.shutdown.init()
	t.idle.init(&t.settings)
	t.admission = admission.New(balancer.MaxCandidates, t.settings.MaxConnsPerNode, t.clock.Nanos)
	t.update(func(map[*Node][]nodestate.Event) {
		monitored := make([]health.Node, len(config.Nodes))
		for i, from := range config.Nodes {
			n := newNode(t, i, from, nodestate.Facts{Placement: placement(t.settings, i)})
			t.nodes, monitored[i] = append(t.nodes, n), n.monitored()
		}
		t.monitor = health.NewMonitor(health.Config{
			Nodes: monitored, ProbeInterval: t.settings.ProbeInterval, OnChange: t.healthChanged, Seed: t.seeding.seed.Load(),
		})
		t.beginStartup(balancer.Set{})
	})
	t.monitor.Start()
	t.tasks.start(t.idleLoop) // ends with the topology
	return t, nil
}

// Background runs f in a goroutine. Close cancels its context at once, and waits for it.
func (t *Topology) Background(f func(context.Context)) {
	t.tasks.start(func() { f(t.shutdown.accepting) })
}

// Reset replaces all connections, and forgets the timelines of servers that are out of reach.
// Connections in use are closed when they are released.
func (t *Topology) Reset() {
	for _, n := range t.all() {
		n.pool.resolver.ForgetTimelines()
		n.apply(nodestate.Reset{})
	}
}

// healthChanged is called by the monitor when the report on node i has changed.
func (t *Topology) healthChanged(v *health.View, i int) {
	t.publish()
	if n, r := t.nodeAt(i), v.Reports[i]; n != nil && n.reportedHealth != r.State && r.State != health.Unknown { // waking is no change
		n.reportedHealth = r.State
		t.events.StateChanged(n.addr, r)
	}
}
