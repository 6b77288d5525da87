package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Oracle judges runs. Masks must be set.
type Oracle struct {
	Masks *mask.Masks
	// AllOrNothing refuses the rows of a copy that has failed halfway.
	AllOrNothing bool
	// NoContention refuses a failure without a fault that no serial order has.
	NoContention bool
	// Responses says that the results are responses of a service, which may report an error in any way.
	Responses bool
	// Queue is nil unless the copies are workers.
	Queue Queue

	// trustsNames makes a call a refund if it is named like one. Only withDoubt sets it.
	trustsNames bool
	// errorResponses has the masked results that have been seen to follow from an error itself.
	errorResponses map[string]bool
	// isReported is set during JudgeExcept.
	isReported func(Verdict) bool
	references map[string]*record.Run // the latest of each plan
	// unordered is set if a copy's commits don't always come in one order, as from goroutines or a map.
	// Then a copy that fails may leave any of them.
	unordered bool
}

// Verdict is the anomaly of a run. Its Kind is "" if there is none.
type Verdict struct {
	Kind report.Kind
	// Statement is the one that an open transaction ends with, that lacks a lock, or that begins a
	// transaction which isn't retried; else nil.
	Statement *record.Statement
	// Reference is the nearest one if rows or results are wrong; else nil. Partial says that only
	// some of its commits were compared.
	Reference  *record.Run
	Partial    bool
	Difference mask.Difference
	// ReusesKey is set if Difference is that of two calls with one Idempotency-Key.
	ReusesKey bool
	// Hint is a sentence that the report adds, or "".
	Hint string
	// Doubt is set if the anomaly is no finding, but forbids a verdict.
	Doubt Doubt
	// Bookkeeping has those of Difference.Names that may only record a worker's attempts.
	Bookkeeping []string
}

// Refer takes a run as the reference for its plan. If there was one before, the masks learn from
// both, and d is what differs all the same.
func (o *Oracle) Refer(run *record.Run) (before *record.Run, d mask.Difference) {
	if o.references == nil {
		o.references, o.errorResponses = map[string]*record.Run{}, map[string]bool{}
	}
	key := run.Plan.String()
	before = o.references[key]
	o.references[key], o.unordered = run, o.unordered || run.Parallel
	if before == nil {
		return nil, d
	}
	o.Masks.Learn(before, run)
	o.unordered = o.unordered || !slices.EqualFunc(before.Commits, run.Commits, func(a, b record.Commit) bool {
		return o.Masks.Repeats(mask.Outcome{Rows: a.Rows}, mask.Outcome{Rows: b.Rows}).Size() == 0
	})
	return before, o.Masks.Repeats(Outcome(run), Outcome(before))
}

// Forget drops all references.
func (o *Oracle) Forget() { clear(o.references) }

// Judge returns the verdict on a run, or the plan of a reference that it needs for that.
func (o *Oracle) Judge(run *record.Run) (_ Verdict, needed *record.Plan) {
	if run.Panicked() {
		return Verdict{Kind: report.Panic}, nil
	}
	if run.Crashed() {
		return Verdict{Kind: report.Crash}, nil
	}
	if run.Hang != "" {
		return Verdict{Kind: report.Hang}, nil
	}
	for _, c := range run.Copies {
		if c.LeftOpen > 0 {
			return Verdict{Kind: report.OpenTransaction, Statement: &run.Statements[c.LeftOpen-1]}, nil
		}
	}
	if run.Outage != "" {
		return Verdict{Kind: report.Outage}, nil
	}
	v, needed := o.judgeRows(run)
	if needed == nil {
		v, needed = o.withDoubt(run, v)
	}
	if v.Kind != "" && v.Doubt.Reason == NoDoubt || needed != nil {
		return v, needed
	}
	if run.Broken != "" {
		return Verdict{Kind: report.Invariant}, nil
	}
	if st := o.unlocked(run); st != nil {
		return Verdict{Kind: report.LostLock, Statement: st}, nil
	}
	if reused := o.reusedKey(run); reused.Kind != "" {
		return reused, nil
	}
	if st := o.notRetried(run); st != nil {
		return Verdict{Kind: report.NotRetried, Statement: st}, nil
	}
	return v, nil
}

