package page

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode"
)

// The sizes of faults: easy to see, and too small to make a node count as frozen.
const (
	slowLatency = 20 * time.Millisecond
	cacheLag    = 100 * time.Millisecond
	storageLoss = 0.3
)

// memberPatience bounds a change of members, which a fault of the storage can hold up.
const memberPatience = 15 * time.Second

// wholeCluster is the owner of the switches that aren't faults.
const wholeCluster = "cluster"

// switchState is a switch as the browser sees it.
type switchState struct {
	Of   string `json:"of"` // such as "node 2"
	Name string `json:"name"`
	On   bool   `json:"on"`
	// Action says that it is a button, and never on.
	Action bool `json:"action"`
}

// control is one switch.
type control struct {
	of, name string
	start    func() (simnode.Undo, error)
	run      func() error // in place of start, for an action
	undo     simnode.Undo // nil while it is off
	// lasts, if set, reports whether the fault is still in force: the end of a node's
	// process, or the demo's own schedule, can end it.
	lasts func() bool
}

func (c *control) stop() {
	if c.undo != nil {
		c.undo()
		c.undo = nil
	}
}

func (c *control) on() bool {
	if c.undo != nil && c.lasts != nil && !c.lasts() {
		c.undo = nil
	}
	return c.undo != nil
}

// controls are the switches of a page; none without a simulator.
type controls struct {
	mu    sync.Mutex   // held while a fault starts or ends, so that clicks act in order
	sim   *simnode.Sim // nil without one, and after close
	all   []*control
	nodes []*simnode.Node // those that have switches
}

func newControls(config Config) *controls {
	sim := config.Sim
	c := &controls{sim: sim}
	if sim == nil {
		return c
	}
	if config.Traffic != nil {
		c.all = append(c.all, &control{of: wholeCluster, name: "Send traffic", start: background(config.Traffic)})
	}
	c.all = append(c.all, action(wholeCluster, "Add node", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), memberPatience)
		defer cancel()
		_, err := sim.AddNode(ctx)
		return err
	}))
	c.all = append(c.all, storageControls(sim)...)
	c.followNodes()
	return c
}

// followNodes gives switches to the nodes that have joined.
func (cs *controls) followNodes() {
	if cs.sim == nil {
		return
	}
	for _, n := range cs.sim.Nodes() {
		if !slices.Contains(cs.nodes, n) {
			cs.nodes = append(cs.nodes, n)
			cs.all = append(cs.all, nodeControls(cs.sim, n)...)
		}
	}
}

func headName(h simnode.HeadStatus) string       { return fmt.Sprint("head ", h.Number) }
func nodeName(n *simnode.Node) string            { return fmt.Sprint("node ", n.Number()) }
func storageName(s simnode.StorageStatus) string { return fmt.Sprint("storage ", s.Number) }

func nodeControls(sim *simnode.Sim, n *simnode.Node) []*control {
	sure := func(fault func() simnode.Undo) func() (simnode.Undo, error) {
		return func() (simnode.Undo, error) { return fault(), nil }
	}
	of, here := nodeName(n), simnode.AtNode(n.Number())
	partition := func() simnode.Undo {
		var others []simnode.Endpoint
		for _, other := range sim.Nodes() {
			if other != n {
				others = append(others, simnode.AtNode(other.Number()))
			}
		}
		return sim.Partition([]simnode.Endpoint{here}, others)
	}
	out := []*control{
		{of: of, name: "Kill", start: sure(n.Kill), lasts: func() bool { return n.Status().State == simnode.StateKilled }},
		{of: of, name: "Freeze", start: sure(n.Freeze), lasts: func() bool { return n.Status().State == simnode.StateFrozen }},
		{of: of, name: "Isolate", start: sure(n.Isolate)},
		{of: of, name: "Partition", start: sure(partition)},
		{of: of, name: "Slow", start: func() (simnode.Undo, error) { return sim.SetLatency(simnode.AtClients(), here, slowLatency, 0) }},
		{of: of, name: "Read-only", start: sure(n.SetReadOnly)},
		action(of, "Remove", func() error {
			ctx, cancel := context.WithTimeout(context.Background(), memberPatience)
			defer cancel()
			return sim.RemoveNode(ctx, n.Number())
		}),
	}
	if sim.Storage() == nil {
		return out // in front of PostgreSQL nodes have no caches
	}
	var life uint32
	return append(out, &control{
		of: of, name: "Lag", lasts: func() bool { return n.Status().Incarnation == life },
		start: func() (simnode.Undo, error) {
			life = n.Status().Incarnation
			return func() { _ = n.SetLag(0) }, n.SetLag(cacheLag) // a killed node has no lag
		},
	})
}

