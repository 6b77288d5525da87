package storedsql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Describe tells what an expression is that a descriptor keeps.
func Describe(meaning analyze.Context, namer deparse.Namer, k core.Kept) (core.Expression, error) {
	if k.Body != nil {
		return describeBody(meaning, namer, k.Body)
	}
	if k.Policy != nil {
		return describeTargets(meaning, namer, k)
	}
	written, err := analyze.ParseExpr(meaning, k.SQL)
	if err != nil {
		return core.Expression{}, err
	}
	t := keptColumns(meaning.Catalog, k)
	aliases := []string{""}
	if k.Trigger {
		aliases = []string{"old", "new"}
	}
	x, q, err := analyze.OverRows(meaning, written, t, aliases...)
	if err == nil && k.To != 0 {
		x, err = analyze.Assign(meaning, x, k.To, k.TypMod, "", written)
	}
	if err != nil {
		return core.Expression{}, err
	}
	out := core.Expression{Name: analyze.ColumnName(written), Type: x.Type(), TypMod: tree.TypmodOf(x), SyntaxCall: isSyntaxCall(x)}
	options := deparse.Options{Namer: namer, Query: q, Pretty: k.Pretty, Columns: []string{}}
	for _, c := range t.Columns {
		options.Columns = append(options.Columns, namer.Quote(c.Name))
	}
	if k.Value != 0 {
		options.Columns = []string{"VALUE"}
	}
	if k.Trigger {
		options.Columns = nil
	}
	tree.Any(x, func(x tree.Expr) bool {
		if c, ok := x.(*tree.Column); ok && !slices.Contains(out.Columns, c.Attr) {
			out.Columns = append(out.Columns, c.Attr)
		}
		return false
	})
	out.SQL, err = deparse.Expr(x, options)
	return out, err
}

func isSyntaxCall(x tree.Expr) bool {
	call, ok := x.(*tree.Call)
	return ok && call.Syntax
}

// keptColumns gives a table of the columns that an expression can name.
func keptColumns(r catalog.Reader, k core.Kept) *catalog.Table {
	if k.Value != 0 {
		return &catalog.Table{Columns: []catalog.Column{{Name: "value", Type: k.Value, TypMod: types.NoTypmod}}}
	}
	if rel, ok := r.RelationByOID(k.Table); ok && rel.Table != nil {
		return rel.Table
	}
	return &catalog.Table{}
}

// describeTargets writes the select list of a stored query over one table.
func describeTargets(c analyze.Context, namer deparse.Namer, k core.Kept) (core.Expression, error) {
	q, err := analyze.Stored(c, k.Policy)
	if err != nil {
		return core.Expression{}, err
	}
	t := cmp.Or(q.Rels[0].Table, q.Rels[0].View)
	q.Rels[0].Name = t.Name
	options := deparse.Options{Namer: namer, Query: q, Pretty: k.Pretty}
	for _, c := range t.Columns {
		options.Columns = append(options.Columns, namer.Quote(c.Name))
	}
	texts, targets := make([]string, len(q.Targets)), make([]core.Expression, len(q.Targets))
	for i, x := range q.Targets {
		if texts[i], err = deparse.Expr(x, options); err != nil {
			break
		}
		targets[i].SQL = texts[i]
		targets[i].SyntaxCall = isSyntaxCall(x)
		if column, ok := x.(*tree.Column); ok && column.Attr >= 0 {
			targets[i].Columns = []int{column.Attr}
		}
	}
	return core.Expression{SQL: strings.Join(texts, ", "), Targets: targets}, err
}
