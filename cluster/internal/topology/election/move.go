package election

import (
	"cmp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// A server applies each provider's commits in their order, but the providers' side by side. If it still lacks
// commits of a writer when the successor begins, older rows can replace newer ones there, and no catching up repairs
// that. Such a server is overtaken. It isn't elected until an operator has rebuilt or accepted it.
//
// So a handover waits a moment for all members, and the writes don't return while that would overtake one. Where the
// writes move all the same, the new writer's record has the move, and each server's own record shows whether it was
// ready for it. After a crash, a reserve that kept up counts as ready, although the writer's last commits may reach it late.

// latestMove returns the latest move that any record has shown, or zero.
func (m mesh) latestMove() meshrecord.Move { return meshrecord.LatestMove(m, (*Server).record) }

func (s *Server) isOvertaken(latest meshrecord.Move) bool { return s.record().IsOvertaken(latest) }

// whyOvertaken returns why an overtaken candidate can't be elected, or "". The last writer's rows are the ones that count.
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
	hasDelivered := last != nil && last.answers(now) && last.hasDelivered() && (!m.isBlind() || m.allAnswer(now))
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

// isUnready reports whether a nominee would overtake a server that agrees to it now.
func (e *Election) isUnready(s, nominee *Server, now time.Time) bool {
	m, r := e.mesh, s.record()
	wasReadyForRival := r.Ballot > m.term() && !r.Nominee && !r.Behind && r.Run == s.last.Run // its vote has changed Lacks
	keptUp := m.isCurrent(s) || wasReadyForRival
	switch last := m.lastWriter(); {
	case !m.hasRecords(), s == last, !s.hasJoined():
		return false
	case last == nil:
		mayBeThatWriter := r.Term < m.term() && r.Lacks == meshrecord.LacksNothing && m.allAnswer(now) // and has lost its record
		return !(keptUp || mayBeThatWriter) || m.any(s.isBehind)
	case last.answers(now) && nominee != last:
		return !s.hasReached(last, last.barrier())
	default:
		return !keptUp || s.isBehind(last)
	}
}

// whyOthersLag returns which member is likely to apply a former writer's commits soon, or "". Call it once the
// successor has them. The wait ends lagTolerance after the first call.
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

// returnWouldOvertake reports whether a return of the writes to a target must wait for another member. Programs
// on pgx write to the first listed server that runs, so the return waits for no later one.
func (e *Election) returnWouldOvertake(target, writer *Server, now time.Time) bool {
	m, latest := e.mesh, e.mesh.latestMove()
	return m.any(func(s *Server) bool {
		switch {
		case s == target, s == writer, s.isOvertaken(latest), m.precedes(target, s):
			return false
		case m.isBlind():
			return !s.answers(now)
		case !s.everSeen():
			return len(m.unreadSlots(writer)) > 0
		default:
			return s.subscribesTo(writer) && !s.keepsUp(writer)
		}
	})
}
