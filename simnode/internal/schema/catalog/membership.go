package catalog

import "slices"

// Membership is the grant of a role to a member. A member has at most one for each role and grantor.
type Membership struct {
	OID, Role uint32
	// Grantor is 0 for the bootstrap role, which stands for every superuser, and always before version 16.
	Grantor uint32 `json:",omitempty"`
	// Admin lets the member grant and revoke the role.
	Admin bool `json:",omitempty"`
	// NoSet forbids SET ROLE.
	NoSet bool `json:",omitempty"`
	// Inherit gives the member the role's privileges. Nil follows the member's attribute, as in version 15.
	Inherit *bool `json:",omitempty"`
}

// Inherits reports whether the member has the privileges of the role.
func (m Membership) Inherits(r Reader, member uint32) bool {
	if m.Inherit != nil {
		return *m.Inherit
	}
	rel, ok := r.RelationByOID(member)
	return !ok || rel.Role == nil || !rel.Role.NoInherit
}

// Via says which memberships RolesOf follows.
type Via uint8

// The values correspond to MEMBER, USAGE and SET of pg_has_role.
const (
	ViaAny Via = iota + 1
	ViaInherit
	ViaSet
)

// RolesOf returns a role and those that it is a member of, directly or not.
func RolesOf(r Reader, role uint32, via Via) []uint32 {
	out := []uint32{role}
	for i := 0; i < len(out); i++ {
		if out[i] == monitorOID {
			out = append(out, readSettingsOID, readStatsOID, scanTablesOID)
		}
		for _, m := range FindEntry(r, ClassMembership, "", out[i]).Memberships {
			blocked := via == ViaSet && m.NoSet || via == ViaInherit && !m.Inherits(r, out[i])
			if !blocked && !slices.Contains(out, m.Role) {
				out = append(out, m.Role)
			}
		}
	}
	if database := r.Database(); database != nil {
		if owner := StoredRole(r, database.Owner); owner != nil && slices.Contains(out, owner.OID) {
			out = append(out, publicOwnerOID)
		}
	}
	return out
}

// IsAdmin reports whether one of RolesOf(r, member, via) has the admin option of a role.
func IsAdmin(r Reader, member, role uint32, via Via) bool {
	return FirstAdmin(r, member, role, via) != 0
}

// FirstAdmin returns the first of RolesOf(r, member, via) that has the admin option of a role, or 0.
func FirstAdmin(r Reader, member, role uint32, via Via) uint32 {
	givesAdmin := func(m Membership) bool { return m.Role == role && m.Admin }
	for _, holder := range RolesOf(r, member, via) {
		if slices.ContainsFunc(FindEntry(r, ClassMembership, "", holder).Memberships, givesAdmin) {
			return holder
		}
	}
	return 0
}
