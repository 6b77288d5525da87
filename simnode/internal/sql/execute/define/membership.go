package define

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// grantRoles is GRANT and REVOKE of roles.
func (c *command) grantRoles(n *ast.Grant) error {
	change := c.grantRole
	if n.Revoke {
		change = c.revokeRole
	}
	for _, role := range n.Privileges {
		for _, member := range n.Grantees {
			if err := change(ast.Role{Name: role}, member, n.Membership); err != nil {
				return err
			}
		}
	}
	return nil
}

// memberOptions carries out IN ROLE, ROLE and ADMIN.
func (c *command) memberOptions(name string, options []ast.RoleOption) error {
	for _, o := range options {
		var with ast.MembershipOptions
		if admin := o.Name == "adminmembers"; admin {
			with.Admin = &admin
		}
		for _, member := range o.Roles {
			role := ast.Role{Name: name}
			if o.Name == "addroleto" {
				role, member = member, role
			}
			if err := c.grantRole(role, member, with); err != nil {
				return err
			}
		}
	}
	return nil
}

// findMembership returns the member's entry and the position of the role in it. A membership that
// doesn't exist yet is appended with OID 0.
func (c *command) findMembership(role, member ast.Role) (*catalog.Entry, int, error) {
	oids, err := c.roleOIDs([]ast.Role{role, member})
	if err != nil {
		return nil, 0, err
	}
	if member.Public || role.Public {
		return nil, 0, sqlerr.New("42704", "role \"public\" does not exist")
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassMembership, "", oids[1])
	if i := slices.IndexFunc(e.Memberships, func(m catalog.Membership) bool { return m.Role == oids[0] }); i >= 0 {
		return e, i, nil
	}
	e.OIDs, e.Memberships = oids[1:], append(e.Memberships, catalog.Membership{Role: oids[0]})
	return e, len(e.Memberships) - 1, nil
}

// grantRole makes a membership, or changes the given options of an existing one.
func (c *command) grantRole(role, member ast.Role, options ast.MembershipOptions) error {
	e, i, err := c.findMembership(role, member)
	if err != nil {
		return err
	}
	m, name := withOptions(e.Memberships[i], options), cmp.Or(member.Name, c.Env.User)
	switch {
	case slices.Contains(catalog.RolesOf(c.Tx, m.Role, catalog.ViaAny), e.OIDs[0]):
		return sqlerr.New("0LP01", "role \"%s\" is a member of role \"%s\"", role.Name, name)
	case m.OID == 0:
		if m.OID, err = c.NextOID(); err != nil {
			return err
		}
	case reflect.DeepEqual(m, e.Memberships[i]):
		c.Env.Tell(sqlerr.New("00000", "role \"%s\" is already a member of role \"%s\"", name, role.Name))
	}
	if catalog.ServerVersion(c.Tx) >= pgdata.V16 { // the member's attribute is only the default of a new grant
		inherits := m.Inherits(c.Tx, e.OIDs[0])
		m.Inherit = &inherits
	}
	e.Memberships[i] = m
	return c.storeEntry(e)
}

// revokeRole removes the given option, or without one the membership.
func (c *command) revokeRole(role, member ast.Role, options ast.MembershipOptions) error {
	e, i, err := c.findMembership(role, member)
	switch {
	case err != nil:
		return err
	case e.Memberships[i].OID == 0:
		c.Env.Warn(sqlerr.New("01000", "role \"%s\" is not a member of role \"%s\"", cmp.Or(member.Name, c.Env.User), role.Name))
		return nil
	case options == ast.MembershipOptions{}:
		e.Memberships = slices.Delete(e.Memberships, i, i+1)
	default:
		e.Memberships[i] = withOptions(e.Memberships[i], options)
	}
	return c.storeEntry(e)
}

func withOptions(m catalog.Membership, o ast.MembershipOptions) catalog.Membership {
	if o.Admin != nil {
		m.Admin = *o.Admin
	}
	if o.Set != nil {
		m.NoSet = !*o.Set
	}
	m.Inherit = cmp.Or(o.Inherit, m.Inherit)
	return m
}
