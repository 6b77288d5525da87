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
	if (v.Difference.InRows() || v.Reference.Copies[0].ResultIsRefusal()) && struck(func(st *record.Statement) bool { return isFailedCheck(run, v.Reference, st) }) {
		return report.FailedCheck
	}
	if RepeatsCall(run, v) {
		return report.WrittenTwice
	}
	changes, got, want := Changes(v.Difference), historyOf(run), historyOf(v.Reference)
	if run.Switches() > 0 || run.Plan.Together && len(run.Struck()) == 0 {
		if _, ok := OrphanOf(run, changes); ok {
			return report.Orphan
		}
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

// isFailedCheck reports whether a statement is a read that has failed, and its copy has then made a write
// that the reference doesn't make, or has accepted a request that it refuses. A copy that reads again,
// or writes again, has retried instead.
func isFailedCheck(run, ref *record.Run, read *record.Statement) bool {
	isPartial := read.Fault == record.CutWithin && read.Rows > 1
	if read.Role != record.Reads || isPartial || run.Copies[read.At.Copy-1].Status != record.Succeeded {
		return false
	}
	commits := func(r *record.Run, shape uint32) int {
		return len(r.Where(func(st *record.Statement) bool { return st.Shape == shape && st.Committed && mayCommitWrite(st) }))
	}
	after, wentOn := false, ref.Copies[read.At.Copy-1].ResultIsRefusal() && !run.Copies[read.At.Copy-1].ResultIsRefusal()
	for _, st := range run.StatementsOf(read.At.Copy) {
		if after && st.Shape == read.Shape && slices.Equal(st.Args, read.Args) && !st.Failed() {
			return false
		}
		wentOn = wentOn || after && st.At.Nth == 1 && commits(run, st.Shape) > commits(ref, st.Shape)
		after = after || st == read
	}
	return wentOn
}

// compareEffects reports whether some row differs because the run has made a write of the reference
// more often, and whether some row differs because it has made one less often.
func compareEffects(changes []record.Change, got, want history) (repeated, missing bool) {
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
func repeatsAmount(changes []record.Change, got, want history) bool {
	for _, c := range changes {
		for _, i := range c.Columns {
			after, _ := strconv.Atoi(c.New.Values[i].Text) // 0 for a fraction, which is no count
			before, _ := strconv.Atoi(c.Old.Values[i].Text)
			isAmount := got.amounts[effect{table: c.New.Table.Name, column: c.New.Table.Columns[i].Name}] && after != before+1
			if repeated, _ := compareEffects([]record.Change{{Old: c.Old, New: c.New, Columns: []int{i}}}, got, want); repeated && isAmount {
				return true
			}
		}
	}
	return false
}

// repeatsWriteOf reports whether a run has committed an identical write more often than its reference,
// and that write may have caused a change. A statement whose tag shows no write, such as
// the call of a function, may have caused any change.
func repeatsWriteOf(run, ref *record.Run, changes []record.Change) bool {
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
	for _, st := range run.Where(func(st *record.Statement) bool { return st.Committed && mayCommitWrite(st) }) {
		counts[write{st.At.Copy, st.SQL, fmt.Sprint(st.Args), st.Wrote()}]++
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
