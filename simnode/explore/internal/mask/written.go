package mask

import (
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// columnWrites is what a run has written into a column. Both lists are sorted.
type columnWrites struct {
	// all has the values of every commit. Of short numbers it has only the final ones, because an
	// amount's intermediate values follow the order of the statements, which may vary.
	all []string
	// final has the values that the run has left.
	final []string
}

var shortNumber = regexp.MustCompile(`^-?[\d.]{1,8}$`)

// written returns what a run has written or returned, by column.
func (m *Masks) written(run *record.Run) map[string]columnWrites {
	columns := map[string]columnWrites{}
	add := func(rows record.Delta, final bool) {
		for _, row := range rows {
			for i, v := range row.Values {
				name, copies := columnName(row.Table, i), slices.Repeat([]string{v.Text}, max(row.Count, 0))
				w := columns[name]
				if shortNumber.MatchString(v.Text) == final {
					w.all = append(w.all, copies...)
				}
				if final {
					w.final = append(w.final, copies...)
				}
				columns[name] = w
			}
		}
	}
	add(run.Rows(len(run.Commits)), true)
	for _, commit := range run.Commits {
		add(commit.Rows, false)
	}
	var lines []string
	for _, number := range run.CopiesWith(record.Succeeded) {
		lines = append(lines, strings.Split(WithoutFields(run.Copies[number-1].Result, m.patterns), "\n")...)
	}
	columns[resultColumn] = columnWrites{all: lines, final: lines}
	for _, w := range columns {
		slices.Sort(w.all)
		slices.Sort(w.final)
	}
	return columns
}

// comparedWith returns two lists of equal length that show what varies between two runs, if there are any.
//
// The number of writes can vary along with a value: a random number is short in one run only, or an
// update stores the time that the row already has. Then the final values are compared. That can't
// explain a different word without a digit, such as a status, so that stays visible.
func (w columnWrites) comparedWith(other columnWrites) (a, b []string, ok bool) {
	if len(w.all) == len(other.all) {
		return w.all, other.all, true
	}
	return w.final, other.final, len(w.final) == len(other.final) && slices.Equal(plainWords(w.final), plainWords(other.final))
}

// plainWords returns the sorted words of some values that have no digit and aren't hexadecimal.
func plainWords(values []string) (words []string) {
	for _, v := range values {
		for _, t := range scan(v) {
			if t.kind == word && !hasDigit(t.text) && strings.Trim(t.text, "abcdefABCDEF") != "" {
				words = append(words, t.text)
			}
		}
	}
	slices.Sort(words)
	return words
}
