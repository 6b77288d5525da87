package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// returning analyses RETURNING over the new row of the table, which is relation 0 of a
// query of its own.
func (s *scope) returning(t *catalog.Table, alias string, ts []ast.Target) ([]tree.Expr, []tree.OutputColumn, error) {
	if len(ts) == 0 {
		return nil, nil, nil
	}
	level := &scope{analyzer: s.analyzer, parent: s.parent, query: &tree.Query{}, ctes: s.ctes}
	it, err := level.targetItem(t, alias)
	if err != nil {
		return nil, nil, err
	}
	return level.returningList([]*item{s.former.item(it)}, ts)
}

// returningList analyses RETURNING. The first item is the table that the command writes to.
func (s *scope) returningList(items []*item, ts []ast.Target) ([]tree.Expr, []tree.OutputColumn, error) {
	if len(ts) == 0 {
		return nil, nil, nil
	}
	if s.Values.Version >= pgdata.V18 {
		items = s.withRowVersions(items)
	}
	inner := s.with("RETURNING", items)
	exprs, columns, places, err := inner.targets(ts)
	if err != nil {
		return nil, nil, err
	}
	return exprs, columns, s.settleTargets(exprs, columns, places)
}

// withRowVersions adds OLD and NEW of PostgreSQL 18. A table or an alias of such a name goes first. A
// trigger's variable doesn't, and so is ambiguous.
func (s *scope) withRowVersions(items []*item) []*item {
	out := slices.Clip(items)
	for _, version := range []tree.RowVersion{tree.OldRow, tree.NewRow} {
		if !slices.ContainsFunc(items, func(it *item) bool { return it.answersTo("", version.String()) }) {
			out = append(out, s.versionItem(*items[0], version))
		}
	}
	return out
}

// versionItem makes OLD or NEW of the target's item.
func (s *scope) versionItem(it item, version tree.RowVersion) *item {
	it.schema, it.name = "", version.String()
	it.version = version
	it.open = false
	it.columns = slices.Clone(it.columns)
	if parent := s.former.parent; parent != nil {
		it.opened = parent
		it.columns = inheritedColumns(it.columns, s.former.table, parent)
	}
	for i := range it.columns {
		it.columns[i].version = version
	}
	return &it
}

// inheritedColumns returns those columns of an heir that its parent has, in the parent's order.
func inheritedColumns(columns []itemColumn, heir, parent *catalog.Table) []itemColumn {
	var out []itemColumn
	for _, c := range parent.Columns {
		if i, ok := heir.Column(c.Name); ok {
			out = append(out, columns[i])
		}
	}
	return out
}

// inVersion returns x, an expression over the changed row up levels above, for a version of that row.
// The result is NULL if there is no such version, even for a constant column of a view.
func inVersion(x tree.Expr, up int, version tree.RowVersion) tree.Expr {
	if version == tree.CurrentRow {
		return x
	}
	x = rewrite.InVersion(x, up, version)
	switch x.(type) {
	case *tree.Column, *tree.WholeRow:
		return x
	}
	absent := &tree.IsNull{Arg: &tree.Column{T: types.TID, TypMod: types.NoTypmod, Attr: tree.CTID, Up: up, Version: version}}
	return &tree.Case{T: x.Type(), Whens: []tree.When{{Cond: absent, Result: &tree.Const{T: x.Type()}}}, Else: x}
}
