package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/scratchdb"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// exploration is one call of Run.
type exploration struct {
	Config
	ctx      context.Context
	began    time.Time
	runner   *runner.Runner
	database database
	ranges   []mask.Range // of the sequences that are moved in database
	masks    *mask.Masks
	oracle   *oracle.Oracle
	phase    string
	report   report.Report

	stalledRuns, flakyRuns int  // runs in which a copy was passed over; suspects that didn't come again
	staleNoted             bool // a stale read that is no finding has its note
}

// Run explores the programs until the first finding, the end of the search or the end of the budget.
// Runs come one after the other, in real time: Run can't be called inside testing/synctest.
//
// An error says why there is no verdict: the configuration is wrong, the clean run fails, hangs or
// isn't repeatable, a program has returned Abort, or ctx has ended.
func Run(ctx context.Context, cfg Config) (*report.Report, error) {
	e := &exploration{Config: cfg.withDefaults(), ctx: ctx, began: time.Now(), report: report.Report{Version: report.Version, Orders: 1}}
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
	if e.Replay != "" {
		if replay, err = record.ParseToken(e.Replay, len(e.Programs)); err != nil {
			return err
		}
	}
	e.runner = e.newRunner()
	if err := e.runner.Open(); err != nil {
		return err
	}
	defer e.runner.Close()
	var empty database = simulated{image: e.Image}
	if e.Postgres != "" {
		owner, failed := scratchdb.Open(e.ctx, e.Postgres, "explore")
		if failed != nil {
			return fmt.Errorf("connecting to the PostgreSQL server: %w", failed)
		}
		defer func() { err = errors.Join(err, owner.Close(e.ctx)) }()
		empty = template{owner: owner, name: cmp.Or(e.Template, scratchdb.DefaultTemplate)}
	}
	clean, err := e.prepare(empty)
	if err != nil {
		return err
	}
	if e.Replay != "" {
		return e.replay(replay)
	}
	return e.search(clean)
}

func (e *exploration) newRunner() *runner.Runner {
	s := &runner.Runner{Timeout: e.Timeout, Processes: e.Processes}
	for i, program := range e.Programs {
		s.Programs = append(s.Programs, func(ctx context.Context, url string) (string, error) { return program(ctx, Copy{i + 1, url}) })
	}
	if e.Invariant != nil {
		s.Invariant = func(ctx context.Context, url string) (string, error) { return "", e.Invariant(ctx, url) }
	}
	return s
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
	if e.report.Runs++; run.Stalled {
		e.stalledRuns++
	}
	if e.Progress != nil {
		e.Progress(Progress{e.report.Runs, e.phase})
	}
	return run, nil
}

