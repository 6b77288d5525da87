package explore

import (
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The methods in this file look for damage to a service that no comparison of rows shows.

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
