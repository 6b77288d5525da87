package catalog

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ColumnTypes gives the types of all columns in order. The slice is shared; it
// must not be changed.
func (t *Table) ColumnTypes() []types.OID {
	if t.columnTypes != nil {
		return t.columnTypes
	}
	return typesOf(t.Columns)
}

func typesOf(columns []Column) []types.OID {
	oids := make([]types.OID, len(columns))
	for i := range columns {
		oids[i] = columns[i].Type
	}
	return oids
}

// System reports whether the table is one of the catalogs: it can be read and nothing
// else.
func (t *Table) System() bool { return t.system != KindUnknown }

// Place gives the storage of the table's rows.
func (t *Table) Place() uint32 {
	if t.Storage != 0 {
		return t.Storage
	}
	return t.OID
}

// Primary gives the primary key's index, or nil for a table without one.
func (t *Table) Primary() *Index {
	if len(t.Indexes) > 0 && t.Indexes[0].Primary {
		return &t.Indexes[0]
	}
	return nil
}

// Clustered gives the index in whose order the rows lie, nil if they have hidden keys: the
// primary key, unless it is deferrable, as rows may share it for a while then.
func (t *Table) Clustered() *Index {
	if ix := t.Primary(); ix.Clustered() {
		return ix
	}
	return nil
}

// Seal fixes the derived fields of a descriptor that was built by hand. A table
// that comes out of a lookup is sealed already.
func (t *Table) Seal() *Table {
	t.columnTypes = typesOf(t.Columns)
	t.sealLayout()
	if t.derived = nil; t.computes() || t.HasRules() {
		t.derived = &derived{computes: t.computes()}
	}
	return t
}

// Tables returns the tables with the given OIDs that still exist.
func Tables(r Reader, oids []uint32) []*Table {
	var out []*Table
	for _, oid := range oids {
		if rel, ok := r.RelationByOID(oid); ok && rel.Table != nil {
			out = append(out, rel.Table)
		}
	}
	return out
}

// Heirs returns the tables that inherit from t, directly or not, each once and the nearest first.
func (t *Table) Heirs(r Reader) []*Table {
	out := Tables(r, t.Children)
	for i := 0; i < len(out); i++ {
		for _, child := range Tables(r, out[i].Children) {
			if !slices.Contains(out, child) {
				out = append(out, child)
			}
		}
	}
	return out
}

// RequireOwnOrder refuses a use that takes or gives values by the order of a Reordered table's columns.
func (t *Table) RequireOwnOrder(use string) error {
	if !t.Reordered {
		return nil
	}
	return sqlerr.Unsupported(use + ", on a table that was attached with another order of columns than its parent's,")
}

// HasColumn reports whether the table has a column of that name.
func (t *Table) HasColumn(name string) bool {
	_, ok := t.Column(name)
	return ok
}

// HasCheck reports whether the table passes a check of that name on to its heirs.
func (t *Table) HasCheck(name string) bool {
	return slices.ContainsFunc(t.Checks, func(c Check) bool { return c.Name == name && !c.NoInherit && c.Part == 0 })
}

// Inherits counts the parents that have a column or a check: has is HasColumn or HasCheck.
func (t *Table) Inherits(r Reader, has func(*Table, string) bool, name string) int {
	return len(slices.DeleteFunc(Tables(r, t.Parents), func(p *Table) bool { return !has(p, name) }))
}

// Kind is that of the table's relation.
func (t *Table) Kind() Kind {
	switch {
	case t.System():
		return t.system
	case t.View != nil && t.View.Materialized:
		return KindMaterialized
	case t.View != nil:
		return KindView
	case t.Partition != nil && t.Partition.Strategy != "":
		return KindPartitioned
	}
	return KindTable
}

// Relation is the table's row in the system table.
func (t *Table) Relation() *Relation {
	return &Relation{OID: t.OID, Schema: t.Schema, Name: t.Name, Kind: t.Kind(), Table: t}
}

// Column finds a column's position by name.
func (t *Table) Column(name string) (int, bool) {
	for i := range t.Columns {
		if t.Columns[i].Name == name {
			return i, true
		}
	}
	return 0, false
}

// Index finds an index by its OID, or gives nil.
func (t *Table) Index(oid uint32) *Index {
	for i := range t.Indexes {
		if t.Indexes[i].OID == oid {
			return &t.Indexes[i]
		}
	}
	return nil
}

// ByAge returns a copy of some indexes of one table, the oldest first. PostgreSQL checks and copies them in that order.
func ByAge(indexes []Index) []Index {
	return slices.SortedStableFunc(slices.Values(indexes), func(a, b Index) int { return cmp.Compare(a.Rank, b.Rank) })
}

// NextRank returns the Index.Rank of a new index.
func (t *Table) NextRank() int {
	last := 0
	for i := range t.Indexes {
		last = max(last, t.Indexes[i].Rank)
	}
	return last + 1
}
