package explore

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// prepare makes the clean run: without a fault, one copy after the other.
func (e *exploration) prepare(sequences []sequence) (clean *record.Run, err error) {
	e.phase = "the clean run"
	if clean, err = e.execute(record.Clean(len(e.Programs))); err != nil {
		return nil, err
	}
	if e.trial != nil {
		if err := e.trial.checkStatus(clean); err != nil {
			return nil, err
		}
	}
	if err := e.usable(clean); err != nil {
		return nil, err
	}
	e.runner.Expect(clean)
	e.masks = mask.New(e.database.Rows(), nil)
	if err := e.applyIgnore(clean); err != nil {
		return nil, err
	}
	counted := e.columns(clean, fromCounter)
	e.masks.Unmoved = counted
	e.oracle = &oracle.Oracle{Masks: e.masks, AllOrNothing: e.AllOrNothing, NoContention: e.NoContention, Responses: e.Service != nil}
	if e.Worker {
		e.oracle.Queue = e.workerProfile().Model()
	}
	e.oracle.Refer(clean)
	if v, _ := e.oracle.Judge(clean); v.Kind != "" && v.Kind != report.Invariant && !v.ReusesKey { // it needs no masks
		return clean, nil
	}
	if clean, err = e.refer(clean.Plan); err != nil {
		return nil, err
	}
	if e.trial != nil {
		if err := e.trial.checkResult(e.masks, clean); err != nil {
			return nil, err
		}
	}
	moves := movesOf(sequences, clean)
	allMoved, err := e.moveSequences(e.database, moves, clean)
	if err != nil {
		return nil, err
	}
	if allMoved && len(moves) == len(sequences) {
		for name := range e.columns(nil, fromSequence) {
			delete(counted, name)
		}
	}
	e.masks.Ranges = e.ranges
	e.oracle.Forget()
	if _, err := e.refer(clean.Plan); err != nil {
		return nil, err
	}
	return e.refer(clean.Plan)
}

// usable says why nothing can be compared with a clean run. A copy may fail in it, as the second one
// does that books the same seat, if it succeeds alone.
func (e *exploration) usable(clean *record.Run) error {
	if clean.SelfLocked || clean.Panicked() || clean.Crashed() && len(clean.Statements) > 0 {
		return nil
	}
	where := e.option("the URL that it is given", "DATABASE_URL")
	for i, c := range clean.Copies {
		name, run := "the program", clean
		if len(clean.Copies) > 1 {
			name = fmt.Sprintf("copy %d", i+1)
		}
		if c.Status == record.Failed && i > 0 && e.trial != nil { // it has succeeded alone
			continue
		}
		if c.Status == record.Failed && i > 0 {
			alone, err := e.execute(record.Plan{Serial: []int{i + 1}})
			if err != nil {
				return err
			}
			c, run = alone.Copies[i], alone
			c.Error = explain.Hide(c.Error, alone)
		}
		c.Error = explain.Hide(c.Error, clean)
		switch {
		case c.Status == record.Stopped && !c.Connected:
			return fmt.Errorf("%s never connects: it was stopped after %v. It must use %s; %s gives it more time", name, e.Timeout, where, e.option("Timeout", "--timeout"))
		case c.Status == record.Stopped && !e.Worker && e.Service == nil:
			return fmt.Errorf("%s never ends in the clean run, and was stopped: %s; %s gives it more time; if it is a worker that polls or listens, use %s",
				name, clean.Hang, e.option("Timeout", "--timeout"), e.option("Worker", "--worker"))
		case c.Status == record.Stopped:
			return fmt.Errorf("%s never ends in the clean run, and was stopped: %s; %s gives it more time", name, clean.Hang, e.option("Timeout", "--timeout"))
		case c.Status == record.Crashed:
			return fmt.Errorf("the clean run fails: %s crashes before its first statement: %s", name, c.Error)
		case c.Status == record.Failed && !c.Connected:
			return fmt.Errorf("the clean run fails, and %s never connects to %s: %s", name, where, c.Error)
		case c.Status == record.Failed:
			return fmt.Errorf("%w: %s%s", errCleanRunFails, strings.TrimPrefix(name+": ", "the program: ")+c.Error, e.diagnose(run, i+1))
		}
	}
	if !slices.ContainsFunc(clean.Copies, func(c record.Copy) bool { return c.Connected }) {
		return fmt.Errorf("the program never connects, so there is nothing to explore: it must use %s", where)
	}
	return nil
}

