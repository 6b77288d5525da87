package meshrecord

// IsOvertaken reports whether a server is overtaken, by its record or by a move that its record has yet to
// account for. latest is the latest move that any server's record shows.
func (r Record) IsOvertaken(latest Move) bool {
	hadNotJoined := !r.HadSubscription && (r.Term == 0 || r.Lacks == LacksWriterCommits)
	isNew := hadNotJoined && !r.Behind // or its record has been deleted, which nothing shows
	isAccountedFor := isNew || max(r.Term, r.Move.To) >= latest.To
	votedInTime := r.Ballot == latest.To && !r.Behind
	wasFormerWriter := r.State != Reserve && r.Term >= latest.From
	return r.Overtaken || !(isAccountedFor || votedInTime || wasFormerWriter)
}