func storageControls(sim *simnode.Sim) (out []*control) {
	for i, h := range sim.Heads() {
		of := headName(h)
		fault := func(start func(int) (simnode.Undo, error)) func() (simnode.Undo, error) {
			return func() (simnode.Undo, error) { return start(h.Number) }
		}
		is := func(state simnode.State) func() bool { return func() bool { return sim.Heads()[i].State == state } }
		out = append(out,
			&control{of: of, name: "Kill", start: fault(sim.KillHead), lasts: is(simnode.StateKilled)},
			&control{of: of, name: "Freeze", start: fault(sim.FreezeHead), lasts: is(simnode.StateFrozen)},
			&control{of: of, name: "Isolate", start: fault(sim.IsolateHead)},
		)
	}
	for i, s := range sim.Storage() {
		of, n := storageName(s), s.Number
		out = append(out,
			&control{of: of, name: "Stop", start: func() (simnode.Undo, error) { return sim.StopStorage(n) }, lasts: func() bool { return !sim.Storage()[i].Running }},
			&control{of: of, name: "Slow", start: func() (simnode.Undo, error) { return sim.SlowStorage(n, slowLatency) }},
			&control{of: of, name: "Lossy", start: func() (simnode.Undo, error) { return sim.FailStorage(n, storageLoss) }},
			action(of, "Replace", func() error { return sim.ReplaceStorage(n) }),
		)
	}
	return out
}

// action makes a button of something that can't be undone.
func action(of, name string, run func() error) *control {
	return &control{of: of, name: name, run: run}
}

// background makes a switch of a function that runs until its context ends.
func background(run func(context.Context)) func() (simnode.Undo, error) {
	return func() (simnode.Undo, error) {
		ctx, cancel := context.WithCancel(context.Background())
		var joined sync.WaitGroup
		joined.Go(func() { run(ctx) }) // ends when the switch is turned off
		return func() {
			cancel()
			joined.Wait()
		}, nil
	}
}

// set is idempotent, so that two browsers can't invert each other's clicks.
func (cs *controls) set(of, name string, on bool) error {
	run, err := cs.turn(of, name, on)
	if run != nil {
		return run() // it may take seconds, in which the page goes on
	}
	return err
}

// turn sets a switch, or returns the action that was asked for.
func (cs *controls) turn(of, name string, on bool) (run func() error, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.followNodes()
	i := slices.IndexFunc(cs.all, func(c *control) bool { return c.of == of && c.name == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no switch %q of %q", name, of)
	}
	switch c := cs.all[i]; {
	case !on:
		c.stop()
	case c.run != nil:
		return c.run, nil
	case !c.on():
		undo, err := c.start()
		if err != nil {
			return nil, err
		}
		c.undo = undo
	}
	return nil, nil
}

func (cs *controls) states() []switchState {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.followNodes()
	out := []switchState{}
	for _, c := range cs.all {
		out = append(out, switchState{c.of, c.name, c.on(), c.run != nil})
	}
	return out
}

// heal ends all faults that the page has started.
func (cs *controls) heal() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.all {
		if c.of != wholeCluster {
			c.stop()
		}
	}
}

// close turns all switches off and removes them.
func (cs *controls) close() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range slices.Backward(cs.all) { // the traffic last: it may wait for a node
		c.stop()
	}
	cs.all, cs.sim = nil, nil
}
