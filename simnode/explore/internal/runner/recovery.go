package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/queue"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// escalation is what is done between two rounds to get a job delivered. A run goes to the next
// level when a round has changed nothing, and the rows still aren't those of a run without faults.
// The clock comes last because the application sees it too: a date changes, a coupon expires.
type escalation uint8

const (
	// expireTimes moves the queue's stored times back.
	expireTimes escalation = iota
	// releaseJobs also gives back the jobs that a library would take back on a timer.
	releaseJobs
	// jumpClock also moves the database's clock forward by queue.Horizon.
	jumpClock
)

// extraRounds is how many rounds a recovery may take beyond workerKnowledge.rounds. River needs one
// to rescue a job and one to schedule it, and each escalation takes one.
const extraRounds = 6

// A worker that exits when it is idle can't be waited for, and its timers may fire only in some of its
// starts: River's rescuer and scheduler do so in about one of three. So a job is left for good only after
// idleStarts such starts in a row, which miss a timer like River's once in 3,000 times.
const idleStarts = 20

// maxFreeRounds bounds the rounds that don't count against extraRounds: those idle starts, and the rounds in
// which only the queue has moved a job on.
const maxFreeRounds = 3 * idleStarts

// recovery is one run of workers, with all its rounds.
type recovery struct {
	ctx     context.Context
	worker  *Worker
	runner  *Runner
	source  Source
	sim     *simnode.Sim
	known   workerKnowledge
	editor  RowEditor
	tracker *queue.Tracker

	escalation escalation
	rows       record.Delta // that the next round begins with
	rounds     []*workerRound
	freeRounds int                  // see maxFreeRounds
	states     map[queue.State]bool // that the run has passed through

	counts   map[int]map[uint32]int  // see copyState.counts
	callKeys map[string]record.Delta // see execution.callKeys
	enqueued map[record.Point]int    // the round in which each start-up enqueue was first committed
}

func newRecovery(ctx context.Context, w *Worker, r *Runner, source Source, sim *simnode.Sim, known workerKnowledge) *recovery {
	return &recovery{
		ctx: ctx, worker: w, runner: r, source: source, sim: sim, known: known,
		editor: RowEditor{Runner: r, Sim: sim, tables: known.tables}, tracker: known.model.Track(time.Now()),
		rows: source.Rows(), states: map[queue.State]bool{{}: true},
		counts: map[int]map[uint32]int{}, callKeys: map[string]record.Delta{}, enqueued: map[record.Point]int{},
	}
}

// execute makes the rounds of a plan, and returns them as one run.
func (rec *recovery) execute(plan record.Plan) (*record.Run, error) {
	round, err := rec.play(plan, rec.known.longWait)
	if err != nil {
		return nil, err
	}
	if failedByItself(&round.execution.run) {
		return &round.execution.run, nil
	}
	// The first run without faults has shown that a restart changes nothing at its end.
	settled := rec.worker.Once || plan.IsSerial() && rec.known.goals[rec.tracker.State().All]
	for !settled && round.execution.run.Hang == "" && rec.roundsLeft() > 0 {
		if round, settled, err = rec.recover(plan); err != nil {
			return nil, err
		}
	}
	if err := round.execution.checkInvariant(); err != nil {
		return nil, err
	}
	run := rec.join()
	rec.worker.Profile.addLeftOut(rec.tracker.LeftOut())
	if plan.IsSerial() && len(plan.Serial) == len(run.Copies) && run.Hang == "" && !rec.worker.Once {
		rec.worker.Profile.addGoal(rec.tracker.State())
	}
	return run, nil
}

