package explore

import (
	"context"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// executor makes the runs of one search on a testbed, and counts them.
type executor struct {
	*testbed
	budget   *budget
	observer observer
	// phase says in a few words what is being tried.
	phase string
	// runs counts all runs, and stalledRuns those in which a copy was passed over.
	runs, stalledRuns int
}

func (e *executor) execute(plan record.Plan) (*record.Run, error) {
	return e.executeOn(e.database, plan)
}

// executeOn repeats a plan until the observer accepts its run.
func (e *executor) executeOn(d database, plan record.Plan) (run *record.Run, err error) {
	for repeat := true; repeat && err == nil; {
		if run, err = e.executeOnce(d, plan); err == nil {
			repeat, err = e.observer.review(e, run)
		}
	}
	return run, err
}

func (e *executor) executeOnce(d database, plan record.Plan) (*record.Run, error) {
	run, err := e.runner.Run(e.ctx, d, plan)
	if e.ctx.Err() != nil { // whatever the run shows comes from that
		return nil, context.Cause(e.ctx)
	}
	if err != nil {
		return nil, err
	}
	e.observer.annotate(run)
	e.count(run)
	return run, nil
}

// count charges the budget for a run, and shows the progress.
func (e *executor) count(run *record.Run) {
	e.budget.charge()
	if e.runs++; run.Stalled {
		e.stalledRuns++
	}
	e.showProgress(e.runs, e.phase)
}
