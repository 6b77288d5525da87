package topology

import (
	"context"
	"sync"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/topology/admission"
	"github.com/anywriter/anywriter/health"
)

// Open starts watching the nodes and connecting to them, and returns at once. The caller
// must call Close.
func Open(config Config) (*Topology, error) {
	picker, err := balancer.Parse(config.Settings.Balancer)
	if err != nil {
		return nil, err
	}
	t := &Topology{
		config: config, settings: config.Settings, mixed: config.Mixed, picker: picker, seed: config.Seed,
		clock: config.Clock, events: config.Events,
		firstRound: make(chan struct{}), closing: make(chan struct{}), changing: make(chan struct{}, 1),
	}
	if profile, ok := engine.ByName(config.Settings.Engine); ok {
		t.named = &profile
	}
	t.context, t.cancel = context.WithCancel(context.Background())
	t.start()
	return t, nil
}

// Context returns a context that is cancelled when Close begins.
func (t *Topology) Context() context.Context { return t.context }

// Background runs f in a goroutine. Close cancels its context and waits for it.
func (t *Topology) Background(f func(context.Context)) {
	t.background.start(func() { f(t.context) })
}

// Seed returns a seed for random waits that follows from Config.Seed and the number of
// operations so far.
func (t *Topology) Seed() uint64 { return t.seed + t.sequence.Load() }

// NewSeed is like Seed, but counts as an operation, so that no two callers get the same.
func (t *Topology) NewSeed() uint64 { return t.seed ^ t.sequence.Add(1) }

// start makes the nodes and begins to watch them.
func (t *Topology) start() {
	t.gate = admission.New(balancer.MaxCandidates, t.settings.MaxConnsPerNode, t.clock.Nanos)
	watched := make([]health.Node, 0, len(t.config.Nodes))
	for i, from := range t.config.Nodes {
		n := newNode(t, i, from)
		n.position(t.settings, i)
		t.nodes = append(t.nodes, n)
		watched = append(watched, n.watch())
	}
	t.monitor = health.NewMonitor(health.Config{
		Nodes: watched, ProbeInterval: t.settings.ProbeInterval, OnChange: t.changed, Seed: t.seed,
	})
	t.round.begin(t)
	t.publish()
	t.monitor.Start()
}

// changed is called by the monitor when the report on node i has changed.
func (t *Topology) changed(v *health.View, i int) {
	t.publish()
	if n, r := t.nodeAt(i), v.Reports[i]; n != nil && n.reported != r.State {
		n.reported = r.State
		n.pace(r.State)
		t.events.StateChanged(n.addr, r)
	}
}

// closeGrace is how long Close lets operations that are under way go on before
// it cuts their connections.
const closeGrace = 5 * time.Second

// drainLimit is how long Close waits in the end for connections of DialFunc whose own
// Close takes its time. Those of the system close at once.
const drainLimit = time.Second

// Close refuses new operations, waits for those under way, and closes all
// connections. Operations that take longer than five seconds are cut. It
// returns when every goroutine of the cluster has ended and every lease has
// been given back; calling it again waits for the same. Only a connection of DialFunc
// whose Close doesn't return is left behind, after a second and with a warning.
func (t *Topology) Close() { t.closeOnce.Do(t.shutDown) }

// shutDown does the work of Close; a second Close waits for it.
func (t *Topology) shutDown() {
	err := ErrClosed
	t.fatal.Store(&err)
	t.settle()
	close(t.closing)
	t.round.timer.Stop()
	overdue := time.AfterFunc(closeGrace, func() {
		for _, n := range t.roster() {
			n.sever()
		}
	})
	defer overdue.Stop()
	unready := time.AfterFunc(unreadyGrace, func() {
		for _, n := range t.roster() {
			n.traffic.CutUnready()
		}
	})
	defer unready.Stop()
	t.cancel()
	t.monitor.Close()
	nodes := t.roster()
	ofAll(nodes, (*Node).unprobe)
	t.background.close()
	ofAll(nodes, func(n *Node) { n.pool.Close() }) // ends when the node's last lease is given back
	for _, n := range nodes {                      // cancel requests of dials that failed
		n.sever()
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
	defer cancel()
	for _, n := range nodes {
		n.drain(ctx)
	}
}

// ofAll calls f with all nodes at the same time.
func ofAll(nodes []*Node, f func(*Node)) {
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() { f(n) }) // ends with f, whose caller says what ends that
	}
	all.Wait()
}
