package election

import (
	"cmp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// A server applies one provider's commits in order, but the commits of different providers in any order. If it still lacks
// commits of a writer when the successor begins, older rows can replace newer ones there, and no catching up repairs that.
// Such a server is overtaken. It isn't elected until an operator has rebuilt or accepted it.
//
// So a handover waits a moment for all members, and the writes don't return to an earlier server while that would overtake
// a member. If the writes move anyway, the new writer's record has the move, and each server's own record shows whether it
// had caught up. After a crash, a reserve that kept up counts as caught up, although the writer's last commits may reach
// it late.

// latestMove returns the latest move that any record has shown, or zero.
func (m mesh) latestMove() meshrecord.Move { return meshrecord.LatestMove(m, (*Server).record) }

func (s *Server) isOvertaken(latest meshrecord.Move) bool { return s.record().IsOvertaken(latest) }

// whyOvertaken returns why an overtaken candidate can't be elected, or "". The last writer is exempt, because its rows are
// by definition the right ones.
func (e *Election) whyOvertaken(candidate *Server) string {
	if candidate == e.mesh.lastWriter() || !candidate.isOvertaken(e.mesh.latestMove()) && !e.mesh.hasResubscribed(candidate) {
		return ""
	}
	return candidate.Addr + " was down or behind when the writes moved, or has lost its subscription to the writer, so it may keep older rows; " +
		"start another server or make it writable, and then rebuild " + candidate.Addr + ", or compare its rows and run anywriter mesh accept"
}

// recordMove writes the latest move to the record of each server that answers. It marks the server as overtaken if it
// missed that move, or if hasResubscribed holds. It adds this to any Swap that is due anyway.
func (e *Election) recordMove(now time.Time) {
	latest := e.mesh.latestMove()
	for _, s := range e.mesh {
		next := s.record()
		if s.Swap != nil {
			next = s.Swap.Next
		}
		hasResubscribed := e.mesh.hasResubscribed(s)
		if s.answers(now) && next.Version > 0 && (next.Move.To < latest.To || hasResubscribed) {
			next.Move, next.Overtaken = latest, s.isOvertaken(latest) || hasResubscribed
			s.propose(next)
		}
	}
}

// moveTo returns the move that a nominee must record when it becomes the writer, or zero if that overtakes no server.
func (e *Election) moveTo(nominee *Server, now time.Time) meshrecord.Move {
	m, last := e.mesh, e.mesh.lastWriter()
	hasDelivered := last != nil && last.answers(now) && last.hasDelivered() && (!m.showsNoFeeds() || m.allAnswer(now))
	if !m.hasRecords() || nominee == last || hasDelivered {
		return meshrecord.Move{}
	}
	return meshrecord.Move{From: m.term(), To: nominee.record().Ballot}
}

// barrier returns the position that covers a former writer's last commit, or 0 if that isn't known yet.
func (s *Server) barrier() uint64 {
	if r := s.record(); r.State == meshrecord.SteppedDown && r.Barrier > 0 {
		return r.Barrier
	}
	return s.handover.barrier
}

// hasDelivered reports whether all slots of a former writer have confirmed its last commit. That also covers
// members which this instance doesn't reach or list.
func (s *Server) hasDelivered() bool {
	for _, confirmed := range s.log.confirmed {
		if confirmed < s.barrier() {
			return false
		}
	}
	return s.barrier() > 0
}

// wouldBeOvertaken reports whether a server that votes now lacks commits of the last writer, so that the election of the nominee
// would leave it overtaken.
func (e *Election) wouldBeOvertaken(s, nominee *Server, now time.Time) bool {
	m, r := e.mesh, s.record()
	wasReadyForRival := r.Ballot > m.term() && !r.Nominee && !r.Behind && r.Run == s.report.Run // that vote has overwritten Lacks, so isCurrent can't tell
	keptUp := m.isCurrent(s) || wasReadyForRival
	switch last := m.lastWriter(); {
	case !m.hasRecords(), s == last, !s.hasJoined():
		return false
	case last == nil:
		mayBeThatWriter := r.Term < m.term() && r.Lacks == meshrecord.LacksNothing && m.allAnswer(now) // the last writer, whose record was deleted
		return !(keptUp || mayBeThatWriter) || m.any(s.isBehind)
	case last.answers(now) && nominee != last:
		return !s.hasReached(last, last.barrier())
	default:
		return !keptUp || s.isBehind(last)
	}
}

// whyOthersLag names a member that is still applying a former writer's commits, so that the handover waits for it, or
// returns "". Call it once the successor has those commits. The wait ends lagTolerance after the first call.
func (m mesh) whyOthersLag(former *Server, now time.Time) string {
	h, latest := &former.handover, m.latestMove()
	h.reachedAt = cmp.Or(h.reachedAt, now)
	i := slices.IndexFunc(m, func(s *Server) bool {
		mayApply := s.streamsFrom(former) || s.answers(now) && s.anyFeed(former, s.hasEnabledFeed)
		return mayApply && !s.hasReached(former, former.barrier()) && !s.isOvertaken(latest)
	})
	if i < 0 || now.Sub(h.reachedAt) >= lagTolerance {
		return ""
	}
	return yetToApply(m[i], former)
}

// returnWouldOvertake reports whether a return of the writes to target would overtake a member that is behind or missing.
// Members after target in the order are ignored, because programs on pgx write to target as soon as it runs.
func (e *Election) returnWouldOvertake(target, writer *Server, now time.Time) bool {
	m, latest := e.mesh, e.mesh.latestMove()
	return m.any(func(s *Server) bool {
		switch {
		case s == target, s == writer, s.isOvertaken(latest), m.precedes(target, s):
			return false
		case m.showsNoFeeds():
			return !s.answers(now)
		case !s.everSeen():
			return len(m.unreadSlots(writer)) > 0
		default:
			return s.subscribesTo(writer) && !s.keepsUp(writer)
		}
	})
}