// judgeRows returns the verdict on a run's rows, calls and results.
func (o *Oracle) judgeRows(run *record.Run) (Verdict, *record.Plan) {
	v, needed := o.judgeOutcome(run)
	switch {
	case v.Reference == nil:
	case run.Recovery != nil: // a job that one copy has passed over is done in a later round
		v = ofWorker(run, v)
	default:
		v, needed = o.judgePeeks(run, v)
	}
	return v, needed
}

// plain returns an Oracle with the same references, and without the oracles on request.
func (o *Oracle) plain() *Oracle {
	return &Oracle{Masks: o.Masks, references: o.references, unordered: o.unordered, trustsNames: o.trustsNames}
}

// judgeOutcome looks for a reference with the same rows and results.
func (o *Oracle) judgeOutcome(run *record.Run) (Verdict, *record.Plan) {
	var nearest Verdict
	var excused report.Kind // the oracle on request that has refused a reference
	distance := 0
	for plan := range serialPlans(run) {
		ref := o.references[plan.String()]
		if ref == nil {
			return Verdict{}, &plan
		}
		got := Outcome(run)
		got.Rows = o.withoutCompensations(run, ref, got.Rows)
		for _, commits := range ends(run, ref) {
			want := expected(run, ref, commits)
			d := o.Masks.Compare(got, want)
			far := 2*len(d.Extra) + 2*len(d.Missing) + len(d.Results) + 1000*failures(run, ref)
			if far > 0 && !d.InRows() && o.isHarmlessRace(run, ref, got, want) {
				far = 0
			}
			v := Verdict{Reference: ref, Partial: commits < len(ref.Commits), Difference: d}
			// A reported anomaly and then an honest error may look like another state of the reference.
			if far > 0 && o.isReported != nil && run.Failed() && failures(run, ref) == 0 {
				if v.Kind = anomaly(run, v); o.isReported(v) {
					return v, nil
				}
			}
			if far > 0 && (nearest.Reference == nil || far < distance) {
				nearest, distance = v, far
			}
			if far > 0 {
				continue
			}
			if excused = o.objection(run, ref, commits); excused == "" {
				return Verdict{}, nil
			}
		}
	}
	switch {
	case excused == report.HalfDone:
		return o.halfDone(run), nil
	case excused != "":
		return Verdict{Kind: excused}, nil
	case nearest.Reference == nil: // no serial order ends, so there is nothing to compare with
		return Verdict{}, nil
	case o.staysUnfinished(run, nearest.Reference):
		return o.halfDone(run), nil
	case o.unordered && run.Failed() && !o.AllOrNothing && !repeatsWrite(run) && !repeatsCall(run, nearest):
		return Verdict{}, nil
	}
	nearest.Kind = anomaly(run, nearest)
	return nearest, nil
}

// judgePeeks withdraws a verdict if a copy has given way to another's lock on purpose, by SKIP LOCKED
// or a try-lock, which no serial order shows. A copy that has then done nothing counts as absent. If
// the lock's holder has failed, rows may be left that each serial order would have taken first.
func (o *Oracle) judgePeeks(run *record.Run, v Verdict) (Verdict, *record.Plan) {
	if run.Switches() == 0 || run.DSQL { // DSQL has no locks to give way to
		return v, nil
	}
	lenient := *run
	lenient.Copies = slices.Clone(run.Copies)
	for _, st := range run.Statements {
		c := &lenient.Copies[st.At.Copy-1]
		switch {
		case !st.Peeks || run.Copies[st.At.Copy-1].Status != record.Succeeded:
		case run.Failed() && strings.Contains(strings.ToLower(st.SQL), "skip"):
			return Verdict{}, nil
		case !o.leavesRows(run.Commits, st.At.Copy) && !updates(run, st.At.Copy):
			c.Status = record.Failed
		}
	}
	if SameStatuses(run, &lenient) {
		return v, nil
	}
	if again, needed := o.plain().judgeOutcome(&lenient); again.Kind == "" {
		return again, needed
	}
	return v, nil
}

