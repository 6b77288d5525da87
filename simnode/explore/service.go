package explore

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// errServiceHasState says that a number varies between the clean runs of one process.
var errServiceHasState = fmt.Errorf("%w: a number varies", errNotRepeatable)

// maxLeakRepetitions is how often a replay repeats its fault to use up a pool. Few pools are larger.
const maxLeakRepetitions = 100

// exploreService explores the requests to one process of the service. If the runs differ, it looks
// for a slow poller as the cause, and then gives each run a process of its own.
func (s *searcher) exploreService(sequences []sequence, replay record.Plan) error {
	start := s.bed.database
	err := s.explore(sequences, replay)
	for observed := false; errors.Is(err, errNotRepeatable) && !s.keepsProcess && !s.bed.profile.Restarts(); observed = true {
		found := false
		if !observed {
			if found, err = s.bed.service.Observe(s.bed.ctx); err != nil {
				return err
			}
		}
		if !found {
			s.bed.profile.RestartForEachRun()
		}
		s.bed.database = start
		s.startOver()
		err = s.explore(sequences, replay)
	}
	if err == nil && s.cfg.Replay != "" && s.report.Finding == nil && len(replay.Faults) > 0 && !s.bed.profile.Restarts() {
		s.bed.profile.Health.Repeat(replay, maxLeakRepetitions)
		s.bed.profile.Health.Linger(replay)
		s.notes = nil
		err = s.replay(replay)
	}
	if err == nil && s.report.Finding == nil {
		err = s.explainExit()
	}
	if sql := s.bed.profile.Origins.Ambiguous(); sql != "" && err != nil && s.bed.ctx.Err() == nil && !s.cfg.EachRequest {
		return fmt.Errorf("%w. The service also sends %q without a request, and Explore can't tell the two apart: turn that timer off for the search",
			err, explain.Short(sql))
	}
	s.noteService()
	return err
}

// exploreSlowService starts over after the clean run has failed. The service may have been listening
// before it had migrated its database, so it now gets time for that.
func (s *searcher) exploreSlowService(replay record.Plan) error {
	sequences, err := s.bed.serveSlowly()
	if err != nil {
		return err
	}
	s.executor.runs = 0
	s.startOver()
	return s.exploreService(sequences, replay)
}

// noteService tells how the service was run, and what that leaves out.
func (s *searcher) noteService() {
	if s.bed.profile.Restarts() {
		s.notes.add("The service keeps state that makes runs differ, so it was restarted for each run.")
	} else if n := s.bed.profile.MaxRuns(); n > 0 {
		s.notes.add("The service stops serving after many requests, as with a rate limit, so it was restarted after every %d runs.", n)
	}
	if sql := s.bed.profile.Origins.Ambiguous(); sql != "" && s.report.Finding == nil {
		s.notes.add("Requests send %s, or wait for it, but the service also sends it without a request. Some faults and orders may be missing.", quoted(sql))
		markIncomplete(&s.report)
	}
	if sql := s.bed.profile.Origins.Background(); sql != "" {
		s.notes.addGap("The service sends statements without a request, such as %s. They meet no fault, and their writes aren't compared.", quoted(sql))
	}
}

func quoted(sql string) subjects { return subjects{strconv.Quote(explain.Short(sql))} }

// checkServiceState returns errServiceHasState if restarts of the service may make a varying number stable.
func (s *searcher) checkServiceState() error {
	if s.cfg.Service == nil || s.bed.profile.Restarts() {
		return nil
	}
	if err := s.reference.repeatCleanRunWhile(s.reference.masks.Blind); err != nil || s.reference.masks.Blind() == nil {
		return err
	}
	return errServiceHasState
}

// maxExitSuspects bounds the runs that look for the cause of an exit. Each takes about two seconds.
const maxExitSuspects = 20

