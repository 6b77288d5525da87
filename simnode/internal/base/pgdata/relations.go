package pgdata

import "sync"

// Relation is a table or view of pg_catalog or information_schema.
type Relation struct {
	OID     OID
	Schema  string
	Name    string
	Kind    byte // relkind: r or v
	RowType OID
	Columns []Column
}

// Column is a column of such a relation.
type Column struct {
	Name    string
	Type    OID
	TypMod  int32
	NotNull bool
}

var relationsOnce = sync.OnceValue(func() []*Relation { return readRelations("relations") })

func readRelations(table string) []*Relation {
	var all []*Relation
	lines(table, 9, func(l line) {
		if n := len(all); n == 0 || all[n-1].OID != l.oid(0) {
			all = append(all, &Relation{OID: l.oid(0), Schema: l[1], Name: l[2], Kind: l.letter(3), RowType: l.oid(4)})
		}
		r := all[len(all)-1]
		r.Columns = append(r.Columns, Column{Name: l[5], Type: l.oid(6), TypMod: int32(l.int(7)), NotNull: l.bool(8)})
	})
	return all
}

// Relations lists the catalogs by OID. The result must not be changed.
func Relations() []*Relation { return relationsOnce() }
