package nodestate

import (
	"cmp"
	"maps"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// A server on a higher timeline proves that the primaries on lower ones have been replaced. This
// file keeps that proof. Time doesn't end it: an old primary loses writes for as long as it runs.
//
// An old primary gets work again when its address leads to a standby, or to a primary on the new timeline or
// a later one. A restored cluster needs no Reset if one of its servers is a standby, and each has an address
// of its own. Two proxies that were first seen after a failover look like such a cluster if both move back,
// one to the old primary and one to its standby.

// timelines is what is known about the timelines of one system.
type timelines struct {
	// newest is the self-report with the highest timeline, which was first seen at newestAt.
	newest   role.SelfReport
	newestAt time.Time
	// oldestPrimary is the lowest timeline on which the address has shown a primary, or 0.
	oldestPrimary uint32
	// ledBack is set if the address has shown an old primary after newestAt.
	ledBack bool
	history role.History
}

// timelineHistory is what a node knows about timelines. Reset clears it.
type timelineHistory struct {
	// bySystem is shared by the copies of a State, so it is replaced and never changed.
	bySystem map[string]timelines
	// lastSystem is the system of the latest self-report.
	lastSystem string
	// unaskedPrimary is set if the address has left a primary whose timeline was never reported.
	unaskedPrimary bool
}

// record adds the self-report of a server, which was queried at sentAt.
func (h *timelineHistory) record(c role.SelfReport, sentAt, now time.Time) {
	if c.Timeline == 0 || c.System == "" {
		return
	}
	t := h.bySystem[c.System]
	t.history.Record(c)
	if c.Timeline > t.newest.Timeline {
		t.newest, t.newestAt = c, now
	} else if c.Timeline == t.newest.Timeline && c.RunID != "" {
		t.newest = c
	}
	if c.IsPrimary() {
		t.oldestPrimary = min(cmp.Or(t.oldestPrimary, c.Timeline), c.Timeline)
		t.ledBack = t.ledBack || c.Timeline < t.newest.Timeline && sentAt.After(t.newestAt)
	}
	h.lastSystem = c.System
	h.set(c.System, t)
}

func (h *timelineHistory) set(system string, t timelines) {
	if h.bySystem[system] != t {
		next := map[string]timelines{}
		maps.Copy(next, h.bySystem)
		next[system] = t
		h.bySystem = next
	}
}

// noteOtherServer is called when the address shows another server than the one whose self-report
// the node has.
func (h *timelineHistory) noteOtherServer(former role.SelfReport) {
	h.unaskedPrimary = h.unaskedPrimary || former.IsPrimary() && former.Timeline == 0
}

// system returns the system of the node's server, as far as it is known.
func (s *State) system() string { return cmp.Or(s.SelfReport.System, s.timelines.lastSystem) }

// deriveMinTimeline sets MinTimeline and LedBack.
func (s *State) deriveMinTimeline() {
	t := s.timelines.bySystem[s.system()]
	if s.timelines.unaskedPrimary {
		t.oldestPrimary = 1
	}
	s.MinTimeline, s.LedBack = 0, t.ledBack
	if t.oldestPrimary != 0 && t.oldestPrimary < t.newest.Timeline {
		s.MinTimeline = t.newest.Timeline
	}
}

// BehindPromoted reports whether c is the self-report of a primary on a lower timeline than one that the
// node has seen.
func (s *State) BehindPromoted(c role.SelfReport) bool {
	return c.IsPrimary() && c.Timeline != 0 && c.Timeline < s.timelines.bySystem[c.System].newest.Timeline
}

// mayBeBehind reports whether c is the self-report of a primary that has yet to tell its timeline, while
// the node has seen a promotion.
func (s *State) mayBeBehind(c role.SelfReport) bool {
	return c.IsPrimary() && c.TimelinePending && c.Timeline == 0 && s.timelines.bySystem[c.System].newest.Timeline > 1
}

// proofAgainst returns the self-report on a higher timeline that the node's address has shown,
// even if it leads elsewhere now, and whether that self-report supersedes c as a writer.
//
// A standby on a lower timeline is evidence that the promoted server has been rebuilt, unless the
// address is one that moves between primaries. A self-report without a RunID proves nothing about other
// nodes, because it lacks the subscriptions that would show a mesh.
func (s *State) proofAgainst(c role.SelfReport) (role.SelfReport, bool) {
	newest := s.timelines.bySystem[c.System].newest
	rebuilt := s.SelfReport.Reason == role.ReasonRecovery && s.SelfReport.System == c.System && s.SelfReport.Timeline < newest.Timeline && s.MinTimeline == 0
	c.Role = role.Writer
	return newest, !rebuilt && newest.RunID != "" && newest.Supersedes(c)
}

// inheritProof keeps an old primary superseded when the node that has shown its successor leaves
// the list.
func (s *State) inheritProof() {
	s.timelines.set(s.successor.System, timelines{newest: s.successor, oldestPrimary: s.SelfReport.Timeline})
	if s.BehindPromoted(s.SelfReport) {
		s.SelfReport.Role, s.SelfReport.Reason = role.Superseded, role.ReasonTimeline
	}
}

// forgetAbandonedTimelines ends the proof against a primary if the whole cluster has been restored.
// The primary gets work after its next probe.
func forgetAbandonedTimelines(nodes []State) {
	for i := range nodes {
		system := nodes[i].SelfReport.System
		if nodes[i].SelfReport.Timeline >= nodes[i].timelines.bySystem[system].newest.Timeline {
			continue
		}
		histories := make([]role.History, len(nodes))
		for k := range nodes {
			o := &nodes[k]
			t := o.timelines.bySystem[system]
			if o.SelfReport.System == system && (o.SelfReport.Timeline == t.newest.Timeline || o.selfReportedAt.After(t.newestAt)) {
				t.history.Last = o.SelfReport // otherwise the self-report may be older than the promotion
			}
			histories[k] = t.history
		}
		abandoned := TimelineAbandoned{System: system, Timeline: role.Abandoned(histories)}
		for k := range nodes {
			abandoned.apply(&nodes[k], time.Time{})
		}
	}
}

// TimelineAbandoned says that the servers of a system have gone back from a timeline to a lower one.
type TimelineAbandoned struct {
	System   string
	Timeline uint32
}

func (e TimelineAbandoned) apply(s *State, _ time.Time) Effects {
	if newest := s.timelines.bySystem[e.System].newest.Timeline; newest == 0 || newest > e.Timeline {
		return Effects{}
	}
	s.timelines.set(e.System, timelines{})
	s.timelines.unaskedPrimary = false
	s.deriveMinTimeline()
	return Effects{Publish: true, ProbeNow: true}
}

// TimelineSeen says that a query through the node's address, sent at SentAt, has been answered with
// a self-report. The server doesn't have to be the node's. Effects.Reject is set if it may be an old primary.
type TimelineSeen struct {
	SelfReport role.SelfReport
	SentAt     time.Time
}

func (e TimelineSeen) apply(s *State, now time.Time) (effects Effects) {
	effects.Publish = e.SelfReport.Timeline > s.timelines.bySystem[e.SelfReport.System].newest.Timeline
	s.timelines.record(e.SelfReport, e.SentAt, now)
	if s.BehindPromoted(e.SelfReport) {
		effects.Reject = ErrOldPrimary
	} else if s.mayBeBehind(e.SelfReport) {
		effects.Reject = ErrUnsettled
	}
	return effects
}

// OldPrimaryReached says that a new transaction has begun on a primary below MinTimeline.
type OldPrimaryReached struct{}

func (OldPrimaryReached) apply(s *State, _ time.Time) Effects {
	if s.MinTimeline != 0 { // otherwise Reset has come in between
		t := s.timelines.bySystem[s.system()]
		t.ledBack = true
		s.timelines.set(s.system(), t)
	}
	return Effects{}
}
