package explore

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// ignores reports whether an anomaly isn't what the trial looks for. Unless clients are known to retry,
// a retry only has to finish the work.
func (t *trial) ignores(run *record.Run, v oracle.Verdict) bool {
	if isSameRefusal(run, v) || t.Kind == experiment.Again && t.onlyLosesSession(v) {
		return true
	}
	retried := run.Copies[0].ResultIgnored
	return t.Kind == experiment.Again && !isSelfEvident(v.Kind) && (!retried || !t.clientsRetry && v.Kind != report.HalfDone && v.Kind != report.LostWrite)
}

// onlyLosesSession reports whether a run differs only in the table from which the request deletes its own
// cookie, as a change of password does. A new login repairs that.
func (t *trial) onlyLosesSession(v oracle.Verdict) bool {
	cookies := (&traffic.Request{Header: map[string][]string{"Cookie": t.requests[0].Request.Header["Cookie"]}}).Secrets()
	tables := oracle.Tables(oracle.Changes(v.Difference))
	return v.Reference != nil && len(tables) == 1 && slices.ContainsFunc(v.Reference.Statements, func(st record.Statement) bool {
		return strings.HasPrefix(st.Tag, "DELETE") && record.Mentions(st.SQL, tables...) &&
			slices.ContainsFunc(record.ConditionValues(st.SQL, st.Args), func(value string) bool { return slices.Contains(cookies, value) })
	})
}

// isSameRefusal reports whether a run differs only in the wording of a 4xx, as when a constraint takes the
// place of a check.
func isSameRefusal(run *record.Run, v oracle.Verdict) bool {
	return len(v.Difference.Results) > 0 && !v.Difference.InRows() && !slices.ContainsFunc(v.Difference.Results, func(number int) bool {
		return !run.Copies[number-1].HasStatus4xx()
	})
}

// collectHarmless adds the differences that the trials have accepted to a report.
func collectHarmless(r *report.Report, trials []*trial) {
	for _, t := range trials {
		for _, h := range t.harmless {
			if !slices.ContainsFunc(r.Harmless, func(other report.Harmless) bool { return other.Token == h.Token }) {
				r.Harmless = append(r.Harmless, h)
			}
		}
	}
}
