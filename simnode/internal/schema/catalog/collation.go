package catalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// BuiltinICU lists the ICU collations that every database has. Their OIDs count from FirstICUOID.
var BuiltinICU = []string{"und-x-icu", "en-x-icu", "en-US-x-icu", "en-GB-x-icu"}

// FirstICUOID lies in the range where initdb numbers the collations that it imports.
const FirstICUOID = 12900

// FindICU finds an ICU collation by a name, which may be bound. ok is false if there is none.
func FindICU(r Reader, path Path, schema, name string) (c collation.Collation, ok bool) {
	if i := slices.Index(BuiltinICU, name); i >= 0 && (schema == "" || schema == SchemaCatalog) {
		return collation.Collation{OID: FirstICUOID + uint32(i)}, true
	}
	_, oid := bound(schema)
	if oid == 0 && r != nil {
		oid = Classes{Reader: r, Path: path}.entryNamed(ClassCollation, schema, name)
	}
	e := EntryByOID(r, ClassCollation, oid)
	if e == nil {
		return c, false
	}
	order, _ := collation.ParseICU(Option(e.Options, "locale")) // CREATE COLLATION has checked it
	order.Loose = !IsOn(e.Options, "deterministic")
	return collation.Collation{OID: e.OID, ICU: order}, true
}

// DefaultC is the stored name of the database's collation where that is "C". It compares bytes, and
// the catalogs show it as "default".
const DefaultC = "default C"

// CollationOID returns the OID of a collation that a descriptor keeps.
func CollationOID(stored string) uint32 {
	if stored == DefaultC {
		stored = "default"
	}
	if c := collation.FromStored(stored); c.IsICU() {
		return c.OID
	}
	return pgdata.NamesOf("pg_collation").ByName[stored]
}

// CollationParts returns the schema and the name of a collation that a descriptor keeps. The schema
// of a built-in one is "".
func CollationParts(r Reader, stored string) (schema, name string) {
	c := collation.FromStored(stored)
	if e := EntryByOID(r, ClassCollation, c.OID); e != nil {
		return e.Schema, e.Name
	}
	if c.IsICU() && c.OID < FirstUserOID {
		return "", BuiltinICU[c.OID-FirstICUOID]
	}
	if stored == DefaultC {
		return "", "default"
	}
	return "", stored
}

// CollationName names a collation that a descriptor keeps as SQL finds it.
func (c Classes) CollationName(stored string) string {
	if e := EntryByOID(c.Reader, ClassCollation, collation.FromStored(stored).OID); e != nil {
		return c.searchName(types.RegcollationOID, e)
	}
	_, name := CollationParts(c.Reader, stored)
	return c.Quote(name)
}

// Collation returns the collation of a column.
func (t *Table) Collation(column int) collation.Collation {
	c := &t.Columns[column]
	if t.System() {
		typ := pgdata.TypeByOID(c.Type)
		return collation.Collation{Bytes: typ != nil && typ.Collation != 0}
	}
	return collation.FromStored(c.Collation)
}

// KeyCollation returns the stored collation of an index's key: its own, or that of its column or expression.
func (t *Table) KeyCollation(ix *Index, key int) string {
	switch {
	case key < len(ix.Collations) && ix.Collations[key] != "":
		return ix.Collations[key]
	case ix.Columns[key] >= 0:
		return t.Columns[ix.Columns[key]].Collation
	}
	return ix.Derived[key]
}
