package topology

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
)

// apply moves the node's state on an event, and carries out the effects.
func (n *Node) apply(e nodestate.Event) nodestate.Effects {
	t := n.topology
	var news aftermath
	t.mu.Lock()
	next, effects := nodestate.Step(*n.state(), e, time.Now())
	if effects.Publish && slices.Contains(t.nodes, n) {
		news = t.publishLocked(map[*Node]nodestate.State{n: next})
	} else {
		n.current.Store(&next)
	}
	t.mu.Unlock()
	news.cutOldPrimaries()
	n.perform(effects)
	news.report()
	return effects
}

// aftermath is what remains to be done about a new view when t.mu has been released.
type aftermath struct {
	// superseded has the nodes that have turned out to be old primaries.
	superseded []*Node
	// reports call the application's listeners and its logger.
	reports []func()
}

// cutOldPrimaries closes the connections of old primaries, because whatever they still commit is
// lost. It must be called before any code of the application, which may take any time.
func (a *aftermath) cutOldPrimaries() {
	for _, n := range a.superseded {
		n.abortConns("another node was promoted", time.Time{})
	}
}

func (a *aftermath) report() {
	for _, report := range a.reports {
		report()
	}
}

// update publishes a new view. Before that it calls change with t.mu held, which may change the
// list of nodes and add events. The events must have no effects to carry out.
func (t *Topology) update(change func(events map[*Node][]nodestate.Event)) {
	events, states := map[*Node][]nodestate.Event{}, map[*Node]nodestate.State{}
	t.mu.Lock()
	change(events)
	for n, list := range events {
		state := *n.state()
		for _, e := range list {
			state, _ = nodestate.Step(state, e, time.Now())
		}
		states[n] = state
	}
	news := t.publishLocked(states)
	t.mu.Unlock()
	news.cutOldPrimaries()
	news.report()
}

// publish publishes a new view with the monitor's latest reports.
func (t *Topology) publish() { t.update(func(map[*Node][]nodestate.Event) {}) }

// perform carries out the effects of an event.
func (n *Node) perform(e nodestate.Effects) {
	if e.SpareLogins {
		n.counters.cuts.Add(int64(n.pool.sockets.AbortEstablished(e.Abort)))
	} else if e.Abort != "" {
		n.abortConns(e.Abort, e.SilentSince)
	}
	if e.AbortLogins {
		n.pool.sockets.AbortConnecting()
	}
	if e.ResetPool {
		n.pool.DestroyIdleIf((*Conn).obsolete) // the others are closed when they are released
	}
	if e.ProbeNow {
		n.topology.monitor.Observe(n.index, health.EventAnswered, time.Now())
	}
	if e.Warning != "" {
		n.topology.events.Warn(e.Warning)
	}
}

// abortConns closes the pool's connections at once: all, or those that have been silent since then.
func (n *Node) abortConns(why string, silentSince time.Time) {
	since := time.Duration(math.MaxInt64)
	if !silentSince.IsZero() {
		since = silentSince.Sub(n.pulse.Base())
	}
	n.counters.cuts.Add(int64(n.pool.sockets.AbortSilentSince(since, why)))
}

// publishLocked reconciles the nodes' states, of which changed has the new ones, and makes a view
// of them the current one. The caller holds t.mu.
func (t *Topology) publishLocked(changed map[*Node]nodestate.State) (news aftermath) {
	reports, now := t.monitor.View(), time.Now()
	v := &view{nodes: t.nodes, states: make([]nodestate.State, len(t.nodes)), superseded: make(chan struct{})}
	for i, n := range v.nodes {
		state, ok := changed[n]
		if !ok {
			state = *n.state()
		}
		v.states[i], _ = nodestate.Step(state, nodestate.HealthReported{Report: reportOf(reports, n)}, now)
	}
	policy := t.policy()
	nodestate.Reconcile(v.states, policy)
	for i, n := range v.nodes {
		old, next := n.current.Swap(&v.states[i]), &v.states[i]
		n.limitDials(old, next)
		if mustCut(old, next) {
			news.superseded = append(news.superseded, n)
		}
		news.reports = append(news.reports, n.changes(old, next)...)
		v.hasWorkers = v.hasWorkers || next.Counts() && next.Identity.Worker
		t.worked.Store(t.worked.Load() || next.Working())
		t.hadWriter.Store(t.hadWriter.Load() || next.Role.Role == role.Writer)
	}
	if a, b := nodestate.Copies(v.states); a != "" && !t.copiesReported {
		t.copiesReported = true
		news.reports = append(news.reports, t.warning("nodes %s and %s both take writes and are on the same timeline of the same system: "+
			"one is a copy of the other, and what is written to one is never seen on the other", a, b))
	}
	if m := nodestate.WrongList(v.states, policy); m.Found() {
		v.wrongList = t.mismatchError(m)
	}
	started := t.advanceStartup(v)
	t.buildRoutes(v, nodestate.NewRanker(v.states, policy))
	if old := t.view.Swap(v); old != nil {
		close(old.superseded)
	}
	t.admitTo(v)
	if started != nil {
		close(started)
	}
	return news
}

