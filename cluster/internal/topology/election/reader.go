package election

import (
	"cmp"
	"slices"
	"time"
)

// A reserve may lack the writer's last commits. A program that read there would miss its own writes, and could write
// an older row back later. So the reads wait for a missing writer as the writes do, unless the program accepts that.

// findReader returns the server that has the latest writes, or is likely to get them. That server may be missing, and
// the reads then wait for it. findReader returns nil while no such server is known.
func (e *Election) findReader(now time.Time) *Server {
	m := e.mesh
	last := m.lastWriter()
	if !e.WantsWrites && last != nil && last.ReadOnly && last.answers(now) {
		// The program's Ping must find the server that its first write would elect.
		if candidate, _ := e.chooseCandidate(now); candidate != nil {
			return candidate
		}
	}
	if !m.hasRecords() && slices.Contains(m, e.writer) {
		last = e.writer
	}
	switch {
	case m.hasOvertakenWriter(now) && !e.AcceptsOlderRows:
		return nil
	case last != nil && e.readsWaitFor(last, now), last != nil && last == m.writer() && last.answers(now):
		return last
	case m.any(func(s *Server) bool { return s.isReportPending(now) }):
		return nil
	case last != nil && last.answers(now):
		return last
	case last == nil:
		if s := e.guessWriter(now); s != nil {
			return s
		}
		if m.any(func(s *Server) bool { return s.isRankPending(now) }) {
			return nil // a server whose role is still unknown may be the writer
		}
	}
	if candidate, _ := e.chooseCandidate(now); candidate != nil {
		return candidate
	}
	return e.anyReader(now)
}

// readsWaitFor reports whether the reads must wait for a server that may have had the writes.
func (e *Election) readsWaitFor(s *Server, now time.Time) bool {
	isGivenUp := e.AcceptsOlderRows || e.ReplacesSilent && s.missingFor(now) >= e.FailoverDelay
	switch {
	case s.answers(now):
		return false
	case s.mayYetAnswer(now), s.deniesLogins(): // the program's own sessions may work
		return true
	default:
		return !isGivenUp && !e.mesh.anyAnswering(now, func(other *Server) bool { return e.hasLeftMesh(s, other, now) })
	}
}

// guessWriter chooses the server for the reads while the instance knows no writer. It returns the server that would be
// appointed, or else a missing server that may have the writes, or nil.
func (e *Election) guessWriter(now time.Time) *Server {
	m := e.mesh
	if !m.hasRecords() {
		if first, _ := e.firstWritable(now); first != nil {
			return first
		}
	}
	mayHaveWrites := func(missing *Server) bool {
		if m.hasRecords() {
			return missing.record().Term < m.term()
		}
		return e.whyNotSkipped(missing, now) != "" && !m.anyAnswering(now, func(s *Server) bool { return e.outranksByList(s, missing) })
	}
	if i := slices.IndexFunc(m, func(s *Server) bool { return e.readsWaitFor(s, now) && mayHaveWrites(s) }); i >= 0 {
		return m[i]
	}
	return nil
}

// outranksByList reports whether a server is writable and listed before a missing one, and the list decides the writer.
// Without records, the missing server then can't be the writer.
func (e *Election) outranksByList(s, missing *Server) bool {
	listDecides := e.OrdersAsListed || e.RequiresFirstListed
	return listDecides && s.TakesWrites && s.isListedBefore(missing)
}

// anyReader returns a member for reads that needn't wait for the writer, or nil. It prefers a writable one.
func (e *Election) anyReader(now time.Time) *Server {
	var readOnly *Server
	for _, s := range e.mesh {
		serves := s.answers(now) || s.refusesLogins() && !s.Unusable // the program's own sessions may work
		switch {
		case !serves, s.Unranked, e.mesh.whyNoMember(s, now) != "":
		case s.TakesWrites:
			return s
		case s.ReadOnly && !e.mesh.allAnswer(now):
			readOnly = cmp.Or(readOnly, s)
		}
	}
	return readOnly
}
