package catalog

import (
	"math"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// Policy is a policy of row-level security.
type Policy struct {
	OID         uint32
	Name        string
	Command     byte // r, a, w or d as in an ACL, * for all
	Restrictive bool `json:",omitempty"`
	Roles       []uint32
	// Using and Check are each kept as the query SELECT condition FROM table; nil for none.
	Using, Check *View  `json:",omitempty"`
	Comment      string `json:",omitempty"`
}

// PoliciesFor returns the policies of a table that name a user. secured is false if row-level
// security doesn't apply to that user.
func (t *Table) PoliciesFor(r Reader, user string) (policies []Policy, secured bool) {
	if !t.RowSecurity {
		return nil, false
	}
	role := LimitedRole(r, user)
	if role == nil || role.Super || role.BypassRLS {
		return nil, false
	}
	roles := append(RolesOf(r, role.OID, ViaInherit), Public)
	if !t.ForceSecurity && slices.Contains(roles, RoleOID(nil, r, t.Owner)) {
		return nil, false
	}
	return slices.DeleteFunc(slices.Clone(t.Policies), func(p Policy) bool {
		return !slices.ContainsFunc(p.Roles, func(oid uint32) bool { return slices.Contains(roles, oid) })
	}), true
}

// PolicyChoice is what PoliciesFor has answered when a statement was prepared.
type PolicyChoice struct {
	Table    *Table
	User     string
	Policies []Policy
	Secured  bool
}

// Holds reports whether the roles that r shows lead to the same choice.
func (c PolicyChoice) Holds(r Reader) bool {
	policies, secured := c.Table.PoliciesFor(r, c.User)
	return secured == c.Secured && slices.EqualFunc(policies, c.Policies, func(a, b Policy) bool { return a.Name == b.Name })
}

// Grantees that aren't single roles.
const (
	Public uint32 = 0
	Owner  uint32 = math.MaxUint32 // the role that owns the object at present
)

// ACL records what GRANT and REVOKE have said about an object. Nil means the default of its kind.
type ACL []Grant

// Grant is what one role may do, in the letters of aclitem.
type Grant struct {
	Role              uint32
	Rights, Grantable string
}

// AllRights returns the rights on a kind of object: r relation, c column, S sequence, f function,
// T type, n schema, d database. They depend on the version of r's database.
func AllRights(r Reader, kind byte) string {
	if kind == 'r' && ServerVersion(r) >= pgdata.V17 {
		return "arwdDxtm"
	}
	return map[byte]string{'r': "arwdDxt", 'c': "arwx", 'S': "rwU", 'f': "X", 'T': "U", 'n': "UC", 'd': "CTc"}[kind]
}

// OrDefault returns the ACL, or for nil that of a new object of a kind.
func (a ACL) OrDefault(r Reader, kind byte) ACL {
	switch {
	case a != nil || kind == 'c':
		return a
	case kind == 'd':
		return ACL{{Role: Public, Rights: "Tc"}, {Role: Owner, Rights: AllRights(r, kind)}}
	case kind == 'f' || kind == 'T':
		return ACL{{Role: Public, Rights: AllRights(r, kind)}, {Role: Owner, Rights: AllRights(r, kind)}}
	}
	return ACL{{Role: Owner, Rights: AllRights(r, kind)}}
}

// Change returns a copy of the ACL with the letters of g added or removed.
func (a ACL) Change(g Grant, add bool) ACL {
	out := append(ACL{}, a...)
	i := slices.IndexFunc(out, func(have Grant) bool { return have.Role == g.Role })
	if i < 0 {
		i, out = len(out), append(out, Grant{Role: g.Role})
	}
	change := func(have, named string) string {
		return strings.Map(func(r rune) rune {
			if is := strings.ContainsRune(named, r); is && add || !is && strings.ContainsRune(have, r) {
				return r
			}
			return -1
		}, "arwdDxtXUCTcm")
	}
	out[i].Rights, out[i].Grantable = change(out[i].Rights, g.Rights), change(out[i].Grantable, g.Grantable)
	return slices.DeleteFunc(out, func(have Grant) bool { return have.Rights == "" })
}

// InitialACL returns what ALTER DEFAULT PRIVILEGES gives a new object.
func InitialACL(r Reader, kind byte, owner uint32, schema string) ACL {
	acl := FindEntry(r, ClassDefaultACL, "", owner, 0, kind).ACL
	if s, ok := FindSchema(r, schema); ok {
		for _, g := range FindEntry(r, ClassDefaultACL, "", owner, s.OID, kind).ACL {
			acl = acl.OrDefault(r, kind).Change(g, true)
		}
	}
	return acl
}

// OwnedBy returns the ACL of an object that a role takes over: its rights join the owner's.
func (a ACL) OwnedBy(role uint32) ACL {
	for _, g := range a {
		if g.Role == role {
			return a.Change(g, false).Change(Grant{Owner, g.Rights, g.Grantable}, true)
		}
	}
	return a
}