// errCleanRunFails begins the error for a program that reports a failure by itself.
var errCleanRunFails = errors.New("the clean run fails, without any fault")

// diagnose returns further lines on why a copy has failed without a fault, each after a line break. It
// stops the service.
func (e *exploration) diagnose(run *record.Run, number int) (lines string) {
	hasRead := false
	for st := range run.StatementsOf(number) {
		hasRead = hasRead || st.UsesData()
		if st.Code != "" && st.Code != "25P02" { // that only follows an earlier error
			lines = fmt.Sprintf("\nThe last SQL error is %s %s, in %q.", st.Code, st.Message, explain.Short(st.SQL))
		}
	}
	if e.service == nil {
		return explain.Hide(lines, run)
	}
	connected, stopErr := e.service.StopAndDiagnose()
	switch {
	case !connected:
		lines = "\nThe service has never connected to the database. It must use " + e.option("the URL that it is given", "DATABASE_URL") + "."
	case hasRead && lines == "":
		lines = "\nNo statement has failed. If a refusal is the right response, let the request fail only on a status of 500 or more."
	}
	if stopErr != nil {
		lines += "\nThe service was stopped: " + stopErr.Error()
	}
	return explain.Hide(lines, run)
}

// The definitions of columns whose values come from a sequence, from that or the numbers of
// transactions, and from anywhere.
var (
	fromSequence = regexp.MustCompile(`(?i)\b(nextval\(|identity\b)`)
	fromCounter  = regexp.MustCompile(fromSequence.String() + `|\b(xid8|pg_current_xact_id|txid_current)\b`)
	fromAnywhere = regexp.MustCompile(``)
)

// columns returns, as table.column, the columns with a kind of definition that the database begins
// with, or that a run has made.
func (e *exploration) columns(run *record.Run, definition *regexp.Regexp) map[string]bool {
	rows := []record.Delta{e.database.Rows()}
	if run != nil {
		for _, commit := range run.Commits {
			rows = append(rows, commit.Rows)
		}
	}
	columns := map[string]bool{}
	for _, delta := range rows {
		for _, row := range delta {
			if name, rest, ok := row.Defines(); ok && definition.MatchString(rest) {
				columns[name] = true
			}
		}
	}
	return columns
}

// errNotRepeatable begins the error for a program whose clean runs differ.
var errNotRepeatable = errors.New("the clean run isn't repeatable")

