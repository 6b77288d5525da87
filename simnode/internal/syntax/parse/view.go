package parse

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// viewCommand translates the commands that keep a query or its rows; nil for any other.
func (t *translator) viewCommand(n *pgquery.Node) ast.Node {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_ViewStmt:
		return t.createView(s.ViewStmt)
	case *pgquery.Node_CreateTableAsStmt:
		c := s.CreateTableAsStmt
		t.carry(c, "query", "into", "objtype", "if_not_exists", "is_select_into")
		out := t.tableAs(c.Into, c.Query)
		out.IfNotExists, out.Materialized = c.IfNotExists, c.Objtype == pgquery.ObjectType_OBJECT_MATVIEW
		if out.Materialized && t.params > 0 {
			t.fail(sqlerr.New("0A000", "materialized views may not be defined using bound parameters"))
		}
		return out
	case *pgquery.Node_RefreshMatViewStmt:
		r := s.RefreshMatViewStmt
		t.carry(r, "concurrent", "skip_data", "relation")
		out := &ast.RefreshView{Concurrently: r.Concurrent, NoData: r.SkipData}
		out.View, _ = t.rangeVar(r.Relation)
		return out
	case *pgquery.Node_SelectStmt:
		if into := s.SelectStmt.IntoClause; into != nil {
			s.SelectStmt.IntoClause = nil
			out := t.tableAs(into, n)
			out.Into = true
			return out
		}
	}
	return nil
}

func (t *translator) createView(s *pgquery.ViewStmt) ast.Node {
	t.carry(s, "view", "aliases", "query", "replace", "with_check_option", "options")
	out := &ast.CreateView{Columns: t.names(s.Aliases), With: t.parametersOfStorage(s.Options), Replace: s.Replace}
	out.View, out.Persistence = t.created(s.View, pgquery.OnCommitAction_ONCOMMIT_NOOP)
	out.Query, out.SQL = t.kept(s.Query)
	switch s.WithCheckOption {
	case pgquery.ViewCheckOption_LOCAL_CHECK_OPTION:
		out.Check = "local"
	case pgquery.ViewCheckOption_CASCADED_CHECK_OPTION:
		out.Check = "cascaded"
	}
	return out
}

func (t *translator) tableAs(into *pgquery.IntoClause, query *pgquery.Node) *ast.CreateTableAs {
	t.carry(into, "rel", "col_names", "options", "on_commit", "skip_data", "access_method", "table_space_name")
	out := &ast.CreateTableAs{Columns: t.names(into.ColNames), With: t.parametersOfStorage(into.Options), NoData: into.SkipData}
	out.Table, out.Persistence = t.created(into.Rel, into.OnCommit)
	if e := query.GetExecuteStmt(); e != nil {
		t.carry(e, "name", "params")
		out.Execute = &ast.Execute{Name: e.Name, Args: t.exprs(e.Params)}
		return out
	}
	out.Query, out.SQL = t.kept(query)
	return out
}

// kept reads a query whose text is kept.
func (t *translator) kept(n *pgquery.Node) (*ast.Select, string) {
	s := n.GetSelectStmt()
	if s.IntoClause != nil {
		t.fail(sqlerr.New("42601", "views must not contain SELECT INTO"))
	}
	return t.selectStmt(s), t.statement(n)
}
