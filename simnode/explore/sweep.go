package explore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// sweep explores each request of a recording. It chooses the trials, lets a schedule run them, and makes
// one report of their results.
type sweep struct {
	cfg       Config
	recording *recording
	// reported is empty. Each trial begins with a copy of it.
	reported findingSet
	trials   []*trial
	damage   damage
	baseline *dedup.Baseline
	budget   *budget
	// cappedRoutes has the routes that lack pairs because of experiment.MaxFieldPairs.
	cappedRoutes subjects
	// runsForPairs estimates the budget that reaches the untriedRaces.
	runsForPairs int
	// stopReason says why the sweep has ended before its budget did, or is "".
	stopReason string
	report     report.Report
}

// exploreEachRequest records the client, and explores its requests.
func exploreEachRequest(b *testbed) (*report.Report, error) {
	began := time.Now()
	rec, err := b.record()
	if err != nil {
		return nil, err
	}
	results := &record.Run{}
	for _, r := range rec.requests {
		results.Copies = append(results.Copies, record.Copy{Result: r.Response.Body})
	}
	if b.ignored, err = b.resolveIgnore(results); err != nil {
		return nil, err
	}
	s := newSweep(b.cfg, rec)
	if s.cfg.Replay != "" {
		return &s.report, s.replayExperiment(b)
	}
	s.reported.announcer = &announcer{baseline: s.baseline, found: make(chan string)}
	s.chooseTrials(b.profile)
	switch err := s.runTrials(b, began); {
	case err != nil && b.ctx.Err() != nil:
		s.stopReason = "the search was interrupted"
		s.conclude()
		s.report.End = report.Interrupted
		return &s.report, err
	case err != nil:
		return nil, err
	}
	s.conclude()
	return &s.report, s.checkVerdict()
}

func newSweep(cfg Config, rec *recording) *sweep {
	s := &sweep{cfg: cfg, recording: rec, budget: newBudget(cfg.Budget, nil), reported: findingSet{confirmed: new(sync.Map)}}
	s.report = report.Report{
		Version: report.Version, IDVersion: report.IDVersion, BaselineVersion: report.BaselineVersion, RulesVersion: report.RulesVersion(),
		Orders: 1, Client: rec.client, ClientOutput: rec.clientOutput, Notes: rec.notes.texts(),
	}
	rec.lastUse, s.reported.set.Logs = experiment.TimesOfLastUse(rec.requests), experiment.Logs(rec.requests)
	statements := map[string][]string{}
	for route, requests := range experiment.ByRoute(rec.requests) {
		statements[route] = experiment.StatementsOf(requests)
	}
	s.baseline = dedup.NewBaseline(cfg.Baseline, cfg.BaselineReports, dedup.Recording{
		Hide: rec.hide, HideWithPaths: rec.secrets.hideWithPaths, HideWithoutInnerTokens: rec.secrets.hideWithoutInnerTokens,
		Statements: statements, CookieWords: rec.secrets.cookieWords,
	})
	if cfg.hasBaselineBefore(dedup.VersionOfDamage) {
		s.addNote("The baseline is from an earlier version, and accepts its findings whatever they damage. Writing it again makes it stricter.")
	} else if cfg.hasBaselineBefore(dedup.VersionOfFaultDamage) {
		s.addNote("The baseline is from an earlier version, and knows only the damage of races. Writing it again makes it stricter.")
	}
	if cfg.hasBaselineInKeyOrder() && cfg.usesKeyOrder() && !cfg.DSQL {
		s.report.KeyOrder = true
		s.addNote("Rows come in the order of their keys, as in the baseline. For the order of insertion, write the baseline in a run without one.")
	}
	return s
}

// runTrials opens the other jobs, and makes all passes. began is the start of the recording.
func (s *sweep) runTrials(first *testbed, began time.Time) (err error) {
	jobs := []*testbed{first}
	for len(jobs) < min(s.cfg.Jobs, len(s.trials)) {
		job, failed := openTestbed(first.ctx, first.cfg, first.front)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, job.runner.Close()) }()
		job.ignored = first.ignored
		jobs = append(jobs, job)
	}
	passes := newSchedule(s.cfg, jobs, s.trials, s.budget, s.reported.announcer.found)
	if err := passes.makePasses(s.addFreshTrials); err != nil {
		return err
	}
	s.runsForPairs = passes.runsToReach(s.untriedRaces())
	s.report.ShallowSeconds = passes.shallowEnd.Sub(began).Round(time.Millisecond).Seconds()
	if passes.hasStopped() {
		s.stopReason = "the service no longer starts"
		s.addNote("The search has stopped early: %s", s.recording.hide(passes.startErr.Error()))
	} else if len(passes.jobs) < len(jobs) {
		s.addNote("Only %d of %d jobs were used, because the service doesn't start beside another one: %s",
			len(passes.jobs), len(jobs), s.recording.hide(passes.startErr.Error()))
	}
	if first.front.HasGuessed() {
		s.addNote("The service sends requests to its own URL, which may reach the process of another job, so the search went on with one job.")
	}
	return nil
}

