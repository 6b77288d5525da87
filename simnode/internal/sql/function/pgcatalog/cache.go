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
	indexes map[int]map[types.Datum][]types.Row
}

// With returns the rows that have a value in a column of OIDs or names, in their order.
func (c *Contents) With(column int, value types.Datum) []types.Row {
	index := c.indexes[column]
	if index == nil {
		index = map[types.Datum][]types.Row{}
		for _, row := range c.Rows {
			index[row[column]] = append(index[row[column]], row)
		}
		c.indexes[column] = index
	}
	return index[value]
}

// Contents is Rows by way of the session's cache. That keeps the tables of pg_catalog, which depend
// only on the descriptors and the search path, but no view such as pg_locks.
func (s *Source) Contents(t *catalog.Table) (*Contents, error) {
	var kept map[*catalog.Table]*Contents
	if s.Session != nil && t.Kind() == catalog.KindTable {
		if kept = s.currentCache().catalogs; kept[t] != nil {
			return kept[t], nil
		}
	}
	rows, err := s.Rows(t)
	if err != nil {
		return nil, err
	}
	contents := &Contents{Rows: rows, indexes: map[int]map[types.Datum][]types.Row{}}
	if kept != nil {
		kept[t] = contents
	}
	return contents, nil
}

// RowsOf returns the rows of a table of pg_catalog that have an OID in their first column.
func (s *Source) RowsOf(table string, oid uint32) ([]types.Row, error) {
	contents, err := s.Contents(catalog.SystemTableIn(s.Reader, table))
	if err != nil {
		return nil, err
	}
	return contents.With(0, oid), nil
}

// Cell returns a column of the row that has an OID in a catalog; nil if there is no such row.
func (s *Source) Cell(table string, oid uint32, column string) types.Datum {
	rows, _ := s.RowsOf(table, oid)
	if len(rows) == 0 {
		return nil
	}
	return rows[0][formOf(catalog.SystemTableIn(s.Reader, table)).at[column]]
}

// cache has what a session has made of some descriptors, which are immutable.
type cache struct {
	relations []*catalog.Relation
	// version stands for relations, unless it is zero.
	version  mvcc.CatalogVersion
	path     catalog.Path
	catalogs map[*catalog.Table]*Contents
}

// currentCache returns the session's cache, emptied if the database has changed.
func (s *Source) currentCache() *cache {
	var version, unknown mvcc.CatalogVersion
	if tx, ok := s.Reader.(*mvcc.Txn); ok {
		version = tx.CatalogVersion()
	}
	c, ok := s.Session.CatalogRows.(*cache)
	ok = ok && slices.Equal(c.path, s.Path)
	if ok && version != unknown && version == c.version {
		return c
	}
	if relations := s.Reader.Relations(); !ok || !slices.Equal(c.relations, relations) {
		c = &cache{relations: relations, path: s.Path, catalogs: map[*catalog.Table]*Contents{}}
		s.Session.CatalogRows = c
	}
	c.version = version
	return c
}
