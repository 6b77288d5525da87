package pgdata

import "sync"

// Index is an index of a system catalog, or of its TOAST table. All of them are B-trees.
type Index struct {
	Name    string
	Table   OID
	Unique  bool
	Columns []string
}

type indexTable struct {
	byOID   map[OID]*Index
	byTable map[OID][]*Index
}

var indexTableOnce = sync.OnceValue(func() *indexTable {
	const indexrelid, indrelid, indisunique = 0, 1, 4
	t := &indexTable{byOID: map[OID]*Index{}, byTable: map[OID][]*Index{}}
	for _, row := range Rows("pg_index") {
		l := line(row)
		ix := &Index{Name: NamesOf("pg_class").ByOID[l.oid(indexrelid)], Table: l.oid(indrelid), Unique: l.bool(indisunique)}
		t.byOID[l.oid(indexrelid)], t.byTable[ix.Table] = ix, append(t.byTable[ix.Table], ix)
	}
	const attrelid, attname, attnum = 0, 1, 5
	for _, row := range Rows("pg_attribute") {
		if ix := t.byOID[parseOID(row[attrelid])]; ix != nil {
			number := line(row).int(attnum)
			ix.Columns = append(ix.Columns, make([]string, max(number-len(ix.Columns), 0))...)
			ix.Columns[number-1] = row[attname]
		}
	}
	return t
})

// IndexByOID finds a built-in index; nil if there is none.
func IndexByOID(oid OID) *Index { return indexTableOnce().byOID[oid] }

// IndexesOf lists the indexes of a system catalog. The result must not be changed.
func IndexesOf(table OID) []*Index { return indexTableOnce().byTable[table] }
