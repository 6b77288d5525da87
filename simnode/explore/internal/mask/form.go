package mask

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Difference is what one outcome has and its reference hasn't, and the reverse.
type Difference struct {
	// Extra has the rows that only the run has, Missing those that only the reference has. Their
	// counts are positive, and ignored columns are left out.
	Extra, Missing []record.Row
	// Results has the copies whose results differ.
	Results []int
	// Hidden has the columns, as table.column, whose whole value is hidden in one of those rows.
	Hidden map[string]bool
	// Links is set if rows and results differ only in which of them have the same ids.
	Links bool

	run, reference []line // what was compared
}

// Size is 0 if there is no difference.
func (d Difference) Size() int { return len(d.Extra) + len(d.Missing) + len(d.Results) }

// InRows reports whether rows or calls differ.
func (d Difference) InRows() bool { return len(d.Extra)+len(d.Missing) > 0 }

// Rows returns the change that leads from the reference's rows to the run's.
func (d Difference) Rows() record.Delta {
	rows := record.Delta{}
	for _, row := range d.Extra {
		rows.Add(row.Table, row.Values, 1)
	}
	for _, row := range d.Missing {
		rows.Add(row.Table, row.Values, -1)
	}
	return rows
}

// Compare returns how an outcome differs from a reference.
func (m *Masks) Compare(run, reference Outcome) Difference { return m.compare(run, reference, false) }

// Repeats reports whether two outcomes of one plan are equal. A time that the first run has written
// may be that of the initial data by chance, so all times that vary are hidden.
func (m *Masks) Repeats(a, b Outcome) Difference { return m.compare(a, b, true) }

func (m *Masks) compare(run, reference Outcome, anyTime bool) Difference {
	sameCount := func(a, b record.Row) bool { return a.Count == b.Count }
	if maps.EqualFunc(run.Rows, reference.Rows, sameCount) && maps.Equal(run.Results, reference.Results) {
		return Difference{}
	}
	a, b := m.lines(run, anyTime), m.lines(reference, anyTime)
	m.hideUnmoved(a, b)
	d := compareLines(a, b)
	if d.Size() > 0 {
		d.run, d.reference = a, b
	}
	return d
}

func compareLines(a, b []line) Difference {
	// Names spread one difference to all rows that refer to each other, so they come last.
	if d := subtract(a, b, nil, nil); d.Size() > 0 {
		return d
	}
	rowsOf := func(lines []line) []line {
		return slices.DeleteFunc(slices.Clone(lines), func(l line) bool { return l.copy != 0 })
	}
	d := subtract(a, b, names(rowsOf(a)), names(rowsOf(b)))
	if !d.InRows() {
		d = Difference{Results: subtract(a, b, names(a), names(b)).Results}
	}
	d.Links = d.Size() > 0
	return d
}

// line is a row or a result in pieces.
type line struct {
	row    record.Row
	copy   int       // of a result
	values [][]piece // nil for NULL
}

func (m *Masks) lines(o Outcome, anyTime bool) (lines []line) {
	split := func(name, value string) []piece {
		if anyTime {
			return m.pieces(name, value, true)
		}
		return m.date(name, m.pieces(name, value, false), o.Began)
	}
	if o.Commits == nil {
		o.Commits = []record.Commit{{Rows: o.Rows}}
	}
	changes := m.changes(o.Commits)
	for _, row := range m.withoutIgnored(o.Rows).Sorted() {
		l := line{row: row}
		for i, v := range row.Values {
			var pieces []piece
			if !v.Null {
				pieces = append([]piece{{}}, split(columnName(row.Table, i), v.Text)...)
			}
			l.values = append(l.values, pieces)
		}
		if calls.HasKey(row) {
			l.unlink()
		}
		if changes != nil {
			m.markChanges(&l, changes[m.versionOf(row)])
		}
		lines = append(lines, l)
	}
	for _, number := range slices.Sorted(maps.Keys(o.Results)) {
		l := line{row: record.Row{Table: &hook.Table{Name: resultColumn + strconv.Itoa(number)}, Count: 1}, copy: number}
		for text := range strings.SplitSeq(WithoutFields(o.Results[number], m.patterns), "\n") {
			l.values = append(l.values, split(resultColumn, text))
		}
		lines = append(lines, l)
	}
	return lines
}

