package explore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// sweep explores each request of a recording. It shares the budget among the trials, in passes of
// growing depth. Each job makes one trial at a time, on a process of its own.
type sweep struct {
	*exploration
	*recording
	trials []*trial
	// alone has the trial of each request that is explored under faults.
	alone   map[*experiment.Request]*trial
	runners []*runner.Runner
	// deadline is when the budget ends, or zero.
	deadline time.Time
	runs     atomic.Int64
	// lastUse has the columns of experiment.TimesOfLastUse.
	lastUse []string
	// fatal has, as its keys, each record.Fault that has ended the service.
	fatal sync.Map
	// neverReconnects is the value of Profile.NeverReconnects for the next search.
	neverReconnects atomic.Bool
}

// The default budget of a sweep. The shallow pass of a large API may take minutes.
const defaultShallowTime, defaultDeepTime = 10 * time.Minute, time.Minute

// depth is the budget of one search in a pass.
type depth struct {
	name    string
	shallow bool
	runs    int
	// exhaustsPool adds the repeated faults, which take about two thirds of a complete search.
	exhaustsPool bool
}

var (
	// shallowPass has room for the faults of about 30 statements, or for the orders with one switch.
	shallowPass  = depth{name: "the shallow pass", shallow: true, runs: 60}
	deeperPasses = []depth{{name: "the deep pass", runs: 400}, {name: "the last pass", runs: math.MaxInt32, exhaustsPool: true}}
)

// exploreEachRequest records the client, and explores its requests.
func (e *exploration) exploreEachRequest() (err error) {
	s := &sweep{exploration: e, alone: map[*experiment.Request]*trial{}, runners: []*runner.Runner{e.runner}}
	if s.recording, err = e.record(); err != nil {
		return err
	}
	results := &record.Run{}
	for _, r := range s.requests {
		results.Copies = append(results.Copies, record.Copy{Result: r.Response.Body})
	}
	if e.ignored, err = e.resolveIgnore(results); err != nil {
		return err
	}
	s.lastUse, s.reported.set.Logs = experiment.TimesOfLastUse(s.requests), experiment.Logs(s.requests)
	if len(s.lastUse) > 0 {
		e.ignored.names = append(e.ignored.names, s.lastUse...)
		e.addNote("These times of last use aren't compared, because a GET or many routes refresh them: %s.", strings.Join(s.lastUse, ", "))
	}
	if e.Replay != "" {
		return s.replayExperiment()
	}
	for _, x := range experiment.Choose(s.requests, e.Retry) {
		t := newTrial(s, x)
		s.trials = append(s.trials, t)
		if x.Kind == experiment.Alone {
			s.alone[x.Instances[0][0]] = t
		}
	}
	for len(s.runners) < min(e.Jobs, len(s.trials)) {
		r := e.newRunner()
		if err := r.Open(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.Close()) }()
		s.runners = append(s.runners, r)
	}
	if err := s.makePasses(); err != nil {
		return err
	}
	return s.conclude()
}

// makePasses makes a shallow pass over all trials, and then deeper ones.
func (s *sweep) makePasses() error {
	isDefault := s.Budget == Budget{}
	if s.Budget.Time > 0 || isDefault {
		s.deadline = time.Now().Add(cmp.Or(s.Budget.Time, defaultShallowTime))
	}
	// Each stage waits for the one before, whose results it uses. Restarts are slow, so they come last.
	for _, mayRestart := range []bool{false, true} {
		for _, kind := range []experiment.Kind{experiment.Alone, experiment.Twice, experiment.Again, experiment.Pair} {
			err := s.makeStage(shallowPass, func(t *trial) bool {
				return t.Kind == kind && !t.Minor && (t.state == untried || t.state == needsNewProcess && mayRestart)
			})
			if err != nil {
				return err
			}
		}
	}
	s.report.ShallowSeconds = time.Since(s.began).Round(time.Millisecond).Seconds()
	if isDefault {
		s.deadline = time.Now().Add(defaultDeepTime)
	}
	err := s.makeStage(shallowPass, func(t *trial) bool { return t.state == untried })
	for i := 0; i < len(deeperPasses) && err == nil; i++ {
		err = s.makeStage(deeperPasses[i], (*trial).isOpen)
	}
	return err
}

