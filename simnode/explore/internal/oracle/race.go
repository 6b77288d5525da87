package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// race is a run with interleaved copies that ends like no serial order.
type race struct {
	run     *record.Run
	changes []record.Change
	// got is the history of the run, and want is that of the nearest serial order.
	got, want history
}

// kind follows Berenson et al., "A Critique of ANSI SQL Isolation Levels": in a lost update the
// copies write the same data, and in write skew they write different data.
func (r race) kind() report.Kind {
	columns := r.differingColumns()
	duplicated := r.duplicatedTables()
	duplicate := len(duplicated) > 0
	switch {
	case slices.ContainsFunc(duplicated, r.findsOrCreates):
		return report.Duplicate
	case slices.ContainsFunc(columns, r.losesUpdate):
		return report.LostUpdate
	case !duplicate && r.readersThatWrite().several() && slices.ContainsFunc(columns, func(e effect) bool { return !r.contended(e) }):
		return report.WriteSkew
	case r.losesAmount():
		return report.LostUpdate
	case duplicate:
		return report.Duplicate
	default:
		return report.NotSerial
	}
}

// differingColumns includes all columns of a row that has no counterpart.
func (r race) differingColumns() (columns []effect) {
	isListed := func(e effect) bool { return slices.Contains(columns, e) }
	for _, c := range r.changes {
		columns = append(columns, slices.DeleteFunc(changedCells(c, ""), isListed)...)
	}
	return columns
}

// losesAmount reports whether an update of a number was lost although the number doesn't differ. Two
// withdrawals that both pass their check leave the balance of one, and differ only in what follows.
func (r race) losesAmount() bool {
	for e, isAmount := range r.got.amounts {
		if isAmount && r.losesUpdate(e) {
			return true
		}
	}
	return false
}

// contended reports whether several copies have written a column of the same row. The second of two
// equal writes changes nothing, so it shows only in the serial order or in the statement's text.
func (r race) contended(e effect) bool {
	return r.got.shared[e] || r.want.shared[e] || slices.ContainsFunc(r.run.Statements, func(st record.Statement) bool {
		writers := r.got.writers[e]
		return st.Committed && st.Wrote() && writers != 0 && !writers.has(st.At.Copy) && record.Overwrites(st.SQL, e.table, e.column)
	})
}

// losesUpdate reports whether a copy has read, and has then replaced the value of a contended column.
func (r race) losesUpdate(e effect) bool {
	if !r.contended(e) {
		return false
	}
	var readers, deleters copySet
	// A function, a view or a trigger may write a column that no statement assigns.
	indirect := !slices.ContainsFunc(r.run.Statements, func(st record.Statement) bool { return record.Assigns(st.SQL, e.table, e.column) })
	for i := range r.run.Statements {
		st := &r.run.Statements[i]
		direct := st.Wrote() && record.Mentions(st.SQL, e.table)
		replaces := overwrites(st, e.table, e.column) ||
			direct && strings.HasPrefix(st.Tag, "INSERT") && deleters.has(st.At.Copy) ||
			indirect && st.Role == record.Works && !st.TriesToWrite() && !record.Mentions(st.SQL, e.table)
		if st.Committed && replaces && readers.has(st.At.Copy) {
			return true
		}
		if reads(st) {
			readers |= 1 << st.At.Copy
		}
		if direct && strings.HasPrefix(st.Tag, "DELETE") {
			deleters |= 1 << st.At.Copy
		}
	}
	return false
}

// findsOrCreates reports whether several copies have looked into a table before they inserted there.
func (r race) findsOrCreates(table string) bool {
	var lookers, creators copySet
	for i := range r.run.Statements {
		switch st := &r.run.Statements[i]; {
		case !record.Mentions(st.SQL, table):
		case !st.Wrote():
			lookers |= 1 << st.At.Copy
		case strings.HasPrefix(st.Tag, "INSERT"):
			creators |= lookers & (1 << st.At.Copy)
		}
	}
	return creators.several() && r.got.counts[effect{table: table, column: deleted}] == 0
}

// duplicatedTables returns the tables that have too many rows, and into which several copies have inserted.
func (r race) duplicatedTables() []string {
	surplus := Surplus(r.changes)
	return slices.DeleteFunc(Tables(r.changes), func(table string) bool {
		return surplus[table] <= 0 || !r.got.writers[effect{table: table, column: inserted}].several()
	})
}

// readersThatWrite returns the copies that have both read and changed rows.
func (r race) readersThatWrite() copySet {
	var readers, writers copySet
	for i := range r.run.Statements {
		// A subquery reads too, as in UPDATE ... WHERE (SELECT count(*) ...) > 1.
		if st := &r.run.Statements[i]; reads(st) || slices.Contains(record.Words(st.SQL), "select") {
			readers |= 1 << st.At.Copy
		}
	}
	for _, commit := range r.run.Commits {
		writers |= 1 << commit.Copy
	}
	return readers & writers
}

func reads(st *record.Statement) bool { return st.Rows > 0 || strings.HasPrefix(st.Tag, "SELECT") }