// mustCut reports whether a node has just turned out to be an old primary. A pooler whose
// transactions are already checked keeps its connections: their work runs on the promoted server.
func mustCut(old, next *nodestate.State) bool {
	checked := next.Pooler && old.MinTimeline != 0 && old.MinTimeline >= max(next.MinTimeline, next.Role.NewTimeline)
	return next.Role != old.Role && next.Role.Role == role.Superseded && !checked
}

func (t *Topology) policy() nodestate.Policy {
	s := &t.settings
	return nodestate.Policy{
		Engine: s.Engine, ReadFrom: s.ReadFrom, MaxWriters: s.MaxWriters, BalancerNamed: s.BalancerNamed(), Mixed: t.config.Mixed,
		Discovers: t.discovers(), AwaitsDiscovery: t.awaitsDiscovery(), Used: t.used.Load(),
	}
}

const (
	// maxDials bounds the concurrent dials to one node: enough to fill a pool in two rounds, and
	// too few to overload a node that has just come back.
	maxDials = 8
	// recoveringDialRate bounds the dials per second to a node that has just come back. A pool of
	// 16 fills in a fraction of a second, and one of hundreds within the slow start.
	recoveringDialRate = 50
)

// limitDials blocks the pool's dials while the node is cut off, and limits their rate from its
// return until it is Up.
func (n *Node) limitDials(old, next *nodestate.State) {
	limiter := n.pool.limiter
	switch was, is := old.Cut && !old.Overruled, next.Cut && !next.Overruled; {
	case is == was, n.topology.shutdown.closed():
	case is:
		limiter.Block(fmt.Errorf("%w (%v)", errNodeDown, next.Health.Reason))
	default:
		limiter.Unblock()
	}
	if inSlowStart(next) {
		limiter.SetRateLimit(recoveringDialRate, maxDials)
	} else if next.Health.State == health.Up || next.Health.State == health.Unknown {
		limiter.SetRateLimit(0, 0)
	}
}

// changes returns functions that tell the application what has changed about a node.
func (n *Node) changes(old, next *nodestate.State) (news []func()) {
	t := n.topology
	if next.Mismatch.Found() && next.Mismatch != old.Mismatch {
		news = append(news, func() {
			t.events.Warn(t.mismatchError(next.Mismatch).Error())
			for _, o := range t.all() { // the members may be gone
				o.perform(nodestate.Effects{ProbeNow: o != n})
			}
		})
	}
	if next.SameAs != "" && next.SameAs != old.SameAs {
		news = append(news, t.warning("nodes %s and %s are the same server; they are used as one node", n.addr, next.SameAs))
	}
	if next.Diverted.Found() && !old.Diverted.Found() {
		news = append(news, func() { t.events.Warn(t.divertedError(next.Diverted).Error()) })
	}
	if refusal := next.Refusal(); refusal != nil && old.Refusal() == nil {
		news = append(news, func() { t.warning("node %s refuses this client: %s", n.addr, pgerr.Text(refusal.Err))() })
	}
	if next.Role != old.Role {
		news = append(news, func() { t.events.RoleChanged(n.addr, next.Role.Role, next.WhyReadOnly()) })
	}
	return news
}

func (t *Topology) warning(format string, args ...any) func() {
	return func() { t.events.Warn(fmt.Sprintf(format, args...)) }
}

// beginStartup begins a first round of probes. The caller holds t.mu.
func (t *Topology) beginStartup(skipped balancer.Set) {
	if t.startup.timer != nil {
		t.startup.timer.Stop()
	}
	t.startup = startup{
		running: true, beganAt: t.clock.Nanos(), skipped: skipped,
		timer: time.AfterFunc(unreachedWait, t.publish), started: make(chan struct{}),
	}
}

// advanceStartup moves the first round on. If operations may now look for a node, it returns the
// channel on which they wait. The caller holds t.mu.
func (t *Topology) advanceStartup(v *view) (started chan struct{}) {
	s := &t.startup
	if !s.running {
		return nil
	}
	elapsed := t.clock.Since(s.beganAt)
	progress := make([]startupProgress, len(v.nodes))
	for i, n := range v.nodes {
		state := &v.states[i]
		if state.Identified && s.firstAnswer == 0 {
			s.firstAnswer = max(elapsed, 1)
		}
		r := state.Health
		silent := r.State == health.Down && (r.Reason == health.ReasonLate || r.Reason == health.ReasonFrozen)
		refused := state.Refusal() != nil || !state.Identified && pgerr.Code(state.LastError) != ""
		progress[i] = startupProgress{
			done:       r.State != health.Unknown && !silent || state.SameAs != "" || refused || s.skipped.Has(n.index),
			identified: (state.Identified || t.config.Mixed) && !t.seeded(), // seeded choices need every node
			reached:    n.prober.sockets.Len() > 0 || time.Since(n.prober.hookWait.LastWait()) < time.Millisecond,
		}
	}
	if t.shutdown.closed() || v.wrongList != nil || s.advance(progress, elapsed, unreachedWait+t.settings.AcquireTimeout*3/4) {
		started, s.started = s.started, nil
	}
	v.started = s.started
	return started
}
