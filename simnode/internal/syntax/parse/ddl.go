package parse

import (
	"cmp"
	"slices"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (t *translator) createSchema(s *pgquery.CreateSchemaStmt) *ast.CreateSchema {
	out := &ast.CreateSchema{Name: s.Schemaname, IfNotExists: s.IfNotExists}
	if s.Authrole != nil {
		owner := t.role(s.Authrole)
		out.Owner = &owner
	}
	for _, n := range s.SchemaElts {
		node, _ := t.command(n)
		if d, ok := node.(ast.Definition); ok {
			out.Elements = append(out.Elements, d)
		}
	}
	return out
}

func (t *translator) drop(s *pgquery.DropStmt) (ast.Node, ast.Kind) {
	t.carry(s, "objects", "remove_type", "behavior", "missing_ok", "concurrent")
	if s.RemoveType == pgquery.ObjectType_OBJECT_INDEX {
		return t.dropIndex(s), ast.KindDefinition
	}
	if d := t.dropRoutine(s); d != nil {
		return d, ast.KindDefinition
	}
	return t.dropObjects(s), ast.KindDefinition
}

// dropNames gives the names that a DROP lists, without their places.
func (t *translator) dropNames(s *pgquery.DropStmt) []ast.TableName {
	var out []ast.TableName
	for _, n := range s.Objects {
		schema, name := t.qualified(t.list(n))
		out = append(out, ast.TableName{Schema: schema, Name: name})
	}
	return out
}

func (t *translator) truncate(s *pgquery.TruncateStmt) *ast.Truncate {
	t.carry(s, "relations", "behavior", "restart_seqs")
	out := &ast.Truncate{Restart: s.RestartSeqs, Cascade: s.Behavior == pgquery.DropBehavior_DROP_CASCADE}
	for _, n := range s.Relations {
		name, _ := t.rangeVar(n.GetRangeVar())
		out.Tables = append(out.Tables, name)
		if !n.GetRangeVar().GetInh() {
			out.Only = append(out.Only, name)
		}
	}
	return out
}

// entryCommand translates the commands on statistics and publications; nil for any other.
func (t *translator) entryCommand(n *pgquery.Node) ast.Node {
	if s := n.GetCreateStatsStmt(); s != nil {
		if s.Defnames == nil {
			t.fail(sqlerr.Unsupported("CREATE STATISTICS without a name").Since(16, "Omitting the name"))
		}
		out := &ast.CreateStatistics{Name: t.typeObject(s.Defnames), Kinds: t.names(s.StatTypes), IfNotExists: s.IfNotExists}
		if out.Table, _ = t.rangeVar(s.Relations[0].GetRangeVar()); len(s.Relations) > 1 || out.Table.Name == "" {
			t.fail(sqlerr.New("0A000", "only a single relation is allowed in CREATE STATISTICS"))
		}
		for _, e := range s.Exprs {
			key := e.GetStatsElem()
			out.Keys = append(out.Keys, cmp.Or(t.sql(key.GetExpr()), quotedName(key.GetName())))
		}
		return out
	}
	if s := n.GetAlterStatsStmt(); s != nil {
		out := &ast.AlterStatistics{Object: ast.Object{Kind: ast.ObjectStatistics}, Target: -1, IfExists: s.MissingOk}
		if out.Object.Schema, out.Object.Name = t.qualified(s.Defnames); s.Stxstattarget != nil {
			out.Target = min(s.Stxstattarget.GetInteger().GetIval(), 10000)
		} else {
			t.requireSyntax(pgdata.V17, "SET STATISTICS DEFAULT", "default")
		}
		return out
	}
	if s := n.GetCreatePublicationStmt(); s != nil {
		return &ast.Publication{Verb: "CREATE", Name: s.Pubname, All: s.ForAllTables, Tables: t.published(s.Pubobjects), Only: t.published(withoutHeirs(s.Pubobjects)), Options: t.options(s.Options)}
	}
	if s := n.GetAlterPublicationStmt(); s != nil {
		return &ast.Publication{
			Verb: "ALTER", Name: s.Pubname, Tables: t.published(s.Pubobjects), Only: t.published(withoutHeirs(s.Pubobjects)), Options: t.options(s.Options),
			Drop: s.Action == pgquery.AlterPublicationAction_AP_DropObjects, Replace: s.Action == pgquery.AlterPublicationAction_AP_SetObjects,
		}
	}
	return nil
}

// withoutHeirs returns those tables of a publication that are named with ONLY.
func withoutHeirs(ns []*pgquery.Node) []*pgquery.Node {
	return slices.DeleteFunc(slices.Clone(ns), func(n *pgquery.Node) bool { return n.GetPublicationObjSpec().GetPubtable().GetRelation().GetInh() })
}

func (t *translator) published(ns []*pgquery.Node) []ast.TableName {
	var out []ast.TableName
	for _, n := range ns {
		table := n.GetPublicationObjSpec().GetPubtable()
		if table == nil {
			t.unsupported("a publication of TABLES IN SCHEMA")
		}
		t.carry(table, "relation")
		name, _ := t.rangeVar(table.GetRelation())
		out = append(out, name)
	}
	return out
}

// databaseCommand translates the commands that only databases have; nil for any other.
func (t *translator) databaseCommand(n *pgquery.Node) ast.Node {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_CreatedbStmt:
		return &ast.CreateDatabase{Name: s.CreatedbStmt.Dbname, Options: t.options(s.CreatedbStmt.Options)}
	case *pgquery.Node_AlterDatabaseStmt:
		return &ast.AlterDatabase{Name: s.AlterDatabaseStmt.Dbname, Options: t.options(s.AlterDatabaseStmt.Options)}
	case *pgquery.Node_DropdbStmt: // the grammar has no option but FORCE
		return &ast.DropDatabase{Name: s.DropdbStmt.Dbname, IfExists: s.DropdbStmt.MissingOk, Force: len(s.DropdbStmt.Options) > 0}
	}
	return nil
}
