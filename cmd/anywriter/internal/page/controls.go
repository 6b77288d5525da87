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
)

// wholeCluster is the owner of the switch that isn't a fault.
const wholeCluster = "cluster"

// switchState is a switch as the browser sees it.
type switchState struct {
	Of   string `json:"of"` // such as "node 2"
	Name string `json:"name"`
	On   bool   `json:"on"`
}

// control is one switch.
type control struct {
	of, name string
	start    func() (simnode.Undo, error)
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
	mu  sync.Mutex // held while a fault starts or ends, so that clicks act in order
	all []*control
}

func newControls(config Config) *controls {
	c, sim := new(controls), config.Sim
	if sim == nil {
		return c
	}
	if config.Traffic != nil {
		c.all = append(c.all, &control{of: wholeCluster, name: "Send traffic", start: background(config.Traffic)})
	}
	for _, n := range sim.Nodes() {
		c.all = append(c.all, nodeControls(sim, n)...)
	}
	for _, s := range sim.Storage() {
		c.all = append(c.all, &control{
			of: storageName(s), name: "Stop", start: func() (simnode.Undo, error) { return sim.StopStorage(s.Number) },
		})
	}
	return c
}

func nodeName(n *simnode.Node) string            { return fmt.Sprint("node ", n.Number()) }
func storageName(s simnode.StorageStatus) string { return fmt.Sprint("storage ", s.Number) }

func nodeControls(sim *simnode.Sim, n *simnode.Node) []*control {
	sure := func(fault func() simnode.Undo) func() (simnode.Undo, error) {
		return func() (simnode.Undo, error) { return fault(), nil }
	}
	of, here := nodeName(n), simnode.AtNode(n.Number())
	var others []simnode.Endpoint
	for _, other := range sim.Nodes() {
		if other != n {
			others = append(others, simnode.AtNode(other.Number()))
		}
	}
	out := []*control{
		{of: of, name: "Kill", start: sure(n.Kill), lasts: func() bool { return n.Status().State == simnode.StateKilled }},
		{of: of, name: "Freeze", start: sure(n.Freeze), lasts: func() bool { return n.Status().State == simnode.StateFrozen }},
		{of: of, name: "Isolate", start: sure(n.Isolate)},
		{of: of, name: "Partition", start: sure(func() simnode.Undo { return sim.Partition([]simnode.Endpoint{here}, others) })},
		{of: of, name: "Slow", start: func() (simnode.Undo, error) { return sim.SetLatency(simnode.AtClients(), here, slowLatency, 0) }},
		{of: of, name: "Read-only", start: sure(n.SetReadOnly)},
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
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.all {
		if c.of != of || c.name != name {
			continue
		}
		if !on {
			c.stop()
		} else if !c.on() {
			undo, err := c.start()
			if err != nil {
				return err
			}
			c.undo = undo
		}
		return nil
	}
	return fmt.Errorf("there is no switch %q of %q", name, of)
}

func (cs *controls) states() []switchState {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	out := []switchState{}
	for _, c := range cs.all {
		out = append(out, switchState{c.of, c.name, c.on()})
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
	cs.all = nil
}