func (s *sweep) chooseTrials(known *profile.Profile) {
	chosen := experiment.Choose(s.recording.requests, s.cfg.Retry)
	fieldPairs, capped := experiment.FieldPairs(s.recording.requests, chosen)
	for _, x := range slices.Concat(chosen, fieldPairs) {
		s.addTrial(x, known)
	}
	for _, route := range capped {
		s.cappedRoutes = append(s.cappedRoutes, s.recording.hide(route))
	}
	if s.cappedRoutes != nil {
		s.addNote("Requests that set different fields get at most %d further pairs. Pairs are left out in: %s.", experiment.MaxFieldPairs, s.cappedRoutes)
	}
}

func (s *sweep) addTrial(x experiment.Experiment, known *profile.Profile) *trial {
	reported := s.reported
	t := &trial{
		Experiment: x, recording: s.recording, damage: &s.damage, clientsRetry: s.cfg.Retry,
		requests: x.Instances[0], profile: known.ForOtherRequests(), reported: &reported,
	}
	if x.Kind != experiment.Pair {
		t.profile.Requests.SawRecording(t.requests[0].Footprint)
	}
	s.trials = append(s.trials, t)
	return t
}

func (s *sweep) addNote(format string, args ...any) {
	s.report.Notes = append(s.report.Notes, fmt.Sprintf(format, args...))
}

// addGap is addNote for something that wasn't tried. The report must have its End.
func (s *sweep) addGap(format string, args ...any) {
	s.addNote(format, args...)
	markIncomplete(&s.report)
}

// replayExperiment makes the run of Config.Replay. It returns an error if the run has no verdict.
func (s *sweep) replayExperiment(job *testbed) error {
	replay, _ := experiment.ParseToken(s.cfg.Replay) // it was checked before the service started
	x, err := replay.Find(s.recording.requests)
	if err != nil {
		return err
	}
	t := s.addTrial(x, job.profile)
	t.state, t.replay = needsNewProcess, replay.Plan
	if err := t.run(*job, shallowPass, s.budget); errors.Is(err, runner.ErrServiceStart) {
		t.giveUp(err)
	} else if err != nil {
		return err
	}
	if t.Kind == experiment.Fresh && t.state == unneeded {
		return fmt.Errorf("the request can't be replayed: %w", errNoFreshCopy)
	}
	if t.state == unusable || t.state == unneeded {
		return errors.New("the request can't be replayed: " + cmp.Or(strings.Join(t.problems, "; "), "the two requests don't both write from any image"))
	}
	if len(t.problems) > 0 && len(t.reported.effects) == 0 {
		return errors.New(strings.Join(t.problems, "; "))
	}
	s.report.End, s.report.Runs = report.Replayed, int(s.budget.runs.Load())
	s.collect()
	for _, problem := range t.problems {
		s.addNote("The replay has stopped early: %s.", problem)
	}
	return nil
}

// conclude fills in the report of a sweep.
func (s *sweep) conclude() {
	r := &s.report
	r.Routes, r.Runs, r.Orders = s.routes(), int(s.budget.runs.Load()), 0
	for _, t := range s.trials {
		r.Faults, r.Points, r.PointsTried, r.Orders = r.Faults+t.report.Faults, r.Points+t.report.Points, r.PointsTried+t.report.PointsTried, r.Orders+t.orders()
	}
	switch {
	case s.stopReason != "":
		r.End = report.Incomplete
	case slices.ContainsFunc(s.trials, (*trial).isOpen):
		r.End = report.OutOfBudget
		s.countPairs()
	case s.recording.incomplete, s.cappedRoutes != nil, slices.ContainsFunc(s.trials, func(t *trial) bool { return t.hasGaps }),
		slices.ContainsFunc(r.Routes, func(route report.Route) bool { return len(route.NotExplored) > 0 }):
		r.End = report.Incomplete
	default:
		r.End = report.Complete
	}
	// The gaps that follow have kept no planned run from being made, so they don't explain a finding's absence.
	unused := s.baseline.Unused(effectsOf(s.trials), s.isCompleteFor)
	if s.recording.notes.hasGap() {
		markIncomplete(r)
	}
	s.collect()
	s.noteRoutesWithoutWrite()
	s.noteUnracedKeys()
	r.Notes = append(r.Notes, s.baseline.AmbiguousIDs(effectsOf(s.trials))...)
	if len(unused) > 0 {
		s.addNote("The search no longer finds these entries of the baseline. Write it again, so that they can't return: %s.", subjects(unused))
	}
}

