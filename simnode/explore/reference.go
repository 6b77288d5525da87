package explore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// reference is what the runs without faults have shown. Other runs are compared with it. prepare must be
// called first.
type reference struct {
	cfg      *Config
	bed      *testbed
	executor *executor
	// ranges are those of the sequences that are moved in the testbed's database.
	ranges []mask.Range
	masks  *mask.Masks
	oracle *oracle.Oracle
}

// oracleLog is told which runs the oracle of each search gets. Tests store them for package oracle.
type oracleLog interface {
	addReference(*reference, *record.Run)
	addJudged(*reference, *record.Run)
}

// addReference gives the oracle a reference. Its results are those of Oracle.Refer.
func (r *reference) addReference(run *record.Run) (before *record.Run, d mask.Difference) {
	if r.cfg.oracleLog != nil {
		r.cfg.oracleLog.addReference(r, run)
	}
	return r.oracle.Refer(run)
}

// prepare makes the clean run: without a fault, one copy after the other.
func (r *reference) prepare(sequences []sequence) (clean *record.Run, err error) {
	r.executor.phase = "the clean run"
	if clean, err = r.executor.execute(record.Clean(len(r.cfg.Programs))); err != nil {
		return nil, err
	}
	if err := r.executor.observer.checkStatus(clean); err != nil {
		return nil, err
	}
	if err := r.usable(clean); err != nil {
		return nil, err
	}
	r.bed.runner.Expect(clean)
	r.masks = mask.New(r.bed.database.Rows(), nil)
	if err := r.applyIgnore(clean); err != nil {
		return nil, err
	}
	counted := r.bed.columns(clean, fromCounter)
	r.masks.Unmoved = counted
	r.oracle = &oracle.Oracle{
		Masks: r.masks, AllOrNothing: r.cfg.AllOrNothing, NoContention: r.cfg.NoContention, Lag: r.cfg.Lag,
		Responses: r.cfg.Service != nil, Recording: r.executor.observer.recorded(),
	}
	if r.cfg.Worker {
		r.oracle.Queue = r.bed.workerProfile.Model()
	}
	r.addReference(clean)
	if v, _ := r.oracle.Judge(clean); v.Kind != "" && v.Kind != report.Invariant && !v.ReusesKey { // it needs no masks
		return clean, nil
	}
	if clean, err = r.refer(clean.Plan); err != nil {
		return nil, err
	}
	if err := r.executor.observer.checkResult(r.masks, clean); err != nil {
		return nil, err
	}
	moves := movesOf(sequences, clean)
	allMoved, err := r.moveSequences(r.bed.database, moves, clean)
	if err != nil {
		return nil, err
	}
	if allMoved && len(moves) == len(sequences) {
		for name := range r.bed.columns(&record.Run{}, fromSequence) {
			delete(counted, name)
		}
	}
	r.masks.Ranges = r.ranges
	r.oracle.Forget()
	if _, err := r.refer(clean.Plan); err != nil {
		return nil, err
	}
	return r.refer(clean.Plan)
}

// usable says why nothing can be compared with a clean run. A copy may fail in it, as the second one
// does that books the same seat, if it succeeds alone.
func (r *reference) usable(clean *record.Run) error {
	if clean.SelfLocked || clean.Panicked() || clean.Crashed() && len(clean.Statements) > 0 {
		return nil
	}
	where := r.cfg.option("the URL that it is given", "DATABASE_URL")
	for i, c := range clean.Copies {
		name, run := "the program", clean
		if len(clean.Copies) > 1 {
			name = fmt.Sprintf("copy %d", i+1)
		}
		if c.Status == record.Failed && i > 0 && r.cfg.EachRequest { // it has succeeded alone
			continue
		}
		if c.Status == record.Failed && i > 0 {
			alone, err := r.executor.execute(record.Plan{Serial: []int{i + 1}})
			if err != nil {
				return err
			}
			c, run = alone.Copies[i], alone
			c.Error = explain.Hide(c.Error, alone)
		}
		c.Error = explain.Hide(c.Error, clean)
		switch {
		case c.Status == record.Stopped && !c.Connected:
			return fmt.Errorf("%s never connects: it was stopped after %v. It must use %s; %s gives it more time", name, r.cfg.Timeout, where, r.cfg.option("Timeout", "--timeout"))
		case c.Status == record.Stopped && !r.cfg.Worker && r.cfg.Service == nil:
			return fmt.Errorf("%s never ends in the clean run, and was stopped: %s; %s gives it more time; if it is a worker that polls or listens, use %s",
				name, clean.Hang, r.cfg.option("Timeout", "--timeout"), r.cfg.option("Worker", "--worker"))
		case c.Status == record.Stopped:
			return fmt.Errorf("%s never ends in the clean run, and was stopped: %s; %s gives it more time", name, clean.Hang, r.cfg.option("Timeout", "--timeout"))
		case c.Status == record.Crashed:
			return fmt.Errorf("the clean run fails: %s crashes before its first statement: %s", name, c.Error)
		case c.Status == record.Failed && !c.Connected:
			return fmt.Errorf("the clean run fails, and %s never connects to %s: %s", name, where, c.Error)
		case c.Status == record.Failed:
			return fmt.Errorf("%w: %s%s", errCleanRunFails, strings.TrimPrefix(name+": ", "the program: ")+c.Error, r.bed.diagnose(run, i+1))
		}
	}
	if !slices.ContainsFunc(clean.Copies, func(c record.Copy) bool { return c.Connected }) {
		return fmt.Errorf("the program never connects, so there is nothing to explore: it must use %s", where)
	}
	return nil
}

