package oracle

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// notRetried returns the first query of a transaction whose conflict has made its copy fail at the first
// attempt, or nil. On DSQL that is no honest error: conflicts take the place of all waits for locks.
func (o *Oracle) notRetried(run *record.Run) *record.Statement {
	if !run.DSQL {
		return nil
	}
	clean := o.Reference(record.Clean(len(run.Copies)))
	for i, c := range run.Copies {
		if c.Status != record.Failed || clean == nil || clean.Copies[i].Status != record.Succeeded {
			continue
		}
		own := run.StatementsOf(i + 1)
		lost := slices.IndexFunc(own, (*record.Statement).Failed)
		if lost < 0 || !reportsConflict(own[lost]) {
			continue
		}
		first := slices.IndexFunc(own, func(st *record.Statement) bool { return st.Transaction == own[lost].Transaction && st.UsesData() })
		if first >= 0 && !slices.ContainsFunc(own[lost+1:], func(st *record.Statement) bool { return st.Shape == own[first].Shape || st.Fault != record.NoFault }) {
			return own[first]
		}
	}
	return nil
}

// leavesRetryToCaller accepts a conflict that isn't retried if a worker's queue delivers the job again, or if a
// 4xx or Retry leaves the retry to the client.
func leavesRetryToCaller(s *suspect) (subject string, ok bool) {
	if s.Kind != report.NotRetried {
		return "", false
	}
	c := s.run.Copies[s.Statement.At.Copy-1]
	return s.Statement.SQL, s.run.Recovery != nil || c.Refused || c.ResultIgnored
}

// reportsConflict reports whether the client has got OC000 for a statement, and no other fault has hidden that.
func reportsConflict(st *record.Statement) bool {
	return st.Fault == record.Conflict || st.Fault == record.NoFault && st.Code == "40001"
}
