package election

import (
	"cmp"
	"time"
)

// A subscription that is created without a copy begins at its provider's present position. So a reserve that loses
// its subscription to the writer, or its slot there, skips commits and later looks caught up. It counts as overtaken.
// Nothing shows a subscription that is dropped and created again between two probes.

// subscribesToAll reports whether a server is known to have a subscription to each other member of the writer's mesh.
func (m mesh) subscribesToAll(s, writer *Server) bool {
	_, unseen := m.size(writer)
	lacksFeed := func(o *Server) bool { return o != s && m.isMember(o, writer) && !s.subscribesTo(o) }
	return unseen == 0 && !m.any(lacksFeed)
}

// mayHaveGap reports whether a reserve that had all its subscriptions shows none to the writer.
func (s *Server) mayHaveGap(writer *Server) bool {
	return s.record().SubscribedToAll && !s.subscribesTo(writer)
}

// hasGap confirms mayHaveGap, once the writer and all servers that answer have reported again. Older reports can mislead.
// The writer's may lack a new slot, or an operator may have given that writer up since. A reserve's may not show yet that
// the writer is deserted.
func (m mesh) hasGap(s, writer *Server, now time.Time) bool {
	isOutdated := func(o *Server) bool {
		return (o == writer || o.answers(now)) && !o.report.AskedAt.After(s.unsubscribedAt)
	}
	return s.mayHaveGap(writer) && !m.any(isOutdated)
}

// watchSubscription records since when a reserve has shown no subscription to the writer, for hasGap.
func (s *Server) watchSubscription(writer *Server, now time.Time) {
	if s.mayHaveGap(writer) {
		s.unsubscribedAt = cmp.Or(s.unsubscribedAt, now)
	} else {
		s.unsubscribedAt = time.Time{}
	}
}
