package parse

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// securityCommand translates the commands on roles, privileges and extensions; nil for any
// other.
func (t *translator) securityCommand(n *pgquery.Node) ast.Node {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_CreateRoleStmt:
		t.carry(s.CreateRoleStmt, "stmt_type", "role", "options")
		return &ast.CreateRole{
			Name: s.CreateRoleStmt.Role, User: s.CreateRoleStmt.StmtType == pgquery.RoleStmtType_ROLESTMT_USER,
			Options: t.roleOptions(s.CreateRoleStmt.Options),
		}
	case *pgquery.Node_AlterRoleStmt:
		t.carry(s.AlterRoleStmt, "role", "options", "action")
		if s.AlterRoleStmt.Action < 0 {
			t.unsupported("ALTER GROUP … DROP USER")
		}
		return &ast.AlterRole{Role: t.role(s.AlterRoleStmt.Role), Options: t.roleOptions(s.AlterRoleStmt.Options)}
	case *pgquery.Node_AlterRoleSetStmt:
		out := &ast.AlterSettings{What: "ROLE", Database: s.AlterRoleSetStmt.Database, Set: t.setClause(s.AlterRoleSetStmt.Setstmt)}
		if s.AlterRoleSetStmt.Role != nil {
			role := t.role(s.AlterRoleSetStmt.Role)
			out.Role = &role
		}
		return out
	case *pgquery.Node_AlterDatabaseSetStmt:
		return &ast.AlterSettings{What: "DATABASE", Database: s.AlterDatabaseSetStmt.Dbname, Set: t.setClause(s.AlterDatabaseSetStmt.Setstmt)}
	case *pgquery.Node_DropOwnedStmt:
		return &ast.Owned{Verb: "DROP", Roles: t.roles(s.DropOwnedStmt.Roles), Cascade: s.DropOwnedStmt.Behavior == pgquery.DropBehavior_DROP_CASCADE}
	case *pgquery.Node_ReassignOwnedStmt:
		return &ast.Owned{Verb: "REASSIGN", Roles: t.roles(s.ReassignOwnedStmt.Roles), To: t.role(s.ReassignOwnedStmt.Newrole)}
	case *pgquery.Node_CreatePolicyStmt:
		p := s.CreatePolicyStmt
		out := &ast.Policy{Verb: "CREATE", Name: p.PolicyName, Command: p.CmdName, Restrictive: !p.Permissive, Roles: t.roles(p.Roles)}
		return t.policy(out, p.Table, p.Qual, p.WithCheck)
	case *pgquery.Node_AlterPolicyStmt:
		p := s.AlterPolicyStmt
		return t.policy(&ast.Policy{Verb: "ALTER", Name: p.PolicyName, Roles: t.roles(p.Roles)}, p.Table, p.Qual, p.WithCheck)
	case *pgquery.Node_DropRoleStmt:
		t.carry(s.DropRoleStmt, "roles", "missing_ok")
		return &ast.DropRole{Roles: t.roles(s.DropRoleStmt.Roles), IfExists: s.DropRoleStmt.MissingOk}
	case *pgquery.Node_GrantStmt:
		return t.grant(s.GrantStmt)
	case *pgquery.Node_GrantRoleStmt:
		return t.grantRoles(s.GrantRoleStmt)
	case *pgquery.Node_AlterDefaultPrivilegesStmt:
		return t.defaultPrivileges(s.AlterDefaultPrivilegesStmt)
	case *pgquery.Node_CreateExtensionStmt:
		return t.createExtension(s.CreateExtensionStmt)
	case *pgquery.Node_AlterExtensionStmt:
		out := &ast.UpdateExtension{Name: s.AlterExtensionStmt.Extname}
		for _, option := range t.distinctOptions(s.AlterExtensionStmt.Options) { // the grammar has no option but TO
			out.Version = t.name(option.GetDefElem().GetArg())
		}
		return out
	}
	return nil
}

func (t *translator) roles(ns []*pgquery.Node) []ast.Role {
	out := make([]ast.Role, len(ns))
	for i, n := range ns {
		out[i] = t.role(n.GetRoleSpec())
	}
	return out
}

