package mask

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// A number that varies is hidden, and would hide a wrong sum too. So an amount is compared by its
// change since it was first committed, as long as that change is the same in each run.

// variable is what is known about a number that varies.
type variable struct {
	// incidental is set for a Unix time, and for the value of a counter of the database.
	incidental bool
	// large is set if it has been beyond most amounts, as hashes and snowflake IDs are.
	large bool
	// processID is set if it is named like one. That only excuses its growth from run to run.
	processID bool
	// name is the key or the word before a number that stands in a text, or "".
	name string
	// whole is set if the number is the whole value of a column of a table.
	whole bool
	// changed is set if a run without a fault has changed it after it was first committed.
	changed bool
	// erratic is set if its change has differed between two runs of one plan.
	erratic bool
	// unstable is set if that matters: the run may have computed the number from its old value.
	unstable bool
	// samples has its greatest value in each of the first runs, by time.
	samples []sample
}

type sample struct {
	began time.Time
	value float64
}

const (
	// largeNumber is beyond most amounts, and below epoch times, snowflake ids and nearly all hashes.
	largeNumber = 1e8
	// trendSamples is the number of clean runs that every exploration begins with.
	trendSamples = 4
	// maxSamples random numbers are in order by chance in one case of 20,000.
	maxSamples = 8
)

// newVariable describes the number that is piece i of a value of a column.
func (m *Masks) newVariable(name string, pieces []piece, i int) *variable {
	v := &variable{
		incidental: m.Unmoved[name], name: nameBefore(pieces[:i]),
		whole: len(pieces) == 1 && name != resultColumn && fieldOf(name).table != record.CallTable,
	}
	v.processID = strings.HasSuffix(strings.ToLower(cmp.Or(v.name, name)), "pid")
	return v
}

// lastName finds the name before a number in JSON or text, as in `"total": ` and `pid=`.
var lastName = regexp.MustCompile(`([A-Za-z]\w*)["':= -]*$`)

// nameBefore returns the name with which some pieces end, or "".
func nameBefore(pieces []piece) string {
	var text strings.Builder
	for _, p := range pieces[max(len(pieces)-8, 0):] {
		text.WriteString(p.text)
	}
	if found := lastName.FindStringSubmatch(text.String()); found != nil {
		return found[1]
	}
	return ""
}

// observe notes the values that the number has had in a run.
func (v *variable) observe(began time.Time, numbers []string) {
	greatest := math.Inf(-1)
	for _, text := range numbers {
		value, _ := strconv.ParseFloat(text, 64) // out of range gives an infinity, which is large
		greatest = max(greatest, value)
		v.large, v.incidental = v.large || math.Abs(value) >= largeNumber, v.incidental || record.WithoutTimes(text) == ""
	}
	i, seen := slices.BinarySearchFunc(v.samples, began, func(s sample, t time.Time) int { return s.began.Compare(t) })
	if !seen && len(v.samples) < maxSamples {
		v.samples = slices.Insert(v.samples, i, sample{began, greatest})
	}
}

func (v *variable) mayBeAmount() bool { return !v.incidental }

func (v *variable) comparesChange() bool { return v.mayBeAmount() && !v.erratic }

// drifts reports whether the number moves on from run to run by a fixed step, as a counter in the
// program's memory does. Other runs may lie between two samples, so only two steps must be equal.
func (v *variable) drifts() bool {
	if len(v.samples) < trendSamples || v.incidental || v.large || v.processID {
		return false
	}
	var steps []float64
	for i, s := range v.samples[1:] {
		steps = append(steps, s.value-v.samples[i].value)
	}
	slices.Sort(steps)
	return steps[0]*steps[len(steps)-1] > 0 && len(slices.Compact(steps)) < len(v.samples)-1
}

// Unstable returns the columns, sorted, with an amount that can be compared neither by its value nor
// by its change. A search that finds nothing says nothing about them.
func (m *Masks) Unstable() []string {
	return m.columnsWith(func(v *variable) bool {
		return v.mayBeAmount() && (v.unstable || v.whole && v.drifts())
	})
}

// Blind returns the columns of Unstable, and those with another number that grows from run to run,
// sorted. State that a program keeps between runs would explain them. The results count as a column.
func (m *Masks) Blind() []string {
	return m.columnsWith(func(v *variable) bool { return v.mayBeAmount() && v.unstable || v.drifts() })
}

// Uncompared returns the columns, sorted, with a hidden number that no comparison of changes covers.
// The names of numbers inside a text follow their column, as in "events.payload (at, pid)".
func (m *Masks) Uncompared() []string {
	uncompared := func(v *variable) bool { return !v.changed || !v.comparesChange() }
	columns := m.columnsWith(uncompared)
	for i, column := range columns {
		names := map[string]bool{}
		for _, v := range m.columns[column].numbers {
			if uncompared(v) && v.name != "" {
				names[v.name] = true
			}
		}
		if len(names) > 0 {
			columns[i] += " (" + strings.Join(slices.Sorted(maps.Keys(names)), ", ") + ")"
		}
	}
	return columns
}

func (m *Masks) columnsWith(holds func(*variable) bool) (names []string) {
	for name, c := range m.columns {
		for _, v := range c.numbers {
			if holds(v) && !m.isIgnored(fieldOf(name)) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// learnChanges compares what two runs of one plan have done to the amounts that vary.
func (m *Masks) learnChanges(a, b *record.Run, faulted bool) {
	first, second := m.changesByPlace(a), m.changesByPlace(b)
	for _, c := range m.columns {
		for at, v := range c.numbers {
			v.changed = v.changed || !faulted && len(first[at]) > 0
			if !slices.Equal(first[at], second[at]) {
				// A retry may replace a random number that is otherwise written once.
				f := fieldOf(at.column)
				v.erratic = true
				v.unstable = v.unstable || (!faulted || v.changed) && !a.OverwritesUnread(f.table, f.column)
			}
		}
	}
}

func (m *Masks) changesByPlace(run *record.Run) map[place][]string {
	byPlace := map[place][]string{}
	for _, changes := range m.changes(run.Commits) {
		for at, change := range changes {
			byPlace[at] = append(byPlace[at], change)
		}
	}
	for _, list := range byPlace {
		slices.Sort(list)
	}
	return byPlace
}