// objection returns the oracle on request that refuses a reference with the run's outcome, or "".
func (o *Oracle) objection(run, ref *record.Run, commits int) report.Kind {
	for i, c := range run.Copies {
		// A client that retries is owed the rest of its work, unless the request is refused in any case.
		// Nor may a request that loses a race keep a part of its work.
		isStuck := (c.RetryRefused && run.Switches() == 0 || c.Refused && len(run.Struck()) == 0) &&
			ref.Copies[i].Status != record.Failed && !rowsOf(run.Commits, i+1).OnlyRefreshes()
		if c.Status != record.Failed || !o.AllOrNothing && !isStuck {
			continue
		}
		made := func(c record.Commit) bool { return c.Copy == i+1 }
		whole := ref.Copies[i].Status == record.Succeeded && !slices.ContainsFunc(ref.Commits[commits:], made)
		if !whole && o.leavesRows(ref.Commits[:commits], i+1) {
			return report.HalfDone
		}
	}
	if o.NoContention && len(run.Struck()) == 0 && (failures(ref, run) > 0 || len(ref.Plan.Serial) < len(run.Copies) || ref.Plan.Halt != run.Plan.Halt || commits < len(ref.Commits)) {
		return report.Contention
	}
	return ""
}

// staysUnfinished reports whether the retry of a single request was refused, and rows of the reference are
// missing. Beside those the retry may have repeated a write, such as that of a log.
func (o *Oracle) staysUnfinished(run, ref *record.Run) bool {
	if len(run.Copies) > 1 || !run.Copies[0].RetryRefused || ref.Failed() {
		return false
	}
	repeated, missing := compareEffects(Changes(o.Masks.Compare(Outcome(run), Outcome(ref))), historyOf(run), historyOf(ref))
	return repeated && missing
}

// leavesRows reports whether the commits of a copy change anything that counts.
func (o *Oracle) leavesRows(commits []record.Commit, number int) bool {
	return o.Masks.Compare(mask.Outcome{Rows: rowsOf(commits, number)}, mask.Outcome{}).Size() > 0
}

func rowsOf(commits []record.Commit, number int) record.Delta {
	rows := record.Delta{}
	for _, c := range commits {
		if c.Copy == number {
			rows.Merge(c.Rows, 1)
		}
	}
	return rows
}

// halfDone shows what the copies that failed have left. For a single request whose retry was refused, it
// shows what remains to be done.
func (o *Oracle) halfDone(run *record.Run) Verdict {
	if clean := o.Reference(record.Clean(1)); len(run.Copies) == 1 && run.Copies[0].RetryRefused && clean != nil && !o.AllOrNothing {
		return Verdict{Kind: report.HalfDone, Reference: clean, Difference: o.Masks.Compare(Outcome(run), expected(run, clean, len(clean.Commits)))}
	}
	left := record.Delta{}
	for i, c := range run.Copies {
		if c.Status == record.Failed {
			left.Merge(rowsOf(run.Commits, i+1), 1)
		}
	}
	return Verdict{Kind: report.HalfDone, Difference: o.Masks.Compare(mask.Outcome{Rows: left}, mask.Outcome{})}
}

// unlocked returns a committed write without an advisory lock that its copy has always made with
// one in the references.
func (o *Oracle) unlocked(run *record.Run) *record.Statement {
	if !slices.ContainsFunc(run.Statements, func(st record.Statement) bool { return st.Locked }) && len(run.Struck()) == 0 {
		return nil
	}
	always := map[record.Point]bool{}
	for _, ref := range o.references {
		for i := range ref.Statements {
			if st := &ref.Statements[i]; st.Wrote() {
				at := record.Point{Copy: st.At.Copy, Shape: st.Shape}
				locked, seen := always[at]
				always[at] = st.Locked && (locked || !seen)
			}
		}
	}
	for i := range run.Statements {
		st := &run.Statements[i]
		if st.Committed && st.Wrote() && !st.Locked && always[record.Point{Copy: st.At.Copy, Shape: st.Shape}] {
			return st
		}
	}
	return nil
}
