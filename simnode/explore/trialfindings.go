package explore

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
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
	return t.Kind == experiment.Again && !isSelfEvident(v.Kind) && (!retried || !t.sweep.Retry && v.Kind != report.HalfDone && v.Kind != report.LostWrite)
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

// noteAnomaly takes a run whose anomaly has been reported.
func (t *trial) noteAnomaly(id string, run *record.Run) {
	t.shown = appendNew(t.shown, id)
	if run.Crashed() && len(run.Plan.Faults) == 1 {
		t.sweep.fatal.Store(run.Plan.Faults[0], true)
	}
}

// isKnownFatal reports whether the fault of a plan has ended the service before.
func (t *trial) isKnownFatal(plan record.Plan) bool {
	return slices.ContainsFunc(plan.Faults, func(f record.Fault) bool {
		_, known := t.sweep.fatal.Load(f)
		return known
	})
}

// noteFinding names the trial's requests in a finding, and spares later runs the wait for the same outage.
func (t *trial) noteFinding(f *report.Finding, run *record.Run) {
	if f.Kind == report.Outage && run.LostConnection() {
		t.profile.NeverReconnects = true
		t.sweep.neverReconnects.Store(true)
	}
	for _, r := range t.requests {
		f.Requests = append(f.Requests, t.sweep.hide(explain.Hide(r.Request.Method+" "+r.Request.Path(), run)))
	}
	f.Token, f.ID = experiment.Token(t.Kind, t.requests, f.Token), t.sweep.hide(f.ID)
}

// annotate adds to a run what only the trial knows.
func (t *trial) annotate(run *record.Run) {
	run.Secrets = t.knownSecrets()
	for i := range run.Copies {
		run.Copies[i].Route = t.requests[min(i, len(t.requests)-1)].Route
	}
}
