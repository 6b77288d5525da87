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

// roleGrant is the grant of one role to one member, or its revocation.
type roleGrant struct {
	role, member ast.Role
	options      ast.MembershipOptions
	grantor      *ast.Role // nil without GRANTED BY
	cascade      bool
}

// grantRoles is GRANT and REVOKE of roles.
func (c *command) grantRoles(n *ast.Grant) error {
	change := c.grantRole
	if n.Revoke {
		change = c.revokeRole
	}
	for _, role := range n.Privileges {
		for _, member := range n.Grantees {
			g := roleGrant{role: ast.Role{Name: role}, member: member, options: n.Membership, grantor: n.Grantor, cascade: n.Cascade}
			if err := change(g); err != nil {
				return err
			}
		}
	}
	return nil
}

// grantToCreator gives a role's creator the admin option, as versions from 16 on do unless that is a superuser.
func (c *command) grantToCreator(role string) error {
	if c.User() == nil || !c.recordsGrantors() {
		return nil
	}
	on, off := true, false
	return c.grantRole(roleGrant{
		role: ast.Role{Name: role}, member: ast.Role{Name: c.Env.User}, grantor: &ast.Role{Name: catalog.Bootstrap},
		options: ast.MembershipOptions{Admin: &on, Inherit: &off, Set: &off},
	})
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
			if err := c.grantRole(roleGrant{role: role, member: member, options: with}); err != nil {
				return err
			}
		}
	}
	return nil
}

// findMembership returns the member's entry and the position of the role in it. A membership that
// doesn't exist yet is appended with OID 0.
func (c *command) findMembership(g roleGrant) (*catalog.Entry, int, error) {
	oids, err := c.roleOIDs([]ast.Role{g.role, g.member})
	if err != nil {
		return nil, 0, err
	}
	if g.member.Public || g.role.Public {
		return nil, 0, sqlerr.New("42704", "role \"public\" does not exist")
	}
	grantor, err := c.grantorOf(g, oids[0])
	if err != nil {
		return nil, 0, err
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassMembership, "", oids[1])
	if i := slices.IndexFunc(e.Memberships, func(m catalog.Membership) bool { return m.Role == oids[0] && m.Grantor == grantor }); i >= 0 {
		return e, i, nil
	}
	e.OIDs, e.Memberships = oids[1:], append(e.Memberships, catalog.Membership{Role: oids[0], Grantor: grantor})
	return e, len(e.Memberships) - 1, nil
}

// grantRole makes a membership, or changes the given options of an existing one.
func (c *command) grantRole(g roleGrant) error {
	e, i, err := c.findMembership(g)
	if err != nil {
		return err
	}
	m, name := withOptions(e.Memberships[i], g.options), c.NameOfRole(g.member)
	switch {
	case slices.Contains(catalog.RolesOf(c.Tx, m.Role, catalog.ViaAny), e.OIDs[0]):
		return sqlerr.New("0LP01", "role \"%s\" is a member of role \"%s\"", g.role.Name, name)
	case m.Admin && c.owesAdminTo(m.Grantor, m.Role, e.OIDs[0]):
		return sqlerr.New("0LP01", "ADMIN option cannot be granted back to your own grantor")
	case m.OID == 0:
		if m.OID, err = c.NextOID(); err != nil {
			return err
		}
	case reflect.DeepEqual(m, e.Memberships[i]):
		c.Env.Tell(sqlerr.New("00000", "role \"%s\" is already a member of role \"%s\"", name, g.role.Name))
	}
	if catalog.ServerVersion(c.Tx) >= pgdata.V16 { // the member's attribute is only the default of a new grant
		inherits := m.Inherits(c.Tx, e.OIDs[0])
		m.Inherit = &inherits
	}
	e.Memberships[i] = m
	return c.storeEntry(e)
}

// revokeRole removes the given option, or without one the membership.
func (c *command) revokeRole(g roleGrant) error {
	e, i, err := c.findMembership(g)
	if err != nil {
		return err
	}
	m := e.Memberships[i]
	switch {
	case m.OID == 0:
		c.Env.Warn(sqlerr.New("01000", "role \"%s\" is not a member of role \"%s\"", c.NameOfRole(g.member), g.role.Name))
		return nil
	case g.options == ast.MembershipOptions{}:
		e.Memberships = slices.Delete(e.Memberships, i, i+1)
	default:
		e.Memberships[i] = withOptions(m, g.options)
	}
	if err := c.storeEntry(e); err != nil {
		return err
	}
	return c.revokeDependents(e.OIDs[0], m.Role, g.cascade)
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
