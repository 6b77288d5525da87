package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/scratchdb"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/internal/stub"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// exploration is one call of Run, or one search of a sweep.
type exploration struct {
	Config
	ctx      context.Context
	began    time.Time
	runner   *runner.Runner
	database database
	unserved database         // that Config.Service starts on
	ranges   []mask.Range     // of the sequences that are moved in database
	profile  *profile.Profile // of Config.Service
	service  *runner.Service  // the Subject of runner, or nil without Config.Service
	masks    *mask.Masks
	oracle   *oracle.Oracle
	phase    string
	template *scratchdb.Scope // of Config.Template if simtest has built that, or nil
	report   report.Report
	doubts   doubts
	options  search.Options
	ignored  *ignoreList // nil until Config.Ignore is resolved
	reported *findingSet
	// trial is the part of a sweep that this exploration is, or nil.
	trial *trial
	// skipsLeakTest leaves tryToExhaustPool out.
	skipsLeakTest bool
	// sawCrash is set if a run has repeated a crash that is already reported.
	sawCrash bool

	stalledRuns, flakyRuns int  // runs in which a copy was passed over; suspects that didn't come again
	staleNoted             bool // a stale read that is no finding has its note
}

// Run explores the programs until the first finding, the end of the search or the end of the budget.
// Runs come one after the other, in real time: Run can't be called inside testing/synctest.
//
// An error says why there is no verdict: the configuration is wrong, the clean run fails, hangs or
// isn't repeatable, a program has returned Abort, or ctx has ended.
func Run(ctx context.Context, cfg Config) (*report.Report, error) {
	return simtestAPI{}.RunOnTemplate(ctx, cfg, nil)
}

// simtestAPI has the functions that package simtest needs and users don't.
type simtestAPI struct{}

// simtestAccess lets simtest obtain a simtestAPI. The alias hides the embedded field.
type simtestAccess = friend.Access[simtestAPI]

var _ simtestAPI = friend.Of(Config{}.simtestAccess)

// RunOnTemplate is Run with the Scope of Config.Template, whose databases and roles the runs may use.
// template may be nil.
func (simtestAPI) RunOnTemplate(ctx context.Context, cfg Config, template *scratchdb.Scope) (*report.Report, error) {
	e := &exploration{
		Config: cfg.withDefaults(), ctx: ctx, template: template,
		options: search.Options{Lag: cfg.Lag, Worker: cfg.Worker}, reported: &findingSet{},
		profile: profile.New(), report: report.Report{Version: report.Version, Orders: 1},
	}
	if err := e.run(); err != nil {
		return nil, fmt.Errorf("explore: %w", err)
	}
	return &e.report, nil
}

func (e *exploration) run() (err error) {
	if err := e.validate(); err != nil {
		return err
	}
	var replay record.Plan
	switch {
	case e.Replay != "" && e.EachRequest:
		var parsed experiment.Replay
		parsed, err = experiment.ParseToken(e.Replay)
		replay = parsed.Plan
	case e.Replay != "":
		replay, err = record.ParseToken(e.Replay, len(e.Programs))
	}
	if err != nil {
		return err
	}
	if replay.NeedsDSQL() && !e.DSQL {
		return fmt.Errorf("the replay token %q needs %s", e.Replay, e.option("DSQL", "--dsql"))
	}
	var empty database = simulated{image: e.Image, dsql: e.DSQL}
	if e.Postgres != "" {
		owner, failed := scratchdb.Open(e.ctx, e.Postgres, "explore")
		if failed != nil {
			return fmt.Errorf("connecting to the PostgreSQL server: %w", failed)
		}
		defer func() { err = errors.Join(e.withRefusals(err, owner.Refusals()), owner.Close(e.ctx)) }()
		owner.Inherit(e.template)
		empty = template{owner: owner, name: cmp.Or(e.Template, scratchdb.DefaultTemplate)}
	}
	e.runner = e.newRunner()
	e.service, _ = e.runner.Subject.(*runner.Service)
	if err := e.runner.Open(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.runner.Close()) }()
	sequences, err := e.load(empty)
	if err != nil {
		return err
	}
	e.began = time.Now() // the budget doesn't include Init and the start of a service
	if e.EachRequest {
		return e.exploreEachRequest()
	}
	if e.Once {
		return e.runOnce(replay)
	}
	if e.Service == nil {
		return e.explore(sequences, replay)
	}
	if err := e.exploreService(sequences, replay); !errors.Is(err, errCleanRunFails) {
		return err
	}
	return e.exploreSlowService(replay)
}

