package simnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/node"
)

// ErrRemoved is returned by calls on a node that RemoveNode has taken out of the cluster.
var ErrRemoved = errors.New("simnode: the node was removed")

// Nodes lists the nodes of the cluster by their numbers, running or not.
func (s *Sim) Nodes() []*Node {
	return slices.DeleteFunc(slices.Clone(s.everyNode()), func(n *Node) bool { return !n.listed.Load() })
}

// Node is node n, counted from 1. A removed node keeps its number. Node panics if there has
// never been such a node, as an index out of range does.
func (s *Sim) Node(n int) *Node {
	nodes := s.everyNode()
	if n < 1 || n > len(nodes) {
		panic(fmt.Sprintf("simnode: node %d of a cluster with nodes 1 to %d", n, len(nodes)))
	}
	return nodes[n-1]
}

// everyNode is Nodes with those that are being added and those that were removed. The caller
// must not change the slice.
func (s *Sim) everyNode() []*Node {
	if nodes := s.roster.Load(); nodes != nil {
		return *nodes
	}
	return nil
}

// enrol makes the next node, without a process. tcp is nil in memory.
func (s *Sim) enrol(tcp net.Listener) *Node {
	nodes := s.everyNode()
	n := &Node{sim: s, number: len(nodes) + 1, port: address.MemoryPort + len(nodes), tcp: tcp}
	if tcp != nil {
		n.port = address.PortOf(tcp)
	}
	s.clientLinks(n.number)
	nodes = append(slices.Clip(nodes), n)
	s.roster.Store(&nodes)
	return n
}

// nodeNumbers returns the numbers of Nodes.
func (s *Sim) nodeNumbers() (numbers []int) {
	for _, n := range s.Nodes() {
		numbers = append(numbers, n.number)
	}
	return numbers
}

// running returns the processes of the nodes that aren't killed.
func (s *Sim) running() (out []*process) {
	for _, n := range s.everyNode() {
		if p := n.process.Load(); p != nil {
			out = append(out, p)
		}
	}
	return out
}

