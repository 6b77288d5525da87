package runner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Worker is a Function or a Process that takes jobs from a queue. It needn't exit: it is stopped when
// it only polls or listens. A run has several rounds. The first has the faults; then leases and
// back-offs expire, and the worker is restarted until the rows stop changing.
type Worker struct {
	// Subject is the Function or the Process.
	Subject
	// Profile is shared by all Runners of an exploration.
	Profile *WorkerProfile
	// Once limits each run to its first round, for a debugger.
	Once bool

	round *workerRound // the current one
}

func (w *Worker) run(ctx context.Context, r *Runner, source Source, plan record.Plan) (run *record.Run, err error) {
	if !w.Once {
		if failed, err := w.Profile.learn(ctx, w, r, source); failed != nil || err != nil {
			return failed, err
		}
	}
	err = w.withRecovery(ctx, r, source, w.Profile.knowledge(), func(rec *recovery) (err error) {
		run, err = rec.execute(plan)
		return err
	})
	return run, err
}

// withRecovery starts a cluster for the rounds of one run.
func (w *Worker) withRecovery(ctx context.Context, r *Runner, source Source, known workerKnowledge, use func(*recovery) error) (err error) {
	sim, closeSim, err := source.Start(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeSim()) }()
	return use(newRecovery(ctx, w, r, source, sim, known))
}

func (w *Worker) start(e *execution, c *copyState) {
	w.round.noteStart(c)
	w.Subject.start(e, c)
}

func (w *Worker) finished(e *execution, c *copyState) bool {
	if w.round.observe(); c.dying {
		return false
	}
	if w.Subject.finished(e, c) {
		return true
	}
	// A halted copy may have a transaction open: a poller often has.
	if c.halted = c.returned.IsZero() && w.round.isIdle(c); c.halted {
		// Another copy may have waited for this one. A round has time for only one extra long wait.
		w.round.lastProgress, w.round.longWait = time.Now(), min(w.round.longWait, w.round.known.longWait)
	}
	if w.round.lastProgress.After(e.progress) { // the wait for an idle worker is no hang
		e.progress = w.round.lastProgress
	}
	return c.halted
}

// failedByItself reports whether the first round of a clean plan shows a program that is broken
// without any fault. A restart would only hide that.
func failedByItself(round *record.Run) bool {
	first := round.Copies[round.Plan.Serial[0]-1]
	return round.Plan.IsSerial() && (round.Panicked() || round.Crashed() || first.Status == record.Failed ||
		slices.ContainsFunc(round.Plan.Serial, func(n int) bool { return !round.Copies[n-1].Connected }))
}
