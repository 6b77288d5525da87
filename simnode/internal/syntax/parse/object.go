package parse

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// objectCommand translates the commands on objects of all kinds; nil for any other.
func (t *translator) objectCommand(n *pgquery.Node) ast.Node {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_RenameStmt:
		if s.RenameStmt.Relation != nil && !isPart(s.RenameStmt.RenameType) {
			return t.rename(s.RenameStmt)
		}
		return t.renameObject(s.RenameStmt)
	case *pgquery.Node_AlterObjectSchemaStmt:
		return t.setSchema(s.AlterObjectSchemaStmt)
	case *pgquery.Node_AlterOwnerStmt:
		t.carry(s.AlterOwnerStmt, "object_type", "relation", "object", "newowner")
		return &ast.SetOwner{Object: t.object("ALTER", s.AlterOwnerStmt.ObjectType, s.AlterOwnerStmt.Object), To: t.role(s.AlterOwnerStmt.Newowner)}
	case *pgquery.Node_CommentStmt:
		t.carry(s.CommentStmt, "objtype", "object", "comment")
		return &ast.Comment{Object: t.object("COMMENT ON", s.CommentStmt.Objtype, s.CommentStmt.Object), Text: s.CommentStmt.Comment}
	case *pgquery.Node_CreateSeqStmt:
		t.carry(s.CreateSeqStmt, "sequence", "options", "if_not_exists")
		out := &ast.CreateSequence{IfNotExists: s.CreateSeqStmt.IfNotExists, Options: t.sequenceOptions(s.CreateSeqStmt.Options)}
		out.Sequence, out.Persistence = t.created(s.CreateSeqStmt.Sequence, pgquery.OnCommitAction_ONCOMMIT_NOOP)
		return out
	case *pgquery.Node_AlterSeqStmt:
		t.carry(s.AlterSeqStmt, "sequence", "options", "missing_ok")
		out := &ast.AlterSequence{IfExists: s.AlterSeqStmt.MissingOk, Options: t.sequenceOptions(s.AlterSeqStmt.Options)}
		out.Sequence, _ = t.rangeVar(s.AlterSeqStmt.Sequence)
		return out
	case *pgquery.Node_AlterTableStmt:
		if s.AlterTableStmt.Objtype == pgquery.ObjectType_OBJECT_TYPE {
			return t.alterComposite(s.AlterTableStmt)
		}
		if c := s.AlterTableStmt.Cmds[0].GetAlterTableCmd(); s.AlterTableStmt.Objtype == pgquery.ObjectType_OBJECT_SEQUENCE &&
			c.GetSubtype() == pgquery.AlterTableType_AT_ChangeOwner {
			return &ast.SetOwner{Object: t.relationObject(s.AlterTableStmt.Objtype, s.AlterTableStmt.Relation, ""), To: t.role(c.Newowner)}
		}
		return t.alterTable(s.AlterTableStmt)
	}
	if d := t.securityCommand(n); d != nil {
		return d
	}
	if d := t.entryCommand(n); d != nil {
		return d
	}
	if d := t.databaseCommand(n); d != nil {
		return d
	}
	if d := t.searchCommand(n); d != nil {
		return d
	}
	return t.typeCommand(n)
}

// isPart reports whether a kind is of parts of relations that package define doesn't keep in
// the table as ALTER TABLE does.
func isPart(k pgquery.ObjectType) bool {
	switch k {
	case pgquery.ObjectType_OBJECT_TRIGGER, pgquery.ObjectType_OBJECT_RULE, pgquery.ObjectType_OBJECT_POLICY, pgquery.ObjectType_OBJECT_ATTRIBUTE:
		return true
	}
	return false
}

