package pgcatalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/types"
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
		c = &cache{relations: relations, path: s.Path, rows: map[string][]types.Row{}}
		s.Session.CatalogRows = c
	}
	return c.rows
}