// withRefusals adds what the nodes have refused to the error, or else to the report. A program may hide
// those errors, and its work in another database is then not explored.
func (e *exploration) withRefusals(err error, reasons []string) error {
	for _, reason := range reasons {
		if err == nil {
			e.addNote("A login or a statement was refused: %s.", reason)
		} else if !strings.Contains(err.Error(), reason) {
			err = fmt.Errorf("%w\nA login or a statement was refused: %s", err, reason)
		}
	}
	return err
}

// explore makes the clean runs, and then the replay or the search.
func (e *exploration) explore(sequences []sequence, replay record.Plan) error {
	clean, err := e.prepare(sequences)
	if err == nil {
		err = e.checkServiceState()
	}
	if err != nil {
		return err
	}
	if e.Replay != "" {
		return e.replay(replay)
	}
	if err := e.search(clean); err != nil {
		return err
	}
	if err := e.checkDoubts(); err != nil || e.report.Finding != nil {
		return err
	}
	if endpoints := oracle.UncomparedCalls(clean); endpoints != nil {
		e.addNote("Binary bodies and bodies above 1 MiB aren't compared, in %s.", strings.Join(endpoints, ", "))
	}
	return e.checkHiddenNumbers()
}

// newRunner returns a Runner that isn't open yet.
func (e *exploration) newRunner() *runner.Runner {
	r := &runner.Runner{Subject: e.newSubject(), Programs: e.runnerPrograms(), Timeout: e.Timeout, DSQL: e.DSQL}
	if e.EachRequest { // each trial sets one or two
		r.Programs = make([]runner.Program, 2)
	}
	if e.Invariant != nil {
		r.Invariant = func(ctx context.Context, env runner.Env) (string, error) { return "", e.Invariant(ctx, env.URL) }
	}
	for _, s := range e.Stubs {
		r.Stubs = append(r.Stubs, stub.Config(s))
	}
	return r
}

func (e *exploration) runnerPrograms() (programs []runner.Program) {
	for _, program := range e.Programs {
		programs = append(programs, func(ctx context.Context, env runner.Env) (string, error) { return program(ctx, copyOf(env)) })
	}
	return programs
}

func (e *exploration) newSubject() runner.Subject {
	if e.Service != nil {
		return e.newService()
	}
	if e.Processes {
		return e.asWorker(runner.Process{})
	}
	return e.asWorker(runner.Function{})
}

func (e *exploration) execute(plan record.Plan) (*record.Run, error) {
	return e.executeOn(e.database, plan)
}

func (e *exploration) executeOn(d database, plan record.Plan) (*record.Run, error) {
	run, err := e.runner.Run(e.ctx, d, plan)
	if e.ctx.Err() != nil { // whatever the run shows comes from that
		return nil, context.Cause(e.ctx)
	}
	if err != nil {
		return nil, err
	}
	if e.trial != nil {
		e.trial.annotate(run)
	}
	e.count(run)
	return run, nil
}

// count adds a run to the report, and shows the progress.
func (e *exploration) count(run *record.Run) {
	if e.report.Runs++; run.Stalled {
		e.stalledRuns++
	}
	e.showProgress(e.report.Runs, e.phase)
}

func (e *exploration) showProgress(runs int, phase string) {
	if e.Progress != nil {
		e.Progress(Progress{runs, phase})
	}
}

func (e *exploration) addNote(format string, args ...any) {
	e.report.Notes = append(e.report.Notes, fmt.Sprintf(format, args...))
}