// explainExit finds the fault that has ended the service only after its run, as a timer of a retry
// can. It returns an error if the service has died and no fault repeats that.
func (s *searcher) explainExit() error {
	if !s.bed.profile.SharesProcess {
		if err := s.bed.service.Finish(s.bed.ctx); err != nil {
			return err
		}
	}
	text, suspects := s.bed.profile.Health.Exit()
	if text == "" || s.examiner.sawCrash {
		return nil
	}
	for _, plan := range suspects[:min(len(suspects), maxExitSuspects)] {
		if err := s.bed.refreshService(); err != nil {
			return err
		}
		s.bed.profile.Health.Linger(plan)
		if _, err := s.try(plan); err != nil || s.report.Finding != nil {
			s.report.End = report.Found
			return err
		}
		if s.examiner.sawCrash {
			return nil
		}
	}
	return fmt.Errorf("the service has died during the search, and no fault repeats that: %s", text)
}

// The following methods look for damage to a service that no comparison of rows shows.

// tryRequestsTogether makes the run in which all requests are in flight before the first statement
// runs. The search can't plan it, since it doesn't see a service's memory or its pool.
func (s *searcher) tryRequestsTogether() error {
	if s.cfg.Service == nil || len(s.cfg.Programs) < 2 || !s.examiner.canContinue() {
		return nil
	}
	plan := record.Clean(len(s.cfg.Programs))
	plan.Together, s.executor.phase = true, "orders"
	_, err := s.try(plan)
	return err
}

// tryIdleClose makes the run after which the service's connections are closed, if that falls to this search.
func (s *searcher) tryIdleClose() error {
	if !s.examiner.canContinue() || !s.executor.observer.takesIdleClose() {
		return nil
	}
	plan := record.Clean(len(s.cfg.Programs))
	plan.ClosesIdle = true
	_, err := s.try(plan)
	return err
}

// try makes a run that isn't among the search's plans, and examines it.
func (s *searcher) try(plan record.Plan) (*record.Run, error) {
	run, err := s.executor.execute(plan)
	if err != nil {
		return nil, err
	}
	return run, s.examiner.examine(run)
}

// leakTest says how a search looks for leaked connections.
type leakTest uint8

const (
	noLeakTest leakTest = iota
	// shortLeakTest stops repeating a fault when the request gets its earlier connections again. It misses a
	// leak of anything else, such as a semaphore.
	shortLeakTest
	// wholeLeakTest takes about two thirds of a complete search.
	wholeLeakTest
)

// leakRepetitions is how often a search repeats a fault to use up a pool. It exceeds the default
// sizes of node-postgres (10), HikariCP (10) and SQLAlchemy (15).
const leakRepetitions = 16

// tryToExhaustPool repeats one fault for each statement on one process. A fault that leaks a
// connection shows only when the pool is used up.
func (s *searcher) tryToExhaustPool() error {
	if s.cfg.Service == nil || s.bed.profile.Restarts() || s.leakTest == noLeakTest {
		return nil
	}
	s.examiner.waitForJobs()
	s.bed.profile.Health.ProbeAlways()
	s.executor.phase = "repeated faults"
	if s.leakTest == shortLeakTest || s.plans.HasNext() {
		s.examiner.reported.isBeyondV2 = true
	}
	for _, plan := range s.bed.profile.Health.FailingPlans() {
		if err := s.repeatFault(plan); err != nil {
			return err
		}
	}
	return nil
}

func (s *searcher) repeatFault(plan record.Plan) error {
	findings, sessions := len(s.report.Findings), map[uint32]bool{}
	for n := 0; n < leakRepetitions && len(s.report.Findings) == findings && s.examiner.canContinue(); n++ {
		if s.executor.budget.runsLeft() <= 0 {
			s.report.End = report.OutOfBudget
			return nil
		}
		run, err := s.try(plan)
		if err != nil {
			return err
		}
		s.report.Faults++
		known := len(sessions)
		for _, st := range run.Statements {
			sessions[st.PID] = true
		}
		isReplaced := run.Hang != "" || run.Outage != "" || run.Crashed()
		if isReplaced || s.leakTest == shortLeakTest && len(sessions) == known {
			return nil
		}
	}
	return nil
}