// recover makes one more round, and reports whether the rows have stopped changing.
func (rec *recovery) recover(plan record.Plan) (_ *workerRound, settled bool, err error) {
	released, err := rec.jump()
	if err != nil {
		return nil, false, err
	}
	next, before, wait := record.Plan{Serial: plan.Serial}, rec.tracker.State(), rec.known.longWait
	if !rec.struck() { // the fault is at a job that wasn't due in the first round
		next.Faults = plan.Faults
	}
	// A timer of the worker may free the job. One long wait per exploration shows whether it does.
	isPatient := rec.escalation == jumpClock && !rec.known.drained[before.Jobs] && !rec.known.hasWaited
	if isPatient {
		wait = max(wait, rec.runner.Timeout*8/10)
	}
	round, err := rec.play(next, wait)
	if err != nil {
		return nil, false, err
	}
	state := rec.tracker.State()
	changed := len(round.newStates) > 0 || state != before
	rec.worker.Profile.noteRecovery(isPatient, released && changed, round.longestGap)
	if changed {
		rec.worker.Profile.noteAdvance(before)
	}
	if len(round.newStates) > 0 && state.IsQueueStepAfter(before) {
		rec.freeRounds++
	}
	switch {
	case len(round.execution.run.Struck()) > 0:
	case rec.known.goals[state.All], rec.known.final[state.All]:
		return round, true, nil
	case changed && (rec.escalation == jumpClock || rec.roundsLeft() > int(jumpClock-rec.escalation)):
	case rec.escalation == jumpClock:
		if rec.known.drained[state.Jobs] {
			rec.worker.Profile.addFinal(state)
		} else if round.hasExit() && rec.worker.Profile.addIdleStart(state) < idleStarts {
			rec.freeRounds++
			return round, false, nil
		}
		return round, true, nil
	case rec.escalation == expireTimes && !rec.known.releases && rec.hasClaims():
		rec.escalation = releaseJobs
	default:
		err = rec.advanceClock()
	}
	return round, false, err
}

func (rec *recovery) roundsLeft() int {
	return rec.known.rounds + extraRounds + min(rec.freeRounds, maxFreeRounds) - len(rec.rounds)
}

func (rec *recovery) hasClaims() bool { return len(rec.tracker.Release(rec.rowsAfterRound())) > 0 }

func (rec *recovery) struck() bool {
	return slices.ContainsFunc(rec.rounds, func(r *workerRound) bool { return len(r.execution.run.Struck()) > 0 })
}

func (rec *recovery) advanceClock() error {
	if rec.escalation = jumpClock; !rec.source.Simulated() {
		return nil
	}
	rec.tracker.ClockAdvanced(queue.Horizon)
	return friend.Of(rec.sim).AdvanceClockExceptForTokens(rec.sim, queue.Horizon)
}

// resumed is a Source whose cluster is running already.
type resumed struct {
	Source
	rows record.Delta
}

func (s resumed) Rows() record.Delta { return s.rows }

// play makes one round.
func (rec *recovery) play(plan record.Plan, longWait time.Duration) (*workerRound, error) {
	e := newExecution(rec.ctx, rec.runner, resumed{rec.source, rec.rows}, rec.sim, plan)
	e.callKeys = rec.callKeys
	round := newWorkerRound(rec, e, longWait)
	rec.worker.round, rec.rounds = round, append(rec.rounds, round)
	if err := e.play(); err != nil {
		return nil, err
	}
	if err := errors.Join(e.dumpAtEnd(), round.undoEnqueues()); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	round.observe()
	return round, nil
}

func (rec *recovery) records() (rounds []*record.Run) {
	for _, r := range rec.rounds {
		rounds = append(rounds, &r.execution.run)
	}
	return rounds
}

// rowsAfterRound returns all rows at the end of the latest round.
func (rec *recovery) rowsAfterRound() record.Delta {
	last := &rec.rounds[len(rec.rounds)-1].execution.run
	rows := record.Delta{}
	rows.Merge(rec.rows, 1)
	for _, commit := range last.Commits {
		if !commit.Rows.HasTable(record.CallTable) {
			rows.Merge(commit.Rows, 1)
		}
	}
	return rows
}

// jump lets the leases and back-offs in the rows expire, and reports whether it has released a job.
func (rec *recovery) jump() (released bool, err error) {
	rows, age := rec.rowsAfterRound(), queue.LeaseAge
	if rec.escalation == jumpClock {
		age = queue.Horizon
	}
	if rec.escalation >= releaseJobs || rec.known.releases {
		updates := rec.tracker.Release(rows)
		if rows, err = rec.edit(rows, updates); err != nil {
			return false, err
		}
		released = len(updates) > 0
	}
	rec.rows, err = rec.edit(rows, rec.tracker.Expire(rows, rec.records(), age, time.Now()))
	return released, err
}

