package explore

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func (c Config) newWorkerProfile() *runner.WorkerProfile {
	return &runner.WorkerProfile{Ignore: append(slices.Clone(c.Ignore), fence.DefaultTable)}
}

// noteWorker tells what was inferred about the queue, since a wrong guess could hide a bug.
func (s *searcher) noteWorker() {
	if !s.cfg.Worker || s.cfg.Once {
		return
	}
	profile := s.bed.workerProfile
	model := profile.Model()
	var tables []string
	for _, table := range model.JobTables() {
		tables = append(tables, model.DisplayName(table))
	}
	var note string
	switch {
	case !model.HasPoll():
		note = "No statement was recognised as the poll of a queue: check that a job is waiting in the initial rows. " +
			"If one is, the verdict holds, but a record of attempts is compared like any other row."
	case tables == nil:
		note = "The worker doesn't change the table that it polls, so the rows that hold its position are compared like any others."
	default:
		note = "The jobs are in " + strings.Join(slices.Compact(tables), " and ") + ", whose times and records of failures aren't compared."
	}
	if names := profile.Bookkeeping(); names != nil {
		note += " Left out as the queue's bookkeeping: " + strings.Join(names, ", ") + "."
	}
	if profile.Releases() {
		note += " The queue didn't take back an expired job during a run, so Explore did that in its place. " +
			"The verdict assumes that a timer of the queue does so later, as pg-boss and graphile-worker do by default."
	}
	s.notes.add("%s", note)
	if !model.HasPoll() { // the worker may have had no job
		markIncomplete(&s.report)
	}
}

// suggestWorker adds a hint to a finding that running the program again repairs. A worker that leaves
// its job in the queue after a fault gives such a finding.
func (x *examiner) suggestWorker(run *record.Run, v oracle.Verdict) oracle.Verdict {
	mayRepair := slices.Contains([]report.Kind{report.LostWrite, report.WrongAfterError, report.WrongRows, report.WrongResult, report.PartialResult}, v.Kind)
	if x.cfg.Worker || x.cfg.Service != nil || !mayRepair || len(run.Struck()) == 0 || len(v.Difference.Extra)+len(v.Difference.Missing) == 0 {
		return v
	}
	// An error means that the program is no worker: its rows never stop changing, for example.
	if repaired, err := x.reference.isRepairedAsWorker(run.Again()); repaired && err == nil {
		v.Hint = strings.TrimSpace(v.Hint + " Running the program again repairs the rows. If it is a worker whose job is delivered again, explore it with " +
			x.cfg.option("Worker", "--worker") + ".")
	}
	return v
}

// isRepairedAsWorker reports whether a plan ends like the clean run if the programs are restarted.
func (r *reference) isRepairedAsWorker(plan record.Plan) (_ bool, err error) {
	restarting := r.bed.newRunner()
	profile := r.cfg.newWorkerProfile()
	profile.MaxRestarts = hintRestarts
	restarting.Subject, restarting.Invariant = &runner.Worker{Subject: restarting.Subject, Profile: profile}, nil
	if err := restarting.Open(); err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, restarting.Close()) }()
	ctx, cancel := context.WithTimeout(r.bed.ctx, 3*r.cfg.Timeout)
	defer cancel()
	clean, err := restarting.Run(ctx, r.bed.database, record.Clean(len(r.cfg.Programs)))
	if err != nil {
		return false, err
	}
	faulted, err := restarting.Run(ctx, r.bed.database, plan)
	if err != nil {
		return false, err
	}
	isSound := clean.Recovery != nil && faulted.Recovery != nil && faulted.Hang == "" && len(faulted.Struck()) > 0
	return isSound && r.masks.Compare(oracle.Outcome(faulted), oracle.Outcome(clean)).Size() == 0, nil
}

// hintRestarts keeps the hint cheap for a program that is no worker.
const hintRestarts = 4
