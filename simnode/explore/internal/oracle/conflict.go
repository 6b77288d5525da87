package oracle

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Conflict is a statement of a race that reads or writes a table which another copy writes, or that
// writes a table which another copy reads.
type Conflict struct {
	Statement *record.Statement
	Table     string
	Writes    bool
	// Columns has the table's columns that differ from the reference, and that the statement uses.
	Columns []string
}

// Conflicts returns at most one write and one read for each copy and table, with the tables that differ
// first. It leaves out the tables that are only appended to, and those in which only a time is refreshed,
// unless they differ.
func Conflicts(run *record.Run, changes []record.Change) (conflicts []Conflict) {
	differing, changed := Tables(changes), run.Rows(len(run.Commits))
	tables := slices.Clone(differing)
	for _, table := range Tables(changed.Changes()) {
		if !slices.Contains(tables, table) && !changed.OfTable(table).OnlyRefreshes() {
			tables = append(tables, table)
		}
	}
	for _, table := range tables {
		var uses []Conflict
		var readers, writers copySet
		for number := 1; number <= len(run.Copies); number++ {
			for _, use := range usesOf(run, number, table, columnsIn(changes, table)) {
				if uses = append(uses, use); use.Writes {
					writers |= 1 << number
				}
				if !use.Writes || record.TargetOf(use.Statement.SQL).Command != "insert into" {
					readers |= 1 << number
				}
			}
		}
		if writers != 0 && (slices.Contains(differing, table) || readers != 0 && (readers|writers).several()) {
			conflicts = append(conflicts, uses...)
		}
	}
	return conflicts
}

// columnsIn returns the names of a table's columns that differ.
func columnsIn(changes []record.Change, table string) (names []string) {
	for _, u := range record.UpdatesOf(changes) {
		if u.Row.Table.Name == table && !slices.Contains(names, u.ColumnName()) {
			names = append(names, u.ColumnName())
		}
	}
	return names
}

// usesOf returns a copy's first write of a table, and its last read of the table before that write. It
// prefers statements that use one of the columns, and then a read that another copy's write has outdated.
func usesOf(run *record.Run, number int, table string, columns []string) (uses []Conflict) {
	var read, outdated, readBeforeWrite, write Conflict
	bestRead := func() Conflict {
		if outdated.Statement != nil && (outdated.Columns != nil || read.Columns == nil) {
			return outdated
		}
		return read
	}
	for i := range run.Statements {
		switch use, ok := useOf(&run.Statements[i], table, columns); {
		case !ok:
		case use.Statement.At.Copy != number:
			if use.Writes {
				outdated = read
			}
		case use.Writes && (write.Statement == nil || write.Columns == nil && use.Columns != nil):
			write, readBeforeWrite = use, bestRead()
		case !use.Writes && (use.Columns != nil || read.Columns == nil):
			read = use
		}
	}
	if readBeforeWrite.Statement == nil {
		readBeforeWrite = bestRead()
	}
	return slices.DeleteFunc([]Conflict{readBeforeWrite, write}, func(c Conflict) bool { return c.Statement == nil })
}

// useOf returns how a statement uses a table, and which of some columns.
func useOf(st *record.Statement, table string, columns []string) (use Conflict, ok bool) {
	if !st.UsesData() || st.Failed() || !record.Mentions(st.SQL, table) {
		return Conflict{}, false
	}
	use = Conflict{Statement: st, Table: table}
	use.Writes = st.TriesToWrite() && slices.ContainsFunc(record.WriteTargets(st.SQL), func(t record.Target) bool { return t.Is(table) })
	for _, column := range columns {
		if record.Mentions(st.SQL, column) || !use.Writes && slices.Contains(st.Sample.Columns, column) {
			use.Columns = append(use.Columns, column)
		}
	}
	return use, true
}
