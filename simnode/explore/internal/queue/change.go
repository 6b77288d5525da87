package queue

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Changes pairs the rows that a commit has removed and added into updates. Rows are paired by their
// primary key, or else by their first column.
func Changes(rows record.Delta) (changes []hook.Change) {
	sorted, removed := rows.Sorted(), map[string][]int{}
	for _, row := range sorted {
		for range -row.Count {
			id := rowID(row.Table, row.Values)
			removed[id] = append(removed[id], len(changes))
			changes = append(changes, hook.Change{Table: row.Table, Old: row.Values})
		}
	}
	for _, row := range sorted {
		for range row.Count {
			id := rowID(row.Table, row.Values)
			if free := removed[id]; len(free) > 0 && len(changes[free[0]].Old) == len(row.Values) && !record.IsSynthetic(row.Table.Name) {
				changes[free[0]].New, removed[id] = row.Values, free[1:]
			} else {
				changes = append(changes, hook.Change{Table: row.Table, New: row.Values})
			}
		}
	}
	return changes
}

func rowID(table *hook.Table, values []hook.Value) string {
	key := record.Row{Table: table, Values: values}.Key()
	if key == "" && len(values) > 0 {
		key = values[0].Text
	}
	return table.Name + "\x00" + key
}

func changedRowID(c hook.Change) string {
	if c.New == nil {
		return rowID(c.Table, c.Old)
	}
	return rowID(c.Table, c.New)
}

func isUpdate(c hook.Change) bool { return c.Old != nil && c.New != nil }

// changedColumns returns the indexes of the columns that an update has changed.
func changedColumns(c hook.Change) (columns []int) {
	for i := range c.New {
		if c.Old != nil && c.Old[i] != c.New[i] {
			columns = append(columns, i)
		}
	}
	return columns
}

// column names a column of a table. An empty name stands for the table's inserts and deletes.
type column struct{ table, name string }

// ColumnSet is a set of columns and tables.
type ColumnSet map[column]bool

func columnOf(table *hook.Table, i int) column { return column{table.Name, table.Columns[i].Name} }

func (c column) String() string { return strings.TrimSuffix(c.table+"."+c.name, ".") }

// touched returns the columns that a change has updated, or its table if it is an insert or a delete.
func touched(c hook.Change) (columns []column) {
	if !isUpdate(c) {
		return []column{{table: c.Table.Name}}
	}
	for _, i := range changedColumns(c) {
		columns = append(columns, columnOf(c.Table, i))
	}
	return columns
}

// Inverse returns the changes that undo some changes.
func Inverse(changes []hook.Change) (inverse []hook.Change) {
	for _, c := range slices.Backward(changes) {
		inverse = append(inverse, hook.Change{Table: c.Table, Old: c.New, New: c.Old})
	}
	return inverse
}
