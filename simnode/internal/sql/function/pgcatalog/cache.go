package pgcatalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Contents has the rows of a catalog, and hash indexes that are built at their first use. It belongs
// to one session.
type Contents struct {
	// Rows are shared and must not be changed.
	Rows    []types.Row
	indexes map[int]rowIndex
}

// rowIndex has rows by their value in a column.
type rowIndex map[types.Datum][]types.Row

func indexRows(rows []types.Row, column int) rowIndex {
	index := rowIndex{}
	for _, row := range rows {
		index[row[column]] = append(index[row[column]], row)
	}
	return index
}

// Search returns the rows that the narrowest key finds, in their order; without keys all.
func (c *Contents) Search(keys []Key) []types.Row {
	rows := c.Rows
	for _, k := range keys {
		if c.indexes == nil {
			c.indexes = map[int]rowIndex{}
		}
		if c.indexes[k.Column] == nil {
			c.indexes[k.Column] = indexRows(c.Rows, k.Column)
		}
		if found := c.indexes[k.Column][k.Value]; len(found) < len(rows) {
			rows = found
		}
	}
	return rows
}

// Contents is Rows by way of the session's cache. That keeps the tables of pg_catalog, which depend
// only on the descriptors and the search path, but no view such as pg_locks.
func (s *Source) Contents(t *catalog.Table) (*Contents, error) {
	var kept map[*catalog.Table]*Contents
	if s.Session != nil && t.Kind() == catalog.KindTable {
		if kept = s.keptCatalogs(); kept[t] != nil {
			return kept[t], nil
		}
	}
	rows, err := s.Rows(t)
	if err != nil {
		return nil, err
	}
	contents := &Contents{Rows: rows}
	if kept != nil {
		kept[t] = contents
	}
	return contents, nil
}

// RowsOf returns the rows of a table of pg_catalog that have an OID in their first column.
func (s *Source) RowsOf(table string, oid uint32) ([]types.Row, error) {
	return s.Search(catalog.SystemTableIn(s.Reader, table), []Key{{Value: oid}}, new(Searches))
}

// Cell returns a column of the row that has an OID in a catalog; nil if there is no such row.
func (s *Source) Cell(table string, oid uint32, column string) types.Datum {
	rows, _ := s.RowsOf(table, oid)
	if len(rows) == 0 {
		return nil
	}
	return rows[0][formOf(catalog.SystemTableIn(s.Reader, table)).at[column]]
}

// cache has what a session has made of the descriptors with one search path.
type cache struct {
	path catalog.Path
	// catalogs are made of relations, which are immutable. version stands for those, unless it is zero.
	catalogs  map[*catalog.Table]*Contents
	relations []*catalog.Relation
	version   mvcc.CatalogVersion
	// searches were made in the version searched.
	searches Searches
	searched mvcc.CatalogVersion
}

// catalogVersion returns the version of the descriptors. A transaction that has changed one has none.
func (s *Source) catalogVersion() (version mvcc.CatalogVersion, known bool) {
	if tx, ok := s.Reader.(*mvcc.Txn); ok {
		version = tx.CatalogVersion()
	}
	return version, version != mvcc.CatalogVersion{}
}

// sessionCache returns the session's cache, emptied if the search path has changed.
func (s *Source) sessionCache() *cache {
	c, ok := s.Session.CatalogRows.(*cache)
	if !ok || !slices.Equal(c.path, s.Path) {
		c = &cache{path: s.Path, catalogs: map[*catalog.Table]*Contents{}}
		s.Session.CatalogRows = c
	}
	return c
}

// keptCatalogs returns the session's whole catalogs, emptied if the database has changed.
func (s *Source) keptCatalogs() map[*catalog.Table]*Contents {
	c := s.sessionCache()
	version, known := s.catalogVersion()
	if known && version == c.version {
		return c.catalogs
	}
	if relations := s.Reader.Relations(); !slices.Equal(c.relations, relations) {
		c.relations = relations
		c.catalogs = map[*catalog.Table]*Contents{}
	}
	c.version = version
	return c.catalogs
}

// keptSearches returns the session's searches, emptied if the database has changed. It returns nil
// if only a look at all descriptors could tell that.
func (s *Source) keptSearches() *Searches {
	version, known := s.catalogVersion()
	if !known || s.Session == nil {
		return nil
	}
	c := s.sessionCache()
	if c.searched != version {
		c.searches = nil
		c.searched = version
	}
	return &c.searches
}