// untriedRaces returns the pairs that a larger budget would try. Without any pair, and without a race so far,
// it returns the requests that would be raced with themselves.
func (s *sweep) untriedRaces() (untried []*trial) {
	kind := experiment.Twice
	if slices.ContainsFunc(s.trials, func(t *trial) bool { return t.Kind == experiment.Pair && t.canRace() }) {
		kind = experiment.Pair
	} else if slices.ContainsFunc(s.trials, func(t *trial) bool { return t.orders() > 0 }) {
		return nil
	}
	for _, t := range s.trials {
		if t.Kind == kind && t.canRace() && t.orders() == 0 {
			untried = append(untried, t)
		}
	}
	return untried
}

// countPairs says in the report how far the budget has come with the pairs, unless it has reached all.
func (s *sweep) countPairs() {
	r := &s.report
	if r.RunsForPairs = s.runsForPairs; r.RunsForPairs == 0 {
		return
	}
	for _, t := range s.trials {
		if t.Kind == experiment.Pair && t.canRace() {
			r.Pairs++
			r.PairsTried += min(t.orders(), 1)
		}
	}
}

// isCompleteFor reports whether nothing is left to try in some routes, or in the whole API if routes is empty.
func (s *sweep) isCompleteFor(routes []string) bool {
	if s.report.End == report.Complete {
		return true
	}
	if len(routes) == 0 || s.stopReason != "" || s.recording.incomplete {
		return false
	}
	return !slices.ContainsFunc(routes, func(name string) bool { return !s.hasCompleted(s.recording.hide(name)) })
}

// hasCompleted takes the name that a route has in the report.
func (s *sweep) hasCompleted(name string) bool {
	isFinished := slices.ContainsFunc(s.report.Routes, func(route report.Route) bool { return route.Route == name && route.Remaining() == "" })
	hasGaps := slices.ContainsFunc(s.trials, func(t *trial) bool {
		return t.hasGaps && slices.ContainsFunc(t.routes(), func(route string) bool { return s.recording.hide(route) == name })
	})
	return isFinished && !hasGaps && !slices.Contains(s.cappedRoutes, name)
}

// checkVerdict returns an error if a sweep has no new finding, and hasn't looked where it should have.
func (s *sweep) checkVerdict() error {
	r, rec := &s.report, s.recording
	var lost []string
	for _, baseline := range s.cfg.BaselineReports {
		baseline = withPresentNames(baseline, r, s.baseline.PresentNames)
		lines, uncalled := compareCoverage(baseline, r, rec.hide)
		if lost = appendNew(lost, lines...); uncalled != nil {
			s.addGap("The client no longer calls these routes of the baseline: %s.", strings.Join(uncalled, ", "))
		}
		resets := newFailedResets(baseline, r, rec.hide)
		if !s.cfg.hasBaselineBefore(dedup.VersionOfFailedResets) {
			lost = appendNew(lost, resets...)
		} else if resets != nil {
			s.addGap("The baseline has explored more, which is advisory under its version: %s.", listOf(resets, maxNotedRoutes))
		}
	}
	switch {
	case r.Finding != nil:
		if lost != nil {
			s.addGap("The baseline has explored more: %s.", strings.Join(lost, "; "))
		}
		return nil
	case s.stopReason != "":
		return s.noVerdict(s.stopReason)
	case rec.breakdown != "" && !slices.ContainsFunc(s.cfg.BaselineReports, acceptsBreakdown):
		return s.noVerdict(rec.breakdown)
	case lost != nil:
		return s.noVerdict("the baseline has explored more. Fix the cause, or write the baseline again:\n" + strings.Join(lost, ".\n"))
	case slices.ContainsFunc(s.trials, (*trial).hasVerdict):
		return s.checkRefusals()
	case !slices.ContainsFunc(rec.requests, (*experiment.Request).HasWritten):
		return s.noVerdict("no recorded request has written, and the others have no finding. Check that the client can log in, " +
			"and that its fixtures aren't in a transaction that is rolled back: see " + inProcessGuide)
	case s.budget.runsLeft() <= 0 && r.PointsTried == 0:
		return s.noVerdict("no fault was tried: the budget ran out before the first one; " + s.cfg.option("Budget", "--budget") + " allows more")
	default:
		return s.noVerdict("no request that writes could be explored")
	}
}

