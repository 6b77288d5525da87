package topology

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/admission"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
)

// publish builds a view from the monitor's reports and makes it the current
// one. It may be called from any goroutine.
func (t *Topology) publish() {
	t.publishing.Lock()
	defer t.publishing.Unlock()
	reports := t.monitor.View()
	goes := t.advance(reports)
	next := t.buildView(reports)
	old := t.view.Swap(next)
	if old != nil {
		close(old.superseded)
	}
	t.openGate(next)
	if goes {
		t.settle()
	}
}

func (t *Topology) buildView(reports *health.View) *view {
	v := &view{health: reports, nodes: t.nodes, superseded: make(chan struct{})}
	var all, writers, readOnly, current, former []*Node
	for _, n := range t.nodes {
		if !n.standing().present() || n.duplicateOf.Load() != nil || n.stranger.Load() != nil {
			continue // not ours, or one server, one candidate
		}
		switch r := n.role.Load(); {
		case r.Role == role.Superseded:
			continue // what it has is history
		case r.Role == role.ReadOnly:
			readOnly = append(readOnly, n)
			switch r.Reason {
			case role.ReasonMinority:
				current = append(current, n)
			case role.ReasonRecovery:
			default:
				former = append(former, n)
			}
		default:
			writers = append(writers, n)
		}
		all = append(all, n)
	}
	first := t.group(writers, reports)
	v.writes = []*group{first}
	if len(readOnly) == 0 {
		v.reads, v.hinted = v.writes, v.writes
		return v
	}
	everyone := t.group(all, reports)
	v.hinted = []*group{everyone}
	switch t.settings.ReadFrom {
	case dsn.ReadFromAny:
		v.reads = v.hinted
	case dsn.ReadFromPreferReplicas:
		v.reads = []*group{t.group(readOnly, reports), first}
		if v.reads[0].picks.Eligible() == 0 {
			slices.Reverse(v.reads) // rather a writer than a read-only node in doubt
		}
	default:
		v.reads = v.writes
		if len(writers) == 0 {
			// While no node takes writes, a server that was made read-only has the latest data.
			// As soon as another node takes writes it may be an old primary.
			current = append(current, former...)
		}
		if len(current) > 0 {
			v.reads = []*group{first, t.group(current, reports)}
		}
	}
	return v
}

// group makes a group of some nodes with the health that is reported of them.
func (t *Topology) group(nodes []*Node, reports *health.View) *group {
	candidates := make([]balancer.Candidate, 0, len(nodes))
	for _, n := range nodes {
		r := reportOf(reports, n)
		state := balancer.State(r.State)
		if n.denied.Load() != nil || t.round.running {
			state = balancer.Unknown
		}
		candidates = append(candidates, balancer.Candidate{
			Name: n.addr, State: state, Weight: r.Weight, Load: n.load,
			BreakerOpen: r.Breaker == health.BreakerOpen,
			Share:       n.share, Local: n.local, Limit: int64(t.settings.MaxConnsPerNode),
		})
	}
	return &group{nodes: nodes, picks: balancer.NewView(candidates)}
}

// What an operation in the queue may be given; see view.
const (
	writesClass admission.Class = 1 << iota
	readsClass
	hintedClass
)

// openGate lets the queue go to the nodes of a view. A node takes what it is picked
// for, whether its slots are free or not.
func (t *Topology) openGate(v *view) {
	var classes [balancer.MaxCandidates]admission.Class // by index; nodes without a class stay closed
	for class, groups := range map[admission.Class][]*group{writesClass: v.writes, readsClass: v.reads, hintedClass: v.hinted} {
		for _, g := range groups {
			for i, n := range g.nodes {
				if g.picks.Pickable(i) {
					classes[n.index] |= class
				}
			}
		}
	}
	for _, n := range v.nodes {
		t.gate.Open(n.index, classes[n.index], reportOf(v.health, n).State == health.Recovering)
	}
}

func (r *round) begin(t *Topology) {
	r.began, r.running = t.clock.Nanos(), true
	r.timer = time.AfterFunc(briefRound, t.publish)
}

// advance ends the first round when there is no answer left to wait for, and reports
// whether operations may look for a node. If no node has told its identity after
// briefRound they may as well, so that acquire_timeout limits their wait. The
// caller holds publishing.
func (t *Topology) advance(reports *health.View) (goes bool) {
	r := &t.round
	if !r.running {
		return true
	}
	if t.fatal.Load() != nil || t.closed() {
		return false // whatever the others say
	}
	elapsed, first := t.clock.Since(r.began), time.Duration(r.first.Load())
	nodes := make([]introduction, len(t.nodes))
	for i, n := range t.nodes {
		nodes[i] = n.introduced(reports)
	}
	left := roundLeft(nodes, elapsed, first, briefRound+t.settings.AcquireTimeout*3/4)
	if r.running = left > 0; !r.running {
		return true
	}
	if late := elapsed >= briefRound; late && first == 0 {
		return true // the first answer publishes again
	} else if !late {
		left = min(left, briefRound-elapsed)
	}
	r.timer.Reset(left)
	return false
}

// introduced returns how far the node is with the first questions.
func (n *Node) introduced(reports *health.View) introduction {
	preparing := time.Since(n.prober.held.Until()) < time.Millisecond
	r := reportOf(reports, n)
	silent := r.State == health.Down && (r.Reason == health.ReasonLate || r.Reason == health.ReasonFrozen)
	return introduction{
		Settled: r.State != health.Unknown && !silent || n.duplicateOf.Load() != nil || n.denied.Load() != nil,
		Known:   n.met.Load() || n.topology.mixed,
		Reached: n.prober.sockets.Count() > 0 || preparing,
	}
}

// settle lets the first operations go.
func (t *Topology) settle() {
	if t.settled.CompareAndSwap(false, true) {
		close(t.firstRound)
	}
}
