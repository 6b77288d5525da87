package topology

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/pool"
	"github.com/anywriter/anywriter/internal/dsn"
)

// SetNodes replaces the nodes, as described at cluster.Cluster.SetNodes. Of the settings
// it reads the weights and zones. It reports the warnings when the change begins.
func (t *Topology) SetNodes(ctx context.Context, nodes []dsn.Node, settings dsn.Settings, warnings []string) error {
	calls := t.Calls() // keeps the topology awake
	if !calls.Begin() {
		return ErrClosed
	}
	defer calls.End()
	if err := t.awake(ctx); err != nil {
		return fmt.Errorf("anywriter: SetNodes: nothing has changed: %w", err)
	}
	select {
	case t.changing <- struct{}{}:
		defer func() { <-t.changing }()
	case <-ctx.Done():
		return fmt.Errorf("anywriter: SetNodes: another change of the nodes is under way: %w", ctx.Err())
	case <-t.work.accepting.Done():
		return ErrClosed
	}
	for _, w := range warnings {
		t.events.Warn(w)
	}
	next, err := t.enlist(nodes)
	if err == nil {
		err = t.ready(ctx, next)
	}
	if t.Closing() {
		err = ErrClosed
	}
	if err != nil {
		t.abandon()
		return err
	}
	t.replace(next, settings)
	return nil
}

// enlist returns the nodes of a configuration. Those that are there already stay;
// of the others each begins to be watched.
func (t *Topology) enlist(nodes []dsn.Node) ([]*Node, error) {
	next, present := make([]*Node, len(nodes)), t.Members()
	for i, from := range nodes {
		for _, n := range present {
			if n.origin.Equal(from) && !slices.Contains(next, n) {
				next[i] = n
				break
			}
		}
	}
	for _, n := range present {
		if !slices.Contains(next, n) {
			n.membership.Store(uint32(retiring))
		}
	}
	for i, from := range nodes {
		if next[i] != nil {
			continue
		}
		n, err := t.recruit(from)
		if err != nil {
			return nil, err
		}
		next[i] = n
	}
	return next, nil
}

// recruit adds a node that is joining.
func (t *Topology) recruit(from dsn.Node) (*Node, error) {
	index := t.freeIndex()
	if index == balancer.MaxCandidates {
		return nil, fmt.Errorf("anywriter: SetNodes: at most %d nodes are possible, with those that have been taken out and are still in use", index)
	}
	n := newNode(t, index, from)
	n.membership.Store(uint32(joining))
	if !t.enrol(n) {
		n.pool.Close()
		return nil, ErrClosed
	}
	if err := t.monitor.Add(index, n.watch()); err != nil {
		return nil, ErrClosed // which closes the node
	}
	return n, nil
}

// freeIndex returns an unused index, MaxCandidates if there is none. Only one goroutine
// may look for one at a time.
func (t *Topology) freeIndex() int {
	var used balancer.Set
	for _, n := range t.all() {
		used = used.With(n.index)
	}
	for i := range balancer.MaxCandidates {
		if !used.Has(i) && t.gate.InUse(i) == 0 {
			return i
		}
	}
	return balancer.MaxCandidates
}

// enrol lists a node. It reports whether it did: not after Close has begun.
func (t *Topology) enrol(n *Node) bool {
	t.publishing.Lock()
	if t.closed() {
		t.publishing.Unlock()
		return false
	}
	t.nodes = append(slices.Clone(t.nodes), n)
	t.publishing.Unlock()
	t.publish()
	return true
}

// ready waits until the nodes that are joining can be given work, and have their
// idle connections.
func (t *Topology) ready(ctx context.Context, next []*Node) error {
	var joined []*Node
	for _, n := range next {
		if n.standing() == joining {
			joined = append(joined, n)
		}
	}
	for {
		v := t.view.Load()
		missing, err := v.missing(joined)
		if err != nil {
			return err
		}
		if missing == nil {
			break
		}
		select {
		case <-v.superseded:
		case <-ctx.Done():
			return fmt.Errorf("anywriter: SetNodes: nothing has changed, since node %s isn't ready (%s): %w",
				missing.addr, missing.describe(), ctx.Err())
		case <-t.work.accepting.Done():
			return ErrClosed
		}
	}
	var all sync.WaitGroup
	errs := make([]error, len(joined))
	for i, n := range joined {
		if n.duplicateOf.Load() == nil {
			all.Go(func() { errs[i] = n.fill(ctx) }) // ends when its dials do, at the latest with ctx or by Close
		}
	}
	all.Wait()
	return errors.Join(errs...)
}

