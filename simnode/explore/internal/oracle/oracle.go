package oracle

import (
	"slices"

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
	// Lag refuses every difference that a stale read causes.
	Lag bool
	// Recording is the zero value unless the copies are recorded requests.
	Recording Recording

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
	// Damage has the sorted tables and columns that a race has damaged, without those that differ only by the clock.
	// For recorded requests, JudgeExcept also sets it for other anomalies: see withFaultDamage.
	Damage []string
	// ReusesKey is set if Difference is that of two calls with one Idempotency-Key.
	ReusesKey bool
	// IsOfNewRule is set if the rules for baselines of version 2 accept the run.
	IsOfNewRule bool
	// Hint is a sentence that the report adds, or "".
	Hint string
	// Doubt is set if the anomaly is no finding, but forbids a verdict.
	Doubt Doubt
	// Bookkeeping has those of Difference.Names that may only record a worker's attempts.
	Bookkeeping []string
	// Exempted has the differences of the run that an Exemption has accepted. It is nil if Kind is set.
	Exempted []Exempted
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
	// A service may refresh a time of last use only once a minute.
	repeats := func(a, b mask.Outcome) mask.Difference {
		return o.Masks.Repeats(withoutRefreshes(a, o.refreshesOf(run, a.Rows)), withoutRefreshes(b, o.refreshesOf(before, b.Rows)))
	}
	o.unordered = o.unordered || !slices.EqualFunc(o.commitsOfWork(run), o.commitsOfWork(before), func(a, b record.Commit) bool {
		return repeats(mask.Outcome{Rows: a.Rows}, mask.Outcome{Rows: b.Rows}).Size() == 0
	})
	return before, repeats(Outcome(run), Outcome(before))
}

// Forget drops all references.
func (o *Oracle) Forget() {
	clear(o.references)
}

// Judge returns the verdict on a run, or the plan of a reference that it needs for that.
func (o *Oracle) Judge(run *record.Run) (_ Verdict, needed *record.Plan) {
	var exempted []Exempted
	if v := selfEvident(run); v.Kind != "" {
		// The rows of such a run aren't final, unless the open transaction has nothing to commit.
		if v, needed = o.exempt(run, v); v.Kind != "" || needed != nil || v.Exempted[0].Verdict.Kind != report.OpenTransaction {
			return v, needed
		}
		if run.Outage != "" {
			return Verdict{Kind: report.Outage}, nil
		}
		exempted = v.Exempted
	}
	v, needed := o.judgeRows(run)
	if needed == nil {
		v, needed = o.withDoubt(run, v)
	}
	if v.Kind != "" && v.Doubt.Reason == NoDoubt || needed != nil {
		return v, needed
	}
	exempted = append(exempted, v.Exempted...)
	for _, other := range o.violations(run) {
		if other, needed = o.exempt(run, other); other.Kind != "" || needed != nil {
			return other, needed
		}
		exempted = append(exempted, other.Exempted...)
	}
	if v.Kind == "" {
		v.Exempted = append(exempted, learnedFailures(run)...)
	}
	return v, nil
}

// selfEvident returns the anomaly that a run shows without any comparison.
func selfEvident(run *record.Run) Verdict {
	switch {
	case run.Panicked():
		return Verdict{Kind: report.Panic}
	case run.Crashed():
		return Verdict{Kind: report.Crash}
	case run.Hang != "":
		return Verdict{Kind: report.Hang}
	}
	if open := openTransactions(run); len(open) > 0 {
		worst := max(0, slices.IndexFunc(open, func(last *record.Statement) bool { return !hasOnlyRead(run, last) }))
		return Verdict{Kind: report.OpenTransaction, Statement: open[worst]}
	}
	if run.Outage != "" {
		return Verdict{Kind: report.Outage}
	}
	return Verdict{}
}

