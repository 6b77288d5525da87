package explore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// searcher makes one search: the clean runs, then the plans that follow from them or a replay.
type searcher struct {
	cfg       *Config
	bed       *testbed
	executor  *executor
	reference *reference
	examiner  *examiner

	options search.Options
	// plans is nil until the clean runs are made, unless the search continues an earlier one.
	plans  *search.Search
	depth  depth
	report report.Report
	// notes become those of the report.
	notes    notes
	leakTest leakTest
	// stopErr is the error that has ended the search after a finding, or nil.
	stopErr error
	// keepsProcess ends the search with errNotRepeatable instead of restarting the service for each run.
	keepsProcess bool
}

// depth limits a search, whatever its budget. The zero value sets no limit.
type depth struct {
	// shallow is the argument of search.Search.SetShallow.
	shallow bool
	// maxPlans bounds the plans of the search and of those that it continues, unless it is 0. Unlike the
	// number of runs, the number of plans doesn't depend on timing.
	maxPlans int
}

func (d depth) allowsMore(plans *search.Search) bool {
	return d.maxPlans == 0 || plans.Tried() < d.maxPlans
}

func newSearcher(b *testbed, spent *budget, o observer, reported *findingSet, options search.Options) *searcher {
	s := &searcher{cfg: &b.cfg, bed: b, options: options, leakTest: wholeLeakTest}
	s.executor = &executor{bed: b, budget: spent, observer: o}
	s.reference = &reference{cfg: s.cfg, bed: b, executor: s.executor}
	s.examiner = &examiner{ctx: b.ctx, cfg: s.cfg, executor: s.executor, reference: s.reference, report: &s.report, reported: reported, waitForJobs: func() {}}
	s.startOver()
	return s
}

// startOver forgets the results so far, and gives the search its whole budget.
func (s *searcher) startOver() {
	s.reference.ranges, s.plans, s.report = nil, nil, report.Report{Version: report.Version, Orders: 1}
	s.notes = nil
	s.executor.budget.restart()
}

// explore makes the clean runs, and then the replay or the search.
func (s *searcher) explore(sequences []sequence, replay record.Plan) error {
	clean, err := s.reference.prepare(sequences)
	if err == nil {
		err = s.checkServiceState()
	}
	if err != nil {
		return err
	}
	if s.cfg.Replay != "" {
		return s.replay(replay)
	}
	if err := s.search(clean); err != nil {
		return err
	}
	if err := s.checkDoubts(); err != nil || s.report.Finding != nil {
		return err
	}
	if endpoints := oracle.UncomparedCalls(clean); endpoints != nil {
		s.notes.addGap("Binary bodies, bodies above 1 MiB and JSON beyond 32 levels aren't compared, in %s.", subjects(endpoints))
	}
	return s.checkHiddenNumbers()
}

// search tries the plans that follow from the clean run.
func (s *searcher) search(clean *record.Run) error {
	if s.plans == nil {
		s.plans = search.New(clean, s.options)
	}
	if first := s.bed.profile.FirstRun(); first != nil {
		s.plans.AddFaults(first, s.bed.profile.OnlyInFirstRequest)
	}
	s.plans.SetShallow(s.depth.shallow)
	s.executor.stalledRuns, s.examiner.flakyRuns, s.examiner.doubts = 0, 0, nil
	err := s.tryPlans(clean)
	mayRepeat := s.cfg.EachRequest && errors.Is(err, runner.ErrServiceStart) // on another job; the trial keeps its findings
	if err != nil && (s.report.Finding == nil || s.bed.ctx.Err() != nil || mayRepeat) {
		return err
	}
	if err != nil { // the findings hold all the same
		s.stopErr = err
		s.report.End = report.Incomplete
		s.notes.add("The search has stopped early: %s.", subjects{err.Error()})
	}
	coverage := s.plans.Coverage()
	s.report.Points, s.report.PointsTried, s.report.Orders = coverage.Points, coverage.PointsTried, coverage.Orders
	if s.report.Finding == nil && coverage.PointsTried == 0 && !s.options.OnlyOrders && !s.depth.shallow {
		return s.noFaultTried(coverage)
	}
	s.noteWorker()
	gaps := s.gaps(coverage)
	s.notes.merge(gaps, "")
	if gaps != nil {
		markIncomplete(&s.report)
	}
	return nil
}

