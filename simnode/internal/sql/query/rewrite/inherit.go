package rewrite

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// InheritedRows returns the query for the rows of a table and its heirs. With oids the last column is
// tableoid.
func InheritedRows(t *catalog.Table, heirs []*catalog.Table, oids bool) *ast.Select {
	var all []*ast.Select
	for _, one := range append([]*catalog.Table{t}, heirs...) {
		targets := inheritedColumns(t, one)
		if oids {
			targets = append(targets, ast.Target{Expr: &ast.ColumnRef{Name: "tableoid"}})
		}
		all = append(all, selectOnly(one, targets...))
	}
	return union(all)
}

// inheritedColumns returns the columns of t for a query of one of its heirs. While ALTER TABLE adds a column,
// its default's function may read t before the heir has the column. The column is then a NULL of its type.
func inheritedColumns(t, heir *catalog.Table) []ast.Target {
	targets := columns(t, "")
	for i, target := range targets {
		if column, ok := target.Expr.(*ast.ColumnRef); ok && !heir.HasColumn(column.Name) {
			noRows := selectOnly(t, target)
			noRows.Where = &ast.Const{Kind: ast.ConstNull}
			targets[i].Expr = &ast.Subquery{Kind: ast.SubScalar, Query: noRows}
		}
	}
	return targets
}

func selectOnly(t *catalog.Table, targets ...ast.Target) *ast.Select {
	return &ast.Select{Targets: targets, From: []ast.FromItem{&ast.FromTable{Table: nameOf(t), Only: true}}}
}

// FindTable gives the table that a statement means by a name. Its columns have the names that the statement
// knows, and none if it doesn't know them.
type FindTable func(ast.TableName) (*catalog.Table, error)

// ExpandHeirs turns UPDATE or DELETE of a table with heirs into a query that changes each of them in
// WITH, and has a row for each changed one. It returns nil for any other statement. returns
// reports whether the statement has RETURNING.
func ExpandHeirs(r catalog.Reader, find FindTable, node ast.Node) (q *ast.Select, returns bool, err error) {
	var n ast.Update
	switch node := node.(type) {
	case *ast.Update:
		n = *node
	case *ast.Delete:
		n = ast.Update{With: node.With, Table: node.Table, Alias: node.Alias, Only: node.Only, From: node.Using, Where: node.Where, Returning: node.Returning}
	default:
		return nil, false, nil
	}
	parent, _ := find(n.Table) // the analysis reports an error
	if n.Only || parent == nil || parent.Heirs(r) == nil {
		return nil, false, nil
	}
	if n.Alias == "" {
		n.Table.AliasSchema = parent.Schema
	}
	with := &ast.With{}
	if n.With != nil {
		with.Recursive, with.CTEs = n.With.Recursive, slices.Clone(n.With.CTEs)
	}
	returns, position := n.Returning != nil, n.Table.At
	n.With, n.Only, n.Alias = nil, true, cmp.Or(n.Alias, n.Table.Name)
	if n.Returning, err = returning(&n, parent); err != nil {
		return nil, false, err
	}
	var all []*ast.Select
	for i, t := range append([]*catalog.Table{parent}, parent.Heirs(r)...) {
		if t.RowSecurity || slices.ContainsFunc(t.Triggers, func(g catalog.Trigger) bool { return i > 0 && !g.EachRow || g.Old+g.New != "" }) {
			return nil, false, sqlerr.Unsupported("a change of inheriting tables with statement triggers or row-level security")
		}
		one := n
		if i > 0 {
			one.Table = ast.TableName{Schema: t.Schema, Name: t.Name, Heir: true, AliasSchema: n.Table.AliasSchema, Parent: &n.Table}
		}
		cte := &ast.CTE{Name: fmt.Sprintf("*HEIR %d %d*", position, i), Query: &one}
		if n.Set == nil {
			cte.Query = &ast.Delete{Table: one.Table, Alias: n.Alias, Only: true, Using: n.From, Where: n.Where, Returning: n.Returning}
		}
		with.CTEs = append(with.CTEs, cte)
		all = append(all, &ast.Select{Targets: []ast.Target{{Expr: &ast.Star{}}}, From: []ast.FromItem{&ast.FromTable{Table: ast.TableName{Name: cte.Name}}}})
	}
	q = union(all)
	q.With = with
	return q, returns, nil
}

// ExpandHeirsWith applies Expand to the commands of a WITH.
func ExpandHeirsWith(r catalog.Reader, find FindTable, ctes []*ast.CTE) ([]*ast.CTE, error) {
	var out []*ast.CTE
	for _, c := range ctes {
		q, _, err := ExpandHeirs(r, find, c.Query)
		if err != nil {
			return nil, err
		}
		if q != nil {
			out = append(out, q.With.CTEs...)
			q.With, c = nil, &ast.CTE{At: c.At, Name: c.Name, Columns: c.Columns, Query: q}
		}
		out = append(out, c)
	}
	return out, nil
}

// returning spells the stars out, since heirs have more columns than the table.
func returning(n *ast.Update, t *catalog.Table) ([]ast.Target, error) {
	if n.Returning == nil {
		return []ast.Target{{Expr: &ast.Const{Kind: ast.ConstNull}}}, nil
	}
	var out []ast.Target
	for _, target := range n.Returning {
		switch star, ok := target.Expr.(*ast.Star); {
		case !ok || star.Table != "" && star.Table != n.Alias:
			out = append(out, target)
		case star.Table == "" && n.From != nil:
			return nil, sqlerr.Unsupported("RETURNING * of a join with inheriting tables")
		default:
			out = append(out, columns(t, n.Alias)...)
		}
	}
	return out, nil
}

func nameOf(t *catalog.Table) ast.TableName { return ast.TableName{Schema: t.Schema, Name: t.Name} }

func columns(t *catalog.Table, alias string) []ast.Target {
	var out []ast.Target
	for _, c := range t.Columns {
		if c.Name != "" {
			out = append(out, ast.Target{Expr: &ast.ColumnRef{Table: alias, Name: c.Name}})
		}
	}
	return out
}

// union joins queries by UNION ALL, in a balanced tree: a table may have thousands of heirs.
func union(all []*ast.Select) *ast.Select {
	if len(all) == 1 {
		return all[0]
	}
	half := len(all) / 2
	return &ast.Select{Set: &ast.SetOperation{Kind: ast.SetUnion, All: true, Left: union(all[:half]), Right: union(all[half:])}}
}
