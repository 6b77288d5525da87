package queue

import (
	"hash/fnv"
	"regexp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// State summarises the rows that a run has changed, without bookkeeping, times and generated ids. It
// only tells how long to wait for a worker: verdicts come from the rows themselves.
type State struct {
	// All covers every table, and Jobs only the job tables.
	All, Jobs uint64
}

// Tracker follows the commits of one run through all its rounds. Create it with Model.Track.
type Tracker struct {
	model *Model
	began time.Time
	state State

	updated  map[column]bool        // the columns that the program has updated
	written  map[string]bool        // the rows that it has inserted or updated, by rowID
	claims   map[string]hook.Change // the claim of each job that hasn't changed since
	archives map[string]bool        // the tables that a cleanup has moved jobs to

	// offset is how far the database's clock is ahead, and rewound gives the value that each time
	// would have without that.
	offset  time.Duration
	rewound map[columnValue]string
}

type columnValue struct {
	column
	text string
}

// Track starts to follow a run.
func (m *Model) Track(began time.Time) *Tracker {
	return &Tracker{
		model: m, began: began, updated: map[column]bool{}, written: map[string]bool{},
		claims: map[string]hook.Change{}, archives: map[string]bool{}, rewound: map[columnValue]string{},
	}
}

// State returns the state after the commits so far.
func (t *Tracker) State() State { return t.state }

// ClockAdvanced notes a jump of the database's clock.
func (t *Tracker) ClockAdvanced(d time.Duration) { t.offset += d }

// Add takes the next commit of the program, and returns the rows of it that are compared. isClaim
// says that its transaction has found a job.
func (t *Tracker) Add(rows record.Delta, isClaim bool, now time.Time) record.Delta {
	changes := Changes(rows)
	isCleanup := t.model.isCleanup(changes)
	for _, c := range changes {
		id := changedRowID(c)
		t.written[id] = true
		delete(t.claims, id)
		for _, i := range changedColumns(c) {
			t.updated[columnOf(c.Table, i)] = true
		}
		switch {
		case isCleanup && c.Old == nil:
			t.archives[c.Table.Name] = true
		case isClaim && isUpdate(c):
			t.claims[id] = c
		}
		t.noteJumpedTimes(c, now)
	}
	if isCleanup {
		return nil
	}
	return t.Apply(rows)
}

// Apply takes a change that isn't the program's, and returns the rows of it that are compared.
func (t *Tracker) Apply(rows record.Delta) record.Delta {
	shown := record.Delta{}
	for _, row := range rows {
		if t.archives[row.Table.Name] || t.model.hidesTable(row.Table.Name) {
			continue
		}
		table, values := t.project(row)
		shown.Add(table, values, row.Count)
		sum := uint64(row.Count) * hashRow(table, values) // a removal wraps around, and so subtracts
		if t.state.All += sum; t.model.jobs[table.Name] != nil {
			t.state.Jobs += sum
		}
	}
	return shown
}

// setValue stands for any value but NULL in a column of which only that is compared.
const setValue = "(set)"

func (t *Tracker) project(row record.Row) (*hook.Table, []hook.Value) {
	table, values := &hook.Table{Name: row.Table.Name}, make([]hook.Value, 0, len(row.Values))
	for i, v := range row.Values {
		c := columnOf(row.Table, i)
		switch visibility := t.model.visibilityOf(c); {
		case visibility == invisible:
			continue
		case v.Null:
		case visibility == nullnessOnly:
			v.Text = setValue
		case t.rewound[columnValue{c, v.Text}] != "":
			v.Text = t.rewound[columnValue{c, v.Text}]
		}
		table.Columns, values = append(table.Columns, row.Table.Columns[i]), append(values, v)
	}
	return table, values
}

// generated matches what may differ between two runs: times, UUIDs, long numbers and random words.
var generated = regexp.MustCompile(`\d{4}-\d\d-\d\d[ T][\d:.+Z-]+|[0-9a-fA-F-]{36}|[\w-]{16,}|\d{5,}(\.\d+)?`)

func hashRow(table *hook.Table, values []hook.Value) uint64 {
	h := fnv.New64a()
	text := table.Name
	for _, v := range values {
		if text += "\x00" + generated.ReplaceAllString(v.Text, "?"); v.Null {
			text += "\x01"
		}
	}
	_, _ = h.Write([]byte(text)) // it can't fail
	// FNV is nearly linear in the last byte, so sums of different rows would collide without a mix.
	sum := h.Sum64()
	return (sum ^ sum>>29) * 0xbf58476d1ce4e5b9
}

// noteJumpedTimes finds the times that a change has taken from the database's clock after its jump.
// They are compared as if there had been no jump, since a run without faults has written them before it.
func (t *Tracker) noteJumpedTimes(c hook.Change, now time.Time) {
	for i, v := range c.New {
		if t.offset == 0 || c.Old != nil && c.Old[i] == v {
			continue
		}
		col := columnOf(c.Table, i)
		hasJumped := func(at time.Time) bool {
			return slices.ContainsFunc(append([]time.Duration{0}, t.model.distances[col]...), func(d time.Duration) bool {
				at := at.Add(-t.offset - d)
				return at.After(t.began.Add(-2*time.Minute)) && at.Before(now.Add(2*time.Minute))
			})
		}
		text := timestamp.ReplaceAllStringFunc(v.Text, func(text string) string {
			at, err := time.Parse(layoutOf(text), text)
			switch {
			case text == now.Add(t.offset).UTC().Format(time.DateOnly):
				return now.UTC().Format(time.DateOnly)
			case err == nil && len(text) > len(time.DateOnly) && hasJumped(at):
				return at.Add(-t.offset).Format(layoutOf(text))
			}
			return text
		})
		if text != v.Text {
			t.rewound[columnValue{col, v.Text}] = text
		}
	}
}