// edit applies updates to the database, records them in the latest round, and returns the new rows.
func (rec *recovery) edit(before record.Delta, updates []hook.Change) (record.Delta, error) {
	if len(updates) == 0 {
		return before, nil
	}
	// A constraint may refuse an earlier time. The jump of the clock then has to do.
	if err := rec.editor.apply(rec.ctx, updates); err != nil && !errors.Is(err, errRefused) {
		return nil, fmt.Errorf("moving the queue's times back: %w", err)
	}
	after, err := ReadRows(rec.ctx, rec.sim)
	if err != nil {
		return nil, err
	}
	change, round := record.Delta{}, rec.rounds[len(rec.rounds)-1]
	change.Merge(after, 1)
	change.Merge(before, -1)
	run := &round.execution.run
	round.shown = append(round.shown, record.Commit{Copy: run.Plan.Serial[0], Rows: rec.tracker.Apply(change), Statements: len(run.Statements)})
	return after, nil
}

// join returns the rounds as one run, without the queue's bookkeeping. Of the maintenance statements
// it keeps only those that the search needs: the first of each kind, in a run without faults.
func (rec *recovery) join() *record.Run {
	run := rec.rounds[0].execution.run
	run.Statements, run.Commits, run.RepeatedCalls, run.Copies = nil, nil, nil, slices.Clone(run.Copies)
	for i := range run.Copies {
		run.Copies[i].LeftOpen = 0
	}
	run.Recovery = &record.Recovery{Rounds: len(rec.rounds) - 1, JobTables: rec.known.model.JobTables()}
	seen, transactions, faultsOver := map[record.Point]bool{}, 0, false
	for _, round := range rec.rounds {
		part := &round.execution.run
		rec.known.model.MarkMaintenance(part)
		run.RepeatedCalls = append(run.RepeatedCalls, part.RepeatedCalls...)
		kept := make([]int, len(part.Statements)+1) // how many statements the run has after each of these
		kept[0] = len(run.Statements)
		for i, st := range part.Statements {
			kind := record.Point{Copy: st.At.Copy, Shape: st.Shape}
			// A timer may have begun a transaction of maintenance just before the worker's exit.
			isLeak := part.Copies[st.At.Copy-1].LeftOpen == i+1 && !st.Maintenance
			if !st.Maintenance || !st.Ended && part.Hang != "" || len(run.Plan.Faults) == 0 && round.number == 0 && !seen[kind] {
				if st.Round, st.Transaction = round.number, st.Transaction+transactions; faultsOver {
					st.At.Nth = 0
				}
				run.Statements = append(run.Statements, st)
			}
			if seen[kind], kept[i+1] = seen[kind] || st.Maintenance, len(run.Statements); isLeak {
				run.Copies[st.At.Copy-1].LeftOpen = len(run.Statements)
			}
		}
		for _, commit := range round.shown {
			if commit.Statements = kept[commit.Statements]; commit.Transaction > 0 {
				commit.Transaction += transactions
			}
			if len(commit.Rows) > 0 {
				run.Commits = append(run.Commits, commit)
			}
		}
		transactions, faultsOver = transactions+len(part.Statements), faultsOver || len(part.Struck()) > 0
	}
	rec.setEnds(&run)
	return &run
}

// setEnds says how the copies have ended. A supervisor restarts a worker that exits or crashes, so
// that counts only if it still crashes in the last round, without faults and with its work undone.
func (rec *recovery) setEnds(run *record.Run) {
	last := &rec.rounds[len(rec.rounds)-1].execution.run
	run.Hang, run.SelfLocked, run.Broken = last.Hang, last.SelfLocked, last.Broken
	isDone := rec.known.goals[rec.tracker.State().All] || rec.known.drained[rec.tracker.State().Jobs]
	for i, end := range last.Copies {
		c := &run.Copies[i]
		hasCrashed := end.Status == record.Crashed || end.Status == record.Panicked
		switch {
		case c.Status == record.Absent:
		case run.Hang != "", rec.worker.Once && end.Status != record.Stopped, hasCrashed && !isDone:
			c.Status, c.Error = end.Status, end.Error
		default:
			c.Status, c.Error = record.Succeeded, ""
		}
		if c.Result = ""; end.Status == record.Failed && !isDone {
			run.Recovery.Error = end.Error
		}
	}
}
