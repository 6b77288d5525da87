package nodestate

import "time"

// offlineGrace is how long a node may be offline before that counts against its health. While the
// nodes of a quorum vote on their members, each of them is offline for a moment. If they lost their
// places in turn, the lock node would change although it hasn't failed.
const offlineGrace = 3 * time.Second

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

// BrieflyOffline reports whether a healthy node has been offline for less than offlineGrace.
func (s *State) BrieflyOffline(now time.Time) bool {
	return s.Offline && s.healthy() && now.Sub(s.offlineSince) < offlineGrace
}
