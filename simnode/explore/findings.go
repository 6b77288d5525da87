package explore

import (
	"cmp"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// findingSet is a dedup.Set that the jobs of a sweep share.
type findingSet struct {
	mu  sync.Mutex
	set dedup.Set
}

func (f *findingSet) contains(s suspect) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.set.Contains(s.run, s.Verdict)
}

// add records an anomaly, and reports whether it is still new.
func (f *findingSet) add(s suspect) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.set.Contains(s.run, s.Verdict) {
		return false
	}
	f.set.Add(s.run, s.Verdict)
	return true
}

func (f *findingSet) id(s suspect) string { return f.set.ID(s.run, s.Verdict) } // it reads no anomaly

func (x *examiner) addFinding(s suspect) {
	if !x.reported.add(s) { // another job has been quicker
		return
	}
	if !x.Once {
		s.Verdict = x.suggestWorker(s.run, s.Verdict)
	}
	f := explain.Finding(s.run, s.Verdict, x.ranges)
	if x.EachRequest {
		f.ID = x.reported.id(s)
	}
	x.observer.noteFinding(f, s.run)
	f.Replay, f.IgnoreOption = x.ReplayLine(f.Token), explain.IgnoreOption(f.Ignore, x.Processes)
	x.report.Findings = append(x.report.Findings, f)
	x.report.Finding = x.report.Findings[0]
}

// trialFindings is what the searches of one trial have found.
type trialFindings struct {
	findings []*report.Finding
	// shown has the IDs of anomalies that had been reported before, possibly for another route.
	shown []string
}

// collectFindings adds the trials' findings to a report, as new or accepted ones, and marks their routes.
func collectFindings(r *report.Report, trials []*trial, baseline []string) {
	for _, t := range trials {
		for _, f := range t.findings {
			if slices.Contains(baseline, f.ID) {
				r.Accepted = append(r.Accepted, f)
			} else {
				r.Findings, r.Finding = append(r.Findings, f), cmp.Or(r.Finding, f)
			}
		}
	}
	for i := range r.Routes {
		route := &r.Routes[i]
		for n, f := range r.Findings {
			if slices.ContainsFunc(trials, func(t *trial) bool { return t.shows(f) && t.isOn(route.Route) }) {
				route.Findings = append(route.Findings, n+1)
			}
		}
	}
}

// isOn reports whether one of the trial's requests has a route, as the report names it.
func (t *trial) isOn(route string) bool {
	return slices.ContainsFunc(t.routes(), func(name string) bool { return t.recording.hide(name) == route })
}

// shows reports whether a run of the trial has had the anomaly of a finding.
func (t *trial) shows(f *report.Finding) bool {
	return slices.Contains(t.findings, f) || t.Kind != experiment.Pair && slices.Contains(t.shown, f.ID)
}

// noteAnomaly takes a run whose anomaly has been reported.
func (t *trial) noteAnomaly(id string, run *record.Run) {
	t.shown = appendNew(t.shown, id)
	if run.Crashed() && len(run.Plan.Faults) == 1 {
		t.damage.fatal.Store(run.Plan.Faults[0], true)
	}
}

// noteFinding names the trial's requests in a finding, and spares later runs the wait for the same outage.
func (t *trial) noteFinding(f *report.Finding, run *record.Run) {
	if f.Kind == report.Outage && run.LostConnection() {
		t.profile.NeverReconnects = true
		t.damage.neverReconnects.Store(true)
	}
	for _, r := range t.requests {
		f.Requests = append(f.Requests, t.recording.hide(explain.Hide(r.Request.Method+" "+r.Request.Path(), run)))
	}
	f.Token, f.ID = experiment.Token(t.Kind, t.requests, f.Token), t.recording.hide(f.ID)
}
