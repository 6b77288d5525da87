package discovery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sliceset"
)

// gracePeriod is how long a change waits for new nodes that neither answer nor fail. It is
// enough for a login with TLS inside a continent, and half of the default acquire_timeout.
const gracePeriod = 500 * time.Millisecond

// reconciler brings the topology in line with the last accepted list. While discovery runs,
// nothing else changes the topology's nodes.
type reconciler struct {
	topology        *topology.Topology
	warn            func(string)
	firstListDone   chan struct{} // firstListDone is closed once the first request has had its effect.
	finishFirstList func()        // finishFirstList closes firstListDone, and may be called repeatedly.

	sem        chan struct{} // sem is a lock that guards the fields below.
	list       []entry       // list is sorted by priority. It is nil until an answer is accepted.
	expected   []string      // expected are the addresses that the topology was last told to expect.
	graceStart time.Time     // graceStart is when the last grace period began.
	warned     skipReasons   // warned has the skipped nodes that have been logged.
}

func newReconciler(t *topology.Topology, warn func(string)) *reconciler {
	r := &reconciler{topology: t, warn: warn, firstListDone: make(chan struct{}), sem: make(chan struct{}, 1)}
	r.finishFirstList = sync.OnceFunc(func() {
		t.Discovered()
		close(r.firstListDone)
	})
	return r
}

// lock takes sem, which isn't a mutex because replace waits for nodes while it holds the lock.
func (r *reconciler) lock() (unlock func()) {
	r.sem <- struct{}{}
	return func() { <-r.sem }
}

// run reconciles whenever the list or a node has changed, until ctx ends.
func (r *reconciler) run(ctx context.Context) {
	for ctx.Err() == nil {
		unlock := r.lock()
		var graceEnds <-chan time.Time
		if left := gracePeriod - time.Since(r.graceStart); left > 0 {
			graceEnds = time.After(left)
		}
		nodes, changed := r.topology.Survey()
		for i, n := range nodes {
			if leadsToOldInstance(n) {
				n.Listed, n.Ready, n.Writes, n.Why = false, false, false, "its name still leads to the instance "+n.Server
				nodes[i] = n
			}
		}
		r.reconcile(nodes, graceEnds != nil)
		unlock()
		select {
		case <-changed:
		case <-graceEnds:
		case <-ctx.Done():
		}
	}
}

// reconcile makes at most one change. The change wakes run for the next one.
func (r *reconciler) reconcile(nodes []topology.Status, inGrace bool) {
	if r.list == nil {
		return
	}
	if part := activeEntries(r.list, nodes, inGrace); len(part) != len(r.expected) {
		r.expect(part)
		return
	}
	if join, leave := planChanges(nodes, inGrace); len(join)+len(leave) > 0 {
		r.topology.Exchange(join, leave)
		return
	}
	pending, serving := false, false
	skipped := skipReasons{}
	for _, n := range nodes {
		pending, serving = pending || n.Pending && !n.Member, serving || n.Member && n.Writes
		if !n.Member && !n.Ready && !n.Pending {
			skipped[n.Addr] = n.Why
		}
	}
	r.warned.replace(skipped, r.warn)
	if !pending || serving && !inGrace {
		r.finishFirstList()
	}
}

// skipReasons maps the address of each listed node that isn't used to the reason.
type skipReasons map[string]string

// replace stores next, and logs the nodes that weren't skipped before.
func (n *skipReasons) replace(next skipReasons, warn func(string)) {
	for addr, why := range next {
		if _, known := (*n)[addr]; !known {
			warn(fmt.Sprintf("discovery: node %s is listed, but not used: %s", addr, why))
		}
	}
	*n = next
}

// set applies the result of a request. An empty list changes no node.
func (r *reconciler) set(list []entry) {
	defer r.lock()()
	if r.apply(list); r.list == nil {
		r.finishFirstList()
	}
}

// restart removes all nodes, so that the nodes of list define the cluster.
func (r *reconciler) restart(list []entry) {
	defer r.lock()()
	r.expect(nil)
	members, _ := r.topology.Survey()
	r.topology.Exchange(nil, members)
	r.apply(list)
}

func (r *reconciler) apply(list []entry) {
	if len(list) == 0 {
		return
	}
	nodes, _ := r.topology.Survey()
	part := activeEntries(list, nodes, time.Since(r.graceStart) < gracePeriod)
	for _, n := range nodes {
		if !n.Member && leadsToOldInstance(n) { // dropping the node makes the next call dial it again
			r.expect(slices.DeleteFunc(slices.Clone(part), func(e entry) bool { return e.Name == n.Addr }))
		}
	}
	r.list = list
	r.expect(part)
}

// expect has the topology probe a part of the list. The topology publishes a view, which wakes run.
func (r *reconciler) expect(part []entry) {
	// A running grace period isn't extended, or a growing list would delay every change.
	if len(sliceset.Without(addrs(part), r.expected)) > 0 && time.Since(r.graceStart) >= gracePeriod {
		r.graceStart = time.Now()
	}
	r.expected = addrs(part)
	if err := r.topology.Expect(listedOf(part)); err != nil && r.topology.Context().Err() == nil {
		r.warn("discovery: " + err.Error())
	}
}

// listWithSeeds returns the list with the credentials and connection settings of other seeds.
func (r *reconciler) listWithSeeds(seeds Seeds) []entry {
	defer r.lock()()
	list := slices.Clone(r.list)
	for i, e := range list {
		if next, err := seeds.newEntry(Node{Addr: e.Name, ServerName: e.ServerName()}); err == nil {
			list[i].Node = next.Node
			list[i].guardLookup()
		}
	}
	return list
}

// replace applies a list with new connection settings. It first reconnects to the listed nodes
// that work now, all or none. If none of them is a writer, it connects to the seeds instead.
func (r *reconciler) replace(ctx context.Context, list []entry, seeds Seeds, warnings []string) error {
	defer r.lock()()
	nodes, _ := r.topology.Survey()
	var first []entry
	writes := false
	for _, n := range nodes {
		if i := slices.Index(addrs(list), n.Addr); i >= 0 && n.Member && n.Ready {
			first, writes = append(first, list[i]), writes || n.Writes
		}
	}
	if !writes {
		if first = seeds.list(); len(first) == 0 {
			first = activeEntries(list, nil, true)
		}
	}
	r.topology.ExpectMembers()
	err := r.topology.SetDiscovered(ctx, listedOf(first), seeds.Settings.Zone, warnings)
	if err != nil {
		list = r.list
	}
	r.apply(list)
	return err
}
