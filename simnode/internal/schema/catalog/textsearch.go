package catalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// searchClasses are the entries that regconfig, regdictionary and regcollation name.
var searchClasses = map[types.OID]Class{
	types.RegconfigOID: ClassConfiguration, types.RegdictionaryOID: ClassDictionary, types.RegcollationOID: ClassCollation,
}

// entryNamed finds an entry in a schema, or without one along the path. It gives 0 if there is none.
func (c Classes) entryNamed(class Class, schema, name string) uint32 {
	schemas := []string{schema}
	if schema == "" {
		schemas = c.Path.Permanent(c.Reader)
	}
	for _, schema := range schemas {
		if e := FindEntry(c.Reader, class, schema, name); e.OID != 0 {
			return e.OID
		}
	}
	return 0
}

// searchName writes the name of a user's configuration or dictionary as SQL finds it.
func (c Classes) searchName(of types.OID, e *Entry) string {
	name := c.Quote(e.Name)
	if oid, _ := c.ObjectNamed(of, name); oid == e.OID {
		return name
	}
	return c.Quote(e.Schema) + "." + name
}

// EntryByOID finds an entry of a class, or gives nil. r may be nil.
func EntryByOID(r Reader, class Class, oid uint32) *Entry {
	if r == nil {
		return nil
	}
	if rel, ok := r.RelationByOID(oid); ok && rel.Entry != nil && rel.Entry.Class == class {
		return rel.Entry
	}
	return nil
}

// SearchConfig gives what a regconfig stands for. r may be nil for one of PostgreSQL's own.
func SearchConfig(r Reader, oid uint32) (textsearch.Config, error) {
	if name, ok := pgdata.NamesOf("pg_ts_config").ByOID[oid]; ok {
		return textsearch.ConfigNamed(name)
	}
	e := EntryByOID(r, ClassConfiguration, oid)
	if e == nil {
		return nil, sqlerr.New("XX000", "cache lookup failed for text search configuration %d", oid)
	}
	out := textsearch.Config{}
	for _, m := range e.Mappings {
		d, err := SearchDictionary(r, m.Dictionary)
		if err != nil {
			return nil, err
		}
		out[m.Token] = append(out[m.Token], d)
	}
	return out, nil
}

// SearchDictionary is SearchConfig for a regdictionary.
func SearchDictionary(r Reader, oid uint32) (textsearch.Dictionary, error) {
	if name, ok := pgdata.NamesOf("pg_ts_dict").ByOID[oid]; ok {
		return textsearch.DictionaryNamed(name)
	}
	if e := EntryByOID(r, ClassDictionary, oid); e != nil {
		return textsearch.NewDictionary(e.Options[0], e.Options[1:])
	}
	if r != nil && isUnaccent(FindExtension(r, unaccent), oid) {
		return textsearch.NewDictionary(unaccent, nil)
	}
	return textsearch.Dictionary{}, sqlerr.New("XX000", "cache lookup failed for text search dictionary %d", oid)
}

// isUnaccent reports whether a dictionary is that of the extension x, which may be nil. No other
// extension has a row in pg_ts_dict.
func isUnaccent(x *Extension, oid uint32) bool {
	return x != nil && (x.OID == oid || pgdata.OfExtension(oid))
}

// SearchObjects returns what SearchConfig needs of r, for an index. It outlives r's transaction and
// is safe for concurrent use.
func SearchObjects(r Reader) Reader {
	return excerpt(slices.DeleteFunc(slices.Clone(r.Relations()), func(rel *Relation) bool {
		return rel.Extension == nil && (rel.Entry == nil || rel.Schema == "")
	}))
}

// excerpt is a Reader of a few descriptors.
type excerpt []*Relation

// Database implements Reader.
func (excerpt) Database() *Entry { return nil }

// Relations implements Reader.
func (x excerpt) Relations() []*Relation { return x }

// RelationByOID implements Reader.
func (x excerpt) RelationByOID(oid uint32) (*Relation, bool) {
	for _, rel := range x {
		if rel.OID == oid {
			return rel, true
		}
	}
	return nil, false
}

// RelationByName implements Reader.
func (x excerpt) RelationByName(space, name string) (*Relation, bool) {
	for _, rel := range x {
		if s, n := rel.Key(); s == space && n == name {
			return rel, true
		}
	}
	return nil, false
}
