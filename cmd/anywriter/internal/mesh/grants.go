package mesh

import (
	"context"
	"strings"
)

// Privilege is a query with one column. It returns a statement, such as a GRANT, for each right that the session's role
// lacks. The empty Privilege needs no grant.
type Privilege string

// Grants collects the privileges that a command lacks, so that its error names all of them.
type Grants struct{ lines []string }

// Need looks up which of some privileges the session on a server lacks.
func (g *Grants) Need(ctx context.Context, s *Server, privileges ...Privilege) error {
	var statements []string
	for _, p := range privileges {
		if p == "" {
			continue
		}
		missing, err := Value[[]string](ctx, s, "select array(select distinct statement || ';' from ("+string(p)+") p (statement) order by 1)")
		if err != nil {
			return err
		}
		statements = append(statements, missing...)
	}
	if len(statements) > 0 {
		g.lines = append(g.lines, "-- On "+s.Name+":", "SET default_transaction_read_only = off;") // a former writer is read-only
		g.lines = append(g.lines, statements...)
	}
	return nil
}

// Err returns a *PrivilegeError if any privilege is missing.
func (g *Grants) Err() error {
	if len(g.lines) == 0 {
		return nil
	}
	return &PrivilegeError{g.lines}
}

// PrivilegeError says that the command's role lacks privileges.
type PrivilegeError struct {
	// Script has the statements that grant them, below a comment for each server.
	Script []string
}

// Error returns a message that refers to Script, so the caller must print Script first.
func (*PrivilegeError) Error() string {
	return "this role lacks privileges; use a superuser, or let one run the statements above"
}

// Literal returns a text as a constant of SQL, whatever standard_conforming_strings says.
func Literal(text string) string {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if strings.Contains(text, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}

func arrayOf(texts []string) string {
	literals := make([]string, len(texts))
	for i, text := range texts {
		literals[i] = Literal(text)
	}
	return "array[" + strings.Join(literals, ", ") + "]::text[]"
}

// OnRelations is a privilege on tables or sequences, and USAGE on their schemas. Of several privileges, such
// as "UPDATE, DELETE", any is enough. Names that don't exist are skipped.
func OnRelations(privileges string, names []string) Privilege {
	first, _, _ := strings.Cut(privileges, ",")
	return Privilege(`select unnest(array_remove(array[
		case when not has_schema_privilege(relnamespace, 'usage') then format('GRANT USAGE ON SCHEMA %s TO %I', relnamespace::regnamespace, current_user) end,
		case when not has_table_privilege(oid, '` + privileges + `') then format('GRANT ` + first + ` ON %s TO %I', oid::regclass, current_user) end], null))
		from pg_class where ` + isNamed(names))
}

// isNamed returns a condition on pg_class that selects the named relations. It compares texts, because a cast of the names
// to regclass would need USAGE on their schemas.
func isNamed(names []string) string {
	return "oid::regclass::text in (select unnest(" + arrayOf(names) + "))"
}

// SeesAllRows is BYPASSRLS, if row-level security applies to the role on any of the tables.
func SeesAllRows(tables []string) Privilege {
	return Privilege("select format('ALTER ROLE %I BYPASSRLS', current_user) from pg_class where row_security_active(oid) and " + isNamed(tables))
}

// Owns is the membership in the role that owns a table.
func Owns(table string) Privilege {
	return Privilege("select " + GrantRoleSQL("relowner") + " from pg_class where not pg_has_role(relowner, 'usage') and " + isNamed([]string{table}))
}

// GrantRoleSQL returns a SQL expression that builds a GRANT of a role to the current user. column holds that role's OID.
// The GRANT has a warning if that role is a superuser.
func GrantRoleSQL(column string) string {
	return "format('GRANT %s TO %I%s', " + column + "::regrole, current_user, " +
		"(select ' /* a superuser, so this gives all rights */' from pg_roles where pg_roles.oid = " + column + " and rolsuper))"
}

// Executes is the privilege to call a function of pg_catalog.
func Executes(function string) Privilege {
	return Privilege("select format('GRANT EXECUTE ON FUNCTION %s TO %I', oid::regprocedure, current_user) from pg_proc where proname = " + Literal(function) +
		" and pronamespace = 'pg_catalog'::regnamespace and not has_function_privilege(oid, 'execute')")
}

// readsExtension is the privilege to read the catalog of pglogical or Spock. extension may be "".
func readsExtension(extension string) Privilege {
	if extension == "" {
		return ""
	}
	return OnRelations("SELECT", []string{extension + ".subscription", extension + ".tables", extension + ".local_sync_status"})
}
