package explore

import (
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// replay makes one run and judges it.
func (e *exploration) replay(plan record.Plan) error {
	e.phase, e.report.End = "the replay", report.Replayed
	run, err := e.execute(plan)
	if err != nil {
		return err
	}
	if len(run.Struck()) < len(plan.Faults) {
		e.report.Notes = append(e.report.Notes, "A fault of the replay didn't reach its statement: the program has changed. Explore it again.")
	}
	run, v, err := e.confirm(run)
	if err == nil && v.Kind != "" {
		e.found(run, v)
	}
	return err
}

// runOnce makes one run without references.
func (e *exploration) runOnce(plan record.Plan) error {
	e.report.End = report.Replayed
	_, err := e.execute(plan)
	return err
}
