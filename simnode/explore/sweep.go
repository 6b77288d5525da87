package explore

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// sweep explores each request of a recording. It shares the budget among the trials, in passes of
// growing depth. Each job makes one trial at a time, on a process of its own.
type sweep struct {
	environment
	*recording
	// jobs has a testbed for each job. The first one has made the recording.
	jobs   []*testbed
	trials []*trial
	// alone has the trial of each request that is explored under faults.
	alone  map[*experiment.Request]*trial
	damage damage
	budget *budget
	began  time.Time
	report report.Report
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
func exploreEachRequest(b *testbed) (_ *report.Report, err error) {
	s := &sweep{jobs: []*testbed{b}, alone: map[*experiment.Request]*trial{}, began: time.Now()}
	if s.recording, err = b.record(); err != nil {
		return nil, err
	}
	s.report = report.Report{Version: report.Version, Orders: 1, Client: s.client, Notes: slices.Clone(s.notes)}
	results := &record.Run{}
	for _, r := range s.requests {
		results.Copies = append(results.Copies, record.Copy{Result: r.Response.Body})
	}
	if b.ignored, err = b.resolveIgnore(results); err != nil {
		return nil, err
	}
	s.environment, s.budget = b.environment, newBudget(b.Budget, nil)
	s.lastUse, s.reported.set.Logs = experiment.TimesOfLastUse(s.requests), experiment.Logs(s.requests)
	if len(s.lastUse) > 0 {
		s.ignored.names = append(s.ignored.names, s.lastUse...)
		s.addNote("These times of last use aren't compared, because a GET or many routes refresh them: %s.", strings.Join(s.lastUse, ", "))
	}
	if s.Replay != "" {
		return &s.report, s.replayExperiment()
	}
	for _, x := range experiment.Choose(s.requests, s.Retry) {
		t := s.addTrial(x)
		if x.Kind == experiment.Alone {
			s.alone[x.Instances[0][0]] = t
		}
	}
	for len(s.jobs) < min(s.Jobs, len(s.trials)) {
		job, failed := openTestbed(s.environment)
		if failed != nil {
			return nil, failed
		}
		defer func() { err = errors.Join(err, job.runner.Close()) }()
		s.jobs = append(s.jobs, job)
	}
	if err := s.makePasses(); err != nil {
		return nil, err
	}
	return &s.report, s.conclude()
}

func (s *sweep) addTrial(x experiment.Experiment) *trial {
	t := &trial{
		Experiment: x, recording: s.recording, damage: &s.damage, clientsRetry: s.Retry,
		requests: x.Instances[0], profile: s.jobs[0].profile.ForOtherRequests(),
	}
	s.trials = append(s.trials, t)
	return t
}

func (s *sweep) addNote(format string, args ...any) { addNote(&s.report, format, args...) }

// makePasses makes a shallow pass over all trials, and then deeper ones.
func (s *sweep) makePasses() error {
	isDefault := s.Budget == Budget{}
	if isDefault {
		s.budget.limit.Time = defaultShallowTime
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
		s.budget.limit.Time = time.Since(s.budget.began) + defaultDeepTime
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
	trials := slices.DeleteFunc(slices.Clone(s.trials), func(t *trial) bool { return !selects(t) || !t.inheritProfiles(s.alone) })
	var started atomic.Int64
	ended := make(chan error, len(s.jobs))
	for _, job := range s.jobs {
		go func() { // ends after the last trial; the loop below waits for it
			var err error
			for err == nil && s.budget.runsLeft() > 0 {
				i := int(started.Add(1)) - 1
				if i >= len(trials) {
					break
				}
				err = trials[i].run(*job, d, s.budget)
			}
			ended <- err
		}()
	}
	var first error
	for jobs := len(s.jobs); jobs > 0; {
		select {
		case err := <-ended:
			first, jobs = cmp.Or(first, err), jobs-1
			if err != nil { // the other jobs take no further trial
				started.Store(int64(len(trials)))
			}
		case <-time.After(progressInterval):
			if n := min(int(started.Load()), len(trials)); n > 0 {
				t := trials[n-1]
				s.showProgress(int(s.budget.runs.Load()), fmt.Sprintf("%s, %v %d of %d: %s", d.name, t.Kind, n, len(trials), s.hide(t.Instances[0][0].Route)))
			}
		}
	}
	return first
}

// replayExperiment makes the run of Config.Replay. It returns an error if the run has no verdict.
func (s *sweep) replayExperiment() error {
	replay, _ := experiment.ParseToken(s.Replay) // it was checked before the service started
	x, err := replay.Find(s.requests)
	if err != nil {
		return err
	}
	t := s.addTrial(x)
	t.state, t.replay = needsNewProcess, replay.Plan
	if err := t.run(*s.jobs[0], shallowPass, s.budget); err != nil {
		return err
	}
	if t.state == unusable || t.state == unneeded {
		return errors.New("the request can't be replayed: " + cmp.Or(strings.Join(t.problems, "; "), "the two requests don't both write from any image"))
	}
	if len(t.problems) > 0 && len(t.findings) == 0 {
		return errors.New(strings.Join(t.problems, "; "))
	}
	s.report.End, s.report.Runs = report.Replayed, int(s.budget.runs.Load())
	collectFindings(&s.report, s.trials, s.Baseline)
	collectHarmless(&s.report, s.trials)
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
	r.Runs, r.Orders, r.End = int(s.budget.runs.Load()), 0, report.Complete
	for _, t := range s.trials {
		for _, name := range t.routes() {
			t.addTo(routes[name])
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
	collectFindings(r, s.trials, s.Baseline)
	collectHarmless(r, s.trials)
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