// AddNode starts one more node with the next number, and returns when it serves and its vote
// counts. From then on DSN, Nodes and the setting simnode.nodes name it, so that a driver with
// discover=sql finds it. Transactions go on meanwhile. If ctx ends first, the node is removed
// again. With Config.SingleWriter the node is a replica.
func (s *Sim) AddNode(ctx context.Context) (*Node, error) {
	leave, err := s.changeMembers(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	if len(s.Nodes()) >= MaxNodes {
		return nil, fmt.Errorf("simnode: AddNode: the cluster has %d nodes, more are not allowed", MaxNodes)
	}
	var tcp net.Listener
	if !s.cfg.InMemory {
		port := 0
		if s.cfg.Port != 0 {
			port = s.cfg.Port + len(s.everyNode())
		}
		listeners, err := address.Listen(1, port)
		if err != nil {
			return nil, fmt.Errorf("simnode: AddNode: %w", errors.Unwrap(err))
		}
		tcp = listeners[0]
	}
	n := s.enrol(tcp)
	if err := s.admit(ctx, n); err != nil {
		n.retire()
		return nil, fmt.Errorf("simnode: node %d was not added: %w", n.number, err)
	}
	n.listed.Store(true)
	s.record(n.String(), "add", "the node has joined the cluster")
	return n, nil
}

// admit starts a new node as a follower, and makes it a member when it has caught up.
func (s *Sim) admit(ctx context.Context, n *Node) error {
	if err := n.start(); err != nil {
		return err
	}
	if err := n.waitReady(ctx); err != nil {
		return err
	}
	if n.killed() {
		return errKilled
	}
	return s.reconfigure(ctx, append(s.Nodes(), n))
}

// RemoveNode takes node n out of the cluster for good, whether it runs or not; it can't be the
// last one. The node leaves simnode.nodes at once and tells probes that it is read-only. After a
// second it ends each session between two transactions with 57P01, and after ten the rest. Then
// it loses its vote and stops. If ctx ends first, the node stays in the cluster.
func (s *Sim) RemoveNode(ctx context.Context, n int) error {
	leave, err := s.changeMembers(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if count := len(s.everyNode()); n < 1 || n > count {
		return fmt.Errorf("simnode: RemoveNode: there is no node %d, the nodes are 1 to %d", n, count)
	}
	leaving := s.Node(n)
	if err := s.removable(leaving); err != nil {
		return err
	}
	leaving.listed.Store(false)
	s.controller.Wake()
	resume, err := leaving.sendClientsAway(ctx)
	if err == nil {
		err = s.reconfigure(ctx, s.Nodes())
	}
	if err != nil {
		leaving.listed.Store(true)
		resume()
		return fmt.Errorf("simnode: node %d was not removed: %w", n, err)
	}
	leaving.retire()
	s.record(leaving.String(), "remove", "the node has left the cluster")
	return nil
}

// removable says why a node can't leave the cluster, or is nil.
func (s *Sim) removable(n *Node) error {
	switch {
	case !n.listed.Load():
		return fmt.Errorf("%w: node %d", ErrRemoved, n.number)
	case len(s.Nodes()) == 1:
		return fmt.Errorf("simnode: RemoveNode: node %d is the last one", n.number)
	case n == s.Writer():
		return fmt.Errorf("simnode: RemoveNode: node %d is the single writer; call Failover first", n.number)
	}
	return nil
}

// addableNow returns an error that names the outage, if one would keep AddNode waiting.
func (s *Sim) addableNow() error {
	outage := s.storage.Outage()
	if outage == "" && s.controller == nil { // a replica needs no majority
		outage = s.network.Outage()
	}
	if outage != "" {
		return fmt.Errorf("simnode: no node can be added during %w: %s", fault.ErrOutage, outage)
	}
	return nil
}

// removableNow is removable, and also names the outage that would keep RemoveNode waiting.
func (s *Sim) removableNow(n *Node) error {
	if outage := s.storage.Outage(); outage != "" && s.controller == nil { // removing a replica writes nothing to the storage
		return fmt.Errorf("simnode: node %d can't be removed during %w: %s", n.number, fault.ErrOutage, outage)
	}
	return s.removable(n)
}

// changeMembers waits until no other change of members is under way.
func (s *Sim) changeMembers(ctx context.Context) (leave func(), err error) {
	select {
	case s.changing <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("simnode: another change of members is under way: %w", context.Cause(ctx))
	case <-s.over:
		return nil, ErrClosed
	}
	if s.isClosed() || ctx.Err() != nil {
		<-s.changing
		return nil, cmp.Or(context.Cause(ctx), ErrClosed)
	}
	return s.endChange, nil
}

// endChange lets the next change of members begin. The storage may still write the configuration
// of a change that was given up, so that is first put right, as soon as the storage answers.
func (s *Sim) endChange() {
	s.controller.Wake()
	if !s.unsettled {
		<-s.changing
		return
	}
	go func() { // ends with the volume at the latest
		_ = s.reconfigure(context.Background(), s.Nodes())
		s.unsettled = false
		<-s.changing
	}()
}

// reconfigure writes a configuration to the log (rule 17). Commits wait meanwhile, because
// the storage would refuse those with the votes of the old one.
func (s *Sim) reconfigure(ctx context.Context, members []*Node) error {
	if s.controller != nil {
		return nil // replicas are no members
	}
	limit, cancel := s.clock.WithTimeout(ctx, longestHold, nil)
	defer cancel()
	var running []*node.Node
	for _, n := range s.everyNode() {
		if p := n.process.Load(); p != nil && !n.frozen.Load() {
			running = append(running, p.node)
			resume := sync.OnceFunc(p.node.Hold())
			defer resume()
			defer context.AfterFunc(limit, resume)()
		}
	}
	for _, core := range running {
		core.WaitDecided(ctx)
	}
	ids := make([]txlog.NodeID, len(members))
	for i, n := range members {
		ids[i] = txlog.NodeID(n.number)
	}
	if err := s.volume.Reconfigure(ctx, ids); err != nil {
		s.unsettled = true
		return err
	}
	for _, core := range running {
		core.WaitReconfigured(ctx, ids)
	}
	return nil
}
