package page

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/sliceset"
	"github.com/anywriter/anywriter/simnode"
)

// The sizes of faults: easy to see, and too small to make a node count as frozen.
const (
	slowLatency = 20 * time.Millisecond
	cacheLag    = 100 * time.Millisecond
	storageLoss = 0.3
)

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

// control is one switch or button.
type control struct {
	of, name string
	// start turns the switch on, or performs the action.
	start func() error
	// action is set for a button, which is never on.
	action bool

	// shows, if not nil, reports whether a fault belongs to the switch, whatever has set it: the page,
	// SQL or the demo's schedule.
	shows func(fault) bool
	// own is the ID of the last fault that the switch has set.
	own int

	// stop is set while a switch that is no fault is on, and turns it off.
	stop func()
}

// faults returns the IDs of the switch's active faults.
func (c *control) faults(active []fault) (ids []int) {
	for _, f := range active {
		if c.shows != nil && c.shows(f) {
			ids = append(ids, f.ID)
		}
	}
	return ids
}

func (c *control) on(active []fault) bool { return c.stop != nil || len(c.faults(active)) > 0 }

func (c *control) turnOn(sim *simnode.Sim) error {
	if c.on(activeFaults(sim)) {
		return nil
	}
	err := c.start()
	for _, id := range c.faults(activeFaults(sim)) {
		c.own = id
	}
	return err
}

func (c *control) turnOff(sim *simnode.Sim) {
	if c.stop != nil {
		c.stop()
	}
	for _, id := range c.faults(activeFaults(sim)) {
		sim.EndFault(id)
	}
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
		c.all = append(c.all, background(wholeCluster, "Send traffic", config.Traffic))
	}
	c.all = append(c.all, action(wholeCluster, "Add node", func() error { return addNode(sim) }))
	c.all = append(c.all, storageControls(sim)...)
	c.followNodes()
	return c
}

// followNodes gives switches to the nodes that have joined, and takes them from those that were removed.
func (cs *controls) followNodes() {
	if cs.sim == nil {
		return
	}
	present := friend.Of(cs.sim).PresentNodes(cs.sim)
	for _, n := range sliceset.Without(cs.nodes, present) {
		cs.all = slices.DeleteFunc(cs.all, func(c *control) bool { return c.of == nodeName(n) })
	}
	for _, n := range sliceset.Without(present, cs.nodes) {
		cs.all = append(cs.all, nodeControls(cs.sim, n)...)
	}
	cs.nodes = present
}

func headName(h simnode.HeadStatus) string       { return fmt.Sprint("head ", h.Number) }
func nodeName(n *simnode.Node) string            { return fmt.Sprint("node ", n.Number()) }
func storageName(s simnode.StorageStatus) string { return fmt.Sprint("storage ", s.Number) }

// errOf drops a fault's Undo: a switch ends its faults by their IDs.
func errOf(_ simnode.Undo, err error) error { return err }

func nodeControls(sim *simnode.Sim, n *simnode.Node) []*control {
	of, here := nodeName(n), simnode.AtNode(n.Number())
	toggle := func(name string, start func() error, kinds ...string) *control {
		shows := func(f fault) bool { return slices.Contains(kinds, f.kind) && f.actsOn(n.Number()) }
		return &control{of: of, name: name, start: start, shows: shows}
	}
	sure := func(inject func() simnode.Undo) func() error {
		return func() error { return errOf(inject(), nil) }
	}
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
		toggle("Kill", sure(n.Kill), "kill"),
		toggle("Freeze", sure(n.Freeze), "freeze"),
		toggle("Isolate", sure(n.Isolate), "isolate"),
		toggle("Partition", sure(partition), "partition", "partition_one_way"),
		toggle("Slow", func() error { return errOf(sim.SetLatency(simnode.AtClients(), here, slowLatency, 0)) }, "set_latency"),
		toggle("Read-only", sure(n.SetReadOnly), "set_read_only"),
		action(of, "Remove", func() error { return removeNode(sim, n) }),
	}
	if sim.Storage() == nil {
		return out // in front of PostgreSQL nodes have no caches
	}
	return append(out, toggle("Lag", func() error { return n.SetLag(cacheLag) }, "set_lag"))
}

func storageControls(sim *simnode.Sim) (out []*control) {
	toggle := func(of string, part int, name, kind string, start func(int) (simnode.Undo, error)) *control {
		return &control{
			of: of, name: name, start: func() error { return errOf(start(part)) },
			shows: func(f fault) bool { return f.kind == kind && f.part == part },
		}
	}
	for _, h := range sim.Heads() {
		of, n := headName(h), h.Number
		out = append(out,
			toggle(of, n, "Kill", "kill_head", sim.KillHead),
			toggle(of, n, "Freeze", "freeze_head", sim.FreezeHead),
			toggle(of, n, "Isolate", "isolate_head", sim.IsolateHead),
		)
	}
	for _, s := range sim.Storage() {
		of, n := storageName(s), s.Number
		stop := toggle(of, n, "Stop", "stop_storage", sim.StopStorage)
		alone := stop.shows
		stop.shows = func(f fault) bool { return alone(f) || f.kind == "stop_az" && f.part == s.AZ }
		out = append(out,
			stop,
			toggle(of, n, "Slow", "slow_storage", func(n int) (simnode.Undo, error) { return sim.SlowStorage(n, slowLatency) }),
			toggle(of, n, "Lossy", "fail_storage", func(n int) (simnode.Undo, error) { return sim.FailStorage(n, storageLoss) }),
			action(of, "Replace", func() error { return sim.ReplaceStorage(n) }),
		)
	}
	return out
}

// action makes a button of something that can't be undone.
func action(of, name string, run func() error) *control {
	return &control{of: of, name: name, start: run, action: true}
}

// background makes a switch of a function that runs until its context ends.
func background(of, name string, run func(context.Context)) *control {
	c := &control{of: of, name: name}
	c.start = func() error {
		ctx, cancel := context.WithCancel(context.Background())
		var joined sync.WaitGroup
		joined.Go(func() { run(ctx) }) // ends when the switch is turned off
		c.stop = func() {
			cancel()
			joined.Wait()
			c.stop = nil
		}
		return nil
	}
	return c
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
		c.turnOff(cs.sim)
	case c.action:
		return c.start, nil
	default:
		return nil, c.turnOn(cs.sim)
	}
	return nil, nil
}

func (cs *controls) states() []switchState {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.followNodes()
	out := []switchState{}
	if cs.sim == nil {
		return out
	}
	faults := activeFaults(cs.sim)
	for _, c := range cs.all {
		out = append(out, switchState{c.of, c.name, c.on(faults), c.action})
	}
	return out
}

// heal ends all faults, also those that no switch shows, and waits until the nodes serve.
func (cs *controls) heal() error {
	cs.mu.Lock()
	sim := cs.sim
	cs.mu.Unlock()
	if sim == nil {
		return nil
	}
	return withMemberTimeout("not all nodes serve", sim.EndFaults)
}

// endFault ends the fault with an ID, if it is active.
func (cs *controls) endFault(id int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.sim != nil {
		cs.sim.EndFault(id)
	}
}

// close ends what the page has started, and removes the switches.
func (cs *controls) close() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range slices.Backward(cs.all) { // the traffic last: it may wait for a node
		cs.sim.EndFault(c.own)
		if c.stop != nil {
			c.stop()
		}
	}
	cs.all, cs.sim = nil, nil
}
