package explore

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// executor makes the runs of one search on a testbed, and counts them.
type executor struct {
	bed      *testbed
	budget   *budget
	observer observer
	// phase says in a few words what is being tried.
	phase string
	// runs counts all runs, and stalledRuns those in which a copy was passed over.
	runs, stalledRuns int
}

func (e *executor) execute(plan record.Plan) (*record.Run, error) {
	return e.executeOn(e.bed.database, plan)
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
	run, err := e.bed.runner.Run(e.bed.ctx, d, plan)
	if e.bed.ctx.Err() != nil { // whatever the run shows comes from that
		return nil, context.Cause(e.bed.ctx)
	}
	if err != nil {
		return nil, err
	}
	e.observer.annotate(run)
	run.Passwords = slices.Concat(run.Passwords, e.bed.serverPasswords)
	e.count(run)
	return run, nil
}

// count charges the budget for a run, and shows the progress.
func (e *executor) count(run *record.Run) {
	e.budget.charge()
	if e.runs++; run.Stalled {
		e.stalledRuns++
	}
	e.bed.cfg.showProgress(e.runs, e.phase)
}

// checkCredentials returns an error if the runs so far may have been turned away for expired credentials.
func (e *executor) checkCredentials() error { return e.observer.checkCredentials(e.bed) }
