package oracle

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// needsLaggingNode accepts the harm of a stale read, unless the program writes on one connection, reads on
// another, and ends with wrong rows. A session that stays on its node never reads stale rows.
func needsLaggingNode(s *suspect) (subject string, ok bool) {
	struck := s.run.Struck()
	if s.oracle.Lag || len(struck) == 0 || struck[0].Fault != record.Lag {
		return "", false
	}
	return struck[0].SQL, !struck[0].Elsewhere || !s.Difference.InRows()
}

// failsAmongUnorderedCommits accepts any of its usual commits from a failed copy whose commits come in no
// fixed order.
func failsAmongUnorderedCommits(s *suspect) (subject string, ok bool) {
	o, run := s.oracle, s.run
	if !o.unordered || o.AllOrNothing || !run.Failed() || s.Reference == nil || s.ReusesKey || s.Kind == report.HalfDone {
		return "", false
	}
	isUnusual := func(st record.Statement) bool {
		return st.Committed && st.Wrote() && !slices.ContainsFunc(s.Reference.Statements, func(usual record.Statement) bool { return usual.Shape == st.Shape })
	}
	return s.differingTables(), !repeatsWrite(run) && !RepeatsCall(run, s.Verdict) && !slices.ContainsFunc(run.Statements, isUnusual)
}
