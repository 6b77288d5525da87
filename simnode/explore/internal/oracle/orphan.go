package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Orphan is a row that one copy has inserted, and whose parent another copy has deleted.
type Orphan struct {
	// Child and Parent are tables. Column is the child's reference to the parent's primary key, Key.
	Child, Column, Parent, Key string
	// Copy is the one that has inserted the row.
	Copy int
}

// OrphanOf looks for an orphan among the rows that a race has too many. The schema declares no reference,
// so the evidence is that the copy has looked the parent up by the value that it has then stored.
func OrphanOf(run *record.Run, changes []record.Change) (Orphan, bool) {
	for _, gone := range run.Rows(len(run.Commits)).Changes() {
		key := onlyKey(gone.Row().Table)
		if gone.New != nil || key < 0 {
			continue
		}
		parent, value := gone.Old.Table, gone.Old.Values[key]
		for _, c := range changes {
			number := inserterOf(run, c)
			if number == 0 || rowsOf(run.Commits, number).Count(parent, gone.Old.Values) < 0 {
				continue
			}
			inParent, elsewhere := whereSeen(run, number, value, parent.Name, c.New.Table.Name)
			if column := referenceIn(*c.New, parent, value, elsewhere); inParent && column != "" {
				return Orphan{c.New.Table.Name, column, parent.Name, parent.Columns[key].Name, number}, true
			}
		}
	}
	return Orphan{}, false
}

// onlyKey returns the index of a primary key that has one column, or -1.
func onlyKey(table *hook.Table) int {
	isKey := func(c hook.Column) bool { return c.Key }
	i := slices.IndexFunc(table.Columns, isKey)
	if slices.ContainsFunc(table.Columns[i+1:], isKey) {
		return -1
	}
	return i
}

// inserterOf returns the copy that has committed a row which the reference lacks, or 0.
func inserterOf(run *record.Run, c record.Change) int {
	for _, commit := range run.Commits {
		if c.Old == nil && commit.Rows.Count(c.New.Table, c.New.Values) > 0 {
			return commit.Copy
		}
	}
	return 0
}

// whereSeen reports whether a statement of a copy has asked the parent table for a value or has returned
// the value, and whether a statement on other tables than those two has.
func whereSeen(run *record.Run, number int, value hook.Value, parent, child string) (inParent, elsewhere bool) {
	for _, st := range run.StatementsOf(number) {
		has := func(values []hook.Value) bool { return slices.Contains(values, value) }
		hasValue := has(st.Args) || slices.ContainsFunc(st.Sample.Rows, has) ||
			slices.ContainsFunc(record.Words(st.SQL), func(word string) bool { return strings.EqualFold(strings.Trim(word, "'"), value.Text) })
		inParent = inParent || hasValue && record.Mentions(st.SQL, parent)
		elsewhere = elsewhere || hasValue && !record.Mentions(st.SQL, parent) && !record.Mentions(st.SQL, child)
	}
	return inParent, elsewhere
}

// referenceIn returns the column in which a row has a parent's key, or "". If several have that value, as
// they may with small numbers, it prefers a column that begins like the parent's name. The row's own key
// counts only then, and so does any column if the value is ambiguous, because another table has it too.
func referenceIn(row record.Row, parent *hook.Table, key hook.Value, isAmbiguous bool) (column string) {
	const stemBytes = 3
	for i, c := range row.Table.Columns {
		switch name := strings.ToLower(c.Name); {
		case row.Values[i] != key:
		case len(name) >= stemBytes && strings.Contains(strings.ToLower(parent.Name), name[:stemBytes]):
			return c.Name
		case column == "" && !isAmbiguous && i != onlyKey(row.Table):
			column = c.Name
		}
	}
	return column
}