// objectKinds are the kinds that have a name here.
func objectKind(k pgquery.ObjectType) ast.ObjectKind {
	switch k {
	case pgquery.ObjectType_OBJECT_TABLE:
		return ast.ObjectTable
	case pgquery.ObjectType_OBJECT_VIEW:
		return ast.ObjectView
	case pgquery.ObjectType_OBJECT_MATVIEW:
		return ast.ObjectMaterialized
	case pgquery.ObjectType_OBJECT_SEQUENCE:
		return ast.ObjectSequence
	case pgquery.ObjectType_OBJECT_INDEX:
		return ast.ObjectIndex
	case pgquery.ObjectType_OBJECT_TYPE:
		return ast.ObjectType
	case pgquery.ObjectType_OBJECT_DOMAIN:
		return ast.ObjectDomain
	case pgquery.ObjectType_OBJECT_SCHEMA:
		return ast.ObjectSchema
	case pgquery.ObjectType_OBJECT_EXTENSION:
		return ast.ObjectExtension
	case pgquery.ObjectType_OBJECT_ROLE:
		return ast.ObjectRole
	case pgquery.ObjectType_OBJECT_DATABASE:
		return ast.ObjectDatabase
	case pgquery.ObjectType_OBJECT_COLUMN:
		return ast.ObjectColumn
	}
	return partKind(k)
}

func partKind(k pgquery.ObjectType) ast.ObjectKind {
	switch k {
	case pgquery.ObjectType_OBJECT_ATTRIBUTE:
		return ast.ObjectAttribute
	case pgquery.ObjectType_OBJECT_FUNCTION:
		return ast.ObjectFunction
	case pgquery.ObjectType_OBJECT_PROCEDURE:
		return ast.ObjectProcedure
	case pgquery.ObjectType_OBJECT_ROUTINE:
		return ast.ObjectRoutine
	case pgquery.ObjectType_OBJECT_AGGREGATE:
		return ast.ObjectAggregate
	case pgquery.ObjectType_OBJECT_TRIGGER:
		return ast.ObjectTrigger
	case pgquery.ObjectType_OBJECT_EVENT_TRIGGER:
		return ast.ObjectEventTrigger
	case pgquery.ObjectType_OBJECT_STATISTIC_EXT:
		return ast.ObjectStatistics
	case pgquery.ObjectType_OBJECT_TSCONFIGURATION:
		return ast.ObjectSearchConfig
	case pgquery.ObjectType_OBJECT_TSDICTIONARY:
		return ast.ObjectDictionary
	case pgquery.ObjectType_OBJECT_COLLATION:
		return ast.ObjectCollation
	case pgquery.ObjectType_OBJECT_PUBLICATION:
		return ast.ObjectPublication
	case pgquery.ObjectType_OBJECT_CAST:
		return ast.ObjectCast
	case pgquery.ObjectType_OBJECT_OPERATOR:
		return ast.ObjectOperator
	case pgquery.ObjectType_OBJECT_RULE:
		return ast.ObjectRule
	case pgquery.ObjectType_OBJECT_POLICY:
		return ast.ObjectPolicy
	case pgquery.ObjectType_OBJECT_TABCONSTRAINT, pgquery.ObjectType_OBJECT_DOMCONSTRAINT:
		return ast.ObjectConstraint
	}
	return ""
}

// object reads the name of a thing, whose form depends on its kind. verb names the command in a refusal.
func (t *translator) object(verb string, k pgquery.ObjectType, n *pgquery.Node) ast.Object {
	out := ast.Object{Kind: objectKind(k)}
	if out.Kind == "" {
		t.unsupported(verb + " " + objectWords(k))
		return out
	}
	switch o := n.GetNode().(type) {
	case *pgquery.Node_String_:
		out.Name = o.String_.Sval
	case *pgquery.Node_TypeName:
		out.At = t.at(o.TypeName.Location)
		out.Schema, out.Name = t.qualified(o.TypeName.Names)
	case *pgquery.Node_ObjectWithArgs:
		t.functionObject(&out, o.ObjectWithArgs)
	case *pgquery.Node_List:
		t.listObject(&out, k, o.List.Items)
	default:
		t.refuse(n)
	}
	return out
}

func (t *translator) functionObject(out *ast.Object, o *pgquery.ObjectWithArgs) {
	out.Schema, out.Name = t.qualified(o.Objname)
	out.HasArgs = !o.ArgsUnspecified
	for _, a := range o.Objargs {
		if a.GetNode() != nil {
			out.Args = append(out.Args, t.typeName(a.GetTypeName()))
		}
	}
}