// errCleanRunFails begins the error for a program that reports a failure by itself.
var errCleanRunFails = errors.New("the clean run fails, without any fault")

// errNotRepeatable begins the error for a program whose clean runs differ.
var errNotRepeatable = errors.New("the clean run isn't repeatable")

// refer makes a run that others are compared with. If its plan has run before, both must end alike.
func (r *reference) refer(plan record.Plan) (*record.Run, error) {
	run, err := r.executor.execute(plan)
	if err != nil {
		return nil, err
	}
	before, d := r.addReference(run)
	var what string
	switch {
	case before == nil, d.Size() == 0 && oracle.SameStatuses(before, run):
		return run, nil
	case !oracle.SameStatuses(before, run):
		what = "it succeeds in one run and not in another" + reason(before) + reason(run)
	case d.InRows():
		what = "between two runs " + explain.Difference(d, run, before, r.masks.Ranges) + "; " + r.cfg.option("Ignore", "--ignore") +
			" names tables and columns that may differ, as in " + explain.IgnoreOption(d.Names(), r.cfg.Processes)
	default:
		what = "between two runs, " + explain.Difference(d, run, before, r.masks.Ranges) + r.cfg.option("", "; logs belong on standard error")
	}
	return nil, fmt.Errorf("%w: %s. Each run must begin afresh, with nothing kept outside the database", errNotRepeatable, what)
}

// reason is why a copy hasn't succeeded in a run, in parentheses; "" if all have.
func reason(run *record.Run) string {
	for _, c := range run.Copies {
		if why := cmp.Or(c.Error, run.Hang); why != "" {
			return " (" + explain.Hide(why, run) + ")"
		}
	}
	return ""
}

// trendRuns is how many more clean runs a number gets to show that it has grown only by chance.
const trendRuns = 4

// repeatCleanRunWhile repeats the clean run a few times, unless columns returns nothing.
func (r *reference) repeatCleanRunWhile(columns func() []string) (err error) {
	for n := 0; n < trendRuns && err == nil && columns() != nil; n++ {
		_, err = r.refer(record.Clean(len(r.cfg.Programs)))
	}
	return err
}

// unstableNumbers describes the amounts that can't be compared, without an article before the first
// word. It returns "" if there are none.
func (r *reference) unstableNumbers() string {
	names := r.masks.Unstable()
	if names == nil {
		return ""
	}
	return fmt.Sprintf("numbers in %s differ between runs that should be equal, and not only by where they start, "+
		"so a wrong amount wouldn't show. The cause may be a race between goroutines, threads or tasks of one copy, "+
		"a random amount, or state that is kept between runs. If the numbers may differ, accept that with %s",
		strings.Join(names, ", "), explain.IgnoreOption(names, r.cfg.Processes))
}

// moveSequences moves each sequence whose move the clean run doesn't notice.
func (r *reference) moveSequences(natural database, moves []move, clean *record.Run) (all bool, err error) {
	if len(moves) == 0 {
		return true, nil
	}
	d, err := r.bed.moved(r.bed.database, moves)
	if err != nil {
		return false, fmt.Errorf("moving the sequences: %w", err)
	}
	run, err := r.executor.executeOn(d, clean.Plan)
	if err != nil {
		return false, err
	}
	ranges := slices.Clone(r.ranges)
	for _, m := range moves {
		ranges = append(ranges, m.Range)
	}
	back := movedBack(run, ranges)
	sound := run.Hang == "" && run.Broken == clean.Broken && oracle.SameStatuses(run, clean)
	same := func() bool { return sound && r.masks.Repeats(oracle.Outcome(back), oracle.Outcome(clean)).Size() == 0 }
	if sound && !same() { // a time in whole seconds may have changed since the clean run
		again, err := r.executor.executeOn(natural, clean.Plan)
		if err != nil {
			return false, err
		}
		r.masks.Learn(clean, again)
	}
	if same() {
		r.bed.database, r.ranges = d, ranges
		return true, nil
	}
	if len(moves) == 1 {
		if sound && run.SameCourse(clean) { // the program computes something from an id, which a retry would change too
			r.masks.Learn(back, clean)
		}
		return false, nil
	}
	first, err := r.moveSequences(natural, moves[:len(moves)/2], clean)
	if err != nil {
		return false, err
	}
	second, err := r.moveSequences(natural, moves[len(moves)/2:], clean)
	return first && second, err
}

// applyIgnore passes the names in Config.Ignore to the masks.
func (r *reference) applyIgnore(clean *record.Run) (err error) {
	if r.bed.ignored == nil {
		if r.bed.ignored, err = r.bed.resolveIgnore(clean); err != nil {
			return err
		}
	}
	r.masks.Parents = r.bed.ignored.parents
	r.masks.Ignore(r.bed.ignored.names...)
	for _, name := range r.bed.ignored.unknown {
		r.masks.IgnoreUnknown(name)
	}
	return nil
}

// checkIgnoreMatched returns an error for a name in Config.Ignore that has matched nothing in any run.
func (r *reference) checkIgnoreMatched() error {
	if names := r.masks.Unmatched(); len(names) > 0 {
		return r.bed.noMatchError(names[0], r.bed.ignorable(&record.Run{}))
	}
	return nil
}
