package explore

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// search tries the plans that follow from the clean run.
func (e *exploration) search(clean *record.Run) error {
	s := search.New(clean, e.options)
	if first := e.profile.FirstRun(); first != nil {
		s.AddFaults(first, e.profile.OnlyInFirstRequest)
	}
	e.stalledRuns, e.flakyRuns, e.staleNoted, e.doubts = 0, 0, false, nil
	err := e.tryPlans(s, clean)
	if err != nil && (e.report.Finding == nil || e.ctx.Err() != nil) {
		return err
	}
	if err != nil { // the findings hold all the same
		e.report.End = report.Incomplete
		e.addNote("The search has stopped early: %v.", err)
	}
	coverage := s.Coverage()
	e.report.Points, e.report.PointsTried, e.report.Orders = coverage.Points, coverage.PointsTried, coverage.Orders
	if e.report.Finding == nil && coverage.PointsTried == 0 && !e.options.OnlyOrders && !e.options.Shallow {
		return e.noFaultTried(coverage)
	}
	e.noteWorker()
	gaps := e.gaps(coverage)
	e.report.Notes = append(e.report.Notes, gaps...)
	if gaps != nil && e.report.End == report.Complete {
		e.report.End = report.Incomplete
	}
	return nil
}

// tryPlans runs and examines plans until the search ends, and sets the report's End.
func (e *exploration) tryPlans(s *search.Search, clean *record.Run) (err error) {
	x := &examiner{exploration: e}
	if err := x.examine(clean); err != nil {
		return err
	}
	if err := x.tryRequestsTogether(); err != nil {
		return err
	}
	jobs := newJobPool(e, clean, x.isOrdinary)
	defer func() { err = errors.Join(err, jobs.close()) }()
	x.waitForJobs = jobs.wait
	for x.canContinue() {
		plan, ok := s.Next()
		if !ok {
			e.report.End = report.Complete
			if err := x.tryToExhaustPool(); err != nil || x.canContinue() {
				return err
			}
			break
		}
		runsLeft := e.runsLeft(x.beyondBudget)
		if runsLeft <= 0 {
			e.report.End = report.OutOfBudget
			return nil
		}
		if e.options.Shallow && e.trial.isKnownFatal(plan) { // the restart can wait for a deeper pass
			continue
		}
		e.phase = phaseOf(plan)
		run, err := jobs.execute(plan, s.Peek(min(runsLeft-1, jobs.lookahead())))
		if err != nil {
			return err
		}
		if len(plan.Faults) > 0 {
			e.report.Faults++
		}
		s.Saw(run)
		if err := x.examine(run); err != nil {
			return err
		}
	}
	switch {
	case !e.KeepGoing:
		e.report.End = report.Found
	case len(e.report.Findings) >= maxFindings:
		e.report.End = report.Incomplete
		e.addNote("The search has stopped after %d findings.", maxFindings)
	default:
		e.report.End = report.Incomplete
		e.addNote("The search has stopped, because a run without any fault goes wrong. Other runs can't be compared with it.")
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

// runsLeft returns how many more runs the budget allows. The budget isn't charged for extra.
func (e *exploration) runsLeft(extra Budget) int {
	switch {
	case e.trial != nil && !e.trial.sweep.hasBudget():
		return 0
	case e.Budget.Time > 0 && time.Since(e.began)-extra.Time >= e.Budget.Time:
		return 0
	case e.Budget.Runs > 0:
		return e.Budget.Runs - (e.report.Runs - extra.Runs)
	default:
		return math.MaxInt
	}
}

var errBudgetTooSmall = errors.New("no fault was tried: the budget ran out")

// noFaultTried returns the error of a search that has no verdict, because no fault has met a statement.
func (e *exploration) noFaultTried(coverage search.Coverage) error {
	switch {
	case coverage.Points == 0:
		return errors.New("no fault was tried: the program sends no statement that reads or writes data")
	case e.report.End == report.OutOfBudget:
		return fmt.Errorf("%w in the %d runs without faults, which come first and took %v; %s allows more",
			errBudgetTooSmall, e.report.Runs, time.Since(e.began).Round(time.Millisecond), e.option("Budget", "--budget"))
	default:
		return errors.New("no fault was tried: none has reached its statement, because the program doesn't send the same statements in each run")
	}
}

// gaps returns a note for each reason why a search that has no plan left still isn't complete.
func (e *exploration) gaps(coverage search.Coverage) (notes []string) {
	add := func(holds bool, format string, args ...any) {
		if holds {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	add(coverage.Unreached > 0, "%d faults didn't reach their statement, because the program doesn't send the same statements in each run.", coverage.Unreached)
	add(coverage.Diverged > 0 && e.stalledRuns == 0, "%d runs didn't follow their planned order. Orders may be missing.", coverage.Diverged)
	add(coverage.TooLong, "Orders weren't tried, because a run has too many statements.")
	add(coverage.Parallel, "A copy sends statements on several connections at once. Their orders weren't tried.")
	add(e.stalledRuns > 0, "In %d runs a copy was silent for so long that another went on. If it waited for a mutex or a pool in the program, "+
		"that is expected. Otherwise, orders in which it comes first may be missing.", e.stalledRuns)
	add(e.flakyRuns > 0, "%d runs looked wrong, but not when they were repeated. They don't count.", e.flakyRuns)
	if e.KeepGoing && e.report.Finding != nil { // without a finding, there is no verdict
		unstable := e.unstableNumbers()
		add(unstable != "", "The %s", unstable)
	}
	add(e.Postgres != "" && e.Lag, "Reads from a lagging node weren't tried: they need the simulated storage.")
	return notes
}