// search tries the plans that follow from the clean run.
func (e *exploration) search(clean *record.Run) error {
	s := search.New(clean, e.Lag)
	defer e.note(s)
	for run := clean; ; s.Saw(run) {
		if found, err := e.examine(run); found || err != nil {
			e.report.End = report.Found
			return err
		}
		plan, ok := s.Next()
		if !ok && !s.TooLong {
			e.report.End = report.Complete
			return nil
		}
		if !ok || e.spent() {
			e.report.End = report.OutOfBudget
			return nil
		}
		e.phase = phaseOf(plan)
		var err error
		if run, err = e.execute(plan); err != nil {
			return err
		}
		if len(plan.Faults) > 0 {
			e.report.Faults++
		}
	}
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

func (e *exploration) spent() bool {
	return e.Budget.Runs > 0 && e.report.Runs >= e.Budget.Runs || e.Budget.Time > 0 && time.Since(e.began) >= e.Budget.Time
}

// note tells what limits the verdict of a search.
func (e *exploration) note(s *search.Search) {
	e.report.Orders = s.Orders()
	add := func(holds bool, format string, args ...any) {
		if holds {
			e.report.Notes = append(e.report.Notes, fmt.Sprintf(format, args...))
		}
	}
	blind := e.masks.Blind()
	add(e.report.End == report.Complete && e.report.Faults == 0, "The program sends no statement that reads or writes data, so nothing was tried.")
	add(e.report.End == report.OutOfBudget && e.report.Faults == 0, "The budget ran out before any fault was tried.")
	add(e.report.Finding == nil && blind != nil, "Numbers that differ between clean runs aren't compared, in %s.", strings.Join(blind, ", "))
	add(s.Unreached > 0, "%d faults didn't reach their statement, because the program doesn't send the same statements in each run.", s.Unreached)
	add(s.TooLong, "Orders weren't tried, because a run has too many statements.")
	add(e.stalledRuns > 0, "In %d runs a copy was silent for so long that another went on. Orders in which it comes first may be missing.", e.stalledRuns)
	add(e.flakyRuns > 0, "%d runs looked wrong, but not when they were repeated. They don't count.", e.flakyRuns)
	add(e.Postgres != "" && e.Lag, "Reads from a lagging node weren't tried: they need the simulated storage.")
}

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

// examine judges a run of the search, and reports whether it has made a finding of it.
func (e *exploration) examine(run *record.Run) (found bool, err error) {
	v, err := e.judge(run)
	if err != nil || v.Kind == "" || e.staleNoted && e.onlyOnLaggingCluster(run, v) {
		return false, err
	}
	e.phase = "confirming"
	needsLag := e.onlyOnLaggingCluster(run, v)
	if run, v, err = e.confirm(run); err != nil || v.Kind == "" {
		return false, err
	}
	if len(run.Struck()) > 0 && needsLag || e.onlyOnLaggingCluster(run, v) {
		e.staleNoted = true
		e.report.Notes = append(e.report.Notes, fmt.Sprintf("If a node that lags answers %q, the program goes wrong. With %s that is a finding.",
			explain.Short(run.Struck()[0].SQL), e.option("Lag", "--lag")))
		return false, nil
	}
	e.phase = "shrinking"
	if run, v, err = e.shrink(run, v); err == nil {
		e.found(run, v)
	}
	return err == nil, err
}

// onlyOnLaggingCluster reports whether a stale read needs the user's word to count. One server, or a
// session that stays on its node, never gives one; and a stale result alone is often accepted.
func (e *exploration) onlyOnLaggingCluster(run *record.Run, v oracle.Verdict) bool {
	struck := run.Struck()
	if e.Lag || len(struck) == 0 || struck[0].Fault != record.Lag {
		return false
	}
	return !struck[0].Elsewhere || len(v.Difference.Extra)+len(v.Difference.Missing) == 0
}

func (e *exploration) found(run *record.Run, v oracle.Verdict) {
	f := explain.Finding(run, v, e.masks.Ranges)
	f.Replay = e.ReplayLine(f.Token)
	e.report.Finding = f
}

// judge makes the references that the oracle asks for, and returns its verdict.
func (e *exploration) judge(run *record.Run) (oracle.Verdict, error) {
	for {
		v, needed := e.oracle.Judge(run)
		if needed == nil {
			return v, nil
		}
		if _, err := e.refer(*needed); err != nil {
			return v, err
		}
	}
}

// confirmations is how often a suspect must come again. A value that is one of two by chance then
// passes for steady in the suspect and its reference in one case of 500.
const confirmations = 4

// confirm repeats a run and its reference, so that the masks learn what varies by now, and returns
// the verdict that holds each time. A false alarm is worse than a miss.
func (e *exploration) confirm(run *record.Run) (*record.Run, oracle.Verdict, error) {
	v, err := e.judge(run)
	rounds := confirmations
	if v.Kind == report.Hang || v.Kind == report.OpenTransaction { // each waits, and has no masks to learn
		rounds = 1
	}
	if err == nil && v.Reference != nil { // the oldest reference shows what has changed with time
		_, err = e.refer(record.Clean(len(e.Programs)))
	}
	for ; rounds > 0 && v.Kind != "" && err == nil; rounds-- {
		if v.Reference != nil {
			if _, err := e.refer(v.Reference.Plan); err != nil {
				return nil, v, err
			}
		}
		if v, err = e.judge(run); err != nil || v.Kind == "" {
			return run, v, err
		}
		earlier := run
		if run, err = e.execute(run.Again()); err != nil {
			return nil, v, err
		}
		if run.SameCourse(earlier) {
			e.masks.LearnResults(earlier, run)
		}
		if v, err = e.judge(run); err == nil && v.Kind == "" && !run.SameCourse(earlier) {
			e.flakyRuns++
		}
	}
	return run, v, err
}

// shrink returns a run with an anomaly that needs as few faults and switches as it can find.
func (e *exploration) shrink(run *record.Run, v oracle.Verdict) (*record.Run, oracle.Verdict, error) {
	cost := func(r *record.Run) int { return len(r.Struck()) + r.Switches() }
	plans := search.Simpler(run.Again())
	for len(plans) > 0 && cost(run) > 1 {
		simpler, err := e.execute(plans[0])
		if plans = slices.Delete(plans, 0, 1); err == nil && cost(simpler) >= cost(run) {
			continue
		}
		var verdict oracle.Verdict
		if err == nil {
			simpler, verdict, err = e.confirm(simpler)
		}
		if err != nil {
			return nil, v, err
		}
		if verdict.Kind != "" && !e.onlyOnLaggingCluster(simpler, verdict) {
			run, v, plans = simpler, verdict, search.Simpler(simpler.Again())
		}
	}
	return run, v, nil
}
