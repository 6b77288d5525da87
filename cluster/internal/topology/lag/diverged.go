package lag

import "time"

// A standby may have replayed more of the old primary's log than the promoted server has. It can't follow
// that server, and shows commits that the failover has discarded. Its position is the highest of all, so
// it seems to lack nothing. This file recognises such a standby.
//
// That takes three to five probes, and needs the promoted server in the list, and an address for each standby.
// If the promoted server's own log passes the standby's position before then, the standby looks like any that
// is behind, and may return the discarded commits for as long as max_lag.

// divergence is what the comparison of a standby with its primary has shown.
type divergence struct {
	// unconfirmed is a replay position of the standby that the primary may have yet to report.
	unconfirmed sample
	// position is the standby's position when the primary last proved to lack unconfirmed, or 0.
	position uint64
}

// compare looks at the latest reports. Only what the standby has replayed counts, because it can still
// discard what it has merely received.
func (d *divergence) compare(standby, primary *Server) {
	askedAfterwards := primary.previousAt.After(d.unconfirmed.at)
	switch {
	// The usual case: the primary has all that the standby had replayed. The next position is checked.
	case d.unconfirmed.position <= primary.last.Position:
		d.unconfirmed = sample{position: standby.last.Position, at: standby.reportedAt}

	// A promoted primary lacks the position, although it was asked after the standby had replayed it. An
	// earlier report proves nothing, and neither does the timeline alone, which may be out of date.
	case askedAfterwards && standby.last.Timeline < primary.last.Timeline:
		d.position = standby.last.Position
	}
}

// holdsAt reports whether the standby is still where it has diverged. The primary's own log may have
// passed that position since.
func (d *divergence) holdsAt(position uint64) bool { return d.position != 0 && d.position == position }

// hasLeftBehind reports whether another standby, whose higher position s has lacked for some time, has
// diverged from the primary that s follows. That primary isn't listed. The other standby then follows no
// primary or a former one, and s has replayed a later commit. The commits' ages alone aren't enough,
// because they come from the servers' clocks.
func (s *Server) hasLeftBehind(other *Server, lackedFor time.Duration) bool {
	followsNoLonger := other.last.Stopped || other.last.Timeline < s.last.Timeline
	hasLaterCommit := s.last.ReplayAge > 0 && s.last.ReplayAge+replayAgeThreshold < min(lackedFor, other.last.ReplayAge)
	return followsNoLonger && hasLaterCommit
}
