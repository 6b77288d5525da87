package meshrecord

// IsOvertaken reports whether a server may keep older rows than the writer: its record says Overtaken, or the server was
// missing or behind at the latest move. latest is the latest move that any server's record shows.
func (r Record) IsOvertaken(latest Move) bool {
	hadNotJoined := !r.HadSubscription && (r.Term == 0 || r.Lacks == LacksWriterCommits)
	isNew := hadNotJoined && !r.Behind // a server whose record was deleted looks the same
	isAccountedFor := isNew || max(r.Term, r.Move.To) >= latest.To
	votedInTime := r.Ballot == latest.To && !r.Behind
	wasFormerWriter := r.State != Reserve && r.Term >= latest.From
	return r.Overtaken || !(isAccountedFor || votedInTime || wasFormerWriter)
}