// missing returns a node of some that can't be given work yet, nil if there is none;
// an error if one turns this client away or belongs to another cluster.
func (v *view) missing(nodes []*Node) (*Node, error) {
	var missing *Node
	for _, n := range nodes {
		if denied := n.denied.Load(); denied != nil {
			return nil, fmt.Errorf("anywriter: SetNodes: nothing has changed, since node %s refuses this client: %w", n.addr, pgerr.Short(*denied))
		}
		var stranger *MismatchError
		if last := n.lastError.Load(); last != nil && errors.As(*last, &stranger) {
			return nil, fmt.Errorf("anywriter: SetNodes: nothing has changed: %w", pgerr.Short(stranger))
		}
		r := reportOf(v.health, n)
		well := r.Serving() && n.role.Load().Role != role.Unknown
		if !well && n.duplicateOf.Load() == nil {
			missing = n
		}
	}
	return missing, nil
}

// fill opens the idle connections that the node should have.
func (n *Node) fill(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.topology.work.accepting, cancel)()
	conns := make([]*pool.Conn[*Conn], min(n.topology.settings.MinIdle, n.topology.settings.MaxConnsPerNode))
	errs := make([]error, len(conns))
	var all sync.WaitGroup
	for i := range conns {
		// Ends when its dial does. The node isn't in use yet, so each gets its own.
		all.Go(func() { conns[i], errs[i] = n.obtain(ctx, n.topology.clock.Nanos(), false) })
	}
	all.Wait()
	for _, conn := range conns {
		if conn != nil {
			n.pool.Release(conn, n.topology.clock.Nanos())
		}
	}
	for _, err := range errs {
		if err != nil {
			return fmt.Errorf("anywriter: SetNodes: nothing has changed, since node %s gives no connection: %w", n.addr, pgerr.Short(err))
		}
	}
	return nil
}

// replace makes the next set the present one.
func (t *Topology) replace(next []*Node, settings dsn.Settings) {
	t.publishing.Lock()
	var joined, left []*Node
	for i, n := range next {
		if n.standing() == joining {
			joined = append(joined, n)
		}
		n.membership.Store(uint32(member))
		n.position(settings, i)
	}
	for _, n := range t.nodes {
		if n.standing() == retiring {
			n.membership.Store(uint32(leaving))
			left = append(left, n)
		}
	}
	rest := slices.DeleteFunc(slices.Clone(t.nodes), func(n *Node) bool { return slices.Contains(next, n) })
	t.nodes = slices.Concat(next, rest)
	t.publishing.Unlock()
	t.announce(joined, left)
}

// announce publishes a change of the set, and lets the nodes go that have left it.
func (t *Topology) announce(joined, left []*Node) {
	t.publish()
	t.review()
	t.events.NodesChanged(Addrs(joined), Addrs(left))
	for _, n := range left {
		t.discharge(n)
	}
}

// abandon undoes enlist.
func (t *Topology) abandon() {
	for _, n := range t.all() {
		switch n.standing() {
		case joining:
			n.membership.Store(uint32(leaving))
			t.discharge(n)
		case retiring:
			n.membership.Store(uint32(member))
		default:
		}
	}
	t.publish()
	t.review()
}

// review compares the nodes again after some have left: a node may have been another
// name of one of them, or have been superseded by it.
func (t *Topology) review() {
	t.identities.Lock()
	for _, n := range t.all() {
		if of := n.duplicateOf.Load(); of != nil && !n.standing().meets(of.standing()) {
			duplicate, _ := t.compare(n, n.known)
			n.duplicateOf.Store(duplicate)
		}
	}
	t.identities.Unlock()
	t.roles.mu.Lock()
	changes := t.assignRoles()
	t.roles.mu.Unlock()
	t.roleChanged(changes)
	t.publish()
}

// discharge lets a node go once nothing of it is in use. If Close has begun, that
// closes it.
func (t *Topology) discharge(n *Node) {
	// Ends when the last connection has been given back, which Close hastens.
	t.background.start(func() {
		n.pool.Close()
		t.monitor.Remove(n.index)
		n.unprobe()
		n.sever()
		t.publishing.Lock()
		t.nodes = slices.DeleteFunc(slices.Clone(t.nodes), func(o *Node) bool { return o == n })
		t.publishing.Unlock()
		t.publish()
	})
}
