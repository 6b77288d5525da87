package role

import "slices"

// History is what one address has shown of the timelines of one system. It tells a cluster that
// was restored from an old primary. It is comparable, and the zero value is empty.
type History struct {
	// Last is the address's present self-report, or the zero value if that isn't known. The caller sets it.
	Last SelfReport

	newest uint32
	// primary is the latest self-report of a primary that wasn't behind.
	primary SelfReport
	// moves is set if the address has shown a primary and then its successor, so it doesn't stand
	// for one server. ledBack is set if it has shown a primary that was behind.
	moves, ledBack bool
}

// IsPrimary reports whether the server can commit, if only when a transaction overrides its default.
func (c SelfReport) IsPrimary() bool { return c.Role == Writer || c.Reason == ReasonDefault }

// Record adds a self-report that has a timeline.
func (h *History) Record(c SelfReport) {
	switch {
	case !c.IsPrimary():
	case c.Timeline < h.newest:
		h.ledBack = true
	case c.Timeline > h.primary.Timeline:
		h.moves = h.moves || h.primary.Timeline != 0 && h.primary.Timeline == h.newest
		h.primary = c
	case c.RunID != "":
		h.primary = c
	}
	h.newest = max(h.newest, c.Timeline)
}

// RecordGap precedes Record for an address that only logins show, so that its time as a standby may go
// unseen. If another address has led to a primary in between, c isn't the successor of this one's last.
func (h *History) RecordGap(other History, c SelfReport) {
	if between := other.primary; between.System == c.System && between.Timeline < c.Timeline {
		h.newest = max(h.newest, between.Timeline)
	}
}

// Abandoned returns the highest timeline of a system if all its servers have been taken back to a
// lower one, and otherwise 0. Each address that has shown a higher timeline must show a lower one
// now, that of the promoted server too. One of them must be a standby, which a real old primary
// doesn't get by merely running or starting again.
func Abandoned(addresses []History) uint32 {
	var newest, present uint32
	for _, h := range addresses {
		newest, present = max(newest, h.newest), max(present, h.Last.Timeline)
	}
	has := func(match func(History) bool) bool { return slices.ContainsFunc(addresses, match) }
	inDoubt := has(func(h History) bool { return h.moves || h.newest > present && h.Last.Timeline == 0 })
	promoted := has(func(h History) bool { return h.primary.Timeline == newest })
	standby := has(func(h History) bool { return h.newest > present && h.Last.Reason == ReasonRecovery && !h.ledBack })
	primary := has(func(h History) bool {
		ranAllAlong := h.newest > present && h.Last.RunID != "" && h.Last.RunID == h.primary.RunID
		return (h.Last.IsPrimary() || h.Last.Role == Superseded) && h.Last.Timeline == present && !ranAllAlong
	})
	if inDoubt || !promoted || !standby || !primary {
		return 0
	}
	return newest
}
