package oracle

import (
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// ofWorker names the anomaly of workers. Their statements don't tell it: each
// delivery repeats the claim of the job, and any copy may make it. The changes of rows do.
func ofWorker(run *record.Run, v Verdict) Verdict {
	struck := run.Struck()
	if len(struck) > 0 && struck[0].Fault == record.Lag {
		return v
	}
	more, fewer, inJobs := false, false, false
	for _, row := range slices.Concat(v.Difference.Extra, v.Difference.Missing) {
		isJob := slices.Contains(run.Recovery.JobTables, row.Table.Name)
		inJobs = inJobs || isJob
		for i, c := range row.Table.Columns {
			// A job's state changes with each delivery. An amount in its row is the application's.
			if !isJob || record.IsNumber(row.Values[i]) && !c.Key {
				got, want := countWrites(run, row.Table.Name, c.Name), countWrites(v.Reference, row.Table.Name, c.Name)
				more, fewer = more || got > want, fewer || got < want
			}
		}
	}
	// A counter of attempts is written twice also when the job's own write is missing.
	changes := slices.DeleteFunc(Changes(v.Difference), func(c record.Change) bool { return slices.Contains(run.Recovery.JobTables, c.Row().Table.Name) })
	got, want := historyOf(run), historyOf(v.Reference)
	if _, missing := compareEffects(changes, got, want); missing && !repeatsAmount(changes, got, want) && !RepeatsCall(run, v) {
		more, fewer = false, true
	}
	switch {
	case more:
		v.Kind = report.WrittenTwice
	case len(struck) == 0: // a race
		return v
	case fewer:
		v.Kind = report.LostWrite
	default:
		v.Kind = report.WrongRows
	}
	if inJobs && !more {
		v.Hint = "The job hasn't ended as it does without a fault: it was given up, or it is still claimed or queued after " +
			strconv.Itoa(run.Recovery.Rounds) + " restarts and a day on the clock. " +
			"If a timer of the worker frees such jobs, it must fire at start-up or within the timeout."
	}
	if lines := strings.Split(strings.TrimSpace(run.Recovery.Error), "\n"); lines[0] != "" {
		v.Hint = strings.TrimSpace(v.Hint + " After its last restart the worker still fails: " + lines[0])
	}
	return v
}

// countWrites returns how many values the commits of a run have added to a column or removed from it.
func countWrites(run *record.Run, table, column string) (n int) {
	for _, commit := range run.Commits {
		counts := map[string]int{}
		for _, row := range commit.Rows {
			for i, c := range row.Table.Columns {
				if row.Table.Name == table && c.Name == column {
					counts[row.Values[i].Text] += row.Count
				}
			}
		}
		for _, count := range counts {
			n += max(count, -count)
		}
	}
	return n
}
