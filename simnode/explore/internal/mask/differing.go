package mask

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Names returns what differs, sorted: a table.column where the rows differ only in some columns, a
// table where there are more or fewer rows, and a stub for its calls. Masks.Ignore with these names
// removes all of Extra and Missing, and needs each of them.
//
// Its answer doesn't change when the Masks learn or ignore more.
func (d Difference) Names() (names []string) {
	for f := range d.fields() {
		names = append(names, f.String())
	}
	slices.Sort(names)
	return names
}

func (d Difference) fields() map[field]bool {
	dropped := map[field]bool{}
	remaining := func() Difference { return compareLines(drop(d.run, dropped), drop(d.reference, dropped)) }
	silent := func() bool { return !remaining().InRows() }

	var tables []string
	columns := map[string][]hook.Column{}
	for rest := remaining(); rest.InRows(); rest = remaining() {
		for _, row := range slices.Concat(rest.Extra, rest.Missing) {
			name := owner(row)
			if !dropped[field{table: name}] {
				tables, dropped[field{table: name}] = append(tables, name), true
			}
			if !record.IsSynthetic(row.Table.Name) {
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
	return dropped
}

// CanBeIgnored reports whether Masks.Ignore with Names would remove the whole difference. Results may
// differ only in the fields of an ignored column, or begin to differ once the rows with their IDs are gone.
func (d Difference) CanBeIgnored() bool {
	dropped, names := d.fields(), d.Names()
	remaining := func(lines []line) []line {
		kept := drop(lines, dropped)
		for _, l := range lines {
			if l.copy == 0 {
				continue
			}
			l.values = slices.Clone(l.values)
			for i, value := range l.values {
				l.values[i] = dropFields(value, names)
			}
			kept = append(kept, l)
		}
		return kept
	}
	return compareLines(remaining(d.run), remaining(d.reference)).Size() == 0
}

// dropFields is WithoutFields for a line of a result in pieces.
func dropFields(value []piece, patterns []string) (kept []piece) {
	var text strings.Builder
	for _, p := range value {
		text.WriteString(p.text)
	}
	dropped := make([]bool, text.Len())
	for _, match := range jsonField.FindAllStringSubmatchIndex(text.String(), -1) {
		if namesField(patterns, text.String()[match[2]:match[3]]) {
			copy(dropped[match[0]:], slices.Repeat([]bool{true}, match[1]-match[0]))
		}
	}
	for _, p := range value {
		var rest []byte
		for i := range len(p.text) {
			if !dropped[i] {
				rest = append(rest, p.text[i])
			}
		}
		dropped, p.text = dropped[len(p.text):], string(rest)
		if p.text != "" {
			kept = append(kept, p)
		}
	}
	return kept
}

// MaskedResults returns a copy's result in the run and in the reference, with a number in place of each
// hidden value. So JSON stays valid, and the two texts differ only where the comparison has seen it.
func (d Difference) MaskedResults(number int) (run, reference string) {
	result := func(lines []line) string {
		var texts []string
		if i := slices.IndexFunc(lines, func(l line) bool { return l.copy == number }); i >= 0 {
			for _, value := range lines[i].values {
				texts = append(texts, maskedText(value))
			}
		}
		return strings.Join(texts, "\n")
	}
	return result(d.run), result(d.reference)
}

// MaskedValue is MaskedResults for a column of a row of Extra or Missing.
func (d Difference) MaskedValue(row record.Row, column int) string {
	for _, l := range slices.Concat(d.run, d.reference) {
		if l.row.Table.Name == row.Table.Name && slices.Equal(l.row.Values, row.Values) {
			return maskedText(l.values[column])
		}
	}
	return row.Values[column].Text
}

func maskedText(value []piece) string {
	var b strings.Builder
	for _, p := range value {
		if p.hidden {
			p.text = strconv.Itoa(p.hours)
		}
		b.WriteString(p.text)
	}
	return b.String()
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
