package meshrecord

// LatestTerm returns the latest term in the records of some servers, or 0 if no writer has been recorded.
func LatestTerm[S any](servers []S, recordOf func(S) Record) (term uint64) {
	for _, s := range servers {
		term = max(term, recordOf(s).Term)
	}
	return term
}

// LatestMove returns the latest move in the records of some servers, or zero.
func LatestMove[S any](servers []S, recordOf func(S) Record) (latest Move) {
	for _, s := range servers {
		if move := recordOf(s).Move; move.To > latest.To {
			latest = move
		}
	}
	return latest
}

// WasWriterOf reports whether the server is the writer of a term, even if it has restarted or stepped down since.
func (r Record) WasWriterOf(term uint64) bool { return r.State != Reserve && r.Term == term }

// HasDeserted reports whether the server has dropped its subscription to the writer of the latest term. If the server has
// voted for that writer, Deserted refers to an earlier writer.
func (r Record) HasDeserted(latestTerm uint64) bool { return r.Deserted && r.Ballot != latestTerm }
