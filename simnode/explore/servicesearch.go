package explore

import (
	"fmt"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The runs in this file look for damage to a service that no comparison of rows shows.

// tryRequestsTogether makes the run in which all requests are in flight before the first statement
// runs. The search can't plan it, since it doesn't see a service's memory or its pool.
func (x *examiner) tryRequestsTogether() error {
	if x.Service == nil || len(x.Programs) < 2 || !x.canContinue() {
		return nil
	}
	plan := record.Clean(len(x.Programs))
	plan.Together, x.phase = true, "orders"
	run, err := x.execute(plan)
	if err != nil {
		return err
	}
	return x.examine(run)
}

// leakRepetitions is how often a search repeats a fault to use up a pool. It exceeds the default
// sizes of node-postgres (10), HikariCP (10) and SQLAlchemy (15).
const leakRepetitions = 16

// tryToExhaustPool repeats one fault for each statement on one process. A fault that leaks a
// connection shows only when the pool is used up.
func (x *examiner) tryToExhaustPool() error {
	if x.Service == nil || x.profile.Restarts() || x.skipsLeakTest {
		return nil
	}
	x.claimRunner()
	x.profile.Health.ProbeAlways()
	x.phase = "repeated faults"
	for _, plan := range x.profile.Health.FailingPlans() {
		for findings, n := len(x.report.Findings), 0; n < leakRepetitions && len(x.report.Findings) == findings && x.canContinue(); n++ {
			if x.runsLeft(x.beyondBudget) <= 0 {
				x.report.End = report.OutOfBudget
				return nil
			}
			run, err := x.execute(plan)
			if err != nil {
				return err
			}
			x.report.Faults++
			if err := x.examine(run); err != nil {
				return err
			}
			if run.Hang != "" || run.Outage != "" || run.Crashed() { // the process has been replaced
				break
			}
		}
	}
	return nil
}

// maxExitSuspects bounds the runs that look for the cause of an exit. Each takes about two seconds.
const maxExitSuspects = 20

// explainExit finds the fault that has ended the service only after its run, as a timer of a retry
// can. It returns an error if the service has died and no fault repeats that.
func (e *exploration) explainExit() error {
	if !e.profile.SharesProcess {
		if err := e.service.Finish(e.ctx); err != nil {
			return err
		}
	}
	text, suspects := e.profile.Health.Exit()
	if text == "" || e.sawCrash {
		return nil
	}
	x := &examiner{exploration: e}
	for _, plan := range suspects[:min(len(suspects), maxExitSuspects)] {
		if err := e.refreshService(); err != nil {
			return err
		}
		e.profile.Health.Linger(plan)
		run, err := e.execute(plan)
		if err == nil {
			err = x.examine(run)
		}
		if err != nil || e.report.Finding != nil {
			e.report.End = report.Found
			return err
		}
	}
	return fmt.Errorf("the service has died during the search, and no fault repeats that: %s", text)
}
