package record

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
)

// Update is a value that has changed in a row.
type Update struct {
	// Row is the new version, and Column is the index of the value in it.
	Row    Row
	Column int
	Old    hook.Value
}

// UpdatesOf returns each value that differs between the two versions of some rows.
func UpdatesOf(changes []Change) (updates []Update) {
	for _, c := range changes {
		for _, i := range c.Columns {
			updates = append(updates, Update{Row: *c.New, Column: i, Old: c.Old.Values[i]})
		}
	}
	return updates
}

// ColumnName returns the column without its table.
func (u Update) ColumnName() string { return u.Row.Table.Columns[u.Column].Name }

// Name returns the column as table.column.
func (u Update) Name() string { return u.Row.Table.Name + "." + u.ColumnName() }

// New returns the value after the update.
func (u Update) New() hook.Value { return u.Row.Values[u.Column] }

// MovesTime reports whether the value is a time that was moved by a round span.
func (u Update) MovesTime() bool {
	before, wasTime := ParseTime(u.Old.Text)
	after, isTime := ParseTime(u.New().Text)
	return wasTime && isTime && IsRoundSpan(before, after)
}

// IsRoundSpan reports whether two times have a span between them that two readings of a clock are unlikely
// to have: whole hours, or whole minutes if the times have fractions of a second.
func IsRoundSpan(before, after time.Time) bool {
	span := after.Sub(before)
	return span%time.Hour == 0 || span%time.Minute == 0 && after.Nanosecond() != 0
}

// Times returns the times that WithoutTimes removes from a text. An impossible date gives the zero time.
func Times(text string) (times []time.Time) {
	for _, found := range timeText.FindAllString(text, -1) {
		t, ok := ParseTime(strings.TrimRight(found, ".:"))
		if !ok { // it may lack the seconds
			t, _ = ParseTime(strings.TrimRight(found, ".:") + ":00")
		}
		times = append(times, t)
	}
	return times
}

// ParseTime reads a value that is a timestamp or a Unix time. It ignores the zone.
func ParseTime(text string) (_ time.Time, ok bool) {
	found := timeText.FindString(text)
	if found == "" || !strings.HasPrefix(text, found) {
		return time.Time{}, false
	}
	if strings.Contains(found, "-") {
		t, err := time.Parse(time.DateTime, strings.Replace(found, "T", " ", 1))
		return t, err == nil
	}
	const digitsOfNanoseconds = 19
	digits := strings.Replace(found, ".", "", 1) + strings.Repeat("0", digitsOfNanoseconds)
	nanoseconds, err := strconv.ParseInt(digits[:digitsOfNanoseconds], 10, 64)
	return time.Unix(0, nanoseconds), err == nil && found == text
}

// Change is a row in two versions. Old is nil for an added row, and New is nil for a removed row.
type Change struct {
	Old, New *Row
	// Columns has the indexes of the columns that differ between Old and New.
	Columns []int
}

// Row returns New, or Old if New is nil.
func (c Change) Row() *Row {
	if c.New == nil {
		return c.Old
	}
	return c.New
}

// Changes pairs the rows that have gone with those that have come.
func (d Delta) Changes() []Change {
	var removed, added []Row
	for _, row := range d.Sorted() {
		if row.Count > 0 {
			added = append(added, row)
		} else {
			row.Count = -row.Count
			removed = append(removed, row)
		}
	}
	return Pair(removed, added, func(string, string) bool { return false }, Row.Key)
}

// maxCandidates bounds the quadratic search for the most similar row.
const maxCandidates = 256

// Pair matches rows that have the same primary key. In a table whose key is missing or masked, it
// matches the most similar rows. The changes come in the order of added, and then of removed.
func Pair(removed, added []Row, masked func(table, column string) bool, endpoint func(call Row) string) (changes []Change) {
	identity := func(row Row) string {
		var id strings.Builder
		id.WriteString(row.Table.Name)
		for i, c := range row.Table.Columns {
			if c.Key && !masked(row.Table.Name, c.Name) {
				id.WriteString("\x00" + row.Values[i].Text)
			}
		}
		if row.Table.Name == CallTable {
			id.WriteString("\x00" + endpoint(row))
		}
		return id.String()
	}
	differing := func(a, b *Row) (columns []int) {
		for i, c := range a.Table.Columns {
			// No mask hides that a value is missing.
			if a.Values[i].Null != b.Values[i].Null || a.Values[i] != b.Values[i] && !masked(a.Table.Name, c.Name) {
				columns = append(columns, i)
			}
		}
		return columns
	}
	removed, unpaired := slices.Clone(removed), map[string][]*Row{}
	for i, row := range removed {
		unpaired[identity(row)] = append(unpaired[identity(row)], &removed[i])
	}
	for _, row := range added {
		for id := identity(row); row.Count > 0; {
			best, change := -1, Change{New: withCount(row, row.Count)}
			for i, old := range unpaired[id][:min(len(unpaired[id]), maxCandidates)] {
				if row.Table.Name == SchemaTable || !slices.Equal(old.Table.Columns, row.Table.Columns) {
					continue
				}
				if columns := differing(old, &row); best < 0 || len(columns) < len(change.Columns) {
					best, change.Columns = i, columns
				}
			}
			if best >= 0 {
				old := unpaired[id][best]
				change.New.Count = min(row.Count, old.Count)
				change.Old = withCount(*old, change.New.Count)
				if old.Count -= change.New.Count; old.Count == 0 {
					unpaired[id] = slices.Delete(unpaired[id], best, best+1)
				}
			}
			row.Count -= change.New.Count
			changes = append(changes, change)
		}
	}
	for _, row := range removed {
		if row.Count > 0 {
			changes = append(changes, Change{Old: &row})
		}
	}
	return changes
}

func withCount(row Row, count int) *Row {
	row.Count = count
	return &row
}
