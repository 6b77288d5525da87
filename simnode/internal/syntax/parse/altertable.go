package parse

import (
	"cmp"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (t *translator) createIndex(s *pgquery.IndexStmt) *ast.CreateIndex {
	t.tablespace(s.TableSpace)
	t.carry(s, "table_space", "idxname", "relation", "access_method", "index_params", "index_including_params", "options", "where_clause",
		"unique", "nulls_not_distinct", "concurrent", "if_not_exists")
	out := &ast.CreateIndex{
		Name: s.Idxname, Only: !s.Relation.GetInh(), Method: s.AccessMethod, Where: t.optional(s.WhereClause), WhereSQL: t.sql(s.WhereClause),
		With: t.parametersOfStorage(s.Options), Unique: s.Unique, NullsNotDistinct: s.NullsNotDistinct, Concurrently: s.Concurrent, IfNotExists: s.IfNotExists,
	}
	out.Table, _ = t.rangeVar(s.Relation)
	for _, n := range s.IndexParams {
		out.Keys = append(out.Keys, t.indexKey(n.GetIndexElem()))
	}
	for _, n := range s.IndexIncludingParams {
		out.Include = append(out.Include, t.includedColumn(n.GetIndexElem()))
	}
	return out
}

// includedColumn reads a column of INCLUDE. The grammar takes all that a key may have there.
func (t *translator) includedColumn(e *pgquery.IndexElem) string {
	refuse := func(what string) { t.fail(sqlerr.New("42P17", "including column does not support %s", what)) }
	switch {
	case e.Expr != nil:
		t.fail(sqlerr.New("0A000", "expressions are not supported in included columns"))
	case e.Collation != nil:
		refuse("a collation")
	case e.Opclass != nil:
		refuse("an operator class")
	case e.Ordering != pgquery.SortByDir_SORTBY_DEFAULT:
		refuse("ASC/DESC options")
	case e.NullsOrdering != pgquery.SortByNulls_SORTBY_NULLS_DEFAULT:
		refuse("NULLS FIRST/LAST options")
	}
	return e.Name
}

func (t *translator) dropIndex(s *pgquery.DropStmt) *ast.DropIndex {
	return &ast.DropIndex{
		Indexes: t.dropNames(s), IfExists: s.MissingOk, Cascade: s.Behavior == pgquery.DropBehavior_DROP_CASCADE, Concurrently: s.Concurrent,
	}
}

func (t *translator) alterTable(s *pgquery.AlterTableStmt) *ast.AlterTable {
	t.carry(s, "relation", "cmds", "objtype", "missing_ok")
	out := &ast.AlterTable{IfExists: s.MissingOk, Only: !s.Relation.GetInh(), What: alteredKind(s.Objtype)}
	if out.What == "" {
		t.unsupported("ALTER " + objectWords(s.Objtype))
		return out
	}
	out.Table, _ = t.rangeVar(s.Relation)
	for _, n := range s.Cmds {
		out.Commands = append(out.Commands, t.alterCommand(n.GetAlterTableCmd(), out.Table.Name))
	}
	return out
}

// alteredKind names a relation as the command tag does, "" for other kinds.
func alteredKind(o pgquery.ObjectType) string {
	switch o {
	case pgquery.ObjectType_OBJECT_TABLE:
		return "TABLE"
	case pgquery.ObjectType_OBJECT_INDEX:
		return "INDEX"
	case pgquery.ObjectType_OBJECT_VIEW:
		return "VIEW"
	case pgquery.ObjectType_OBJECT_MATVIEW:
		return "MATERIALIZED VIEW"
	case pgquery.ObjectType_OBJECT_SEQUENCE:
		return "SEQUENCE"
	}
	return ""
}

// alterActions has the commands that need no more than names.
var alterActions = map[pgquery.AlterTableType]ast.AlterAction{
	pgquery.AlterTableType_AT_DropNotNull:        ast.DropNotNull,
	pgquery.AlterTableType_AT_SetNotNull:         ast.SetNotNull,
	pgquery.AlterTableType_AT_DropExpression:     ast.DropExpression,
	pgquery.AlterTableType_AT_DropColumn:         ast.DropColumn,
	pgquery.AlterTableType_AT_ValidateConstraint: ast.ValidateConstraint,
	pgquery.AlterTableType_AT_DropConstraint:     ast.DropConstraint,
	pgquery.AlterTableType_AT_DropIdentity:       ast.DropIdentity,
	pgquery.AlterTableType_AT_SetLogged:          ast.SetLogged,
	pgquery.AlterTableType_AT_SetUnLogged:        ast.SetUnlogged,
	pgquery.AlterTableType_AT_DisableTrig:        ast.DisableTrigger,
	pgquery.AlterTableType_AT_DisableTrigAll:     ast.DisableTrigger,
	pgquery.AlterTableType_AT_DisableTrigUser:    ast.DisableTrigger,
	pgquery.AlterTableType_AT_SetOptions:         ast.AlterNothing,
	pgquery.AlterTableType_AT_ResetOptions:       ast.AlterNothing,
	pgquery.AlterTableType_AT_SetCompression:     ast.AlterNothing,
	pgquery.AlterTableType_AT_ClusterOn:          ast.ClusterOn,
	pgquery.AlterTableType_AT_DropCluster:        ast.ClusterOn,
	pgquery.AlterTableType_AT_DropOids:           ast.AlterNothing,
}

func (t *translator) alterCommand(c *pgquery.AlterTableCmd, table string) ast.AlterCommand {
	t.carry(c, "subtype", "name", "num", "def", "behavior", "missing_ok", "recurse", "newowner")
	out := ast.AlterCommand{Name: c.GetName(), Exists: c.GetMissingOk(), Cascade: c.GetBehavior() == pgquery.DropBehavior_DROP_CASCADE}
	out.AllTriggers = c.GetSubtype() == pgquery.AlterTableType_AT_DisableTrigAll || c.GetSubtype() == pgquery.AlterTableType_AT_EnableTrigAll
	var ok bool
	if out.Action, ok = alterActions[c.GetSubtype()]; ok {
		return out
	}
	switch c.GetSubtype() {
	case pgquery.AlterTableType_AT_AddColumn:
		out.Action = ast.AddColumn
		out.Column, out.Constraints = t.columnDef(c.Def.GetColumnDef(), table)
	case pgquery.AlterTableType_AT_ColumnDefault:
		if out.Action = ast.DropDefault; c.Def != nil {
			out.Action = ast.SetDefault
			out.Column.Default, out.Column.DefaultSQL = t.expr(c.Def), t.sql(c.Def)
		}
	case pgquery.AlterTableType_AT_SetExpression:
		if t.release < pgdata.V17 {
			t.fail(sqlerr.Unsupported("ALTER TABLE … ALTER COLUMN … SET EXPRESSION").SimulatedSince(17, "SET EXPRESSION"))
		}
		out.Action = ast.SetExpression
		out.Column = ast.ColumnDef{Name: out.Name, Generated: t.expr(c.Def), GeneratedSQL: t.sql(c.Def)}
	case pgquery.AlterTableType_AT_AlterColumnType:
		t.alterType(&out, c.Def.GetColumnDef())
	case pgquery.AlterTableType_AT_AddConstraint:
		if k := c.Def.GetConstraint(); k.Contype == pgquery.ConstrType_CONSTR_NOTNULL {
			out.Action, out.Name = ast.SetNotNull, t.name(k.Keys[0])
			out.Constraints = []ast.Constraint{{Name: k.Conname, NotValid: k.SkipValidation, NoInherit: k.IsNoInherit}}
		} else {
			out.Action, out.Constraints = ast.AddConstraint, []ast.Constraint{t.constraint(k)}
		}
	case pgquery.AlterTableType_AT_AlterConstraint:
		d := c.Def.GetConstraint()
		out.Action, out.Name = ast.AlterConstraint, d.GetConname()
		out.Constraints = []ast.Constraint{{Name: d.GetConname(), Deferrable: d.GetDeferrable(), Deferred: d.GetInitdeferred()}}
	case pgquery.AlterTableType_AT_AttachPartition, pgquery.AlterTableType_AT_DetachPartition:
		p := c.Def.GetPartitionCmd()
		if out.Action = ast.DetachPartition; p.Bound != nil {
			out.Action, out.Bound = ast.AttachPartition, t.partitionBound(p.Bound)
		}
		if c.GetSubtype() == pgquery.AlterTableType_AT_AttachPartition {
			out.Action = ast.AttachPartition // that of an index has no bound
		}
		out.Partition, _ = t.rangeVar(p.Name)
		out.Concurrently = p.Concurrent
	case pgquery.AlterTableType_AT_AddIdentity:
		d := c.Def.GetConstraint()
		out.Action = ast.AddIdentity
		out.Column.Identity = &ast.Identity{At: t.at(d.GetLocation()), Always: d.GetGeneratedWhen() == "a", Options: t.sequenceOptions(d.GetOptions())}
	case pgquery.AlterTableType_AT_SetIdentity:
		out.Action, out.Options = ast.SetIdentity, t.sequenceOptions(t.list(c.Def))
	case pgquery.AlterTableType_AT_ChangeOwner:
		out.Action, out.Owner = ast.ChangeOwner, t.role(c.Newowner)
	case pgquery.AlterTableType_AT_EnableTrig, pgquery.AlterTableType_AT_EnableTrigAll, pgquery.AlterTableType_AT_EnableTrigUser:
		out.Action, out.Value = ast.EnableTrigger, 'O'
	case pgquery.AlterTableType_AT_EnableAlwaysTrig:
		out.Action, out.Value = ast.EnableTrigger, 'A'
	case pgquery.AlterTableType_AT_EnableReplicaTrig:
		out.Action, out.Value = ast.EnableTrigger, 'R'
	default:
		t.alterProperty(&out, c)
	}
	return out
}

// alterProperty reads the commands about a table as a whole, and about how it is stored.
func (t *translator) alterProperty(out *ast.AlterCommand, c *pgquery.AlterTableCmd) {
	switch c.GetSubtype() {
	case pgquery.AlterTableType_AT_SetStatistics:
		out.Action, out.ColumnNumber, out.Number = ast.SetStatistics, int(c.Num), -1
		if c.Def != nil {
			out.Number = min(c.Def.GetInteger().GetIval(), 10000)
		} else {
			t.requireSyntax(pgdata.V17, "SET STATISTICS DEFAULT", "default")
		}
		if out.Number < -1 {
			t.fail(sqlerr.New("22023", "statistics target %d is too low", out.Number))
		}
	case pgquery.AlterTableType_AT_SetStorage:
		out.Action, out.Value = ast.SetStorage, t.storage(t.name(c.Def))
	case pgquery.AlterTableType_AT_AddInherit:
		out.Action = ast.Inherit
		out.Partition, _ = t.rangeVar(c.Def.GetRangeVar())
	case pgquery.AlterTableType_AT_DropInherit:
		out.Action = ast.NoInherit
		out.Partition, _ = t.rangeVar(c.Def.GetRangeVar())
	case pgquery.AlterTableType_AT_SetRelOptions:
		out.Action, out.With = ast.SetParameters, t.parametersOfStorage(t.list(c.Def))
	case pgquery.AlterTableType_AT_ResetRelOptions:
		out.Action = ast.SetParameters
		for _, option := range t.parametersOfStorage(t.list(c.Def)) {
			out.With = append(out.With, strings.TrimSuffix(option, "=true"))
		}
	case pgquery.AlterTableType_AT_ReplicaIdentity:
		s := c.Def.GetReplicaIdentityStmt()
		out.Action, out.Value, out.Name = ast.ReplicaIdentity, letter(s.GetIdentityType()), s.GetName()
	case pgquery.AlterTableType_AT_EnableRowSecurity:
		out.Action, out.Value = ast.RowSecurity, 'E'
	case pgquery.AlterTableType_AT_DisableRowSecurity:
		out.Action, out.Value = ast.RowSecurity, 'D'
	case pgquery.AlterTableType_AT_ForceRowSecurity:
		out.Action, out.Value = ast.RowSecurity, 'F'
	case pgquery.AlterTableType_AT_NoForceRowSecurity:
		out.Action, out.Value = ast.RowSecurity, 'N'
	case pgquery.AlterTableType_AT_SetTableSpace:
		out.Action = ast.AlterNothing
		t.tablespace(c.GetName())
	case pgquery.AlterTableType_AT_SetAccessMethod:
		out.Action = ast.AlterNothing
		if c.GetName() == "" {
			t.requireSyntax(pgdata.V17, "SET ACCESS METHOD DEFAULT", "default")
		}
		t.accessMethod(c.GetName())
	default:
		t.unsupported("ALTER TABLE … " + cmp.Or(alterFeatures[c.GetSubtype()], "with this action"))
	}
}

// tablespace refuses all tablespaces but the one that there is.
func (t *translator) tablespace(name string) {
	if name != "" && name != "pg_default" {
		t.fail(sqlerr.New("42704", "tablespace \"%s\" does not exist", name))
	}
}

// accessMethod refuses all access methods of tables but the one that there is.
func (t *translator) accessMethod(name string) {
	if name != "" && name != "heap" {
		t.fail(sqlerr.New("42704", "access method \"%s\" does not exist", name))
	}
}

func (t *translator) alterType(out *ast.AlterCommand, d *pgquery.ColumnDef) {
	out.Action = ast.AlterType
	out.Column = ast.ColumnDef{At: t.at(d.GetLocation()), Name: out.Name, Type: t.typeName(d.GetTypeName())}
	if d.GetCollClause() != nil {
		out.Column.Collation.Schema, out.Column.Collation.Name = t.qualified(d.CollClause.Collname)
	}
	out.Using, out.UsingSQL = t.optional(d.GetRawDefault()), t.sql(d.GetRawDefault())
}

// rename reads ALTER … RENAME of tables and what belongs to them.
func (t *translator) rename(s *pgquery.RenameStmt) *ast.RenameTable {
	t.carry(s, "rename_type", "relation_type", "relation", "subname", "newname", "behavior", "missing_ok")
	out := &ast.RenameTable{Name: s.Newname, IfExists: s.MissingOk}
	switch s.RenameType {
	case pgquery.ObjectType_OBJECT_COLUMN:
		out.What, out.Column = alteredKind(s.RelationType), s.Subname
	case pgquery.ObjectType_OBJECT_TABCONSTRAINT:
		out.What, out.Constraint = "TABLE", s.Subname
	default:
		out.What = alteredKind(s.RenameType)
	}
	if out.What == "" {
		t.unsupported("ALTER FOREIGN TABLE … RENAME")
		return out
	}
	out.Table, _ = t.rangeVar(s.Relation)
	return out
}

func (t *translator) setConstraints(s *pgquery.ConstraintsSetStmt) *ast.SetConstraints {
	out := &ast.SetConstraints{Deferred: s.Deferred}
	for _, n := range s.Constraints {
		name, _ := t.rangeVar(n.GetRangeVar())
		out.Names = append(out.Names, name)
	}
	return out
}

// parametersOfStorage reads WITH (…). Those of the TOAST table, which doesn't exist here, are left out.
func (t *translator) parametersOfStorage(ns []*pgquery.Node) []string {
	var out []string
	for i, o := range t.options(ns) {
		if ns[i].GetDefElem().GetDefnamespace() == "" && o.Name != "oids" {
			out = append(out, o.Name+"="+cmp.Or(o.Value, "true"))
		}
	}
	return out
}