// violations returns the anomalies of a run that aren't in its rows and results.
func (o *Oracle) violations(run *record.Run) (list []Verdict) {
	if run.Broken != "" {
		list = append(list, Verdict{Kind: report.Invariant})
	}
	if st := o.unlocked(run); st != nil {
		list = append(list, Verdict{Kind: report.LostLock, Statement: st})
	}
	if reused := o.reusedKey(run); reused.Kind != "" {
		list = append(list, reused)
	}
	if st := o.notRetried(run); st != nil {
		list = append(list, Verdict{Kind: report.NotRetried, Statement: st})
	}
	return list
}

// judgeRows returns the verdict on a run's rows, calls and results.
func (o *Oracle) judgeRows(run *record.Run) (Verdict, *record.Plan) {
	v, needed := o.judgeOutcome(run)
	if v.Kind == "" {
		return v, needed
	}
	if v.Reference != nil && run.Recovery != nil {
		v = ofWorker(run, v)
	}
	return o.exempt(run, v)
}

// plain returns an Oracle with the same references, and without the oracles on request.
func (o *Oracle) plain() *Oracle {
	plain := *o
	plain.AllOrNothing, plain.NoContention, plain.isReported = false, false, nil
	return &plain
}

// maxCopiesForAllOrders is the number of copies up to which an exemption waits for every serial order.
const maxCopiesForAllOrders = 3

// judgeOutcome looks for a reference with the same rows and results, and else for one that differs only
// in what the exemptions accept.
func (o *Oracle) judgeOutcome(run *record.Run) (Verdict, *record.Plan) {
	var nearest Verdict
	var differences []mask.Difference
	var exempted []Exempted
	var excused report.Kind // the oracle on request that has refused a reference
	distance := 0
	for plan := range serialPlans(run) {
		ref := o.references[plan.String()]
		if ref == nil && exempted != nil && len(run.Copies) > maxCopiesForAllOrders {
			break
		}
		if ref == nil {
			return Verdict{}, &plan
		}
		for _, commits := range o.likelyEnds(run, ref) {
			c := o.compare(run, ref, commits)
			if c.distance() == 0 {
				if excused = o.objection(run, ref, commits); excused == "" && c.exempted == nil {
					return Verdict{}, nil
				}
				if excused == "" && (exempted == nil || len(c.exempted) < len(exempted)) {
					exempted = c.exempted
				}
				continue
			}
			// A reported anomaly and then an honest error may look like another state of the reference.
			if v := c.Verdict; o.isReported != nil && exempted == nil && run.Failed() && c.extraSuccesses == 0 {
				if v.Kind = anomaly(run, v); o.isReported(v) {
					return v, nil
				}
			}
			differences = append(differences, c.Difference)
			if nearest.Reference == nil || c.distance() < distance {
				nearest, distance = c.Verdict, c.distance()
			}
		}
	}
	switch {
	case exempted != nil:
		return Verdict{Exempted: exempted}, nil
	case excused == report.HalfDone:
		return o.halfDone(run), nil
	case excused != "":
		return Verdict{Kind: excused}, nil
	case nearest.Reference == nil: // no serial order ends, so there is nothing to compare with
		return Verdict{}, nil
	case o.staysUnfinished(run, nearest.Reference):
		return o.halfDone(run), nil
	}
	if nearest.Kind = anomaly(run, nearest); o.retryKeepsPart(run, nearest) {
		nearest.Kind, nearest.IsOfNewRule = report.HalfDone, true
	}
	if run.IsInterleaved() {
		nearest.Damage = o.leastDamage(run, differences)
	}
	return nearest, nil
}

// objection returns the oracle on request that refuses a reference with the run's outcome, or "".
func (o *Oracle) objection(run, ref *record.Run, commits int) report.Kind {
	for i, c := range run.Copies {
		// A client that retries is owed the rest of its work, unless the request is refused in any case.
		// Nor may a request that loses a race keep a part of its work.
		losesRace := c.Route != "" && len(run.Struck()) == 0
		isStuck := (c.RetryRefused && run.Switches() == 0 || losesRace) && ref.Copies[i].Status != record.Failed
		if c.Status != record.Failed || !o.AllOrNothing && !isStuck {
			continue
		}
		made := func(c record.Commit) bool { return c.Copy == i+1 }
		whole := ref.Copies[i].Status == record.Succeeded && !slices.ContainsFunc(ref.Commits[commits:], made)
		if !whole && o.leavesRows(ref, commits, i+1) {
			return report.HalfDone
		}
	}
	if o.NoContention && len(run.Struck()) == 0 && (len(ExtraSuccesses(ref, run)) > 0 || len(ref.Plan.Serial) < len(run.Copies) || ref.Plan.Halt != run.Plan.Halt || commits < len(ref.Commits)) {
		return report.Contention
	}
	return ""
}

