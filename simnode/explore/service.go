package explore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func (e *exploration) newService() *runner.Service {
	server := func(ctx context.Context, env runner.Env) (string, error) { return "", e.Service(ctx, copyOf(env)) }
	return runner.NewService(server, e.profile, e.Retry)
}

// refreshService gives the next run a new process of the service, if there is a service.
func (e *exploration) refreshService() error {
	if e.service == nil {
		return nil
	}
	return e.service.Refresh()
}

// errServiceHasState says that a number varies between the clean runs of one process.
var errServiceHasState = fmt.Errorf("%w: a number varies", errNotRepeatable)

// maxLeakRepetitions is how often a replay repeats its fault to use up a pool. Few pools are larger.
const maxLeakRepetitions = 100

// exploreService explores the requests to one process of the service. If the runs differ, it looks
// for a slow poller as the cause, and then gives each run a process of its own.
func (e *exploration) exploreService(sequences []sequence, replay record.Plan) error {
	start, runs := e.database, e.Budget.Runs
	err := e.explore(sequences, replay)
	mayRestart := e.trial == nil || e.trial.state == needsNewProcess
	for observed := false; errors.Is(err, errNotRepeatable) && mayRestart && !e.profile.Restarts(); observed = true {
		found := false
		if !observed {
			if found, err = e.service.Observe(e.ctx); err != nil {
				return err
			}
		}
		if !found {
			e.profile.RestartForEachRun()
		}
		e.database, e.ranges, e.report = start, nil, report.Report{Version: report.Version, Orders: 1, Runs: e.report.Runs}
		if e.began = time.Now(); runs > 0 { // the new search gets a whole budget
			e.Budget.Runs = e.report.Runs + runs
		}
		err = e.explore(sequences, replay)
	}
	if err == nil && e.Replay != "" && e.report.Finding == nil && len(replay.Faults) > 0 && !e.profile.Restarts() {
		e.profile.Health.Repeat(replay, maxLeakRepetitions)
		e.profile.Health.Linger(replay)
		e.report.Notes = nil
		err = e.replay(replay)
	}
	if err == nil && e.report.Finding == nil {
		err = e.explainExit()
	}
	if sql := e.profile.Origins.Ambiguous(); sql != "" && err != nil && e.ctx.Err() == nil && e.trial == nil {
		return fmt.Errorf("%w. The service also sends %q without a request, and Explore can't tell the two apart: turn that timer off for the search",
			err, explain.Short(sql))
	}
	e.noteService()
	return err
}

// exploreSlowService starts over after the clean run has failed. The service may have been listening
// before it had migrated its database, so it now gets time for that.
func (e *exploration) exploreSlowService(replay record.Plan) error {
	sequences, err := e.serveSlowly()
	if err != nil {
		return err
	}
	e.began, e.ranges, e.report = time.Now(), nil, report.Report{Version: report.Version, Orders: 1}
	return e.exploreService(sequences, replay)
}

// noteService tells how the service was run, and what that leaves out.
func (e *exploration) noteService() {
	if e.profile.Restarts() {
		e.addNote("The service keeps state that makes runs differ, so it was restarted for each run.")
	} else if n := e.profile.MaxRuns(); n > 0 {
		e.addNote("The service stops serving after many requests, as with a rate limit, so it was restarted after every %d runs.", n)
	}
	if sql := e.profile.Origins.Ambiguous(); sql != "" && e.report.Finding == nil {
		e.addNote("Requests send %q, or wait for it, but the service also sends it without a request. Some faults and orders may be missing.", explain.Short(sql))
		if e.report.End == report.Complete {
			e.report.End = report.Incomplete
		}
	}
	if sql := e.profile.Origins.Background(); sql != "" {
		e.addNote("The service sends statements without a request, such as %q. They meet no fault, and their writes aren't compared.", explain.Short(sql))
	}
}

// checkServiceState returns errServiceHasState if restarts of the service may make a varying number stable.
func (e *exploration) checkServiceState() error {
	if e.Service == nil || e.profile.Restarts() {
		return nil
	}
	if err := e.repeatCleanRunWhile(e.masks.Blind); err != nil || e.masks.Blind() == nil {
		return err
	}
	return errServiceHasState
}
