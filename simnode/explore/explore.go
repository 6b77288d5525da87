package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/migrationwatch"
	"github.com/anywriter/anywriter/internal/scratchdb"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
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

// simtestAPI has the functions that package simtest and the command need and users don't.
type simtestAPI struct{}

// simtestAccess lets simtest obtain a simtestAPI. The alias hides the embedded field.
type simtestAccess = friend.Access[simtestAPI]

var _ simtestAPI = friend.Of(Config{}.simtestAccess)

// WatchMigrations makes an exploration show w the statements of all its runs. w may be nil.
func (simtestAPI) WatchMigrations(cfg *Config, w *migrationwatch.Watch) { cfg.watch = w }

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
	var empty database = simulated{image: e.Image, dsql: e.DSQL, watch: e.watch}
	if e.Postgres != "" {
		owner, failed := scratchdb.Open(e.ctx, e.Postgres, "explore")
		if failed != nil {
			return fmt.Errorf("connecting to the PostgreSQL server: %w", failed)
		}
		defer func() { err = errors.Join(e.withRefusals(err, owner.Refusals()), owner.Close(e.ctx)) }()
		owner.Inherit(e.template)
		empty = template{owner: owner, name: cmp.Or(e.Template, scratchdb.DefaultTemplate), watch: e.watch}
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
		e.addNote("Binary bodies, bodies above 1 MiB and JSON beyond 32 levels aren't compared, in %s.", strings.Join(endpoints, ", "))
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

// checkDoubts returns an error if a difference can't be judged. Beside a finding, that is only a note.
func (e *exploration) checkDoubts() error {
	var reasons []string
	for _, s := range e.doubts {
		reasons = append(reasons, explain.Doubt(s.run, s.Verdict, e.ranges, e.Processes))
	}
	if reasons != nil && e.report.Finding == nil {
		return errors.New("no verdict: " + strings.Join(reasons, "\n"))
	}
	for _, reason := range reasons {
		e.addNote("One difference has no verdict: %s", reason)
	}
	return nil
}