// tryPlans runs and examines plans until the search ends, and sets the report's End.
func (s *searcher) tryPlans(clean *record.Run) (err error) {
	x := s.examiner
	if err := x.examine(clean); err != nil {
		return err
	}
	if err := s.tryRequestsTogether(); err != nil {
		return err
	}
	if err := s.tryIdleClose(); err != nil {
		return err
	}
	jobs := newJobPool(s.executor, &s.notes, clean, x.isOrdinary)
	defer func() { err = errors.Join(err, jobs.close()) }()
	x.waitForJobs = jobs.wait
	for x.canContinue() {
		runsLeft := s.executor.budget.runsLeft()
		if !s.plans.HasNext() || runsLeft <= 0 || !s.depth.allowsMore(s.plans) {
			s.report.End = report.Complete
			if s.plans.HasNext() {
				s.report.End = report.OutOfBudget
			}
			if err := s.tryToExhaustPool(); err != nil || x.canContinue() {
				return err
			}
			break
		}
		plan, _ := s.plans.Next()
		if s.depth.shallow && s.executor.observer.skips(plan) {
			s.plans.Postpone()
			continue
		}
		s.executor.phase = phaseOf(plan)
		run, err := jobs.execute(plan, s.plans.Peek(min(runsLeft-1, jobs.lookahead())))
		if err != nil {
			return err
		}
		if len(plan.Faults) > 0 {
			s.report.Faults++
		}
		s.plans.Saw(run)
		if err := x.examine(run); err != nil {
			return err
		}
	}
	switch {
	case !s.cfg.KeepGoing:
		s.report.End = report.Found
	case len(s.report.Findings) >= maxFindings:
		s.report.End = report.Incomplete
		s.notes.add("The search has stopped after %d findings.", maxFindings)
	default:
		s.report.End = report.Incomplete
		s.notes.add("The search has stopped, because a run without any fault goes wrong. Other runs can't be compared with it.")
	}
	return nil
}

func phaseOf(plan record.Plan) string {
	switch {
	case len(plan.Faults) == 0:
		return "orders"
	case len(plan.Order) > 0:
		return "faults with orders"
	case len(plan.Faults) == 1:
		return "single faults"
	default:
		return "pairs of faults"
	}
}

var (
	errBudgetTooSmall = errors.New("no fault was tried: the budget ran out")
	errNoStatement    = errors.New("no fault was tried: the program sends no statement that reads or writes data")
)

// noFaultTried returns the error of a search that has no verdict, because no fault has met a statement.
func (s *searcher) noFaultTried(coverage search.Coverage) error {
	switch {
	case coverage.Points == 0 && s.cfg.Service != nil && !s.cfg.EachRequest:
		return fmt.Errorf("%w. The service may have refused or redirected the request; %s shows the status and the response",
			errNoStatement, s.cfg.option("EachRequest", "--each-request"))
	case coverage.Points == 0:
		return errNoStatement
	case s.report.End == report.OutOfBudget:
		return fmt.Errorf("%w in the %d runs without faults, which come first and took %v; %s allows more",
			errBudgetTooSmall, s.executor.runs, time.Since(s.executor.budget.began).Round(time.Millisecond), s.cfg.option("Budget", "--budget"))
	default:
		return errors.New("no fault was tried: none has reached its statement, because the program doesn't send the same statements in each run")
	}
}

// gaps returns a note for each reason why a search that has no plan left still isn't complete.
func (s *searcher) gaps(coverage search.Coverage) (gaps notes) {
	add := func(holds bool, format string, args ...any) {
		if holds {
			gaps.add(format, args...)
		}
	}
	add(coverage.Unreached > 0, "%d faults didn't reach their statement, because the program doesn't send the same statements in each run.", coverage.Unreached)
	add(coverage.Diverged > 0 && s.executor.stalledRuns == 0, "%d runs didn't follow their planned order. Orders may be missing.", coverage.Diverged)
	add(coverage.TooLong, "Orders weren't tried, because a run has too many statements.")
	add(coverage.Parallel, "A copy sends statements on several connections at once. Their orders weren't tried.")
	add(s.executor.stalledRuns > 0, "In %d runs a copy was silent for so long that another went on. If it waited for a mutex or a pool in the program, "+
		"that is expected. Otherwise, orders in which it comes first may be missing.", s.executor.stalledRuns)
	add(s.examiner.flakyRuns > 0, "%d runs looked wrong, but not when they were repeated. They don't count.", s.examiner.flakyRuns)
	if s.cfg.KeepGoing && s.report.Finding != nil { // without a finding, there is no verdict
		unstable := s.reference.unstableNumbers()
		add(unstable != "", "The %s", subjects{unstable})
	}
	add(s.cfg.Postgres != "" && s.cfg.Lag, "Reads from a lagging node weren't tried: they need the simulated storage.")
	return gaps
}

