package oracle

import (
	"math"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Overwrite says what a copy has done to a value that another copy had committed.
type Overwrite uint8

// The overwrites. A later one tells more.
const (
	// NoOverwrite is a race whose rows show none.
	NoOverwrite Overwrite = iota
	// Replaced is any other value.
	Replaced
	// Restored is the initial value, as the save of a whole row writes it.
	Restored
	// Recounted is a number to which both copies have added, and which has both amounts in the reference.
	Recounted
)

// OverwriteOf returns the most telling overwrite among the changes of a race.
func OverwriteOf(run *record.Run, changes []record.Change) (found Overwrite) {
	for _, u := range record.UpdatesOf(changes) {
		found = max(found, overwriteIn(run, u))
	}
	return found
}

// overwriteIn looks at a value that differs from the reference.
func overwriteIn(run *record.Run, u record.Update) Overwrite {
	first, number := firstUpdateOf(run, u)
	byOtherCopy := slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
		return st.At.Copy != number && st.Committed && overwrites(&st, u.Row.Table.Name, u.ColumnName())
	})
	if number == 0 || !byOtherCopy {
		return NoOverwrite
	}
	initial, lost, final, serial := first.Old, first.New(), u.New(), u.Old
	switch {
	case final == initial:
		return Restored
	case isSumOfChanges(serial.Text, initial.Text, lost.Text, final.Text):
		return Recounted
	case final != lost:
		return Replaced
	default:
		return NoOverwrite
	}
}

// firstUpdateOf returns the first change of a row's column, and the copy that has committed it, or 0.
func firstUpdateOf(run *record.Run, of record.Update) (_ record.Update, number int) {
	for _, commit := range run.Commits {
		for _, u := range record.UpdatesOf(commit.Rows.Changes()) {
			if u.Column == of.Column && u.Row.Table.Name == of.Row.Table.Name && u.Row.Key() == of.Row.Key() {
				return u, commit.Copy
			}
		}
	}
	return record.Update{}, 0
}

// isSumOfChanges reports whether a number is the initial one with two changes, which alone have led to a and b.
func isSumOfChanges(sum, initial, a, b string) bool {
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return math.NaN()
		}
		return n
	}
	const roundingError = 1e-6
	return math.Abs(number(a)+number(b)-number(initial)-number(sum)) < roundingError
}

// overwrites reports whether a statement has replaced the value of a column in some row.
func overwrites(st *record.Statement, table, column string) bool {
	return (st.Wrote() || st.HidesWrite) && record.Overwrites(st.SQL, table, column)
}
