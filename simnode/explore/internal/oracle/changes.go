package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Change is a row in two versions. Old is nil for an added row, and New is nil for a removed row.
type Change struct {
	Old, New *record.Row
	// Columns has the indexes of the columns that differ between Old and New.
	Columns []int
}

// Row returns New, or Old if New is nil.
func (c Change) Row() *record.Row {
	if c.New == nil {
		return c.Old
	}
	return c.New
}

// Changes pairs the rows of a difference, by table. Old is the reference's version, and New is the run's.
// Columns leaves out the columns that differ only in masked values.
func Changes(d mask.Difference) []Change {
	names := d.Names()
	changes := pair(d.Missing, d.Extra, func(table, column string) bool {
		name := table + "." + column
		byColumn := slices.ContainsFunc(names, func(other string) bool { return strings.HasPrefix(other, table+".") })
		return d.Hidden[name] || byColumn && !slices.Contains(names, name)
	})
	for n, c := range changes { // a masked time differs if one of the rows has kept its initial value
		if c.Old == nil || c.New == nil || len(c.Columns) > 0 || d.Links {
			continue
		}
		for i, column := range c.New.Table.Columns {
			if c.Old.Values[i] != c.New.Values[i] && slices.Contains(names, c.New.Table.Name+"."+column.Name) {
				changes[n].Columns = append(changes[n].Columns, i)
			}
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int { return strings.Compare(a.Row().Table.Name, b.Row().Table.Name) })
	return changes
}

// Tables returns the names of the tables that have changes, in the order of their first change.
func Tables(changes []Change) (names []string) {
	for _, c := range changes {
		if name := c.Row().Table.Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// MissingFirst returns the changes with those first that come from a write which the run lacks.
func MissingFirst(changes []Change, run, ref *record.Run) []Change {
	if ref == nil {
		return changes
	}
	got, want := historyOf(run), historyOf(ref)
	var first, rest []Change
	for _, c := range changes {
		if _, missing := compareEffects([]Change{c}, got, want); missing {
			first = append(first, c)
		} else {
			rest = append(rest, c)
		}
	}
	return append(first, rest...)
}

// changesOf pairs the rows that a commit has removed with those that it has added.
func changesOf(commit record.Commit) []Change {
	var removed, added []record.Row
	for _, row := range commit.Rows.Sorted() {
		if row.Count > 0 {
			added = append(added, row)
		} else {
			row.Count = -row.Count
			removed = append(removed, row)
		}
	}
	return pair(removed, added, func(string, string) bool { return false })
}

// maxCandidates bounds the quadratic search for the most similar row.
const maxCandidates = 100

// pair matches rows that have the same primary key. In a table whose key is missing or masked, it
// matches the most similar rows. The changes come in the order of added, and then of removed.
func pair(removed, added []record.Row, masked func(table, column string) bool) (changes []Change) {
	identity := func(row record.Row) string {
		id := row.Table.Name
		for i, c := range row.Table.Columns {
			if c.Key && !masked(row.Table.Name, c.Name) {
				id += "\x00" + row.Values[i].Text
			}
		}
		if row.Table.Name == record.CallTable {
			id += "\x00" + calls.Endpoint(row)
		}
		return id
	}
	differing := func(a, b *record.Row) (columns []int) {
		for i, c := range a.Table.Columns {
			// No mask hides that a value is missing.
			if a.Values[i].Null != b.Values[i].Null || a.Values[i] != b.Values[i] && !masked(a.Table.Name, c.Name) {
				columns = append(columns, i)
			}
		}
		return columns
	}
	removed, unpaired := slices.Clone(removed), map[string][]*record.Row{}
	for i, row := range removed {
		unpaired[identity(row)] = append(unpaired[identity(row)], &removed[i])
	}
	for _, row := range added {
		for id := identity(row); row.Count > 0; {
			best, change := -1, Change{New: withCount(row, row.Count)}
			for i, old := range unpaired[id][:min(len(unpaired[id]), maxCandidates)] {
				if row.Table.Name == record.SchemaTable || !slices.Equal(old.Table.Columns, row.Table.Columns) {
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

func withCount(row record.Row, count int) *record.Row {
	row.Count = count
	return &row
}

// CountCalls returns how many calls of a run go to the same endpoint as call. run may be nil.
func CountCalls(run *record.Run, call record.Row) int {
	return countByEndpoint(callsOf(run))[calls.Endpoint(call)]
}

// IsRepeatedCall reports whether a change is a call that the reference makes too, but less often.
func IsRepeatedCall(c Change, run, ref *record.Run) bool {
	if c.Old != nil || c.New.Table.Name != record.CallTable {
		return false
	}
	expected := CountCalls(ref, *c.New)
	return expected > 0 && CountCalls(run, *c.New) > expected
}
