package topology

import (
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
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
func (t *Topology) progressed(n *Node, system string, r lag.Report) {
	now, reports := time.Now(), t.monitor.View()
	t.lags.Lock()
	n.progress.Add(r, now)
	n.system = system
	was := valueOf(n.lag.Load())
	next := lagState{Lag: n.progress.Lag(t.followedBy(n, reports)), returned: was.returned}
	if most := t.settings.MaxLag; most > 0 {
		next.out = next.Age > most || was.out && next.Age > most/2 // a node at the limit mustn't flap
	}
	switch state := reportOf(reports, n).State; {
	case state == health.Down, state == health.Draining, state == health.Recovering:
		next.returned = now
	case next.Age <= caughtUp, now.Sub(next.returned) > catchUpLimit:
		next.returned = time.Time{}
	}
	n.lag.Store(&next)
	t.lags.Unlock()
	if next.out != was.out || next.returned.IsZero() != was.returned.IsZero() {
		t.publish()
	}
	if next.out && !was.out {
		t.events.Warn(fmt.Sprintf("node %s %s", n.addr, n.whyLagging()))
	}
}

// followedBy returns the primary of a node's system, if there is exactly one, and the other
// servers that answer. The caller holds lags.
func (t *Topology) followedBy(n *Node, reports *health.View) (primary *lag.Server, others []*lag.Server) {
	primaries := 0
	for _, o := range t.all() {
		if o == n || o.outside() || o == n.duplicateOf.Load() {
			continue
		}
		if o.system == n.system && o.role.Load().Role == role.Writer {
			primary = &o.progress
			primaries++
		}
		if state := reportOf(reports, o).State; state.Serving() || state == health.Suspect {
			others = append(others, &o.progress)
		}
	}
	if primaries != 1 {
		primary = nil
	}
	return primary, others
}
