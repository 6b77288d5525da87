package node

import (
	"sync/atomic"
	"time"
)

// hearingGrace is how long a node listens after its start or a thaw before it reports that it hears
// no majority. It equals the time for which a peer counts as heard.
const hearingGrace = 250 * time.Millisecond

// hearing calls Config.OnMajority when the node begins or ceases to hear a majority.
type hearing struct {
	thawedAt atomic.Int64 // on the core's clock; 0 until the first thaw
	// thawed asks for a new report, because what the node heard before it froze is out of date.
	thawed atomic.Bool

	// These belong to the loop.
	reported bool // reported is set once there has been a report since the start or the last thaw
	heard    bool // heard is what was last reported
}

// thaw is called before a frozen node's loop goes on.
func (h *hearing) thaw(now time.Duration) {
	h.thawedAt.Store(int64(now))
	h.thawed.Store(true)
}

// update reports whether the node hears a majority, if that has changed. report may be nil.
func (h *hearing) update(now, majorityUntil time.Duration, report func(heard bool)) {
	if h.thawed.CompareAndSwap(true, false) {
		h.reported = false
	}
	heard := now < majorityUntil
	unchanged := h.reported && heard == h.heard
	tooEarly := !heard && now < time.Duration(h.thawedAt.Load())+hearingGrace
	if report == nil || unchanged || tooEarly {
		return
	}
	h.reported, h.heard = true, heard
	report(heard)
}
