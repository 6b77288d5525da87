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
	return func(f *Frame, yield func(types.Row) (bool, error)) error {
		contents, err := f.catalog(t, t.Kind() == catalog.KindTable)
		if err != nil {
			return err
		}
		rows := contents.Rows
		for i, k := range keys {
			value, err := values[i](f)
			if err != nil {
				continue // the filter raises it if a row gets that far
			}
			if found := contents.With(k.Column, value); len(found) < len(rows) {
				rows = found
			}
		}
		for _, row := range rows {
			if more, err := yield(row); err != nil || !more {
				return err
			}
		}
		return nil
	}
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