// unlink detaches the ids of a line from those in other lines. Of the calls with one Idempotency-Key
// only the first is recorded, and its ids may be those of an attempt that was rolled back.
func (l line) unlink() {
	for _, value := range l.values {
		for i := range value {
			value[i].unlinked = true
		}
	}
}

// identity is "" for a piece that isn't an id. Short random words and times may be equal by chance.
func (p piece) identity() string {
	switch {
	case !p.hidden, p.unlinked:
		return ""
	case p.kind == id:
		return strconv.Itoa(p.sequence) + ":" + strings.TrimLeft(p.text, "0")
	case p.kind == uuid, p.kind == word && len(p.text) >= 8:
		return strings.ToLower(p.text)
	default:
		return ""
	}
}

// text is the line with names in the place of its ids.
func (l line) text(names map[string]uint64) string {
	var b strings.Builder
	b.WriteString(l.row.Table.Name)
	for _, value := range l.values {
		b.WriteByte(0)
		for _, p := range value {
			switch {
			case p.hidden:
				fmt.Fprintf(&b, "\x01%d.%d.%d.%x%s\x02", p.kind, p.sequence, p.hours, names[p.identity()], p.change)
			case p.text == "":
				b.WriteByte(3) // not NULL
			default:
				b.WriteString(p.text)
			}
		}
	}
	return b.String()
}

// names names each id by the lines in which it stands, and those by their other ids, three times
// over (colour refinement). The names don't depend on the ids' values. An id that stands only once
// has none.
func names(lines []line) (named map[string]uint64) {
	uses := map[string]int{}
	for _, l := range lines {
		for _, p := range slices.Concat(l.values...) {
			uses[p.identity()]++
		}
	}
	for range 3 {
		next := map[string]uint64{}
		for _, l := range lines {
			text := l.text(named)
			for i, p := range slices.Concat(l.values...) {
				if identity := p.identity(); identity != "" && uses[identity] > 1 {
					h := fnv.New64a()
					_, _ = fmt.Fprint(h, i, l.row.Count, text)
					next[identity] += h.Sum64()
				}
			}
		}
		named = next
	}
	return named
}

// subtract compares two multisets of lines.
func subtract(run, reference []line, runNames, referenceNames map[string]uint64) Difference {
	type side struct {
		lines []line
		names map[string]uint64
		sign  int
	}
	sides := []side{{run, runNames, 1}, {reference, referenceNames, -1}}
	surplus := map[string]int{}
	for _, s := range sides {
		for _, l := range s.lines {
			surplus[l.text(s.names)] += s.sign * l.row.Count
		}
	}
	d := Difference{Hidden: map[string]bool{}}
	for _, s := range sides {
		for _, l := range slices.Backward(s.lines) { // of two equal rows, the later one is too many
			text, count := l.text(s.names), s.sign*l.row.Count
			if surplus[text]*count <= 0 {
				continue
			}
			sign := cmp.Compare(count, 0)
			l.row.Count = min(count*sign, surplus[text]*sign)
			surplus[text] -= sign * l.row.Count
			d.add(l, sign > 0)
		}
	}
	slices.Reverse(d.Extra)
	slices.Reverse(d.Missing)
	slices.Sort(d.Results)
	d.Results = slices.Compact(d.Results)
	return d
}

func (d *Difference) add(l line, extra bool) {
	for i := range l.row.Table.Columns {
		if value := l.values[i]; len(value) == 2 && value[1].hidden && value[1].hours == 0 && l.row.Values[i].Text == value[1].text {
			d.Hidden[columnName(l.row.Table, i)] = true
		}
	}
	switch {
	case l.copy != 0:
		d.Results = append(d.Results, l.copy)
	case extra:
		d.Extra = append(d.Extra, l.row)
	default:
		d.Missing = append(d.Missing, l.row)
	}
}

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

// WholeNames returns those of Names that are no column, in any order.
func (d Difference) WholeNames() (names []string) {
	for f := range d.fields() {
		if f.column == "" {
			names = append(names, f.String())
		}
	}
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
