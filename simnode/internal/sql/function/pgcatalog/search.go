package pgcatalog

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Key asks for the rows that have a value in a column of OIDs or names.
type Key struct {
	Column int
	Value  types.Datum
}

// Searches keeps what Search has made of one state of the descriptors. The zero value is empty.
type Searches map[*catalog.Table]*searched

// searched is what is known of one catalog.
type searched struct {
	found map[Key][]types.Row
	whole *Contents // nil until it is needed
}

func (all *Searches) of(t *catalog.Table) *searched {
	if *all == nil {
		*all = Searches{}
	}
	if (*all)[t] == nil {
		(*all)[t] = &searched{found: map[Key][]types.Row{}}
	}
	return (*all)[t]
}

// maxSearches is after how many keys a catalog is made whole. A query about one table needs fewer,
// and one about all tables then doesn't make a table's rows again for each of its constraints.
const maxSearches = 100

// small are the catalogs that don't grow with the tables. Making one costs less than the look at all
// descriptors which validates the session's copy.
var small = []string{"pg_namespace", "pg_extension", "pg_authid", "pg_database", "pg_collation", "pg_language", "pg_tablespace"}

// Search returns rows of a table of pg_catalog, in their order: those that have one of the keys, or
// without keys all. If a key leads to a few descriptors, it looks at no others, so that a lookup between
// two DDL statements doesn't pay for the whole schema. own keeps the results if the session can't.
func (s *Source) Search(t *catalog.Table, keys []Key, own *Searches) ([]types.Row, error) {
	known := cmp.Or(s.keptSearches(), own).of(t)
	for _, k := range keys {
		if rows, ok := known.found[k]; ok || k.Value == nil {
			return rows, nil
		}
	}
	if known.whole != nil {
		return known.whole.Search(keys), nil
	}
	if k, descriptors := s.narrowest(t, keys); descriptors != nil && len(known.found) < maxSearches {
		rows, err := s.rowsWith(t, k, descriptors)
		if err == nil {
			known.found[k] = rows
		}
		return rows, err
	}
	whole, err := s.whole(t)
	if err != nil {
		return nil, err
	}
	known.whole = whole
	return whole.Search(keys), nil
}

// SearchNames is Search for at least the rows that have one of some names in a column.
func (s *Source) SearchNames(t *catalog.Table, column int, names []types.Datum, own *Searches) ([]types.Row, error) {
	limited := *s
	limited.only = append([]*catalog.Relation{}, catalog.OfKind(s.Reader, catalog.KindExtension)...)
	for _, name := range names {
		k, descriptors := s.narrowest(t, []Key{{column, name}})
		// Only the whole catalog has the order of built-in rows.
		if descriptors == nil || len(names) > maxSearches || formOf(t).fixedWith(k) != nil {
			return s.Search(t, nil, own)
		}
		limited.only = append(limited.only, descriptors...)
	}
	return limited.produce(t, nil)
}

func (s *Source) whole(t *catalog.Table) (*Contents, error) {
	if !slices.Contains(small, t.Name) {
		return s.Contents(t)
	}
	rows, err := s.Rows(t)
	return &Contents{Rows: rows}, err
}

// narrowest returns the key that leads to the fewest descriptors. They are nil if no key has a finder.
func (s *Source) narrowest(t *catalog.Table, keys []Key) (best Key, descriptors []*catalog.Relation) {
	for _, k := range keys {
		find := finders[[2]string{t.Name, t.Columns[k.Column].Name}]
		if find == nil {
			continue
		}
		if found, ok := find(s.Reader, k.Value); ok && (descriptors == nil || len(found) < len(descriptors)) {
			best, descriptors = k, append([]*catalog.Relation{}, found...)
		}
	}
	return best, descriptors
}

// rowsWith makes the rows that have a key, of the descriptors that its finder has returned.
func (s *Source) rowsWith(t *catalog.Table, k Key, descriptors []*catalog.Relation) ([]types.Row, error) {
	limited := *s
	limited.only = descriptors
	if oid, isOID := k.Value.(uint32); pgdata.Extends(t.Name) && (!isOID || pgdata.OfExtension(oid)) {
		limited.only = append(descriptors, catalog.OfKind(s.Reader, catalog.KindExtension)...)
	}
	rows, err := limited.produce(t, formOf(t).fixedWith(k))
	return slices.DeleteFunc(slices.Clone(rows), func(row types.Row) bool { return row[k.Column] != k.Value }), err
}