// replay makes the run of a token, and confirms its anomaly without shrinking it.
func (s *searcher) replay(plan record.Plan) error {
	run, err := s.executeReplay(plan)
	if err != nil {
		return err
	}
	defer s.noteWorker()
	if err := s.examiner.reportAnomalies(run); err != nil {
		return err
	}
	return s.checkDoubts()
}

// runOnce makes only the run of a token, and without time limits, so that a debugger can stop it.
func (s *searcher) runOnce(plan record.Plan) error {
	s.bed.runner.DisableTimeouts()
	plan.Locate = !s.cfg.Processes
	run, err := s.executeReplay(plan)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(run.Copies, func(c record.Copy) bool { return c.Connected }) {
		return fmt.Errorf("the program never connects to %s%s", s.cfg.option("the URL that it is given", "DATABASE_URL"), reason(run))
	}
	if v := oracle.JudgeAlone(run); v.Kind != "" {
		s.examiner.addFinding(suspect{v, run})
		return nil
	}
	s.report.Steps, s.report.Copies = explain.Trace(run)
	s.notes.add("The rows and results weren't compared. Without %s they are.", s.cfg.option("Once", "--once"))
	return nil
}

func (s *searcher) executeReplay(plan record.Plan) (*record.Run, error) {
	s.executor.phase, s.report.End = "the replay", report.Replayed
	run, err := s.executor.execute(plan)
	if err == nil && len(run.Struck()) < len(plan.Faults) {
		s.notes.add("A fault of the replay didn't reach its statement: the program has changed. Explore it again.")
	}
	return run, err
}

// checkDoubts returns an error if a difference can't be judged. Beside a finding, that is only a note.
func (s *searcher) checkDoubts() error {
	var reasons []string
	for _, d := range s.examiner.doubts {
		reasons = append(reasons, explain.Doubt(d.run, d.Verdict, s.reference.ranges, s.cfg.Processes))
	}
	if reasons != nil && s.report.Finding == nil {
		return errors.New("no verdict: " + strings.Join(reasons, "\n"))
	}
	if reasons != nil {
		s.notes.addGap("A difference has no verdict: %s", subjects(reasons))
	}
	return nil
}

// checkHiddenNumbers returns an error if a search without a finding has no verdict, because numbers
// that vary between clean runs could hide a wrong amount.
func (s *searcher) checkHiddenNumbers() error {
	if err := s.reference.checkIgnoreMatched(); err != nil {
		return err
	}
	if err := s.lookForRareRace(); err != nil {
		return err
	}
	if err := s.reference.repeatCleanRunWhile(s.reference.masks.Unstable); err != nil {
		return err
	}
	if reason := s.reference.unstableNumbers(); reason != "" {
		return errors.New("no verdict: the " + reason)
	}
	if names := s.reference.masks.Uncompared(); len(names) > 0 {
		s.notes.addGap("Numbers that differ between clean runs aren't compared, in %s.", subjects(names))
	}
	return nil
}

// The bounds of lookForRareRace. With the first four, 28 clean runs show a race that one run in ten
// has in 95 % of the searches.
const (
	extraCleanRuns = 24
	extraCleanTime = 5 * time.Second
)

// lookForRareRace repeats the clean run if a copy may race with itself. The goroutines of one copy
// aren't put in order, so only repetition shows such a race.
func (s *searcher) lookForRareRace() error {
	plan := record.Clean(len(s.cfg.Programs))
	mayRace := s.reference.oracle.Unordered() || repeatsUpdate(s.reference.oracle.Reference(plan))
	if s.depth.shallow || s.options.OnlyOrders || s.examiner.flakyRuns == 0 && (!mayRace || s.report.End == report.OutOfBudget) {
		return nil
	}
	s.executor.phase = "repeating the clean run"
	deadline := time.Now().Add(extraCleanTime)
	for range extraCleanRuns {
		if len(s.reference.masks.Unstable()) > 0 || time.Now().After(deadline) {
			break
		}
		if _, err := s.reference.refer(plan); err != nil {
			return err
		}
	}
	return nil
}

// repeatsUpdate reports whether a copy sends one UPDATE several times, as goroutines do that run the
// same code, even if they haven't overlapped so far.
func repeatsUpdate(run *record.Run) bool {
	return run != nil && slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
		return st.At.Nth > 1 && strings.HasPrefix(st.Tag, "UPDATE")
	})
}
