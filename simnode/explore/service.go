package explore

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func (e *exploration) newService() *runner.Service {
	return &runner.Service{Retry: e.Retry, Profile: &e.profile, Program: func(ctx context.Context, env runner.Env) (string, error) {
		return "", e.Service(ctx, copyOf(env))
	}}
}

// served is the database under a running service. The embedded database is the one that the service
// starts on, before its own migrations.
type served struct {
	database
	initial  record.Delta
	snapshot *runner.Snapshot
	runner   *runner.Runner
}

func (d served) Rows() record.Delta { return d.initial }

func (d served) Snapshot() *runner.Snapshot { return d.snapshot }

func (d served) derive(ctx context.Context, change func(*simnode.Sim) error) (_ database, err error) {
	var after rows
	d.snapshot, err = d.runner.Subject.(*runner.Service).Modify(ctx, d.runner, d, func(sim *simnode.Sim) error {
		address, err := url.Parse(sim.DSN())
		if err == nil {
			after, err = changed(ctx, sim, strings.TrimPrefix(address.Path, "/"), change)
		}
		return err
	})
	d.initial = after.initial
	return d, err
}

// refreshService gives the next run a new process of the service, if there is a service.
func (e *exploration) refreshService() error {
	if s, ok := e.runner.Subject.(*runner.Service); ok {
		return s.Refresh()
	}
	return nil
}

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
	if x.Service == nil || x.profile.Restarts() {
		return nil
	}
	x.claimRunner()
	x.profile.ProbeAlways()
	x.phase = "repeated faults"
	for _, plan := range x.profile.FailingPlans() {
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

// errServiceHasState says that a number varies between the clean runs of one process.
var errServiceHasState = fmt.Errorf("%w: a number varies", errNotRepeatable)

// maxLeakRepetitions is how often a replay repeats its fault to use up a pool. Few pools are larger.
const maxLeakRepetitions = 100

// exploreService explores the requests to one process of the service. If the runs differ, it looks
// for a slow poller as the cause, and then gives each run a process of its own.
func (e *exploration) exploreService(sequences []sequence, replay record.Plan) error {
	service, start := e.runner.Subject.(*runner.Service), e.database
	err := e.explore(sequences, replay)
	for observed := false; errors.Is(err, errNotRepeatable) && !e.profile.Restarts(); observed = true {
		found := false
		if !observed {
			if found, err = service.Observe(e.ctx); err != nil {
				return err
			}
		}
		if !found {
			e.profile.RestartForEachRun()
		}
		e.database, e.ranges, e.report = start, nil, report.Report{Version: report.Version, Orders: 1, Runs: e.report.Runs}
		err = e.explore(sequences, replay)
	}
	if err == nil && e.Replay != "" && e.report.Finding == nil && len(replay.Faults) > 0 && !e.profile.Restarts() {
		e.profile.Repeat(replay, maxLeakRepetitions)
		e.profile.Linger(replay)
		e.report.Notes = nil
		err = e.replay(replay)
	}
	if err == nil && e.report.Finding == nil {
		err = e.explainExit()
	}
	if e.profile.Restarts() {
		e.report.Notes = append(e.report.Notes, "The service keeps state that makes runs differ, so it was restarted for each run.")
	} else if n := e.profile.MaxRuns(); n > 0 {
		e.report.Notes = append(e.report.Notes, fmt.Sprintf("The service stops serving after many requests, as with a rate limit, so it was restarted after every %d runs.", n))
	}
	if sql := e.profile.Ambiguous(); sql != "" && err != nil {
		return fmt.Errorf("%w. The service also sends %q without a request, and Explore can't tell the two apart: turn that timer off for the search", err, explain.Short(sql))
	} else if sql != "" && e.report.Finding == nil {
		e.addNote("Requests send %q, or wait for it, but the service also sends it without a request. Some faults and orders may be missing.", explain.Short(sql))
		if e.report.End == report.Complete {
			e.report.End = report.Incomplete
		}
	}
	if background := e.profile.Background(); background != nil {
		e.report.Notes = append(e.report.Notes, fmt.Sprintf("The service sends statements without a request, such as %q. They meet no fault, and their writes aren't compared.",
			explain.Short(background[0])))
	}
	return err
}

// maxExitSuspects bounds the runs that look for the cause of an exit. Each takes about two seconds.
const maxExitSuspects = 20

// explainExit finds the fault that has ended the service only after its run, as a timer of a retry
// can. It returns an error if the service has died and no fault repeats that.
func (e *exploration) explainExit() error {
	if err := e.runner.Subject.(*runner.Service).Finish(e.ctx); err != nil {
		return err
	}
	text, suspects := e.profile.Exit()
	if text == "" {
		return nil
	}
	x := &examiner{exploration: e}
	for _, plan := range suspects[:min(len(suspects), maxExitSuspects)] {
		if err := e.refreshService(); err != nil {
			return err
		}
		e.profile.Linger(plan)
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

// checkServiceState returns errServiceHasState if restarts of the service may make a varying number stable.
func (e *exploration) checkServiceState() error {
	if e.Service != nil && !e.profile.Restarts() && e.masks.Blind() != nil {
		return errServiceHasState
	}
	return nil
}