// leavesRows reports whether a copy changes anything that counts in the first commits of a run.
func (o *Oracle) leavesRows(run *record.Run, commits, number int) bool {
	return o.changeOf(run, rowsOf(run.Commits[:commits], number)).Size() > 0
}

// changeOf returns some rows of a run as a difference from the initial rows, without times of last use.
func (o *Oracle) changeOf(run *record.Run, rows record.Delta) mask.Difference {
	return o.Masks.Compare(withoutRefreshes(mask.Outcome{Rows: rows}, o.refreshesOf(run, rows)), mask.Outcome{})
}

// rowsOf returns what some copies have committed.
func rowsOf(commits []record.Commit, numbers ...int) record.Delta {
	rows := record.Delta{}
	for _, c := range commits {
		if slices.Contains(numbers, c.Copy) {
			rows.Merge(c.Rows, 1)
		}
	}
	return rows
}

// unlocked returns a committed write without an advisory lock that its copy has always made with
// one in the references.
func (o *Oracle) unlocked(run *record.Run) *record.Statement {
	if !slices.ContainsFunc(run.Statements, func(st record.Statement) bool { return st.Locked }) && len(run.Struck()) == 0 {
		return nil
	}
	always := map[record.Point]bool{}
	for _, ref := range o.references {
		for _, st := range ref.Where((*record.Statement).Wrote) {
			at := record.Point{Copy: st.At.Copy, Shape: st.Shape}
			locked, seen := always[at]
			always[at] = st.Locked && (locked || !seen)
		}
	}
	for _, st := range run.Where((*record.Statement).Wrote) {
		if st.Committed && !st.Locked && always[record.Point{Copy: st.At.Copy, Shape: st.Shape}] {
			return st
		}
	}
	return nil
}

// JudgeExcept is Judge for a search that keeps going. It passes over each anomaly for which skip
// reports true, and returns the next anomaly of the same run.
func (o *Oracle) JudgeExcept(run *record.Run, skip func(Verdict) bool) (_ Verdict, needed *record.Plan) {
	o.isReported = skip
	v, needed := o.Judge(run)
	o.isReported = nil
	v = o.withFaultDamage(run, v)
	if v.Kind == "" || !skip(v) {
		return v, needed
	}
	rest := *run
	rest.Copies = slices.Clone(run.Copies)
	switch {
	case run.Panicked() || run.Crashed(): // its rows must be those of an honest error
		rest.ServiceCrash = ""
		for _, number := range run.CopiesWith(record.Panicked, record.Crashed) {
			rest.Copies[number-1].Status, rest.Copies[number-1].LeftOpen = record.Failed, 0
		}
		return o.JudgeExcept(&rest, skip)
	case v.Kind == report.Outage && run.Outage != "":
		rest.Outage = ""
		return o.JudgeExcept(&rest, skip)
	case v.Kind == report.Hang, v.Kind == report.OpenTransaction: // the rows aren't final
		return Verdict{}, nil
	}
	for _, other := range o.violations(run) {
		if other, needed = o.exempt(run, other); needed != nil || other.Kind != "" && !skip(other) {
			return o.withFaultDamage(run, other), needed
		}
	}
	return Verdict{}, nil
}

// JudgeAlone returns the anomaly that a run shows without any reference.
func JudgeAlone(run *record.Run) Verdict {
	v, _ := (&Oracle{Lag: true}).Judge(run) // a token with a stale read asks for it
	if v.Kind == "" && run.Broken != "" {
		v.Kind = report.Invariant
	}
	return v
}
