package oracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// anomaly names the way in which a run differs from its nearest reference.
func anomaly(run *record.Run, v Verdict) report.Kind {
	struck := run.Struck()
	met := func(kind record.FaultKind) bool {
		return slices.ContainsFunc(struck, func(st *record.Statement) bool { return st.Fault == kind })
	}
	wrongRows := len(v.Difference.Extra)+len(v.Difference.Missing) > 0
	more, fewer := compareWrites(run, v.Reference)
	failed := run.Failed()
	switch {
	case met(record.Lag):
		return report.StaleRead
	case run.Switches() > 0 && wrongRows:
		return raceOf(run, v)
	case run.Switches() > 0:
		return report.NotSerial
	case wrongRows && more && (!failed || repeatsWrite(run)):
		return report.WrittenTwice
	case slices.ContainsFunc(struck, func(st *record.Statement) bool { return st.Fault == record.CutWithin && !st.Wrote() }):
		return report.PartialResult
	case !wrongRows:
		return report.WrongResult
	case slices.ContainsFunc(struck, func(st *record.Statement) bool { return run.Copies[st.At.Copy-1].Status == record.Failed }):
		return report.WrongAfterError
	case fewer:
		return report.LostWrite
	case failed:
		return report.WrongAfterError
	default:
		return report.WrongRows
	}
}

// compareWrites reports whether a run has committed one of a reference's writes more often than
// the reference, and whether less often.
func compareWrites(run, ref *record.Run) (more, fewer bool) {
	got := committedWrites(run)
	for at, count := range committedWrites(ref) {
		more, fewer = more || got[at] > count, fewer || got[at] < count
	}
	return more, fewer
}

func committedWrites(run *record.Run) map[record.Point]int {
	counts := map[record.Point]int{}
	for i := range run.Statements {
		if st := &run.Statements[i]; st.Committed && mayWrite(st) {
			counts[record.Point{Copy: st.At.Copy, Shape: st.Shape}]++
		}
	}
	return counts
}

// repeatsWrite reports whether a copy has committed the very same write twice. A compensation often
// differs from the write that it undoes only in its values.
func repeatsWrite(run *record.Run) bool {
	seen := map[string]bool{}
	for i := range run.Statements {
		if st := &run.Statements[i]; st.Committed && mayWrite(st) {
			request := fmt.Sprint(st.At.Copy, st.SQL, st.Args)
			if seen[request] {
				return true
			}
			seen[request] = true
		}
	}
	return false
}

// raceOf names what concurrent copies have done to the rows.
func raceOf(run *record.Run, v Verdict) report.Kind {
	surplus := map[string]int{}
	for _, row := range v.Difference.Extra {
		surplus[row.Table.Name] += row.Count
	}
	for _, row := range v.Difference.Missing {
		surplus[row.Table.Name] -= row.Count
	}
	type use struct{ table, key string }
	writers, inserters, changers := map[int]bool{}, map[string]int{}, map[use]int{} // sets of copies, as bits
	duplicate, shared := false, false
	several := func(copies int) bool { return copies&(copies-1) != 0 }
	for _, commit := range run.Commits {
		writers[commit.Copy] = true
		net := map[string]int{}
		for _, row := range commit.Rows {
			net[row.Table.Name] += row.Count
			u := use{row.Table.Name, row.Key()}
			changers[u] |= 1 << commit.Copy
			_, differs := surplus[u.table]
			shared = shared || differs && row.Count < 0 && several(changers[u])
		}
		for table, n := range net {
			if n > 0 {
				inserters[table] |= 1 << commit.Copy
			}
			duplicate = duplicate || surplus[table] > 0 && several(inserters[table])
		}
	}
	switch {
	case duplicate:
		return report.Duplicate
	case shared, overwrote(run):
		return report.LostUpdate
	case len(writers) > 1:
		return report.WriteSkew
	default:
		return report.NotSerial
	}
}

// overwrote reports whether a copy has updated rows to the values that they had, as the second of
// two equal lost updates does.
func overwrote(run *record.Run) bool {
	for i := range run.Copies {
		if updates(run, i+1) && !rowsOf(run.Commits, i+1).Removes() {
			return true
		}
	}
	return false
}

// updates reports whether a copy has committed an update of rows, with new values or not.
func updates(run *record.Run, number int) bool {
	return slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
		return st.At.Copy == number && st.Committed && st.Wrote() && strings.HasPrefix(st.Tag, "UPDATE")
	})
}
