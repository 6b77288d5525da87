package oracle

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// anomaly classifies the way in which a run differs from its nearest reference.
func anomaly(run *record.Run, v Verdict) report.Kind {
	struck := func(matches func(*record.Statement) bool) bool { return slices.ContainsFunc(run.Struck(), matches) }
	if struck(func(st *record.Statement) bool { return st.Fault == record.Lag }) {
		return report.StaleRead
	}
	if repeatsCall(run, v) {
		return report.WrittenTwice
	}
	changes, got, want := Changes(v.Difference), historyOf(run), historyOf(v.Reference)
	if run.Switches() > 0 || run.Plan.Together && len(run.Struck()) == 0 {
		return race{run, changes, got, want}.kind()
	}
	repeated, missing := compareEffects(changes, got, want)
	// With a partial reference, its later commits weren't compared. A missing write outweighs a repeated
	// claim or attempt counter, but not a repeated amount.
	missing = missing && !v.Partial && !repeatsAmount(changes, got, want)
	switch {
	// After an error, a second write may be a compensation.
	case !missing && (repeated && !run.Failed() || repeatsWriteOf(run, v.Reference, changes)):
		return report.WrittenTwice
	case struck(func(st *record.Statement) bool { return st.Fault == record.CutWithin && !st.Wrote() }):
		return report.PartialResult
	case len(changes) == 0:
		return report.WrongResult
	case struck(func(st *record.Statement) bool { return run.Copies[st.At.Copy-1].Status == record.Failed }):
		return report.WrongAfterError
	case missing:
		return report.LostWrite
	case run.Failed():
		return report.WrongAfterError
	default:
		return report.WrongRows
	}
}

// compareEffects reports whether some row differs because the run has made a write of the reference
// more often, and whether some row differs because it has made one less often.
func compareEffects(changes []Change, got, want history) (repeated, missing bool) {
	compare := func(e effect) {
		repeated = repeated || got.counts[e] > want.counts[e] && want.counts[e] > 0
		missing = missing || got.counts[e] < want.counts[e]
	}
	for _, c := range changes {
		table := c.Row().Table
		if c.Old == nil || c.New == nil {
			compare(effect{table: table.Name, column: inserted})
			compare(effect{table: table.Name, column: deleted})
		}
		for _, i := range c.Columns {
			// Keys may be masked, and then only the counts of whole columns are comparable.
			e := effect{table.Name, table.Columns[i].Name, c.New.Key()}
			if want.counts[e] == 0 || c.New.Key() != c.Old.Key() {
				e.key = ""
			}
			compare(e)
		}
	}
	return repeated, missing
}

// repeatsAmount reports whether a repeated write has changed a number, other than by counting one more.
func repeatsAmount(changes []Change, got, want history) bool {
	for _, c := range changes {
		for _, i := range c.Columns {
			after, _ := strconv.Atoi(c.New.Values[i].Text) // 0 for a fraction, which is no count
			before, _ := strconv.Atoi(c.Old.Values[i].Text)
			isAmount := got.amounts[effect{table: c.New.Table.Name, column: c.New.Table.Columns[i].Name}] && after != before+1
			if repeated, _ := compareEffects([]Change{{c.Old, c.New, []int{i}}}, got, want); repeated && isAmount {
				return true
			}
		}
	}
	return false
}

// repeatsWriteOf reports whether a run has committed an identical write more often than its reference,
// and that write may have caused a change. A statement whose tag shows no write, such as
// the call of a function, may have caused any change.
func repeatsWriteOf(run, ref *record.Run, changes []Change) bool {
	expected, tables := committedWrites(ref), Tables(changes)
	for w, n := range committedWrites(run) {
		if n > max(1, expected[w]) && len(changes) > 0 && (!w.direct || record.Mentions(w.sql, tables...)) {
			return true
		}
	}
	return false
}

// repeatsWrite reports whether a copy has committed an identical write twice. A compensation often
// differs only in its values from the write that it undoes.
func repeatsWrite(run *record.Run) bool {
	for _, n := range committedWrites(run) {
		if n > 1 {
			return true
		}
	}
	return false
}

// write identifies a statement with its arguments.
type write struct {
	copy      int
	sql, args string
	// direct is set if the command tag shows the write.
	direct bool
}

func committedWrites(run *record.Run) map[write]int {
	counts := map[write]int{}
	for i := range run.Statements {
		if st := &run.Statements[i]; st.Committed && mayCommitWrite(st) {
			counts[write{st.At.Copy, st.SQL, fmt.Sprint(st.Args), st.Wrote()}]++
		}
	}
	return counts
}

// updates reports whether a copy has committed an update of rows, even one that has changed no value.
func updates(run *record.Run, number int) bool {
	return slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
		return st.At.Copy == number && st.Committed && st.Wrote() && strings.HasPrefix(st.Tag, "UPDATE")
	})
}

// mayCommitWrite is also true for a text of several commands, and for the call of a function.
func mayCommitWrite(st *record.Statement) bool {
	return st.Wrote() || st.Role == record.Works && st.MayCommit() && !strings.HasSuffix(st.Tag, " 0")
}
