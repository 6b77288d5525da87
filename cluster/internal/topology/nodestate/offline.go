package nodestate

import (
	"time"

	"github.com/anywriter/anywriter/health"
)

// offlineGrace is how long a node may be offline before that counts against its health. While the
// nodes of a quorum vote on their members, each of them is offline for a moment. If each in turn
// counted as unhealthy, the one writer would change although it hasn't failed.
const offlineGrace = 3 * time.Second

// outvotedGrace applies instead to a node that says it is cut off, while a majority of the nodes is
// online. They have voted without it, and all writes may be waiting for it.
const outvotedGrace = 500 * time.Millisecond

// NotOnline says that a server has refused a transaction because it isn't a working member of its
// cluster. The node gets no work until a probe succeeds.
type NotOnline struct{ Err error }

func (e NotOnline) apply(s *State, now time.Time) Effects {
	first := !s.Offline
	if first {
		s.Offline, s.offlineSince = true, now
	}
	s.LastError, s.Overruled = e.Err, false
	return Effects{ProbeNow: first}
}

// BrieflyOffline reports whether a healthy node has been offline for less than its grace. nodes has
// the states of all nodes. isolated is set if the node has answered with engine.Profile.Isolated.
func (s *State) BrieflyOffline(nodes []State, isolated bool, now time.Time) bool {
	grace := offlineGrace
	if isolated && majorityOnline(nodes) {
		grace = outvotedGrace
	}
	return s.Offline && s.healthy() && now.Sub(s.offlineSince) < grace
}

func majorityOnline(nodes []State) bool {
	members, online := 0, 0
	for i := range nodes {
		if s := &nodes[i]; s.Counts() {
			members++
			if s.Available() && s.Health.State == health.Up {
				online++
			}
		}
	}
	return 2*online > members
}
