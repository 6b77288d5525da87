package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Run explores the programs until the first finding, the end of the search or the end of the budget.
// Runs come one after the other, in real time: Run can't be called inside testing/synctest.
//
// An error says why there is no verdict: the configuration is wrong, the clean run fails, hangs or
// isn't repeatable, a program has returned Abort, or ctx has ended. In the last case a report may come
// with the error: that of a sweep so far, or of a search that has findings. Its End is [report.Interrupted].
// A sweep whose client fails, and most of whose routes were only refused, returns its report with the error too.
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

// OmitMissingFeatures names the features that the simulator lacks and of which the caller has already warned.
func (simtestAPI) OmitMissingFeatures(cfg *Config, features []string) { cfg.knownMissing = features }

// RunOnTemplate is Run with the Scope of Config.Template, whose databases and roles the runs may use.
// template may be nil.
func (simtestAPI) RunOnTemplate(ctx context.Context, cfg Config, template *scratchdb.Scope) (*report.Report, error) {
	r, err := run(ctx, cfg.withDefaults(), template)
	if err == nil {
		return r, nil
	}
	if r != nil && r.End != report.Interrupted && !errors.Is(err, errMostlyRefused) {
		r = nil
	}
	return r, fmt.Errorf("explore: %w", err)
}

// run chooses the storage, and explores on it.
func run(ctx context.Context, cfg Config, scope *scratchdb.Scope) (r *report.Report, err error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	replay, err := replayPlan(cfg)
	if err != nil {
		return nil, err
	}
	if cfg.Postgres == "" {
		first := newSimulated(cfg)
		first.cluster.Image, first.watch = cfg.Image, cfg.watch
		first.missing = &missingfeature.Log{Known: cfg.knownMissing}
		if r, err = exploreOn(ctx, first, cfg, replay); r != nil {
			r.ServerVersion = cfg.recordedVersion()
		}
		return r, withMissingFeatures(r, err, first.missing.Features())
	}
	owner, err := scratchdb.Open(ctx, cfg.Postgres, "explore")
	if err != nil {
		return nil, fmt.Errorf("connecting to the PostgreSQL server: %w", err)
	}
	defer func() { err = errors.Join(withRefusals(r, err, owner.Refusals()), owner.Close(ctx)) }()
	owner.Inherit(scope)
	return exploreOn(ctx, template{owner: owner, name: cmp.Or(cfg.Template, scratchdb.DefaultTemplate), watch: cfg.watch}, cfg, replay)
}

// replayPlan returns the plan of Config.Replay, or the zero value.
func replayPlan(cfg Config) (plan record.Plan, err error) {
	switch {
	case cfg.Replay != "" && cfg.EachRequest:
		var parsed experiment.Replay
		parsed, err = experiment.ParseToken(cfg.Replay)
		plan = parsed.Plan
	case cfg.Replay != "":
		plan, err = record.ParseToken(cfg.Replay, len(cfg.Programs))
	}
	if err == nil && plan.NeedsDSQL() && !cfg.DSQL {
		err = fmt.Errorf("the replay token %q needs %s", cfg.Replay, cfg.option("DSQL", "--dsql"))
	}
	return plan, err
}

// exploreOn loads an empty database, and makes a sweep or one search.
func exploreOn(ctx context.Context, empty database, cfg Config, replay record.Plan) (_ *report.Report, err error) {
	var front *runner.Front
	if cfg.EachRequest {
		front = new(runner.Front)
	}
	b, err := openTestbed(ctx, cfg, front)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.runner.Close()) }()
	sequences, err := b.load(empty)
	if err != nil {
		return nil, err
	}
	if cfg.EachRequest {
		return exploreEachRequest(b)
	}
	// The budget doesn't include Init and the start of a service, nor learning a queue, which takes a third
	// of the default budget for River.
	s := newSearcher(b, newBudget(cfg.Budget, nil), noObserver{}, &findingSet{}, search.Options{Lag: cfg.Lag, Worker: cfg.Worker})
	b.workerProfile.Learned = func(took time.Duration) { s.executor.budget.refund(0, took) }
	switch {
	case cfg.Once:
		err = s.runOnce(replay)
	case cfg.Service == nil:
		err = s.explore(sequences, replay)
	default:
		if err = s.exploreService(sequences, replay); errors.Is(err, errCleanRunFails) {
			err = s.exploreSlowService(replay)
		}
	}
	s.report.Runs = s.executor.runs
	s.report.Notes = s.notes.texts()
	if s.notes.hasGap() {
		markIncomplete(&s.report)
	}
	s.examiner.rankFindings()
	if err != nil && ctx.Err() != nil && s.report.Finding != nil {
		s.report.End = report.Interrupted
	}
	return &s.report, err
}

// withGap adds a note on work that the database has skipped to the error, or else to the report.
func withGap(r *report.Report, err error, note string) error {
	if err != nil {
		return fmt.Errorf("%w\n%s", err, note)
	}
	r.Notes = append(r.Notes, note)
	markIncomplete(r)
	return nil
}

// withMissingFeatures adds a warning for each feature to the error, or else to the report.
func withMissingFeatures(r *report.Report, err error, features []string) error {
	for _, feature := range features {
		err = withGap(r, err, "In the database, "+missingfeature.Warning(feature)+".")
	}
	return err
}

// withRefusals adds what the nodes have refused to the error, or else to the report. A program may hide
// those errors, and its work in another database is then not explored.
func withRefusals(r *report.Report, err error, reasons []string) error {
	const refused = "A login or a statement was refused: "
	if err == nil && len(reasons) > 0 {
		return withGap(r, nil, refused+strings.Join(reasons, "; ")+".")
	}
	for _, reason := range reasons {
		if err != nil && !strings.Contains(err.Error(), reason) {
			err = withGap(r, err, refused+reason)
		}
	}
	return err
}
