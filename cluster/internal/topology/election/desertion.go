package election

// An operator who removes the writer from a mesh drops the subscriptions to it, and stops it some time later. The writer
// is "deserted" meanwhile: its commits reach no other server, so it gets no writes. Dropping a subscription erases how far
// the reserve had applied, so the operator must name the successor. If the reserves subscribe to the writer again instead,
// they have skipped commits, and are overtaken.

// isDeserted reports whether all reserves have dropped their subscriptions to the writer, and two of them still
// subscribe to each other. Reserves that an operator removed while they were down don't desert the writer when they
// return, because they still have their subscriptions to it.
func (m mesh) isDeserted(writer *Server) bool {
	if m.any(func(s *Server) bool { return s.subscribesTo(writer) }) || m.unknownPeers(writer) > 0 {
		return false
	}
	isRunningReserve := func(s *Server) bool { return s != writer && s.record().HadSubscription && !s.contact.stopped }
	return m.any(func(s *Server) bool {
		isItsPeer := func(o *Server) bool { return isRunningReserve(o) && s.subscribesTo(o) && o.subscribesTo(s) }
		return isRunningReserve(s) && len(m.strayFeeds(s)) == 0 && m.any(isItsPeer)
	})
}

// hasResubscribed reports whether a reserve subscribes again to a writer that it had deserted.
func (m mesh) hasResubscribed(s *Server) bool {
	last := m.lastWriter()
	return s.record().HasDeserted(m.term()) && last != nil && s.subscribesTo(last)
}

func whyDeserted(writer *Server) string {
	return "the other servers have dropped their subscriptions to " + writer.Addr + ", so its commits would reach none of them; " +
		"stop it and run anywriter mesh handover --lost " + writer.Addr + ", or take the other servers off the list"
}

// whyNoSuccessor says why no reserve succeeds a deserted writer. deserted is nil if the instance has never seen its record.
func whyNoSuccessor(deserted *Server) string {
	name, argument := "the last writer", "with that server, and list it for the command"
	if deserted != nil {
		name, argument = deserted.Addr, deserted.Addr
	}
	return "the other servers have dropped their subscriptions to " + name + ", and nothing shows which has the most of its commits; " +
		"run anywriter mesh handover --lost " + argument
}
