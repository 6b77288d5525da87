package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/hook"
)

const (
	// maxChanges limits the rows of a finding. A reader needs only the first few.
	maxChanges = 100
	// briefColumns columns of briefRunes each usually fit one line.
	briefColumns = 6
	briefRunes   = 48
	// maxBodyRunes limits the body of a call.
	maxBodyRunes = 2000
)

// rows lists the rows that differ, by table. The two versions of a row are adjacent.
func (a anomaly) rows(p printer) (rows []report.Row) {
	for _, c := range a.changes[:min(len(a.changes), maxChanges)] {
		versions := []*record.Row{c.New, c.Old}
		for i, row := range versions {
			if row == nil {
				continue
			}
			out := report.Row{Table: row.Table.Name, Extra: row == c.New, Text: p.text(rowText(*row))}
			if brief := a.briefText(c, row, versions[1-i], p); brief != out.Text {
				out.Brief = brief
			}
			rows = append(rows, out)
		}
	}
	slices.SortStableFunc(rows, func(a, b report.Row) int { return strings.Compare(a.Table, b.Table) })
	return rows
}

// columnsOf returns the columns that differ, as table.column, sorted.
func columnsOf(changes []record.Change) (names []string) {
	for _, u := range record.UpdatesOf(changes) {
		if u.Row.Table.Name != record.CallTable {
			names = append(names, u.Name())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// rowText formats all values of a row.
func rowText(row record.Row) string {
	var parts []string
	switch row.Table.Name {
	case record.SchemaTable:
		parts = []string{row.Values[0].Text}
	case record.CallTable:
		parts = []string{strings.TrimSpace(row.Values[0].Text + ": " + row.Values[1].Text + " " + excerpt(row.Values[2].Text, 0, maxBodyRunes))}
	default:
		for i, c := range row.Table.Columns {
			parts = append(parts, c.Name+"="+valueText(c.Name, row.Values[i]))
		}
	}
	return strings.Join(parts, " ") + repetitions(row)
}

func repetitions(row record.Row) string {
	if row.Count > 1 {
		return fmt.Sprintf(" (%d times)", row.Count)
	}
	return ""
}

// briefText formats one version of a changed row by its key and the columns that differ.
func (a anomaly) briefText(c record.Change, row, other *record.Row, p printer) string {
	columns := row.Table.Columns
	if record.IsSynthetic(row.Table.Name) {
		return p.text(rowText(*row))
	}
	var shown []int
	for i, column := range columns {
		// The first column stands in for a missing key.
		if column.Key || slices.Contains(c.Columns, i) || i == 0 && row.Key() == "" {
			shown = append(shown, i)
		}
	}
	if len(c.Columns) == 0 {
		shown = chooseColumns(row.Values, func(i int) bool { return columns[i].Key })
	}
	var parts []string
	for _, i := range shown {
		text := excerpt(p.text(valueText(columns[i].Name, row.Values[i])), 0, briefRunes)
		if slices.Contains(c.Columns, i) {
			text = a.value(row, i, p).unlike(a.value(other, i, p))
		}
		parts = append(parts, columns[i].Name+"="+text)
	}
	if len(c.Columns) == 0 && len(shown) < len(columns) {
		parts = append(parts, "...")
	}
	return strings.Join(parts, " ") + repetitions(*row)
}

// chooseColumns returns the indexes of at most briefColumns values, in order. It takes the preferred
// values first, and NULLs last.
func chooseColumns(values []hook.Value, preferred func(int) bool) (indexes []int) {
	rank := func(i int) int {
		switch {
		case preferred(i):
			return 0
		case values[i].Null:
			return 2
		default:
			return 1
		}
	}
	for i := range values {
		indexes = append(indexes, i)
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	return slices.Sorted(slices.Values(indexes[:min(len(indexes), briefColumns)]))
}

func commonPrefix[E comparable](a, b []E) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// excerpt shortens a long text to the part around the rune with the given index.
func excerpt(text string, index, length int) string {
	runes := []rune(text)
	from := max(0, min(index-length/2, len(runes)-length))
	to := min(len(runes), from+length)
	if text = string(runes[from:to]); from > 0 {
		text = "..." + text
	}
	if to < len(runes) {
		text += "..."
	}
	return text
}

// sampleText formats the first rows that a statement has returned. Of a wide row it prefers the
// columns that differ.
func sampleText(st *record.Statement, differing []string, p printer) (rows []string) {
	names, sample := st.Sample.Columns, st.Sample.Rows
	if st.Fault == record.CutWithin {
		sample = sample[:min(len(sample), 1)]
	}
	for _, values := range sample {
		if len(values) == 0 || len(names) != len(values) { // without names, a secret can't be recognized
			return nil
		}
		// An ORM may prefix the table, as in Account_balance or Account.balance.
		shown := chooseColumns(values, func(i int) bool {
			whole, bare := "."+names[i], "."+names[i][strings.IndexAny(names[i], "_.")+1:]
			return slices.ContainsFunc(differing, func(name string) bool { return strings.HasSuffix(name, whole) || strings.HasSuffix(name, bare) })
		})
		var parts []string
		for _, i := range shown {
			parts = append(parts, strings.TrimPrefix(names[i]+"=", "?column?=")+excerpt(p.text(valueText(names[i], values[i])), 0, briefRunes))
		}
		if len(shown) < len(values) {
			parts = append(parts, "...")
		}
		rows = append(rows, strings.Join(parts, " "))
	}
	if len(rows) > 0 && len(rows) < st.Rows && st.Fault != record.CutWithin {
		rows = append(rows, "...")
	}
	return rows
}

func valueText(column string, v hook.Value) string {
	if isSecret(column, v) {
		return secret.Hidden
	}
	return quote(v)
}

func quote(v hook.Value) string {
	switch {
	case v.Null:
		return "NULL"
	case v.Text == "" || v.Text == "NULL" || strings.ContainsAny(v.Text, " ,'\n"):
		return "'" + strings.ReplaceAll(v.Text, "'", "''") + "'"
	default:
		return v.Text
	}
}

// Difference says in a few words how the rows of a run differ from those of an earlier one, such as
// "accounts.balance is 40 instead of 70 where id=1", or else how a result does. d must not be empty.
func Difference(d mask.Difference, run, earlier *record.Run, ranges []mask.Range) string {
	a, p := newAnomaly(run, oracle.Verdict{Reference: earlier, Difference: d}, ranges)
	if !d.InRows() {
		return strings.Map(graphicOnly, a.summarizeResult(d.Results[0], 3, p))
	}
	text := p.text(a.summarize())
	for _, c := range a.changes { // no list of rows follows that would show a long value
		for _, i := range c.Columns {
			if name := c.New.Table.Name + "." + c.New.Table.Columns[i].Name; strings.Contains(text, name+" differs") {
				text = strings.Replace(text, name+" differs", describeDifference(name, a.value(c.New, i, p), a.value(c.Old, i, p)), 1)
			}
		}
	}
	return strings.Map(graphicOnly, text)
}

// value returns a column of a row that differs.
func (a anomaly) value(row *record.Row, i int, p printer) compared {
	column, masked := row.Table.Columns[i].Name, hook.Value{Text: a.Difference.MaskedValue(*row, i), Null: row.Values[i].Null}
	return p.compared(valueText(column, row.Values[i]), valueText(column, masked))
}

// summarize says in a few words how the rows differ. It returns "" if they don't.
func (a anomaly) summarize() string {
	tables, byTable := oracle.Tables(a.changes), map[string][]record.Change{}
	for _, c := range a.changes {
		name := c.Row().Table.Name
		byTable[name] = append(byTable[name], c)
	}
	if a.Difference.Links && tables != nil {
		return "an ID in " + strings.Join(tables, " and ") + " refers to the wrong row, or to a row that was rolled back"
	}
	var parts []string
	for _, table := range tables {
		switch table {
		case record.SchemaTable:
			parts = append(parts, "the schema differs")
		case record.CallTable:
			parts = append(parts, summarizeCalls(byTable[table], a.Difference, a.run, a.Reference))
		default:
			parts = append(parts, summarizeTable(table, byTable[table]))
		}
	}
	if len(parts) > 3 {
		parts = append(parts[:2], fmt.Sprintf("%d more tables differ", len(parts)-2))
	}
	return strings.Join(parts, ", and ")
}

func summarizeCalls(changes []record.Change, d mask.Difference, run, ref *record.Run) string {
	c := changes[max(0, slices.IndexFunc(changes, func(c record.Change) bool { return oracle.IsRepeatedCall(c, run, ref) }))]
	call := *c.Row()
	request, _, _ := strings.Cut(call.Values[1].Text, "?")
	sent, expected := oracle.CountCalls(run, call), oracle.CountCalls(ref, call)
	switch {
	case c.Old != nil && c.New != nil:
		body := func(call *record.Row) compared { return compared{call.Values[2].Text, d.MaskedValue(*call, 2)} }
		if got, want := body(c.New), body(c.Old); got.masked != want.masked {
			if differences := fieldDifferences(got, want, bodyFields); differences != nil {
				return "in " + request + ", " + differences[0]
			}
		}
		return request + " was sent with different values"
	case sent == 2 && expected == 1:
		return request + " was sent twice"
	case sent > 0 && expected > 0 && sent != expected:
		return fmt.Sprintf("%s was sent %s instead of %d", request, plural.Count(sent, "time"), expected)
	case c.New == nil:
		return request + " wasn't sent"
	default:
		return "an extra " + request + " was sent"
	}
}

func summarizeTable(table string, changes []record.Change) string {
	surplus := oracle.Surplus(changes)[table]
	first := slices.IndexFunc(changes, func(c record.Change) bool { return len(c.Columns) > 0 })
	switch {
	case surplus > 0:
		return fmt.Sprintf("%s has %s too many", table, plural.Count(surplus, "row"))
	case surplus < 0:
		return fmt.Sprintf("%s lacks %s", table, plural.Count(-surplus, "row"))
	case first < 0:
		return table + " has different rows"
	}
	c := changes[first]
	i := c.Columns[0]
	column := c.New.Table.Columns[i].Name
	got, want := valueText(column, c.New.Values[i]), valueText(column, c.Old.Values[i])
	text := fmt.Sprintf("%s.%s is %s instead of %s", table, column, got, want)
	if len(got)+len(want) > 60 || got == want {
		text = table + "." + column + " differs"
	}
	if key := keyText(*c.New); key != "" && c.New.Key() == c.Old.Key() {
		text += " where " + key
	}
	return text
}

func keyText(row record.Row) string {
	var parts []string
	for i, c := range row.Table.Columns {
		if c.Key {
			parts = append(parts, c.Name+"="+valueText(c.Name, row.Values[i]))
		}
	}
	return strings.Join(parts, " ")
}