// progressInterval is how often a sweep calls Config.Progress.
const progressInterval = 100 * time.Millisecond

// makeStage gives the selected trials to the jobs, until the budget ends.
func (s *sweep) makeStage(d depth, selects func(*trial) bool) error {
	trials := slices.DeleteFunc(slices.Clone(s.trials), func(t *trial) bool { return !selects(t) || !t.inheritProfiles() })
	var started atomic.Int64
	ended := make(chan error, len(s.runners))
	for _, r := range s.runners {
		go func() { // ends after the last trial; the loop below waits for it
			var err error
			for err == nil && s.hasBudget() {
				i := int(started.Add(1)) - 1
				if i >= len(trials) {
					break
				}
				err = trials[i].run(r, d)
			}
			ended <- err
		}()
	}
	var first error
	for jobs := len(s.runners); jobs > 0; {
		select {
		case err := <-ended:
			first, jobs = cmp.Or(first, err), jobs-1
			if err != nil { // the other jobs take no further trial
				started.Store(int64(len(trials)))
			}
		case <-time.After(progressInterval):
			if n := min(int(started.Load()), len(trials)); n > 0 {
				t := trials[n-1]
				s.showProgress(int(s.runs.Load()), fmt.Sprintf("%s, %v %d of %d: %s", d.name, t.Kind, n, len(trials), s.hide(t.Instances[0][0].Route)))
			}
		}
	}
	return first
}

// hasBudget reports whether another run may be made. It is safe for concurrent use.
func (s *sweep) hasBudget() bool {
	return (s.deadline.IsZero() || time.Now().Before(s.deadline)) && (s.Budget.Runs == 0 || s.runs.Load() < int64(s.Budget.Runs))
}

// replayExperiment makes the run of Config.Replay. It returns an error if the run has no verdict.
func (s *sweep) replayExperiment() error {
	replay, _ := experiment.ParseToken(s.Replay) // it was checked before the service started
	x, err := replay.Find(s.requests)
	if err != nil {
		return err
	}
	t := newTrial(s, x)
	t.state, t.replay, s.trials = needsNewProcess, replay.Plan, []*trial{t}
	if err := t.run(s.runner, shallowPass); err != nil {
		return err
	}
	if t.state == unusable || t.state == unneeded {
		return errors.New("the request can't be replayed: " + cmp.Or(strings.Join(t.problems, "; "), "the two requests don't both write from any image"))
	}
	if len(t.problems) > 0 && len(t.findings) == 0 {
		return errors.New(strings.Join(t.problems, "; "))
	}
	s.report.End, s.report.Runs = report.Replayed, int(s.runs.Load())
	s.collectFindings()
	s.collectNotes()
	for _, problem := range t.problems {
		s.addNote("The replay has stopped early: %s.", problem)
	}
	return nil
}

// conclude fills in the report of a sweep. It returns an error if nothing was explored.
func (s *sweep) conclude() error {
	r, routes := &s.report, map[string]*report.Route{}
	for _, request := range s.requests {
		if routes[request.Route] == nil {
			routes[request.Route] = &report.Route{Route: s.hide(request.Route)}
		}
		route := routes[request.Route]
		route.Requests++
		route.NotExplored = appendNew(route.NotExplored, s.hide(request.Skipped()))
	}
	s.collectFindings()
	r.Runs, r.Orders, r.End = int(s.runs.Load()), 0, report.Complete
	for _, t := range s.trials {
		for _, name := range t.routes() {
			t.addTo(routes[name], r.Findings)
		}
		r.Faults, r.Points, r.PointsTried, r.Orders = r.Faults+t.report.Faults, r.Points+t.report.Points, r.PointsTried+t.report.PointsTried, r.Orders+t.orders()
		if t.isOpen() {
			r.End = report.OutOfBudget
		}
	}
	for _, route := range routes {
		r.Routes = append(r.Routes, *route)
		if r.End == report.Complete && (len(route.NotExplored) > 0 || s.incomplete) {
			r.End = report.Incomplete
		}
	}
	slices.SortFunc(r.Routes, func(a, b report.Route) int {
		path := func(route report.Route) string { return route.Route[strings.IndexByte(route.Route, ' ')+1:] }
		return cmp.Or(strings.Compare(path(a), path(b)), strings.Compare(a.Route, b.Route))
	})
	if !slices.ContainsFunc(s.trials, (*trial).hasVerdict) {
		return s.nothingExplored()
	}
	s.collectNotes()
	return nil
}

