package relation

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// A table keeps the expressions of its checks, indexes and generated columns as SQL, which
// names its columns and nothing of the table itself, so that it can be renamed.

// plainSQL binds the names of a stored expression, and removes the table's name before its columns.
func (d *draft) plainSQL(m analyze.Context, text string) (string, error) {
	text, err := storedsql.RewriteColumns(m, text, func(r *ast.ColumnRef) string { return catalog.QuoteIdentifier(r.Name) })
	if err != nil {
		return "", err
	}
	return storedsql.BindExpr(m, text, d.Table)
}

// fixedSQL is plainSQL for an expression of an index, which must mean the same on every node,
// for every session and at any time: what the clock and the settings decide of a literal is
// written out.
func (d *draft) fixedSQL(m analyze.Context, text string, x tree.Expr) (string, error) {
	if !tree.Any(x, depends) {
		return d.plainSQL(m, text)
	}
	o := deparse.Options{Namer: d.Env.Classes(d.Tx), Columns: []string{}}
	for _, column := range d.Columns {
		o.Columns = append(o.Columns, catalog.QuoteIdentifier(column.Name))
	}
	text, err := deparse.Expr(x, o)
	if err != nil {
		return "", err
	}
	return d.plainSQL(m, text)
}

// depends reports whether the text of a constant may mean something else elsewhere: dates,
// times, intervals, and arrays and ranges, which may be of them.
func depends(x tree.Expr) bool {
	c, ok := x.(*tree.Const)
	if !ok || c.Value == nil {
		return false
	}
	t := pgdata.TypeByOID(c.T)
	return t != nil && strings.IndexByte("DTAR", t.Category) >= 0
}

// names reports whether a stored expression names a column.
func (c *Command) names(text, column string) bool {
	if text == "" || !strings.Contains(text, strings.ReplaceAll(column, `"`, `""`)) {
		return false
	}
	refs, err := storedsql.ColumnRefs(c.Meaning(), text)
	return err == nil && slices.ContainsFunc(refs, func(r *ast.ColumnRef) bool { return r.Name == column })
}
