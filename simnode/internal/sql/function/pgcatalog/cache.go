package pgcatalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// cacheable are the large catalogs that depend only on the descriptors and the search path.
// Migrations and pg_dump read them once for each object.
var cacheable = []string{
	"pg_attribute", "pg_class", "pg_constraint", "pg_depend", "pg_description", "pg_index", "pg_proc", "pg_type",
	"pg_amop", "pg_amproc", "pg_opclass", "pg_operator", "pg_opfamily",
}

// cache has the rows that a session has made of some descriptors, which are immutable.
type cache struct {
	relations []*catalog.Relation
	path      catalog.Path
	rows      map[string][]types.Row
	byOID     map[keyColumn]map[types.Datum][]types.Row
}

type keyColumn struct {
	catalog string
	column  int
}

// RowsWith is Rows, but may leave out those that have another value in a column of OIDs.
func (s *Source) RowsWith(t *catalog.Table, column int, oid types.Datum) ([]types.Row, error) {
	all, err := s.Rows(t)
	if err != nil || s.Session == nil || !slices.Contains(cacheable, t.Name) {
		return all, err
	}
	c, key := s.Session.CatalogRows.(*cache), keyColumn{t.Name, column} // Rows has brought it up to date
	if c.byOID[key] == nil {
		groups := map[types.Datum][]types.Row{}
		for _, row := range all {
			groups[row[column]] = append(groups[row[column]], row)
		}
		c.byOID[key] = groups
	}
	return c.byOID[key][oid], nil
}

// cached returns the session's rows by catalog, emptied if the database has changed. It returns
// nil if the named catalog isn't kept.
func (s *Source) cached(name string) map[string][]types.Row {
	if s.Session == nil || !slices.Contains(cacheable, name) {
		return nil
	}
	relations := s.Reader.Relations()
	c, ok := s.Session.CatalogRows.(*cache)
	if !ok || !slices.Equal(c.relations, relations) || !slices.Equal(c.path, s.Path) {
		c = &cache{relations: relations, path: s.Path, rows: map[string][]types.Row{}, byOID: map[keyColumn]map[types.Datum][]types.Row{}}
		s.Session.CatalogRows = c
	}
	return c.rows
}