// appendNew appends a text unless it is empty or in the list.
func appendNew(list []string, text string) []string {
	if text == "" || slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// collectFindings sorts the trials' findings into new and accepted ones.
func (s *sweep) collectFindings() {
	for _, t := range s.trials {
		for _, f := range t.findings {
			if slices.Contains(s.Baseline, f.ID) {
				s.report.Accepted = append(s.report.Accepted, f)
			} else {
				s.report.Findings, s.report.Finding = append(s.report.Findings, f), cmp.Or(s.report.Finding, f)
			}
		}
	}
}

// maxNotedRoutes is how many routes a note names.
const maxNotedRoutes = 3

var digits = regexp.MustCompile(`\d+`)

// collectNotes adds each note of the trials once, with the routes that it is about.
func (s *sweep) collectNotes() {
	var notes []string
	routes := map[string][]string{} // by the note without its numbers
	for _, t := range s.trials {
		for _, note := range t.report.Notes {
			key := digits.ReplaceAllString(note, "")
			if routes[key] == nil {
				notes = append(notes, note)
			}
			routes[key] = appendNew(routes[key], strings.Join(t.routes(), " beside "))
		}
		if t.report.End == report.Incomplete && s.report.End == report.Complete {
			s.report.End = report.Incomplete
		}
	}
	for _, note := range notes {
		names := routes[digits.ReplaceAllString(note, "")]
		if len(names) > maxNotedRoutes {
			names = append(names[:maxNotedRoutes], fmt.Sprintf("and %d more", len(names)-maxNotedRoutes))
		}
		s.addNote("%s", s.hide(note+" ("+strings.Join(names, ", ")+")"))
	}
}

func (s *sweep) nothingExplored() error {
	lines := slices.Clone(s.report.Notes)
	for _, route := range s.report.Routes {
		for _, reason := range route.NotExplored {
			lines = append(lines, "Not explored: "+route.Route+": "+reason)
		}
	}
	switch {
	case s.report.End == report.OutOfBudget && s.report.PointsTried == 0:
		lines = append(lines, "The budget ran out before the first fault; "+s.option("Budget", "--budget")+" allows more.")
	case len(s.trials) == 0:
		lines = append(lines, "No usable request has written, or was refused after reading.")
	}
	if s.stopErr != nil && slices.ContainsFunc(s.requests, func(r *experiment.Request) bool { return r.Response.Fails() }) {
		lines = append(lines, "The service was stopped: "+s.hide(s.stopErr.Error()))
	}
	return fmt.Errorf("no recorded request could be explored.\n%s", strings.Join(lines, "\n"))
}

// recording is what one run of an API's client has shown. It is immutable.
type recording struct {
	requests []*experiment.Request
	history  *runner.History
	// start is the database that a new process of the service starts on.
	start     database
	sequences []sequence
	// secrets has the tokens, cookies and passwords of all requests and responses.
	secrets []string
	// incomplete is set if some requests weren't recorded.
	incomplete bool
	// stopErr may have the end of the service's output.
	stopErr error
}

// minVariableSecret is the length below which the value of a variable is more likely a setting.
const minVariableSecret = 8

// take keeps the requests of a recording, and their secrets.
func (rec *recording) take(recorded recorder.Recording) {
	secrets := map[string]bool{}
	for _, variable := range os.Environ() { // the service inherits them, and may log them
		if name, value, _ := strings.Cut(variable, "="); secret.IsParameter(name) && len(value) >= minVariableSecret && !filepath.IsAbs(value) {
			secrets[value] = true
		}
	}
	for _, x := range recorded.Exchanges {
		for _, s := range append(x.Request.Secrets(), x.Response.Secrets()...) {
			secrets[s] = true
		}
	}
	rec.requests, rec.secrets, rec.incomplete = experiment.Classify(recorded.Exchanges), slices.Collect(maps.Keys(secrets)), recorded.Dropped > 0
}

// hide replaces the secrets in a text.
func (rec *recording) hide(text string) string {
	return explain.Hide(text, &record.Run{Secrets: append(secret.RandomWords(text), rec.secrets...)})
}