// finder returns at least the descriptors of which a producer makes rows with a value in a column.
// It reports false if it can't tell them.
type finder func(r catalog.Reader, value types.Datum) ([]*catalog.Relation, bool)

// finders are by catalog and column.
var finders = map[[2]string]finder{
	{"pg_class", "oid"}:           byOID,
	{"pg_class", "relname"}:       byName,
	{"pg_attribute", "attrelid"}:  byOID,
	{"pg_attrdef", "adrelid"}:     byOID,
	{"pg_index", "indexrelid"}:    byOID,
	{"pg_index", "indrelid"}:      indexesOf,
	{"pg_constraint", "oid"}:      holderOf,
	{"pg_constraint", "conrelid"}: byOptionalOID,
	{"pg_constraint", "contypid"}: byOptionalOID,
	{"pg_constraint", "conname"}:  byPartName,
	{"pg_trigger", "oid"}:         holderOf,
	{"pg_trigger", "tgrelid"}:     byOID,
	{"pg_trigger", "tgname"}:      byPartName,
	{"pg_policy", "polrelid"}:     byOID,
	{"pg_policy", "polname"}:      byName,
	{"pg_type", "oid"}:            byOID,
	{"pg_type", "typname"}:        byName,
	{"pg_enum", "enumtypid"}:      byOID,
	{"pg_proc", "proname"}:        byName,
	{"pg_sequence", "seqrelid"}:   byOID,
	{"pg_rewrite", "ev_class"}:    byOID,
	{"pg_inherits", "inhrelid"}:   holderOf,
	{"pg_description", "objoid"}:  holderOf,
	{"pg_depend", "objid"}:        sequenceByOID,
	{"pg_depend", "refobjid"}:     dependentsOfTable,
}

func byOID(r catalog.Reader, oid types.Datum) ([]*catalog.Relation, bool) {
	if rel, ok := r.RelationByOID(oid.(uint32)); ok {
		return []*catalog.Relation{rel}, true
	}
	return nil, true
}

// byOptionalOID is for a column that is 0 in the rows of other kinds of objects.
func byOptionalOID(r catalog.Reader, oid types.Datum) ([]*catalog.Relation, bool) {
	found, _ := byOID(r, oid)
	return found, oid != uint32(0)
}

func sequenceByOID(r catalog.Reader, oid types.Datum) ([]*catalog.Relation, bool) {
	found, _ := byOID(r, oid)
	return found, found != nil && found[0].Sequence != nil
}

func byName(r catalog.Reader, value types.Datum) ([]*catalog.Relation, bool) {
	name, ok := value.(string)
	return catalog.Named(r, name), ok
}

// byPartName finds the holders of constraints or triggers. A key has the name of its index, and a
// partition shows the constraints and triggers of the tables above it.
func byPartName(r catalog.Reader, name types.Datum) ([]*catalog.Relation, bool) {
	found, ok := byName(r, name)
	for _, rel := range found {
		switch rel.Kind {
		case catalog.KindIndex:
			table, _ := byOID(r, rel.IndexOf)
			found = append(found, table...)
		case catalog.KindPartitioned:
			for _, part := range rel.Table.AllParts(r) {
				found = append(found, part.Relation())
			}
		}
	}
	return found, ok
}

// holderOf finds the descriptor that describes an object, which for an index, a constraint or a trigger
// is that of its table or domain.
func holderOf(r catalog.Reader, value types.Datum) ([]*catalog.Relation, bool) {
	oid := value.(uint32)
	rel, ok := r.RelationByOID(oid)
	switch {
	case ok && rel.Kind == catalog.KindIndex:
		return byOID(r, rel.IndexOf)
	case ok:
		return []*catalog.Relation{rel}, true
	}
	found := slices.DeleteFunc(catalog.Mentioning(r, oid), func(rel *catalog.Relation) bool { return !rel.HasPart(oid) })
	return found, len(found) > 0
}

func indexesOf(r catalog.Reader, table types.Datum) (found []*catalog.Relation, _ bool) {
	if rel, ok := r.RelationByOID(table.(uint32)); ok && rel.Table != nil {
		for i := range rel.Table.Indexes {
			index, _ := byOID(r, rel.Table.Indexes[i].OID)
			found = append(found, index...)
		}
	}
	return found, true
}

func dependentsOfTable(r catalog.Reader, oid types.Datum) ([]*catalog.Relation, bool) {
	rel, ok := r.RelationByOID(oid.(uint32))
	if !ok || rel.Table == nil {
		return nil, false
	}
	return append(catalog.Mentioning(r, rel.OID), rel), true
}
