package election

import (
	"slices"
	"time"
)

// A member may have a physical standby. A promoted standby has the member's record, subscriptions and slots, so it is
// treated as that member after a restart. meshrecord.Request.Parse distinguishes it from a restored copy that has joined
// with subscriptions of its own.

// withoutReplaced leaves out each missing server whose promoted standby now feeds its subscribers. The caller drops such
// a server from Election.Servers too, but only after it has compared the timelines.
func (m mesh) withoutReplaced(now time.Time) mesh {
	isReplaced := func(s *Server) bool {
		return !s.answers(now) && m.anyAnswering(now, s.isContinuedBy) && !m.hasSubscriber(s, now)
	}
	if !m.any(isReplaced) {
		return m
	}
	return slices.DeleteFunc(slices.Clone(m), isReplaced)
}

// isContinuedBy reports whether another server has a copy of this server's record.
func (s *Server) isContinuedBy(other *Server) bool {
	isFromAnotherRun := other.HasRecord() && other.record().Run != other.report.Run
	return other != s && s.HasRecord() && isFromAnotherRun && other.record().Run == s.record().Run
}

// whyPromotedTooSoon returns why the writer's promoted standby gets no writes, or "". The standby gets none if a reserve
// had applied more of the writer's log than the standby has. Only an instance that has seen the writer can tell, so it
// marks the standby as overtaken for the others. The promotion loses the commits that only the writer had.
func (e *Election) whyPromotedTooSoon(now time.Time) string {
	former, promoted := e.writer, e.mesh.answeringLastWriter(now)
	isAhead := func(reserve *Server) bool {
		return reserve.anyFeed(former, func(feed string) bool { return former.log.confirmed[feed] > promoted.log.firstPosition })
	}
	switch {
	case e.mesh.hasOvertakenWriter(now):
	case former != nil && promoted != nil && former.isContinuedBy(promoted) && e.mesh.any(isAhead):
		marked := promoted.record()
		marked.Overtaken = true
		promoted.propose(marked)
	default:
		return ""
	}
	return whyOvertakenWriter(promoted)
}

// hasOvertakenWriter reports whether the last writer answers, and has the mark of whyPromotedTooSoon.
func (m mesh) hasOvertakenWriter(now time.Time) bool {
	last := m.answeringLastWriter(now)
	return last != nil && last.record().Overtaken && last.record().Run != last.report.Run
}

func whyOvertakenWriter(promoted *Server) string {
	return promoted.Addr + " was promoted in the writer's place, but lacks commits that a reserve has applied; " +
		"stop " + promoted.Addr + ", and follow the recipe for a lost writer"
}
