package fault

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// Network injects the faults of links. It is safe for concurrent use. Each fault returns the
// function that undoes it.
type Network struct {
	registry *Registry
	fabric   *fabric.Fabric
	baseline fabric.Link
	nodes    func() []int

	disruptions atomic.Int64 // counts the active faults that may keep nodes from hearing each other

	mu    sync.Mutex
	undos []func() // of the faults since the last Heal
}

// NewNetwork returns the Network of a fabric. baseline is a link without faults, and nodes returns
// the numbers of the cluster's current nodes.
func NewNetwork(registry *Registry, f *fabric.Fabric, baseline fabric.Link, nodes func() []int) *Network {
	return &Network{registry: registry, fabric: f, baseline: baseline, nodes: nodes}
}

// Partition cuts every link between two groups, in both directions.
func (n *Network) Partition(a, b address.Group) func() {
	f := Injection{Kind: "partition", Text: a.Name + " | " + b.Name, Nodes: address.AimedAt(a, b)}
	return n.AddDisruption("partition", f, n.fabric.Partition(a.Addrs, b.Addrs))
}

// PartitionOneWay cuts the links from one group to another.
func (n *Network) PartitionOneWay(from, to address.Group) func() {
	f := Injection{Kind: "partition_one_way", Text: from.Name + " > " + to.Name, Nodes: address.AimedAt(from, to)}
	return n.AddDisruption("partition", f, n.fabric.PartitionOneWay(from.Addrs, to.Addrs))
}

// IsolateNode cuts all links of a node.
func (n *Network) IsolateNode(node int) func() {
	addr := address.OfNode(node)
	return n.AddDisruption("isolate", Injection{Kind: "isolate", Node: node, Text: addr.String()}, n.fabric.Isolate(addr))
}

// SetLatency delays the messages between two groups, in both directions.
func (n *Network) SetLatency(a, b address.Group, latency, jitter time.Duration) (func(), error) {
	return n.setLinks("latency", a, b, func(l *fabric.Link) { l.Latency, l.Jitter = latency, jitter })
}

// SetLoss drops a share of the messages between two groups, in both directions.
func (n *Network) SetLoss(a, b address.Group, share float64) (func(), error) {
	return n.setLinks("loss", a, b, func(l *fabric.Link) { l.Loss = share })
}

func (n *Network) setLinks(event string, a, b address.Group, change func(*fabric.Link)) (func(), error) {
	link := n.baseline
	change(&link)
	if err := link.Validate(); err != nil {
		return nil, fmt.Errorf("simnode: %w", err)
	}
	var undos []func()
	for _, x := range a.Addrs {
		for _, y := range b.Addrs {
			undos = append(undos, n.fabric.ChangeLink(x, y, change), n.fabric.ChangeLink(y, x, change))
		}
	}
	undo := func() { callAll(undos) }
	text := fmt.Sprintf("%v - %v latency=%v jitter=%v loss=%v", a, b, link.Latency, link.Jitter, link.Loss)
	f := Injection{Kind: "set_" + event, Text: text, Nodes: address.AimedAt(a, b)}
	if clients := address.Clients().Addrs; slices.Equal(a.Addrs, clients) || slices.Equal(b.Addrs, clients) {
		return n.add(event, f, undo), nil // the nodes still hear each other
	}
	return n.AddDisruption(event, f, undo), nil
}

// ChangeLinksTo changes the links from all nodes and the storage to one address, and records no
// fault. The links of a node that is added later stay unchanged.
func (n *Network) ChangeLinksTo(to fabric.Addr, change func(*fabric.Link)) (undo func()) {
	senders := address.Storage().Addrs
	for _, node := range n.nodes() {
		senders = append(senders, address.OfNode(node))
	}
	var undos []func()
	for _, from := range senders {
		if from != to {
			undos = append(undos, n.fabric.ChangeLink(from, to, change))
		}
	}
	return func() { callAll(undos) }
}

// AddDisruption records a change of links that may keep nodes from hearing each other, so that Heal
// undoes it. event is the kind of the event that is logged, and f.Text says which links are affected.
func (n *Network) AddDisruption(event string, f Injection, undo func()) func() {
	n.disruptions.Add(1)
	return n.add(event, f, func() {
		undo()
		n.disruptions.Add(-1)
	})
}

// add is AddDisruption for any change of links.
func (n *Network) add(event string, f Injection, undo func()) func() {
	log := n.registry.cfg.Log
	log("network", event, f.Text)
	f.Text = event + " " + f.Text
	once := n.registry.Add(f, func() {
		undo()
		log("network", "heal", f.Text)
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.undos = append(n.undos, once)
	return once
}

// Disrupted reports whether a fault of the network may keep nodes from hearing each other.
func (n *Network) Disrupted() bool { return n.disruptions.Load() > 0 }

// Heal undoes every active fault of the network.
func (n *Network) Heal() {
	n.mu.Lock()
	undos := n.undos
	n.undos = nil
	n.mu.Unlock()
	callAll(undos)
}

func callAll(funcs []func()) {
	for _, f := range funcs {
		f()
	}
}
