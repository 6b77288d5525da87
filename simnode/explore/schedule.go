package explore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/sliceset"
	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
)

// maxFailedStarts is how often the service of the last job may fail to start. Each failure can take minutes.
const maxFailedStarts = 3

// schedule shares the budget of a sweep among its trials, in passes of growing depth. Each job makes one
// search at a time, on a process of its own.
type schedule struct {
	cfg    Config
	jobs   []*testbed
	trials []*trial
	// alone has the trial of each request that is explored under faults.
	alone  map[*experiment.Request]*trial
	budget *budget
	// found gets the headings for Progress.Found. A stage receives from it for as long as its jobs run.
	found <-chan string
	// laterRuns is about how many runs the passes after the present one make.
	laterRuns int
	// shallowEnd is when the shallow pass has ended.
	shallowEnd time.Time
	// startErr is that of the latest start that has failed. failedStarts counts those of the last job.
	startErr     error
	failedStarts int
}

func newSchedule(cfg Config, jobs []*testbed, trials []*trial, spent *budget, found <-chan string) *schedule {
	s := &schedule{cfg: cfg, jobs: jobs, trials: trials, alone: map[*experiment.Request]*trial{}, budget: spent, found: found}
	for _, t := range trials {
		if t.Kind == experiment.Alone {
			s.alone[t.requests[0]] = t
		}
	}
	return s
}

func (s *schedule) hasDefaultBudget() bool { return s.cfg.Budget == Budget{} }

// passes returns the passes in their order. Those whose findings are advisory under the baseline come last, because
// they mustn't take budget from the trials that decide the status.
func (s *schedule) passes() []pass {
	var newer []pass
	if s.cfg.hasBaselineBefore(dedup.VersionOfFieldPairs) {
		newer = append(newer, fieldPass)
	}
	if s.cfg.hasBaselineBefore(dedup.VersionOfFreshCopies) {
		newer = append(newer, freshPass)
	}
	if s.cfg.hasBaselineBefore(dedup.VersionOfLimitsAndLogs) {
		newer = append(newer, limitPass)
	}
	isAdvisory := func(t *trial) bool { return slices.ContainsFunc(newer, func(p pass) bool { return p.selects(t) }) }
	passes := slices.DeleteFunc([]pass{firstRound, freshPass, limitPass, shallowPass, fieldPass, minorPass}, func(p pass) bool {
		return slices.ContainsFunc(newer, func(other pass) bool { return other.name == p.name })
	})
	for _, p := range s.finalPasses() {
		passes = append(passes, p.only(func(t *trial) bool { return !isAdvisory(t) }))
	}
	for _, first := range newer {
		passes = append(passes, first)
		for _, p := range s.finalPasses() {
			passes = append(passes, p.only(first.selects))
		}
	}
	return passes
}

func (s *schedule) finalPasses() []pass {
	switch {
	case !s.hasDefaultBudget():
		return []pass{deepPass, lastPass}
	case len(s.alone) <= maxRequestsOfSmallAPI:
		return []pass{lastPassOfSmallAPI}
	default:
		return []pass{lastPassOfLargeAPI}
	}
}

// makePasses makes all searches that the budget allows. moreTrials returns those that the first round has shown
// the need for.
func (s *schedule) makePasses(moreTrials func() []*trial) error {
	passes := s.passes()
	for i, p := range passes {
		s.laterRuns = 0
		for _, later := range passes[i+1:] {
			s.laterRuns += len(s.tasksOf(later)) * later.usualRuns
		}
		tasks := s.tasksOf(p)
		s.markNewlyReached(p, tasks)
		if err := s.makePass(p, tasks); err != nil {
			return err
		}
		switch p.name {
		case firstRound.name:
			s.trials = slices.Concat(s.trials, moreTrials())
		case shallowPass.name:
			s.shallowEnd = time.Now()
		}
	}
	return nil
}

// depthFor returns a pass as it applies to a trial. A run on a new process takes seconds, so the default
// budget gives such a trial no more than the first round does.
func (s *schedule) depthFor(t *trial, p pass) pass {
	if s.hasDefaultBudget() && (t.state == needsNewProcess || t.profile.Restarts()) {
		return firstRound
	}
	return p
}

