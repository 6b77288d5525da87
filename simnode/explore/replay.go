package explore

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// replay makes the run of a token, and confirms its anomaly without shrinking it.
func (e *exploration) replay(plan record.Plan) error {
	run, err := e.executeReplay(plan)
	if err != nil {
		return err
	}
	defer e.noteWorker()
	for x := (&examiner{exploration: e}); x.canContinue(); {
		s, err := x.judge(run)
		if err == nil && s.Kind != "" {
			s, err = x.confirm(s)
		}
		if err != nil || s.Kind == "" {
			return err
		}
		if s.Doubt.Reason != oracle.NoDoubt {
			e.doubts.add(s)
			return e.checkDoubts()
		}
		x.addFinding(s)
		run = s.run
	}
	return nil
}

// runOnce makes only the run of a token, and without time limits, so that a debugger can stop it.
func (e *exploration) runOnce(plan record.Plan) error {
	e.runner.DisableTimeouts()
	plan.Locate = !e.Processes
	run, err := e.executeReplay(plan)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(run.Copies, func(c record.Copy) bool { return c.Connected }) {
		return fmt.Errorf("the program never connects to %s%s", e.option("the URL that it is given", "DATABASE_URL"), reason(run))
	}
	if v := oracle.JudgeAlone(run); v.Kind != "" {
		(&examiner{exploration: e}).addFinding(suspect{v, run})
		return nil
	}
	e.report.Steps, e.report.Copies = explain.Trace(run)
	e.addNote("The rows and results weren't compared. Without %s they are.", e.option("Once", "--once"))
	return nil
}

func (e *exploration) executeReplay(plan record.Plan) (*record.Run, error) {
	e.phase, e.report.End = "the replay", report.Replayed
	run, err := e.execute(plan)
	if err == nil && len(run.Struck()) < len(plan.Faults) {
		e.addNote("A fault of the replay didn't reach its statement: the program has changed. Explore it again.")
	}
	return run, err
}
