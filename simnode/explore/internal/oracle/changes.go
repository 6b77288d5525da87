package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Changes pairs the rows of a difference, by table. Old is the reference's version, and New is the run's.
// Columns leaves out the columns that differ only in masked values.
func Changes(d mask.Difference) []record.Change {
	names := d.Names()
	changes := record.Pair(d.Missing, d.Extra, func(table, column string) bool {
		name := table + "." + column
		byColumn := slices.ContainsFunc(names, func(other string) bool { return strings.HasPrefix(other, table+".") })
		return d.Hidden[name] || byColumn && !slices.Contains(names, name)
	}, calls.Endpoint)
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
	slices.SortStableFunc(changes, func(a, b record.Change) int { return strings.Compare(a.Row().Table.Name, b.Row().Table.Name) })
	return changes
}

// Tables returns the names of the tables that have changes, in the order of their first change.
func Tables(changes []record.Change) (names []string) {
	for _, c := range changes {
		if name := c.Row().Table.Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Surplus returns how many more rows have come than gone, by table.
func Surplus(changes []record.Change) map[string]int {
	surplus := map[string]int{}
	for _, c := range changes {
		if c.Old == nil {
			surplus[c.New.Table.Name] += c.New.Count
		} else if c.New == nil {
			surplus[c.Old.Table.Name] -= c.Old.Count
		}
	}
	return surplus
}

// MissingFirst returns the changes with those first that come from a write which the run lacks.
func MissingFirst(changes []record.Change, run, ref *record.Run) []record.Change {
	if ref == nil {
		return changes
	}
	got, want := historyOf(run), historyOf(ref)
	var first, rest []record.Change
	for _, c := range changes {
		if _, missing := compareEffects([]record.Change{c}, got, want); missing {
			first = append(first, c)
		} else {
			rest = append(rest, c)
		}
	}
	return append(first, rest...)
}

// CountCalls returns how many calls of a run go to the endpoint of a call. run may be nil.
func CountCalls(run *record.Run, like record.Row) int {
	endpoint := calls.Endpoint(like)
	return len(slices.DeleteFunc(callsOf(run), func(c call) bool { return c.endpoint != endpoint }))
}

// IsRepeatedCall reports whether a change is a call that the reference makes too, but less often.
func IsRepeatedCall(c record.Change, run, ref *record.Run) bool {
	if c.Old != nil || c.New.Table.Name != record.CallTable {
		return false
	}
	expected := CountCalls(ref, *c.New)
	return expected > 0 && CountCalls(run, *c.New) > expected
}
