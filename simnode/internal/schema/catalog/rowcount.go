package catalog

import "strconv"

// RowCount is the result of counting a table's rows. The build of an index keeps it in the table's
// descriptor, which it writes anyway. ANALYZE must not conflict with the table's writers, and keeps
// it in an entry.
type RowCount struct {
	Rows int
	// Build rises with each count that goes into the descriptor. An entry has the Build that it follows.
	Build int
}

// CountedRows returns the latest count of a table. Its Rows is pg_class.reltuples, -1 if there is none.
//
// ANALYZE, VACUUM, CLUSTER, REINDEX and a new index or key count the rows. An index shows the count of its table, and
// a partial index 0.
func CountedRows(r Reader, t *Table) RowCount {
	options := FindEntry(r, ClassRowCount, "", t.OID).Options
	build, _ := strconv.Atoi(Option(options, "build"))
	if build < t.Counted.Build {
		return t.Counted
	}
	rows, err := strconv.Atoi(Option(options, "rows"))
	if err != nil {
		rows = -1
	}
	return RowCount{rows, build}
}

// Options returns the count as an entry of ClassRowCount has it.
func (n RowCount) Options() []string {
	return []string{"rows=" + strconv.Itoa(n.Rows), "build=" + strconv.Itoa(n.Build)}
}

// ReplacedByBuild reports whether the build of an index that finds so many rows replaces the count.
// As in PostgreSQL, an empty table that has never been counted stays so.
func (n RowCount) ReplacedByBuild(rows int) bool { return rows != max(n.Rows, 0) }

// ClusteredColumns returns the highest number that a column had at the table's last VACUUM FULL or CLUSTER,
// or 0. It is kept beside the count, so that those commands don't change the table's descriptor either.
func ClusteredColumns(r Reader, t *Table) int16 {
	number, _ := strconv.ParseInt(Option(FindEntry(r, ClassRowCount, "", t.OID).Options, "clustered"), 10, 16)
	return int16(number)
}

// ClusteredOption returns the option of an entry of ClassRowCount that ClusteredColumns reads.
func ClusteredOption(number int16) string { return "clustered=" + strconv.Itoa(int(number)) }

// ColumnHasMissing is pg_attribute.atthasmissing of a column.
func (t *Table) ColumnHasMissing(r Reader, column int) bool {
	return t.Columns[column].HasMissing && t.Number(column) > ClusteredColumns(r, t)
}