// timeLeft estimates the value of Progress.Left, if some tasks of a pass haven't ended.
func (s *schedule) timeLeft(p pass, tasks []task) time.Duration {
	runs, elapsed := s.budget.runs.Load(), time.Since(s.budget.began)
	if runs < int64(2*firstRound.usualRuns) {
		return 0
	}
	runsLeft := min(len(slices.Concat(tasks...))*p.usualRuns+s.laterRuns, max(s.budget.runsLeft(), 0))
	left := elapsed / time.Duration(runs) * time.Duration(runsLeft)
	if limit := s.cfg.Budget.Time; limit > 0 {
		return min(left, max(limit-elapsed, 0))
	}
	return left
}

// runsToReach estimates the Budget.Runs with which each of some trials gets a search: the runs so far, and
// those of the passes that it takes. It returns 0 for no trials.
func (s *schedule) runsToReach(trials []*trial) int {
	if len(trials) == 0 {
		return 0
	}
	runs, left := int(s.budget.runs.Load()), slices.Clone(trials)
	for _, p := range s.passes() {
		if len(left) == 0 {
			break
		}
		tasks := s.tasksOfFirstRound()
		if p.name != firstRound.name {
			tasks = s.selected(p) // a budget of runs has no limit on the trials
		}
		reached, perSearch := slices.Concat(tasks...), max(p.usualRuns, min(s.meanPoints(), p.maxPlans))
		for _, t := range reached {
			if t.needs(p) {
				runs += perSearch
			}
		}
		left = sliceset.Without(left, reached)
	}
	return roundUp(runs)
}

// meanPoints returns how many failure points the requests have on average, of those that have had a search.
// Requests with many statements have more points, and more orders.
func (s *schedule) meanPoints() int {
	points, searched := 0, 0
	for _, t := range s.alone {
		if t.report.Points > 0 {
			points, searched = points+t.report.Points, searched+1
		}
	}
	return points / max(searched, 1)
}

// roundUp keeps two significant digits.
func roundUp(n int) int {
	unit := 1
	for n >= 100*unit {
		unit *= 10
	}
	return (n + unit - 1) / unit * unit
}

// hasStopped reports whether the service no longer starts, which ends the sweep.
func (s *schedule) hasStopped() bool { return s.failedStarts >= maxFailedStarts }

// task has trials that one job makes in order.
type task []*trial

func (t task) route() string { return t[0].Instances[0][0].Route }

func (t task) kind() string { return t[0].Kind.String() }

// tasksOfFirstRound returns a task for each request: its faults, and then its races with itself. One request
// of each route comes first, and those that write come before the others.
func (s *schedule) tasksOfFirstRound() (tasks []task) {
	indexes := map[*experiment.Request]int{}
	for _, t := range s.trials {
		switch first := t.requests[0].First; {
		case t.Kind == experiment.Alone:
			indexes[first], tasks = len(tasks), append(tasks, task{t})
		case t.Kind == experiment.Twice && !t.Minor:
			tasks[indexes[first]] = append(tasks[indexes[first]], t)
		}
	}
	var writing, other []task
	for _, t := range tasks {
		if t[0].requests[0].HasWritten() {
			writing = append(writing, t)
		} else {
			other = append(other, t)
		}
	}
	return inTurns(append(writing, other...), task.route)
}

// tasksOf returns the tasks of a pass. The kinds of experiments take turns, and so do the routes within each
// kind, so that each gets a part of any budget.
func (s *schedule) tasksOf(p pass) (tasks []task) {
	if p.name == firstRound.name {
		return s.tasksOfFirstRound()
	}
	tasks = inTurns(s.selected(p), func(t task) string { return t.kind() + t.route() })
	return s.withinLimit(p, inTurns(tasks, task.kind))
}

// selected returns a task for each trial of a pass, in the order of the trials.
func (s *schedule) selected(p pass) (tasks []task) {
	for _, t := range s.trials {
		if p.selects(t) && (p.name != shallowPass.name || t.needs(p)) {
			tasks = append(tasks, task{t})
		}
	}
	return tasks
}

func (s *schedule) withinLimit(p pass, tasks []task) []task {
	if !s.hasDefaultBudget() {
		return tasks
	}
	return tasks[:min(len(tasks), p.maxTrials)]
}

