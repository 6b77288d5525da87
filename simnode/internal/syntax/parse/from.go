package parse

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (t *translator) from(ns []*pgquery.Node) []ast.FromItem {
	var out []ast.FromItem
	for _, n := range ns {
		out = append(out, t.fromItem(n))
	}
	return out
}

func (t *translator) fromItem(n *pgquery.Node) ast.FromItem {
	switch f := n.GetNode().(type) {
	case *pgquery.Node_RangeVar:
		name, alias := t.rangeVar(f.RangeVar)
		return &ast.FromTable{
			Table: name, Only: !f.RangeVar.Inh,
			Alias: ast.Alias{Name: alias, Columns: t.names(f.RangeVar.GetAlias().GetColnames())},
		}
	case *pgquery.Node_RangeTableSample:
		s := f.RangeTableSample
		t.carry(s, "relation", "method", "args", "location")
		_, method := t.qualified(s.Method)
		if method != "system" && method != "bernoulli" && method != "system_rows" || len(s.Args) != 1 {
			t.unsupported("TABLESAMPLE " + method)
		}
		out := t.fromItem(s.Relation).(*ast.FromTable)
		out.Sample, out.SampleRows = t.expr(s.Args[0]), method == "system_rows"
		return out
	case *pgquery.Node_RangeFunction:
		return t.fromFunctions(f.RangeFunction)
	case *pgquery.Node_RangeSubselect:
		return t.fromQuery(f.RangeSubselect)
	case *pgquery.Node_JoinExpr:
		return t.join(f.JoinExpr)
	}
	t.refuse(n)
	return &ast.FromTable{}
}

func (t *translator) alias(a *pgquery.Alias) ast.Alias {
	return ast.Alias{Name: a.GetAliasname(), Columns: t.names(a.GetColnames())}
}

func (t *translator) fromQuery(r *pgquery.RangeSubselect) *ast.FromQuery {
	t.carry(r, "subquery", "alias", "lateral")
	if r.Alias == nil && t.release < pgdata.V16 {
		what := "subquery"
		if r.Subquery.GetSelectStmt().GetValuesLists() != nil {
			what = "VALUES"
		}
		t.fail(sqlerr.New("42601", "%s in FROM must have an alias", what).SimulatedSince(16, "A subquery without an alias"))
	}
	return &ast.FromQuery{Query: t.subquery(r.Subquery), Alias: t.alias(r.Alias), Lateral: r.Lateral}
}

func (t *translator) fromFunctions(f *pgquery.RangeFunction) *ast.FromFunctions {
	t.carry(f, "lateral", "functions", "alias", "is_rowsfrom", "ordinality", "coldeflist")
	out := &ast.FromFunctions{Alias: t.alias(f.Alias), Ordinality: f.Ordinality, Lateral: f.Lateral}
	for _, n := range f.Functions {
		items := t.list(n)
		if len(items) == 0 {
			t.refuse(n)
			return out
		}
		call := ast.FromCall{Call: t.expr(items[0])}
		if len(items) > 1 && items[1].GetList() != nil {
			call.Columns = t.columnTypes(items[1].GetList().Items)
		}
		out.Calls = append(out.Calls, call)
	}
	if len(f.Coldeflist) > 0 {
		out.Calls[0].Columns = t.columnTypes(f.Coldeflist)
	}
	return out
}

func (t *translator) columnTypes(ns []*pgquery.Node) []ast.ColumnType {
	var out []ast.ColumnType
	for _, n := range ns {
		d := n.GetColumnDef()
		if d == nil {
			t.refuse(n)
			return out
		}
		t.carry(d, "colname", "type_name", "is_local", "location")
		out = append(out, ast.ColumnType{Name: d.Colname, Type: t.typeName(d.TypeName)})
	}
	return out
}

func (t *translator) join(j *pgquery.JoinExpr) *ast.Join {
	t.carry(j, "jointype", "is_natural", "larg", "rarg", "using_clause", "join_using_alias", "quals", "alias", "rtindex")
	out := &ast.Join{
		Natural: j.IsNatural, Left: t.fromItem(j.Larg), Right: t.fromItem(j.Rarg),
		Using: t.names(j.UsingClause), UsingAlias: j.JoinUsingAlias.GetAliasname(), On: t.optional(j.Quals), Alias: t.alias(j.Alias),
	}
	switch j.Jointype {
	case pgquery.JoinType_JOIN_INNER:
		out.Kind = ast.JoinInner
	case pgquery.JoinType_JOIN_LEFT:
		out.Kind = ast.JoinLeft
	case pgquery.JoinType_JOIN_RIGHT:
		out.Kind = ast.JoinRight
	default:
		out.Kind = ast.JoinFull
	}
	return out
}