// errMostlyRefused comes with its report, which accepts the refusals if it becomes the baseline.
var errMostlyRefused = errors.New("the client has failed, and most routes were only refused")

// checkRefusals returns errMostlyRefused, unless a baseline is such a report too, or is older than this rule.
func (s *sweep) checkRefusals() error {
	if !isMostlyRefused(&s.report) || s.cfg.hasBaselineBefore(dedup.VersionOfRefusals) || slices.ContainsFunc(s.cfg.BaselineReports, isMostlyRefused) {
		return nil
	}
	return fmt.Errorf("%w: %s. Check the client's login and fixtures. If the refusals are intended, pass this report in %s.\nThe client has ended with %s",
		errMostlyRefused, refusedRoutes(&s.report), s.cfg.option("BaselineReports", "--baseline"), s.report.Client)
}

// routes returns what the trials have covered of each route, ordered by path.
func (s *sweep) routes() (routes []report.Route) {
	for name, requests := range experiment.ByRoute(s.recording.requests) {
		route := report.Route{Route: s.recording.hide(name), Requests: len(requests)}
		for _, r := range requests {
			if reason := r.Skipped(); reason != "" {
				route.NotExplored = appendNew(route.NotExplored, s.recording.hide(reason))
			}
		}
		for _, t := range s.trials {
			if slices.ContainsFunc(t.requests, func(r *experiment.Request) bool { return r.Route == name }) {
				t.addTo(&route)
			}
		}
		if reason := onlyRefused(requests); reason != "" { // faults at its checks say nothing about its work
			route.Explored, route.NotExplored = 0, append(route.NotExplored, reason)
		}
		if route.Explored == 0 && len(route.Left) > 0 && len(route.NotExplored) == 0 {
			route.NotExplored = []string{cmp.Or(s.stopReason, "the budget ran out before its first fault")}
		}
		routes = append(routes, route)
	}
	slices.SortFunc(routes, func(a, b report.Route) int {
		path := func(route report.Route) string { return route.Route[strings.IndexByte(route.Route, ' ')+1:] }
		return cmp.Or(strings.Compare(path(a), path(b)), strings.Compare(a.Route, b.Route))
	})
	return routes
}

// onlyRefused returns the reason why a route's work isn't explored if all its requests were refused, or "".
func onlyRefused(requests []*experiment.Request) string {
	var statuses []string
	for _, r := range requests {
		if !r.IsRefused() {
			return ""
		}
		statuses = appendNew(statuses, strings.TrimPrefix(r.Response.StatusText(), "HTTP "))
	}
	return reasonRefused + strings.Join(statuses, " and ")
}

// noteRoutesWithoutWrite names the routes whose method suggests a write, and that have only read. A form is
// often refused with a page or a redirect.
func (s *sweep) noteRoutesWithoutWrite() {
	var names []string
	for name, requests := range experiment.ByRoute(s.recording.requests) {
		onlyReads := !slices.ContainsFunc(requests, func(r *experiment.Request) bool {
			return r.Request.IsSafe() || r.HasWritten() || r.Footprint.Refreshes || r.Skipped() != ""
		})
		if onlyReads && onlyRefused(requests) == "" {
			names = append(names, s.recording.hide(name))
		}
	}
	if slices.Sort(names); names != nil {
		s.addGap("These routes haven't written in the recording, so they weren't raced: %s.", strings.Join(names, ", "))
	}
}

// collect adds the results of the trials to the report, with one note of each kind.
func (s *sweep) collect() {
	collectFindings(&s.report, s.trials, s.baseline)
	collectHarmless(&s.report, s.trials)
	var all notes
	for _, t := range s.trials {
		all.merge(t.notes, strings.Join(t.routes(), " beside "))
	}
	for _, text := range all.texts() {
		s.addNote("%s", s.recording.hide(text))
	}
	if all.hasGap() {
		markIncomplete(&s.report)
	}
}

// noVerdict returns the error of a sweep without a verdict, with all that may explain it.
func (s *sweep) noVerdict(reason string) error {
	lines := append([]string{reason + "."}, s.report.Notes...)
	for _, route := range s.report.Routes {
		for _, reason := range route.NotExplored {
			lines = append(lines, "Not explored: "+route.Route+": "+reason)
		}
	}
	if s.recording.stopErr != nil && slices.ContainsFunc(s.recording.requests, func(r *experiment.Request) bool { return r.Response.Fails() }) {
		lines = append(lines, "The service was stopped: "+s.recording.hide(s.recording.stopErr.Error()))
	}
	if s.recording.clientOutput != "" {
		lines = append(lines, "The client's output ends with:", s.recording.clientOutput)
	}
	return errors.New(strings.Join(lines, "\n"))
}