// markNewlyReached marks the trials that a pass reaches only because the routes take turns. They didn't in the
// versions that write older baselines.
func (s *schedule) markNewlyReached(p pass, tasks []task) {
	if p.name == firstRound.name {
		return
	}
	reached := slices.Concat(s.withinLimit(p, inTurns(s.selected(p), task.kind))...)
	for _, t := range slices.Concat(tasks...) {
		t.reported.isBeyondV2 = t.reported.isBeyondV2 || !slices.Contains(reached, t)
	}
}

// inTurns returns the first task of each group, then the second of each, and so on.
func inTurns(tasks []task, group func(task) string) []task {
	var turns [][]task
	counts := map[string]int{}
	for _, t := range tasks {
		turn := counts[group(t)]
		if counts[group(t)]++; turn == len(turns) {
			turns = append(turns, nil)
		}
		turns[turn] = append(turns[turn], t)
	}
	return slices.Concat(turns...)
}

// makePass makes the searches of some tasks, until the budget ends. A trial that needs a new process, or whose
// job was dropped, waits for the next stage. So the slow restarts come last.
func (s *schedule) makePass(p pass, tasks []task) error {
	for s.budget.runsLeft() > 0 && !s.hasStopped() {
		var ready []task
		for _, t := range tasks {
			t = slices.DeleteFunc(slices.Clone(t), func(t *trial) bool { return p.noLongerSelects(t) || !t.needs(s.depthFor(t, p)) })
			if len(t) > 0 && t[0].inheritProfiles(s.alone) {
				ready = append(ready, t)
			}
		}
		if ready == nil {
			return nil
		}
		if err := s.makeStage(p, ready); err != nil {
			return err
		}
	}
	return nil
}

// progressInterval is how often a sweep calls Config.Progress.
const progressInterval = 100 * time.Millisecond

// makeStage gives some tasks to the jobs, and drops the jobs whose service doesn't start. If the service calls
// itself, only one job goes on, because such a call can't be led to the right process.
func (s *schedule) makeStage(p pass, tasks []task) error {
	type ending struct {
		job *testbed
		err error
	}
	var started atomic.Int64
	var first error
	ended := make(chan ending, len(s.jobs))
	for n, job := range s.jobs {
		go func() { // ends after the last task; the loop below waits for it
			var err error
			for err == nil && s.budget.runsLeft() > 0 && (n == 0 || !job.front.HasGuessed()) {
				i := int(started.Add(1)) - 1
				if i >= len(tasks) {
					break
				}
				err = s.makeTask(job, p, tasks[i])
			}
			ended <- ending{job, err}
		}()
	}
	for running := len(s.jobs); running > 0; {
		select {
		case e := <-ended:
			running--
			if errors.Is(e.err, runner.ErrServiceStart) {
				s.drop(e.job, e.err)
			} else if e.err != nil { // the other jobs take no further task
				first = cmp.Or(first, e.err)
				started.Store(int64(len(tasks)))
			}
		case heading := <-s.found:
			s.showProgress(p, tasks, int(started.Load()), heading)
		case <-time.After(progressInterval):
			s.showProgress(p, tasks, int(started.Load()), "")
		}
	}
	return first
}

// showProgress takes how many of a stage's tasks have been started, and the value of Progress.Found.
func (s *schedule) showProgress(p pass, tasks []task, started int, found string) {
	n := min(started, len(tasks))
	if n == 0 || s.cfg.Progress == nil {
		return
	}
	latest := tasks[n-1]
	s.cfg.Progress(Progress{
		Runs: int(s.budget.runs.Load()), Left: s.timeLeft(p, tasks[n-1:]), Found: found,
		Phase: fmt.Sprintf("%s, %d of %d: %s", p.name, n, len(tasks), latest[0].recording.hide(latest.route())),
	})
}

func (s *schedule) makeTask(job *testbed, p pass, trials task) error {
	for i, t := range trials {
		if i > 0 && (s.budget.runsLeft() <= 0 || !t.inheritProfiles(s.alone)) {
			continue
		}
		if err := t.run(*job, s.depthFor(t, p), s.budget); err != nil {
			return err
		}
	}
	return nil
}

// drop removes a job, unless it is the last one. With a PID file, any job may be the one that fails.
func (s *schedule) drop(job *testbed, err error) {
	s.startErr = err
	if len(s.jobs) == 1 {
		s.failedStarts++
		return
	}
	s.jobs = slices.DeleteFunc(slices.Clone(s.jobs), func(other *testbed) bool { return other == job })
}
