package mask

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
)

// Names returns what differs, sorted: a table.column where the rows differ only in some columns, a
// table where there are more or fewer rows, and a stub for its calls. Masks.Ignore with these names
// removes all of Extra and Missing, and needs each of them. No name covers Results.
//
// Its answer doesn't change when the Masks learn or ignore more.
func (d Difference) Names() []string {
	dropped := map[field]bool{}
	remaining := func() Difference { return compareLines(drop(d.run, dropped), drop(d.reference, dropped)) }
	silent := func() bool { rest := remaining(); return len(rest.Extra)+len(rest.Missing) == 0 }

	var tables []string
	columns := map[string][]hook.Column{}
	for rest := remaining(); len(rest.Extra)+len(rest.Missing) > 0; rest = remaining() {
		for _, row := range slices.Concat(rest.Extra, rest.Missing) {
			name := owner(row)
			if !dropped[field{table: name}] {
				tables, dropped[field{table: name}] = append(tables, name), true
			}
			if isStored(row) {
				columns[name] = row.Table.Columns
			}
		}
	}
	// Narrow each table down to its columns, and then take back each column that isn't needed. Keys
	// are taken back first, so that a wrong reference is blamed on the row that holds it.
	slices.Sort(tables)
	var keys, others []field
	for _, name := range tables {
		before := maps.Clone(dropped)
		delete(dropped, field{table: name})
		for _, c := range columns[name] {
			dropped[field{name, c.Name}] = true
		}
		if !silent() {
			dropped = before
			continue
		}
		for _, c := range columns[name] {
			if c.Key {
				keys = append(keys, field{name, c.Name})
			} else {
				others = append(others, field{name, c.Name})
			}
		}
	}
	for _, f := range append(keys, others...) {
		if delete(dropped, f); !silent() {
			dropped[f] = true
		}
	}
	var names []string
	for f := range dropped {
		names = append(names, f.String())
	}
	slices.Sort(names)
	return names
}

// drop returns the rows among some lines, without some tables and columns.
func drop(lines []line, dropped map[field]bool) (kept []line) {
	for _, l := range lines {
		if l.copy != 0 || dropped[field{table: owner(l.row)}] {
			continue
		}
		l.values = slices.Clone(l.values)
		for i, c := range l.row.Table.Columns {
			if dropped[field{l.row.Table.Name, c.Name}] {
				l.values[i] = nil
			}
		}
		kept = append(kept, l)
	}
	return kept
}