func (t *translator) roleOptions(ns []*pgquery.Node) []ast.RoleOption {
	out := make([]ast.RoleOption, len(ns))
	for i, n := range t.distinctOptions(ns) {
		d := n.GetDefElem()
		out[i] = ast.RoleOption{Name: d.GetDefname(), On: d.GetArg().GetBoolean().GetBoolval()}
		switch d.GetDefname() {
		case "connectionlimit":
			out[i].Number = d.GetArg().GetInteger().GetIval()
		case "validUntil":
			out[i].Text = t.name(d.Arg)
		case "addroleto", "rolemembers", "adminmembers":
			out[i].Roles = t.roles(t.list(d.Arg))
		}
	}
	return out
}

func (t *translator) grant(s *pgquery.GrantStmt) *ast.Grant {
	t.carry(s, "is_grant", "targtype", "objtype", "objects", "privileges", "grantees", "grant_option", "behavior", "grantor")
	out := &ast.Grant{Revoke: !s.IsGrant, Grantees: t.roles(s.Grantees), Kind: objectKind(s.Objtype), Option: s.GrantOption}
	if s.Grantor != nil {
		out.Grantor = new(t.role(s.Grantor))
	}
	for _, p := range s.Privileges {
		out.Columns = append(out.Columns, t.names(p.GetAccessPriv().GetCols()))
		out.Privileges = append(out.Privileges, p.GetAccessPriv().GetPrivName())
	}
	switch s.Targtype {
	case pgquery.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA:
		out.Schemas = t.names(s.Objects)
	case pgquery.GrantTargetType_ACL_TARGET_OBJECT:
		for _, n := range s.Objects {
			if r := n.GetRangeVar(); r != nil {
				out.Objects = append(out.Objects, t.relationObject(s.Objtype, r, ""))
				continue
			}
			out.Objects = append(out.Objects, t.object("GRANT or REVOKE ON", s.Objtype, n))
		}
	}
	return out
}

func (t *translator) grantRoles(s *pgquery.GrantRoleStmt) *ast.Grant {
	t.carry(s, "granted_roles", "grantee_roles", "is_grant", "opt", "behavior", "grantor")
	out := &ast.Grant{Revoke: !s.IsGrant, OfRoles: true, Grantees: t.roles(s.GranteeRoles)}
	out.Cascade = s.Behavior == pgquery.DropBehavior_DROP_CASCADE
	if s.Grantor != nil {
		grantor := t.role(s.Grantor)
		out.Grantor = &grantor
	}
	for _, p := range s.GrantedRoles {
		out.Privileges = append(out.Privileges, p.GetAccessPriv().GetPrivName())
	}
	for _, o := range t.options(s.Opt) {
		if o.Name != "admin" || t.hasWords("admin", "true") || t.hasWords("admin", "false") {
			t.requireSyntax(pgdata.V16, "This option of a role's grant", o.Name)
		}
		switch on := o.Value == "true"; o.Name {
		case "admin":
			out.Membership.Admin = &on
		case "inherit":
			out.Membership.Inherit = &on
		case "set":
			out.Membership.Set = &on
		default:
			t.fail(sqlerr.New("42601", "unrecognized role option \"%s\"", o.Name).At(o.Position()))
		}
	}
	return out
}

func (t *translator) defaultPrivileges(s *pgquery.AlterDefaultPrivilegesStmt) *ast.Grant {
	t.carry(s, "options", "action")
	out := t.grant(s.Action)
	out.Default, out.Objects = true, nil
	for _, n := range t.distinctOptions(s.Options) {
		d := n.GetDefElem()
		if d.GetDefname() == "schemas" {
			out.Schemas = t.names(t.list(d.Arg))
		} else {
			out.For = t.roles(t.list(d.Arg))
		}
	}
	return out
}

func (t *translator) createExtension(s *pgquery.CreateExtensionStmt) *ast.CreateExtension {
	t.carry(s, "extname", "if_not_exists", "options")
	out := &ast.CreateExtension{Name: s.Extname, IfNotExists: s.IfNotExists}
	for _, n := range t.distinctOptions(s.Options) {
		switch d := n.GetDefElem(); d.GetDefname() {
		case "schema":
			out.Schema = t.name(d.Arg)
		case "new_version":
			out.Version = t.name(d.Arg)
		}
	}
	return out
}

func (t *translator) policy(out *ast.Policy, table *pgquery.RangeVar, using, check *pgquery.Node) *ast.Policy {
	t.optional(using) // refuses what isn't supported
	t.optional(check)
	out.Table, _ = t.rangeVar(table)
	out.Using, out.Check = t.sql(using), t.sql(check)
	return out
}