func (t *translator) listObject(out *ast.Object, k pgquery.ObjectType, items []*pgquery.Node) {
	last := len(items) - 1
	switch k {
	case pgquery.ObjectType_OBJECT_CAST:
		out.Args = []ast.TypeName{t.typeName(items[0].GetTypeName()), t.typeName(items[1].GetTypeName())}
	case pgquery.ObjectType_OBJECT_DOMCONSTRAINT:
		out.Schema, out.Name = t.qualified(items[0].GetTypeName().GetNames())
		out.Part, out.Domain = t.name(items[last]), true
	case pgquery.ObjectType_OBJECT_COLUMN, pgquery.ObjectType_OBJECT_TRIGGER, pgquery.ObjectType_OBJECT_RULE,
		pgquery.ObjectType_OBJECT_POLICY, pgquery.ObjectType_OBJECT_TABCONSTRAINT:
		out.Part = t.name(items[last])
		if last > 0 {
			out.Schema, out.Name = t.qualified(items[:last])
		}
	default:
		out.Schema, out.Name = t.qualified(items)
	}
}

// relationObject reads a thing whose relation is given as in a query.
func (t *translator) relationObject(k pgquery.ObjectType, r *pgquery.RangeVar, part string) ast.Object {
	name, _ := t.rangeVar(r)
	return ast.Object{Kind: objectKind(k), At: name.At, Schema: name.Schema, Name: name.Name, Part: part}
}

func (t *translator) renameObject(s *pgquery.RenameStmt) ast.Node {
	t.carry(s, "rename_type", "relation_type", "relation", "object", "subname", "newname", "behavior", "missing_ok")
	out := &ast.Rename{To: s.Newname, IfExists: s.MissingOk}
	switch {
	case s.Relation != nil:
		out.Object = t.relationObject(s.RenameType, s.Relation, s.Subname)
	case s.Object != nil && s.RenameType == pgquery.ObjectType_OBJECT_DOMCONSTRAINT:
		out.Object = ast.Object{Kind: ast.ObjectConstraint, Part: s.Subname, Domain: true}
		out.Object.Schema, out.Object.Name = t.qualified(t.list(s.Object))
	case s.Object != nil:
		out.Object = t.object("ALTER", s.RenameType, s.Object)
	default:
		out.Object = ast.Object{Kind: objectKind(s.RenameType), Name: s.Subname}
	}
	if out.Object.Kind == "" {
		t.unsupported("ALTER " + objectWords(s.RenameType) + " … RENAME")
	}
	return out
}

func (t *translator) setSchema(s *pgquery.AlterObjectSchemaStmt) ast.Node {
	t.carry(s, "object_type", "relation", "object", "newschema", "missing_ok")
	out := &ast.SetSchema{To: s.Newschema, IfExists: s.MissingOk}
	if s.Relation != nil && objectKind(s.ObjectType) != "" {
		out.Object = t.relationObject(s.ObjectType, s.Relation, "")
	} else {
		out.Object = t.object("ALTER", s.ObjectType, s.Object)
	}
	return out
}

// role reads the name of a role.
func (t *translator) role(r *pgquery.RoleSpec) ast.Role {
	t.carry(r, "roletype", "rolename", "location")
	out := ast.Role{At: t.at(r.GetLocation()), Name: r.GetRolename()}
	switch r.GetRoletype() {
	case pgquery.RoleSpecType_ROLESPEC_CSTRING:
	case pgquery.RoleSpecType_ROLESPEC_PUBLIC:
		out.Name, out.Public = "public", true
	case pgquery.RoleSpecType_ROLESPEC_SESSION_USER:
		out.Session = true
	default:
		out.Current = true
	}
	return out
}

// dropObjects translates DROP of the kinds that have no node of their own.
func (t *translator) dropObjects(s *pgquery.DropStmt) ast.Node {
	out := &ast.Drop{IfExists: s.MissingOk, Cascade: s.Behavior == pgquery.DropBehavior_DROP_CASCADE}
	for _, n := range s.Objects {
		out.Objects = append(out.Objects, t.object("DROP", s.RemoveType, n))
	}
	out.Kind = objectKind(s.RemoveType)
	return out
}