// refer makes a run that others are compared with. If its plan has run before, both must end alike.
func (e *exploration) refer(plan record.Plan) (*record.Run, error) {
	run, err := e.execute(plan)
	if err != nil {
		return nil, err
	}
	before, d := e.oracle.Refer(run)
	what := explain.Difference(d)
	hide := func(text string) string { return explain.Hide(text, before, run) }
	switch {
	case before == nil, d.Size() == 0 && oracle.SameStatuses(before, run):
		return run, nil
	case !oracle.SameStatuses(before, run):
		what = "it succeeds in one run and not in another" + reason(before) + reason(run)
	case what != "":
		what = "between two runs " + mask.MoveBack(hide(what), e.masks.Ranges) + "; " + e.option("Ignore", "--ignore") + " names tables and columns that may differ, as in " + explain.IgnoreOption(d.Names(), e.Processes)
	default:
		what = resultsDiffer(before.Copies[d.Results[0]-1].Result, run.Copies[d.Results[0]-1].Result, hide) + e.option("", "; logs belong on standard error")
		what = mask.MoveBack(what, e.masks.Ranges)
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

// resultsDiffer quotes the first lines in which two results differ.
func resultsDiffer(a, b string, hide func(string) string) string {
	first, second := strings.Split(strings.TrimSuffix(a, "\n"), "\n"), strings.Split(strings.TrimSuffix(b, "\n"), "\n")
	if len(first) != len(second) {
		return fmt.Sprintf("the result has %d lines in one run and %d in another", len(first), len(second))
	}
	i := 0
	for i < len(first)-1 && first[i] == second[i] {
		i++
	}
	return fmt.Sprintf("the result has %.100q in one run and %.100q in another", hide(first[i]), hide(second[i]))
}

// checkHiddenNumbers returns an error if a search without a finding has no verdict, because numbers
// that vary between clean runs could hide a wrong amount.
func (e *exploration) checkHiddenNumbers() error {
	if err := e.checkIgnoreMatched(); err != nil {
		return err
	}
	if err := e.lookForRareRace(); err != nil {
		return err
	}
	if err := e.repeatCleanRunWhile(e.masks.Unstable); err != nil {
		return err
	}
	if reason := e.unstableNumbers(); reason != "" {
		return errors.New("no verdict: the " + reason)
	}
	if names := e.masks.Uncompared(); len(names) > 0 {
		e.addNote("Numbers that differ between clean runs aren't compared, in %s.", strings.Join(names, ", "))
	}
	return nil
}

// trendRuns is how many more clean runs a number gets to show that it has grown only by chance.
const trendRuns = 4

// repeatCleanRunWhile repeats the clean run a few times, unless columns returns nothing.
func (e *exploration) repeatCleanRunWhile(columns func() []string) (err error) {
	for n := 0; n < trendRuns && err == nil && columns() != nil; n++ {
		_, err = e.refer(record.Clean(len(e.Programs)))
	}
	return err
}

// unstableNumbers describes the amounts that can't be compared, without an article before the first
// word. It returns "" if there are none.
func (e *exploration) unstableNumbers() string {
	names := e.masks.Unstable()
	if names == nil {
		return ""
	}
	return fmt.Sprintf("numbers in %s differ between runs that should be equal, and not only by where they start, "+
		"so a wrong amount wouldn't show. The cause may be a race between goroutines, threads or tasks of one copy, "+
		"a random amount, or state that is kept between runs. If the numbers may differ, accept that with %s",
		strings.Join(names, ", "), explain.IgnoreOption(names, e.Processes))
}

// The bounds of lookForRareRace. With the first four, 28 clean runs show a race that one run in ten
// has in 95 % of the searches.
const (
	extraCleanRuns = 24
	extraCleanTime = 5 * time.Second
)

// lookForRareRace repeats the clean run if a copy may race with itself. The goroutines of one copy
// aren't put in order, so only repetition shows such a race.
func (e *exploration) lookForRareRace() error {
	plan := record.Clean(len(e.Programs))
	mayRace := e.oracle.Unordered() || repeatsUpdate(e.oracle.Reference(plan))
	if e.options.Shallow || e.options.OnlyOrders || e.flakyRuns == 0 && (!mayRace || e.report.End == report.OutOfBudget) {
		return nil
	}
	e.phase = "repeating the clean run"
	deadline := time.Now().Add(extraCleanTime)
	for range extraCleanRuns {
		if len(e.masks.Unstable()) > 0 || time.Now().After(deadline) {
			break
		}
		if _, err := e.refer(plan); err != nil {
			return err
		}
	}
	return nil
}

// repeatsUpdate reports whether a copy sends one UPDATE several times, as goroutines do that run the
// same code, even if they haven't overlapped so far.
func repeatsUpdate(run *record.Run) bool {
	return run != nil && slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
		return st.At.Nth > 1 && strings.HasPrefix(st.Tag, "UPDATE")
	})
}
