package differential_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// TestLaggingWriter runs an old instance, one that sleeps between its calls, and a new one on a mesh
// whose first writer is db0. They never disagree, and wait only between the periods that a case names.
func TestLaggingWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const s = time.Second
	// In most cases db0 returns at 45 s, and is 40 s behind then.
	outage := sharedIncident(0, "is killed", period{5 * s, 45 * s})
	movedAt := outage.from + electionTime
	catchingUpIn := func(length time.Duration) []incident {
		i := outage
		i.catchUpTime = length
		return []incident{i}
	}
	growingTo := func(limit time.Duration) lagScript {
		return func(at time.Duration) (time.Duration, bool) { return min(max(at-outage.from, 0), limit), true }
	}
	stopped := func(at time.Duration) (time.Duration, bool) { return max(at-outage.from, 0), at < outage.from }
	frozenUntil := func(thaw time.Duration) lagScript {
		return func(at time.Duration) (time.Duration, bool) {
			if at > thaw {
				return 0, true
			}
			return growingTo(thaw)(at)
		}
	}
	for name, c := range map[string]struct {
		incidents       []incident
		lags            map[int]lagScript
		reconnectDelays map[int]time.Duration
		order           writerOrder
		limitsLag       bool
		// failsOver sets failover_delay=0, and makes listed the default order.
		failsOver bool
		// servers is 3 by default.
		servers int
		// newAt is when the new instance starts. unused is when the sleeping one makes no call.
		newAt  time.Duration
		unused period
		// writers has the server that gets all writes in each period.
		writers map[period]int
	}{
		"the backlog shrinks for 45 s": {
			failsOver: true, incidents: catchingUpIn(45 * s), newAt: 20 * s,
			writers: map[period]int{{movedAt, 88 * s}: 1, {95 * s, 100 * s}: 0},
		},
		"a pool sleeps through the outage": {
			failsOver: true, incidents: catchingUpIn(20 * s), newAt: 20 * s, unused: period{4 * s, 50 * s},
			writers: map[period]int{{movedAt, 63 * s}: 1, {70 * s, 75 * s}: 0},
		},
		"an instance starts while the backlog shrinks": {
			failsOver: true, incidents: catchingUpIn(20 * s), newAt: 50 * s,
			writers: map[period]int{{movedAt, 63 * s}: 1, {70 * s, 75 * s}: 0},
		},
		"an instance starts while the backlog shrinks, with writer_order=uptime": {
			failsOver: true, incidents: catchingUpIn(20 * s), order: uptimeOrder, newAt: 50 * s,
			writers: map[period]int{{movedAt, 75 * s}: 1},
		},
		"a steady lag of 1 s": {
			failsOver: true, incidents: []incident{outage}, lags: map[int]lagScript{0: growingTo(s)}, newAt: 50 * s,
			writers: map[period]int{{movedAt, 45 * s}: 1, {55 * s, 60 * s}: 0},
		},
		"a steady lag of 2 s": {
			failsOver: true, incidents: []incident{outage}, lags: map[int]lagScript{0: growingTo(2 * s)}, newAt: 107 * s,
			writers: map[period]int{{movedAt, 115 * s}: 1},
		},
		"a steady lag of 10 s": {
			failsOver: true, incidents: []incident{outage}, lags: map[int]lagScript{0: growingTo(10 * s)}, newAt: 107 * s,
			writers: map[period]int{{movedAt, 125 * s}: 1},
		},
		"the subscriptions of a restarted writer don't start": {
			failsOver: true, incidents: []incident{outage}, lags: map[int]lagScript{0: stopped}, newAt: 107 * s,
			writers: map[period]int{{movedAt, 115 * s}: 1},
		},
		"the writer returns with writer_order=uptime": {
			failsOver: true, incidents: []incident{sharedIncident(0, "is killed", period{5 * s, 10 * s})}, order: uptimeOrder, newAt: 11 * s,
			writers: map[period]int{{0, 5 * s}: 0, {movedAt, 20 * s}: 1},
		},
		"a node in reserve restarts with max_lag": {
			incidents: []incident{sharedIncident(2, "is killed", period{5 * s, 20 * s})}, limitsLag: true, newAt: 21 * s,
			writers: map[period]int{{0, 30 * s}: 0},
		},
		"a node in reserve restarts with max_lag, and its subscribers return late": {
			incidents: []incident{sharedIncident(2, "is killed", period{5 * s, 20 * s})}, limitsLag: true, newAt: 33 * s,
			reconnectDelays: map[int]time.Duration{0: 30 * s, 1: 20 * s},
			writers:         map[period]int{{0, 55 * s}: 0},
		},
		"a node in reserve freezes with max_lag": {
			incidents: []incident{sharedIncident(2, "freezes", period{5 * s, 20 * s})}, lags: map[int]lagScript{2: frozenUntil(21 * s)},
			limitsLag: true, newAt: 21 * s,
			writers: map[period]int{{0, 30 * s}: 0},
		},
		"a node in reserve freezes with max_lag, before the writer has read its last changes": {
			incidents: []incident{sharedIncident(1, "freezes", period{6 * s, 20 * s})}, lags: map[int]lagScript{0: frozenUntil(26 * s)},
			servers: 2, limitsLag: true, newAt: 21 * s,
			writers: map[period]int{{0, 30 * s}: 0},
		},
		"all nodes fall 40 s behind": {
			lags: map[int]lagScript{0: growingTo(40 * s), 1: growingTo(40 * s), 2: growingTo(40 * s)}, newAt: 20 * s,
			writers: map[period]int{{0, 60 * s}: 0},
		},
		"the subscriptions of the writer stop": {
			lags: map[int]lagScript{0: stopped}, newAt: 20 * s,
			writers: map[period]int{{0, 60 * s}: 0},
		},
		"the subscriptions of the writer stop, with max_lag": {
			lags: map[int]lagScript{0: stopped}, limitsLag: true, newAt: 30 * s,
			writers: map[period]int{{0, 45 * s}: 0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			servers := []int{0, 1, 2}[:cmp.Or(c.servers, 3)]
			mesh := &service{
				seed: 1, replication: pglogicalMesh, byIdentity: servers, byUptime: servers, incidents: c.incidents, lags: c.lags,
				order: cmp.Or(c.order, identityOrder), failoverDelay: defaultFailoverDelay, limitsLag: c.limitsLag, reconnectDelays: c.reconnectDelays,
			}
			if c.failsOver {
				mesh.order, mesh.failoverDelay = cmp.Or(c.order, listedOrder), 0
			}
			for p := range c.writers {
				mesh.length = max(mesh.length, p.to)
			}
			old, sleeping, late := mesh.plainInstance(0, s/2), mesh.plainInstance(1, 2*s), mesh.plainInstance(2, s/2)
			sleeping.databaseSQL = true
			sleeping.program.maxIdle = -1
			sleeping.unused = c.unused
			late.life.from = c.newAt
			mesh.instances = []instance{old, sleeping, late}
			h := mesh.run(t)
			require.Zero(t, splitTime(h.writes), "%v", h)
			for p, writer := range c.writers {
				isStray := func(w sentWrite) bool { return p.contains(w.at) && w.server != writer }
				hasFailed := func(c *instanceCall) bool { return p.contains(c.from) && c.err != nil }
				isClean := !slices.ContainsFunc(h.writes, isStray) && !slices.ContainsFunc(h.calls, hasFailed)
				require.True(t, isClean, "from %v, all calls must succeed on db%d:\n%v", p, writer, h)
			}
		})
	}
}
