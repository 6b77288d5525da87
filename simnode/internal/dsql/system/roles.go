package system

import (
	"regexp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Admin is the role that every cluster begins with.
const Admin = "admin"

// Mapped reports whether an IAM identity may log in as a role: Admin, or one that AWS IAM GRANT has
// named. It doesn't look at the role's attribute LOGIN.
func Mapped(r catalog.Reader, role string) bool {
	stored := catalog.StoredRole(r, role)
	return role == Admin || stored != nil &&
		slices.ContainsFunc(entries(r, catalog.ClassIdentity), func(e *catalog.Entry) bool { return e.OIDs[0] == stored.OID })
}

// identityARN matches the name of an IAM role or user.
var identityARN = regexp.MustCompile(`^arn:aws[a-z-]*:iam::\d{12}:(role|user)/[!-~]+$`)

// mapIdentity carries out AWS IAM GRANT and AWS IAM REVOKE. Either may be repeated.
func mapIdentity(c *relation.Command, n *ast.IAMGrant) error {
	role, err := c.FindRole(n.Role)
	if err != nil {
		return err
	}
	switch user := c.User(); {
	case user != nil && !user.CreateRole, n.Role == Admin, catalog.StoredRole(c.Tx, n.Role) == nil:
		return sqlerr.New("42501", "permission denied to change the IAM mappings of role \"%s\"", n.Role)
	case !identityARN.MatchString(n.ARN):
		return sqlerr.New("22023", "invalid IAM ARN \"%s\"", n.ARN).WithHint("An ARN looks like arn:aws:iam::123456789012:role/name.")
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassIdentity, "", role.OID, " ", n.ARN)
	switch exists := e.OID != 0; {
	case n.Revoke && exists:
		return c.Tx.DropRelation(c.Ctx, e.OID)
	case n.Revoke || exists:
		return nil
	}
	e.OIDs, e.Options = []uint32{role.OID, c.RoleOID(c.Env.User)}, []string{n.ARN}
	if e.OID, err = c.NextOID(); err != nil {
		return err
	}
	// Writing the role makes this conflict with a concurrent DROP ROLE.
	if err := c.Tx.ReplaceRelation(c.Ctx, role); err != nil {
		return err
	}
	return c.Tx.CreateRelation(c.Ctx, e.Relation())
}

// mapping is what sys.iam_pg_role_mappings reads.
type mapping struct {
	ID      uint32 `json:"id"`
	ARN     string `json:"arn"`
	Role    uint32 `json:"role"`
	Grantor uint32 `json:"grantor"`
}

func listMappings(r catalog.Reader) []mapping {
	out := []mapping{}
	for _, e := range entries(r, catalog.ClassIdentity) {
		out = append(out, mapping{e.OID, e.Options[0], e.OIDs[0], e.OIDs[1]})
	}
	return out
}

// protectRoles refuses to change or drop Admin, and to drop a role that has or has granted a mapping.
func protectRoles(c *relation.Command, n any) error {
	var changed []ast.Role
	switch n := n.(type) {
	case *ast.AlterRole:
		changed = append(changed, n.Role)
	case *ast.AlterSettings:
		if n.Role != nil {
			changed = append(changed, *n.Role)
		}
	case *ast.Rename:
		if n.Object.Kind == ast.ObjectRole {
			changed = append(changed, ast.Role{Name: n.Object.Name})
		}
	case *ast.DropRole:
		changed = n.Roles
	}
	_, drops := n.(*ast.DropRole)
	for _, role := range changed {
		name, _ := c.RoleName(role) // the command reports a missing one
		if name == Admin {
			return sqlerr.New("42501", "permission denied: role \"%s\" cannot be changed", Admin)
		}
		stored := catalog.StoredRole(c.Tx, name)
		if !drops || stored == nil {
			continue
		}
		for _, e := range entries(c.Tx, catalog.ClassIdentity) {
			if slices.Contains(e.OIDs, stored.OID) {
				return sqlerr.New("2BP01", "role \"%s\" cannot be dropped because some objects depend on it", name).
					WithDetail("IAM mapping of %s", e.Options[0]).WithHint("Use AWS IAM REVOKE first.")
			}
		}
	}
	return nil
}
