package explore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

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
