package topology

import (
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/health"
)

const (
	// caughtUp is the lag at which a node of a mesh that was down takes its place among the
	// first writers again. Subscribers confirm their position about once a second.
	caughtUp = time.Second
	// catchUpLimit bounds the wait for that. Programs that start later don't know that the
	// node was down, and all must agree on the first writers in the end.
	catchUpLimit = 30 * time.Second
)

// progressed records how far a node's replication is, and publishes what follows from it.
// A node's first answer may show at once that others lag.
func (t *Topology) progressed(n *Node, system string, r lag.Report) {
	now, reports := time.Now(), t.monitor.View()
	changed, nodes := false, []*Node{n}
	var warnings []string
	t.lags.Lock()
	n.system = system
	if n.progress.Add(r, now, time.Second+2*t.settings.ProbeInterval) || n.lag.Load() == nil {
		nodes = t.all()
	}
	for _, o := range nodes {
		if o != n && o.lag.Load() == nil {
			continue // it hasn't answered
		}
		was := valueOf(o.lag.Load())
		next := was.next(o.progress.Lag(t.followedBy(o, reports)), t.settings.MaxLag, reportOf(reports, o).State, now)
		changed = changed || next.out != was.out || next.returned.IsZero() != was.returned.IsZero()
		if most := t.settings.MaxLag; next.out && next.Age > most && !was.warned {
			next.warned = true
			warnings = append(warnings, fmt.Sprintf("node %s %s", o.addr, next.why(most)))
		}
		o.lag.Store(&next)
	}
	t.lags.Unlock()
	if changed {
		t.publish()
	}
	for _, w := range warnings {
		t.events.Warn(w)
	}
}

// next returns the state after a measurement. most is max_lag.
func (was lagState) next(l lag.Lag, most time.Duration, state health.State, now time.Time) lagState {
	next := lagState{Lag: l, returned: was.returned}
	if most > 0 {
		next.out = l.Age > most || was.out && l.Age > most/2 || // a node at the limit mustn't flap
			l.Unseen && (l.Most == 0 || l.Most > most)
		next.warned = was.warned && next.out
	}
	switch {
	case state == health.Down, state == health.Draining, state == health.Recovering:
		next.returned = now
	case l.Age <= caughtUp, now.Sub(next.returned) > catchUpLimit:
		next.returned = time.Time{}
	}
	return next
}

// followedBy returns the primary of a node's system, if there is exactly one, and the other
// servers that answer. The caller holds lags.
func (t *Topology) followedBy(n *Node, reports *health.View) (primary *lag.Server, others []*lag.Server) {
	primaries := 0
	for _, o := range t.all() {
		if o == n || o.outside() || o == n.duplicateOf.Load() {
			continue
		}
		if o.system == n.system && o.progress.Primary() && o.TakesWrites() {
			primary = &o.progress
			primaries++
		}
		if state := reportOf(reports, o).State; state != health.Down && state != health.Draining {
			others = append(others, &o.progress)
		}
	}
	if primaries != 1 {
		primary = nil
	}
	return primary, others
}
