package explore

import (
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// search tries the plans that follow from the clean run.
func (e *exploration) search(clean *record.Run) error {
	s := search.New(clean, e.Lag)
	defer e.note(s)
	for run := clean; ; s.Saw(run) {
		if found, err := e.examine(run); found || err != nil {
			e.report.End = report.Found
			return err
		}
		plan, ok := s.Next()
		if !ok && !s.TooLong {
			e.report.End = report.Complete
			return nil
		}
		if !ok || e.spent() {
			e.report.End = report.OutOfBudget
			return nil
		}
		e.phase = phaseOf(plan)
		var err error
		if run, err = e.execute(plan); err != nil {
			return err
		}
		if len(plan.Faults) > 0 {
			e.report.Faults++
		}
	}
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

func (e *exploration) spent() bool {
	return e.Budget.Runs > 0 && e.report.Runs >= e.Budget.Runs || e.Budget.Time > 0 && time.Since(e.began) >= e.Budget.Time
}

// note tells what limits the verdict of a search.
func (e *exploration) note(s *search.Search) {
	e.report.Orders = s.Orders()
	add := func(holds bool, format string, args ...any) {
		if holds {
			e.report.Notes = append(e.report.Notes, fmt.Sprintf(format, args...))
		}
	}
	blind := e.masks.Blind()
	add(e.report.End == report.Complete && e.report.Faults == 0, "The program sends no statement that reads or writes data, so nothing was tried.")
	add(e.report.End == report.OutOfBudget && e.report.Faults == 0, "The budget ran out before any fault was tried.")
	add(e.report.Finding == nil && blind != nil, "Numbers that differ between clean runs aren't compared, in %s.", strings.Join(blind, ", "))
	add(s.Unreached > 0, "%d faults didn't reach their statement, because the program doesn't send the same statements in each run.", s.Unreached)
	add(s.TooLong, "Orders weren't tried, because a run has too many statements.")
	add(e.stalledRuns > 0, "In %d runs a copy was silent for so long that another went on. Orders in which it comes first may be missing.", e.stalledRuns)
	add(e.flakyRuns > 0, "%d runs looked wrong, but not when they were repeated. They don't count.", e.flakyRuns)
	add(e.Postgres != "" && e.Lag, "Reads from a lagging node weren't tried: they need the simulated storage.")
}
