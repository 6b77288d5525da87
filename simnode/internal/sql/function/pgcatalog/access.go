package pgcatalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// acl returns an array of aclitem, NULL for the default.
func (s *Source) acl(acl catalog.ACL, owner string) types.Datum {
	if acl == nil {
		return nil
	}
	owner = catalog.QuoteIdentifier(cmp.Or(owner, catalog.Bootstrap))
	var items []types.Datum
	for _, g := range acl {
		name, ok := s.roleName(g.Role)
		switch {
		case g.Role == catalog.Owner:
			name = owner
		case ok:
			name = catalog.QuoteIdentifier(name)
		case g.Role != catalog.Public:
			continue // the role was dropped
		}
		rights := g.Rights
		for _, r := range g.Grantable {
			rights = strings.Replace(rights, string(r), string(r)+"*", 1)
		}
		items = append(items, types.ACL(name+"="+rights+"/"+owner))
	}
	return types.NewArray(types.ACLItem, items)
}

// builtinACLs puts what GRANT and REVOKE have changed into the built-in rows of pg_proc.
func (s *Source) builtinACLs(to *rows) {
	changed := map[types.Datum]catalog.ACL{}
	for _, e := range s.entries(catalog.ClassBuiltinACL) {
		changed[e.OIDs[0]] = e.ACL
	}
	to.all = slices.Clone(to.all)
	for i, row := range to.all {
		if acl, ok := changed[row[0]]; ok {
			to.all[i] = slices.Clone(row)
			to.all[i][to.at["proacl"]] = s.acl(acl, catalog.Bootstrap)
		}
	}
}

func (s *Source) roleName(oid uint32) (string, bool) {
	if rel, ok := s.Reader.RelationByOID(oid); ok && rel.Role != nil {
		return rel.Name, true
	}
	if i := slices.IndexFunc(s.Roles, func(r catalog.Role) bool { return r.OID == oid }); i >= 0 {
		return s.Roles[i].Name, true
	}
	return "", false
}

func (s *Source) policies(to *rows) error {
	for _, t := range s.tables() {
		for _, p := range t.Policies {
			to.add("oid", p.OID, "polname", p.Name, "polrelid", t.OID, "polcmd", letter(p.Command), "polpermissive", !p.Restrictive,
				"polroles", types.NewArray(types.OidOID, datums(p.Roles)), "polqual", keepQuery(p.Using), "polwithcheck", keepQuery(p.Check))
		}
	}
	return nil
}

func (s *Source) members(to *rows) error {
	for _, e := range s.entries(catalog.ClassMembership) {
		for _, m := range e.Memberships {
			if _, ok := s.roleName(m.Role); ok {
				to.add("oid", m.OID, "roleid", m.Role, "member", e.OIDs[0], "grantor", cmp.Or(m.Grantor, s.owner("")),
					"admin_option", m.Admin, "inherit_option", m.Inherits(s.Reader, e.OIDs[0]), "set_option", !m.NoSet)
			}
		}
	}
	return nil
}

func (s *Source) roleSettings(to *rows) error {
	for _, e := range s.entries(catalog.ClassSettings) {
		if len(e.Options) > 0 {
			to.add("setdatabase", e.OIDs[0], "setrole", e.OIDs[1], "setconfig", texts(e.Options))
		}
	}
	return nil
}

func (s *Source) defaultACLs(to *rows) error {
	for _, e := range s.entries(catalog.ClassDefaultACL) {
		if owner, _ := s.roleName(e.OIDs[0]); len(e.ACL) > 0 && !slices.Equal(e.ACL, catalog.ACL(nil).OrDefault(s.Reader, e.Options[0][0])) {
			to.add("oid", e.OID, "defaclrole", e.OIDs[0], "defaclnamespace", e.OIDs[1], "defaclobjtype", e.Options[0], "defaclacl", s.acl(slices.SortedFunc(slices.Values(e.ACL), byRole(e.OIDs[0])), owner))
		}
	}
	return nil
}

func byRole(owner uint32) func(a, b catalog.Grant) int {
	oid := func(g catalog.Grant) uint32 {
		if g.Role == catalog.Owner {
			return owner
		}
		return g.Role
	}
	return func(a, b catalog.Grant) int { return cmp.Compare(oid(a), oid(b)) }
}
