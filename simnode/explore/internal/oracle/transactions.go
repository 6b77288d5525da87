package oracle

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// leavesReadOpen accepts open transactions that have only read. One that only a failure leaves open is a
// leak on an error path, and isn't accepted.
func leavesReadOpen(s *suspect) (subject string, ok bool) {
	if s.Kind != report.OpenTransaction || !hasOnlyRead(s.run, s.Statement) {
		return "", false
	}
	return "", !hasFailure(s.run) || !slices.ContainsFunc(openTransactions(s.run), func(last *record.Statement) bool {
		return !s.oracle.isUsuallyOpen(s.run, last)
	})
}

// LeavesOnlyReadsOpen reports whether no transaction that a run leaves open has written or locked anything.
func LeavesOnlyReadsOpen(run *record.Run) bool {
	return !slices.ContainsFunc(openTransactions(run), func(last *record.Statement) bool { return !hasOnlyRead(run, last) })
}

// isUsuallyOpen reports whether a reference leaves a transaction with the same first query open.
func (o *Oracle) isUsuallyOpen(run *record.Run, last *record.Statement) bool {
	for _, ref := range o.references {
		if slices.ContainsFunc(openTransactions(ref), func(usual *record.Statement) bool {
			return run.FirstQuery(last) == 0 || ref.FirstQuery(usual) == run.FirstQuery(last)
		}) {
			return true
		}
	}
	return false
}

// openTransactions returns the last statement of each transaction that a copy has left open. A copy
// records only its latest one, so an earlier write that nothing has ended counts too.
func openTransactions(run *record.Run) (open []*record.Statement) {
	for i, c := range run.Copies {
		if c.LeftOpen == 0 {
			continue
		}
		latest := &run.Statements[c.LeftOpen-1]
		open = append(open, latest)
		for _, st := range run.StatementsOf(i + 1) {
			ends := func(other record.Statement) bool {
				return other.Transaction == st.Transaction && (other.Role == record.Commits || other.Role == record.RollsBack || other.Failed())
			}
			if st.Wrote() && !st.Committed && st.Transaction != latest.Transaction && !slices.ContainsFunc(run.Statements, ends) {
				open = append(open, st)
			}
		}
	}
	return open
}

// hasOnlyRead reports whether the transaction of a statement has neither written nor locked anything.
func hasOnlyRead(run *record.Run, last *record.Statement) bool {
	return !slices.ContainsFunc(run.Statements, func(st record.Statement) bool { return st.Transaction == last.Transaction && st.Role == record.Works })
}
