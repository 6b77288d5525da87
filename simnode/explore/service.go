package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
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

// record runs the client once against the running service.
func (e *exploration) record() (_ *recording, err error) {
	if len(e.database.Rows()) == 0 { // the client can't be repeated, so the service gets its time now
		if _, err := e.serveSlowly(); err != nil {
			return nil, err
		}
	}
	rec, migrated := &recording{start: e.unserved}, simulated{dsql: e.DSQL}
	journal := e.service.Record(e.ctx, e.runner, e.database, func(sim *simnode.Sim) (err error) {
		if e.database.Simulated() && e.profile.Boot() == (profile.Boot{}) {
			migrated.image, err = sim.Image(e.ctx)
		}
		return err
	})
	proxy, err := recorder.Start(recorder.Config{ServiceURL: journal.ServiceURL(), Begin: journal.Begin, MaxWait: e.Timeout / 4})
	if err != nil {
		return nil, err
	}
	e.showProgress(0, "recording")
	clientErr := journal.Visit(func(ctx context.Context, env runner.Env) (string, error) {
		env.Number, env.ServiceURL = 1, proxy.URL()
		return e.Programs[0](ctx, copyOf(env))
	})
	recorded := proxy.Close()
	if rec.history, err = journal.Close(); e.ctx.Err() != nil || err != nil {
		return nil, cmp.Or(context.Cause(e.ctx), err)
	}
	if abort := (*runner.Abort)(nil); errors.As(clientErr, &abort) {
		return nil, abort
	}
	rec.take(recorded)
	e.noteClient(rec, recorded, clientErr)
	if err := e.checkRecording(rec, clientErr); err != nil {
		return nil, err
	}
	return rec, e.restartAfterRecording(rec, migrated)
}

func (e *exploration) noteClient(rec *recording, recorded recorder.Recording, clientErr error) {
	e.report.Client = "success"
	if clientErr != nil {
		e.report.Client, _, _ = strings.Cut(rec.hide(clientErr.Error()), "\n")
		e.addNote("The client has failed, so it may have left requests out: %s.", e.report.Client)
	}
	if recorded.Dropped > 0 {
		e.addNote("Only the first %d requests were recorded, and %d more weren't. Explore the tests in parts.", recorder.MaxRequests, recorded.Dropped)
	}
}

// checkRecording stops the service. It returns an error if the recording can't be of the service's database.
func (e *exploration) checkRecording(rec *recording, clientErr error) error {
	var connected bool
	connected, rec.stopErr = e.service.StopAndDiagnose()
	if text, _ := e.profile.Health.Exit(); text != "" {
		e.addNote("The service has died during the recording: %s", rec.hide(text))
	}
	switch {
	case rec.history == nil:
		return fmt.Errorf("the client has sent no request to %s, and has ended with %s", e.option("Copy.ServiceURL", "SERVICE_URL"),
			rec.hide(strings.TrimSpace(cmp.Or(clientErr, errors.New("success")).Error())))
	case !connected:
		return fmt.Errorf("the service has never connected to the database. It must use %s", e.option("the URL that it is given", "DATABASE_URL"))
	default:
		return nil
	}
}

// restartAfterRecording starts a process that remembers nothing of the recording. If it can, it starts
// on the migrated database. That is quicker, and keeps a signing key that the first start has stored.
func (e *exploration) restartAfterRecording(rec *recording, migrated simulated) error {
	first, err := rec.history.At(0)
	if err != nil {
		return err
	}
	starts := []database{rec.start}
	if migrated.image != nil {
		starts, e.profile.StartsSlowly = []database{migrated, rec.start}, false
	}
	for _, rec.start = range starts {
		e.database = newServed(rec.start, first)
		err = e.service.Inspect(e.ctx, e.runner, e.database.(served), func(sim *simnode.Sim) error { return e.listSequences(sim, &rec.sequences) })
		if err == nil {
			return nil
		}
	}
	return errors.New("the service doesn't start again after the recording: " + rec.hide(err.Error()))
}
