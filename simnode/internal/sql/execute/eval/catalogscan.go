package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// catalogRows gives the rows of a system catalog: with keys only those that the narrowest key finds.
func (c *Compiler) catalogRows(t *catalog.Table, keys []plan.CatalogKey) producer {
	values := make([]Eval, len(keys))
	for i, k := range keys {
		values[i] = c.Expr(k.Value)
	}
	whole := c.MayRunDDL || t.Kind() != catalog.KindTable
	return func(f *Frame, yield func(types.Row) (bool, error)) error {
		wanted := make([]pgcatalog.Key, 0, len(keys))
		for i, k := range keys {
			if value, err := values[i](f); err == nil { // the filter raises an error if a row gets that far
				wanted = append(wanted, pgcatalog.Key{Column: k.Column, Value: value})
			}
		}
		rows, err := f.searchCatalog(t, wanted, whole)
		if err != nil {
			return err
		}
		_, err = yieldRows(rows, yield)
		return err
	}
}

// namedCatalogRows gives at least the rows of a system catalog that have one of some names.
func (c *Compiler) namedCatalogRows(t *catalog.Table, list plan.CatalogNames) producer {
	values := make([]Eval, len(list.Names))
	for i, name := range list.Names {
		values[i] = c.Expr(name)
	}
	return func(f *Frame, yield func(types.Row) (bool, error)) (err error) {
		if kept := f.catalogs[t]; kept != nil {
			_, err = yieldRows(kept.Rows, yield)
			return err
		}
		names := make([]types.Datum, len(values))
		for i, value := range values {
			if names[i], err = value(f); err != nil {
				return err
			}
		}
		source := pgcatalog.Source{Classes: f.Session.Classes(f.Tx), Session: f.Session}
		rows, err := source.SearchNames(t, list.Column, names, &f.searches)
		if err != nil {
			return err
		}
		_, err = yieldRows(rows, yield)
		return err
	}
}

// searchCatalog returns at least the rows that have all keys. With whole it first makes all rows, so
// that DDL during the run doesn't show.
func (r *Run) searchCatalog(t *catalog.Table, keys []pgcatalog.Key, whole bool) ([]types.Row, error) {
	if !whole && r.catalogs[t] == nil {
		source := pgcatalog.Source{Classes: r.Session.Classes(r.Tx), Session: r.Session}
		return source.Search(t, keys, &r.searches)
	}
	contents, err := r.catalog(t, t.Kind() == catalog.KindTable)
	if err != nil {
		return nil, err
	}
	return contents.Search(keys), nil
}

// catalog reads a system catalog. With keep, the rest of the run sees the same rows.
func (r *Run) catalog(t *catalog.Table, keep bool) (*pgcatalog.Contents, error) {
	if contents, ok := r.catalogs[t]; ok {
		return contents, nil
	}
	source := pgcatalog.Source{Classes: r.Session.Classes(r.Tx), Session: r.Session}
	contents, err := source.Contents(t)
	if err == nil && keep {
		if r.catalogs == nil {
			r.catalogs = map[*catalog.Table]*pgcatalog.Contents{}
		}
		r.catalogs[t] = contents
	}
	return contents, err
}

// KeepCatalogs fixes the rows of the system catalogs that q reads. A snapshot doesn't do that:
// the rows are made of descriptors, and a transaction always sees its newest ones.
func (r *Run) KeepCatalogs(q *Query) (err error) {
	tree.Walk(&tree.Subquery{Query: q.plan.Query}, nil, func(q *tree.Query) {
		for _, rel := range q.Rels {
			if t := rel.Table; err == nil && t != nil && t.System() {
				_, err = r.catalog(t, true)
			}
		}
	})
	return err
}
