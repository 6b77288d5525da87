package parse

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// Shared lists the databases and roles that one command names. These objects belong to the whole
// server. The names are as the catalog has them.
type Shared struct {
	// CreatedDatabase and Template are those of CREATE DATABASE.
	CreatedDatabase, Template string
	// ChangedDatabases and the other lists count a renamed object as dropped. The role "" is the session's.
	ChangedDatabases, DroppedDatabases []string
	ChangedRoles, DroppedRoles         []string
	// AltersSystem is set for ALTER SYSTEM.
	AltersSystem bool
	// Immediate is set if the command can't run in a transaction block, so that no rollback undoes it.
	Immediate bool
}

// SharedObjects reads a command for a real server, so it takes all that the grammar takes.
func SharedObjects(command string) (s Shared, err error) {
	tree, err := grammar.Parse(command, pgdata.V15)
	if err != nil || len(tree.Stmts) == 0 {
		return s, err
	}
	switch n := tree.Stmts[0].Stmt.Node.(type) {
	case *pgquery.Node_CreatedbStmt:
		s.CreatedDatabase, s.Immediate = n.CreatedbStmt.Dbname, true
		s.Template = optionNamed("template", n.CreatedbStmt.Options).GetArg().GetString_().GetSval()
	case *pgquery.Node_DropdbStmt:
		s.DroppedDatabases, s.Immediate = []string{n.DropdbStmt.Dbname}, true
	case *pgquery.Node_AlterDatabaseStmt:
		s.ChangedDatabases = []string{n.AlterDatabaseStmt.Dbname}
		s.Immediate = optionNamed("tablespace", n.AlterDatabaseStmt.Options) != nil
	case *pgquery.Node_AlterDatabaseSetStmt:
		s.ChangedDatabases = []string{n.AlterDatabaseSetStmt.Dbname}
	case *pgquery.Node_AlterDatabaseRefreshCollStmt:
		s.ChangedDatabases = []string{n.AlterDatabaseRefreshCollStmt.Dbname}
	case *pgquery.Node_AlterOwnerStmt:
		s.ChangedDatabases = databasesAmong(n.AlterOwnerStmt.ObjectType, n.AlterOwnerStmt.Object)
	case *pgquery.Node_CommentStmt:
		s.ChangedDatabases = databasesAmong(n.CommentStmt.Objtype, n.CommentStmt.Object)
	case *pgquery.Node_SecLabelStmt:
		s.ChangedDatabases = databasesAmong(n.SecLabelStmt.Objtype, n.SecLabelStmt.Object)
	case *pgquery.Node_GrantStmt:
		s.ChangedDatabases = databasesAmong(n.GrantStmt.Objtype, n.GrantStmt.Objects...)
	case *pgquery.Node_RenameStmt:
		switch n.RenameStmt.RenameType {
		case pgquery.ObjectType_OBJECT_DATABASE:
			s.DroppedDatabases = []string{n.RenameStmt.Subname}
		case pgquery.ObjectType_OBJECT_ROLE:
			s.DroppedRoles = []string{n.RenameStmt.Subname}
		}
	case *pgquery.Node_AlterRoleStmt:
		if optionNamed("rolemembers", n.AlterRoleStmt.Options) == nil { // ALTER GROUP … ADD USER is a GRANT
			s.ChangedRoles = []string{n.AlterRoleStmt.Role.GetRolename()}
		}
	case *pgquery.Node_AlterRoleSetStmt:
		if set := n.AlterRoleSetStmt; set.Database != "" {
			s.ChangedDatabases = []string{set.Database}
		} else if set.Role != nil {
			s.ChangedRoles = []string{set.Role.Rolename}
		}
	case *pgquery.Node_DropRoleStmt:
		for _, role := range n.DropRoleStmt.Roles {
			s.DroppedRoles = append(s.DroppedRoles, role.GetRoleSpec().GetRolename())
		}
	case *pgquery.Node_AlterSystemStmt:
		s.AltersSystem, s.Immediate = true, true
	}
	return s, nil
}

func optionNamed(name string, options []*pgquery.Node) *pgquery.DefElem {
	for _, option := range options {
		if option.GetDefElem().GetDefname() == name {
			return option.GetDefElem()
		}
	}
	return nil
}

func databasesAmong(kind pgquery.ObjectType, objects ...*pgquery.Node) (names []string) {
	if kind == pgquery.ObjectType_OBJECT_DATABASE {
		for _, object := range objects {
			names = append(names, object.GetString_().GetSval())
		}
	}
	return names
}
