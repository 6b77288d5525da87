package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Since version 16 a membership has a grantor, and lasts only as long as the grantor has the admin option.

func (c *command) recordsGrantors() bool { return catalog.ServerVersion(c.Tx) >= pgdata.V16 }

// grantorOf returns the Membership.Grantor of a grant of a role.
func (c *command) grantorOf(g roleGrant, role uint32) (uint32, error) {
	if g.grantor == nil {
		user := c.User()
		if user == nil || !c.recordsGrantors() {
			return 0, nil
		}
		if admin := catalog.FirstAdmin(c.Tx, user.OID, role, catalog.ViaInherit); admin != 0 {
			return admin, nil
		}
		return 0, sqlerr.New("XX000", "no possible grantors")
	}
	name, err := c.RoleName(*g.grantor)
	if err != nil || name == catalog.Bootstrap {
		return 0, err
	}
	if !c.recordsGrantors() {
		return 0, sqlerr.Unsupported("a role that is GRANTED BY another role than " + catalog.Bootstrap)
	}
	grantor := c.RoleOID(name)
	if !c.holdsAdmin(grantor, role) {
		return 0, sqlerr.New("42501", "permission denied to grant privileges as role \"%s\"", name).
			WithDetail("The grantor must have the ADMIN option on role \"%s\".", g.role.Name)
	}
	return grantor, nil
}

// holdsAdmin reports whether a member has the admin option of a role by a grant of its own.
func (c *command) holdsAdmin(member, role uint32) bool {
	return catalog.FirstAdmin(c.Tx, member, role, catalog.ViaInherit) == member
}

// owesAdminTo reports whether a grantor has the admin option of a role only by way of another role.
func (c *command) owesAdminTo(grantor, role, other uint32) bool {
	chain := []uint32{grantor}
	for i := 0; i < len(chain); i++ {
		if chain[i] == 0 {
			return false
		}
		if chain[i] == other {
			continue
		}
		for _, m := range catalog.FindEntry(c.Tx, catalog.ClassMembership, "", chain[i]).Memberships {
			if m.Role == role && m.Admin && !slices.Contains(chain, m.Grantor) {
				chain = append(chain, m.Grantor)
			}
		}
	}
	return true
}

// grantsBy lists the memberships that a role has granted, in roles that still exist.
func (c *command) grantsBy(grantor uint32) (out []roleGrantOIDs) {
	for _, e := range catalog.Entries(c.Tx, catalog.ClassMembership) {
		for _, m := range e.Memberships {
			if m.Grantor == grantor && c.roleNameOf(m.Role) != "" && c.roleNameOf(e.OIDs[0]) != "" {
				out = append(out, roleGrantOIDs{role: m.Role, member: e.OIDs[0], grantor: grantor})
			}
		}
	}
	return out
}

// roleGrantOIDs identifies a membership.
type roleGrantOIDs struct{ role, member, grantor uint32 }

// roleNameOf returns "" for a role that was dropped.
func (c *command) roleNameOf(oid uint32) string {
	if rel, ok := c.Tx.RelationByOID(oid); ok && rel.Role != nil {
		return rel.Name
	}
	if i := slices.IndexFunc(c.Env.Roles, func(r catalog.Role) bool { return r.OID == oid }); i >= 0 {
		return c.Env.Roles[i].Name
	}
	return ""
}

// revokeDependents revokes a grantor's grants of a role, if the grantor has lost its admin option.
func (c *command) revokeDependents(grantor, role uint32, cascade bool) error {
	if c.holdsAdmin(grantor, role) {
		return nil
	}
	for _, g := range c.grantsBy(grantor) {
		if g.role != role {
			continue
		}
		if !cascade {
			return sqlerr.New("2BP01", "dependent privileges exist").WithHint("Use CASCADE to revoke them too.")
		}
		if err := c.dropMembership(g); err != nil {
			return err
		}
		if err := c.revokeDependents(g.member, role, true); err != nil {
			return err
		}
	}
	return nil
}

func (c *command) dropMembership(g roleGrantOIDs) error {
	e := catalog.FindEntry(c.Tx, catalog.ClassMembership, "", g.member)
	e.Memberships = slices.DeleteFunc(e.Memberships, func(m catalog.Membership) bool { return m.Role == g.role && m.Grantor == g.grantor })
	return c.storeEntry(e)
}

// dropGrantsBy removes the memberships that some roles have granted, for DROP OWNED.
func (c *command) dropGrantsBy(grantors []uint32) error {
	for _, grantor := range grantors {
		for _, g := range c.grantsBy(grantor) {
			if err := c.dropMembership(g); err != nil {
				return err
			}
		}
	}
	return nil
}
