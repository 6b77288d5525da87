package privilege

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// The predefined roles that have rights without a GRANT.
const (
	signal     uint32 = 4200
	checkpoint uint32 = 4544
	readAll    uint32 = 6181
	writeAll   uint32 = 6182
)

// Object is something with an owner and privileges.
type Object struct {
	Kind  byte   // as for catalog.AllRights
	What  string // What is the object's kind and name, for messages
	Owner string
	ACL   catalog.ACL
}

// On describes the object of a descriptor. An index has the owner of its table.
func On(r catalog.Reader, rel *catalog.Relation) Object {
	o := Object{Kind: 'r', What: rel.Kind.String() + " " + rel.Name, Owner: rel.Owner()}
	switch {
	case rel.Table != nil:
		if o.ACL = rel.Table.ACL; rel.Table.System() && !slices.Contains(secret, rel.Name) {
			o.ACL = catalog.ACL{{Role: catalog.Public, Rights: "r"}}
		}
	case rel.Sequence != nil:
		o.Kind, o.ACL = 'S', rel.Sequence.ACL
	case rel.Namespace != nil:
		if o.Kind, o.ACL = 'n', rel.Namespace.ACL; catalog.IsTemporary(rel.Name) {
			o.ACL = catalog.ACL{{Role: catalog.Public, Rights: "UC"}}
		} else if _, stored := r.RelationByOID(rel.OID); !stored && rel.Name != "pg_toast" {
			o.ACL = catalog.ACL{{Role: catalog.Public, Rights: "U"}}
		}
	case rel.Type != nil:
		o.Kind, o.ACL = 'T', rel.Type.ACL
	case rel.Entry != nil:
		o.What = rel.Name
	case rel.Kind == catalog.KindIndex:
		if table, ok := r.RelationByOID(rel.IndexOf); ok {
			o.Owner = table.Owner()
		}
	}
	return o
}

// secret are the catalogs that only superusers read.
var secret = []string{"pg_authid", "pg_shadow", "pg_statistic", "pg_statistic_ext_data", "pg_user_mapping", "pg_largeobject"}

// OnFunction describes a function, procedure or aggregate.
func OnFunction(f *catalog.Function) Object {
	word := cmp.Or(map[byte]string{'p': "procedure", 'a': "aggregate"}[f.Kind], "function")
	return Object{Kind: 'f', What: word + " " + f.Name, Owner: f.Owner, ACL: f.ACL}
}

// OnBuiltin describes a built-in function or aggregate.
func OnBuiltin(r catalog.Reader, p *pgdata.Proc) Object {
	return OnFunction(&catalog.Function{Proc: *p, ACL: catalog.BuiltinACL(r, p.OID).ACL})
}

// OnDatabase describes a database. Nil is one that was dropped, in which only superusers have rights.
func OnDatabase(e *catalog.Entry) Object {
	if e == nil {
		return Object{Kind: 'd', What: "a dropped database", ACL: catalog.ACL{}}
	}
	return Object{Kind: 'd', What: "database " + e.Name, Owner: e.Owner, ACL: e.ACL}
}

// Denied is the error for a missing privilege on the object.
func (o Object) Denied() error { return sqlerr.New("42501", "permission denied for %s", o.What) }

// User is a role that isn't a superuser, as one transaction sees it. Nil is a superuser: its
// methods allow everything.
type User struct {
	*catalog.Role
	reader catalog.Reader
	roles  []uint32 // whose privileges it has
}

// Limited reports whether a name is that of a role which is no superuser, or may cease to be one.
func Limited(r catalog.Reader, name string) bool { return catalog.LimitedRole(r, name) != nil }

// Of returns the user of a name, nil for a superuser.
func Of(r catalog.Reader, name string) *User {
	role := catalog.LimitedRole(r, name)
	if role == nil || role.Super {
		return nil
	}
	return &User{role, r, append(catalog.RolesOf(r, role.OID, catalog.ViaInherit), catalog.Public)}
}

// Public returns a user with only the privileges of PUBLIC.
func Public(r catalog.Reader) *User { return &User{&catalog.Role{}, r, []uint32{catalog.Public}} }

// Owns reports whether the user has the privileges of the object's owner.
func (u *User) Owns(o Object) bool {
	return u == nil || slices.Contains(u.roles, catalog.RoleOID(nil, u.reader, o.Owner))
}

// Has reports whether the user has any of the rights, which are letters of an ACL.
func (u *User) Has(o Object, rights string) bool {
	switch {
	case u == nil,
		slices.Contains(u.roles, readAll) && strings.ContainsAny(rights, map[byte]string{'r': "r", 'S': "r", 'n': "U"}[o.Kind]),
		slices.Contains(u.roles, writeAll) && strings.ContainsAny(rights, map[byte]string{'r': "awd", 'S': "w", 'n': "U"}[o.Kind]),
		slices.Contains(u.roles, catalog.MaintainOID) && o.Kind == 'r' && strings.Contains(rights, "m"):
		return true
	}
	return slices.ContainsFunc(o.ACL.OrDefault(u.reader, o.Kind), func(g catalog.Grant) bool {
		return strings.ContainsAny(g.Rights, rights) && (slices.Contains(u.roles, g.Role) || g.Role == catalog.Owner && u.Owns(o))
	})
}

// MayCheckpoint reports whether the user has the privileges of pg_checkpoint.
func (u *User) MayCheckpoint() bool { return u == nil || slices.Contains(u.roles, checkpoint) }

// MaySignal reports whether the user has the privileges of pg_signal_backend.
func (u *User) MaySignal() bool { return u == nil || slices.Contains(u.roles, signal) }

// MayGrant reports whether the user has the grant option for any of the rights.
func (u *User) MayGrant(o Object, rights string) bool {
	return u.Owns(o) || slices.ContainsFunc(o.ACL, func(g catalog.Grant) bool {
		return strings.ContainsAny(g.Grantable, rights) && slices.Contains(u.roles, g.Role)
	})
}

// Require is 42501 unless the user has one of the rights.
func (u *User) Require(o Object, rights string) error {
	if u.Has(o, rights) {
		return nil
	}
	return o.Denied()
}

// RequireOwner is 42501 unless the user owns the object.
func (u *User) RequireOwner(o Object) error {
	if u.Owns(o) {
		return nil
	}
	return sqlerr.New("42501", "must be owner of %s", o.What)
}

// RequireMaintain is 42501 unless the user may vacuum, reindex, cluster or refresh a relation. That
// takes its owner, or from version 17 on the privilege MAINTAIN, which an index has from its table.
func (u *User) RequireMaintain(rel *catalog.Relation) error {
	if u == nil {
		return nil
	}
	o := On(u.reader, rel)
	if catalog.ServerVersion(u.reader) < pgdata.V17 {
		return u.RequireOwner(o)
	}
	if rel.Kind == catalog.KindIndex {
		if table, ok := u.reader.RelationByOID(rel.IndexOf); ok {
			o.ACL = table.Table.ACL
		}
	}
	return u.Require(o, "m")
}

// RequireSchema is Require for a schema by its name. It leaves a missing one to the caller.
func (u *User) RequireSchema(name, rights string) error {
	if u == nil {
		return nil
	}
	if s, ok := catalog.FindSchema(u.reader, name); ok {
		return u.Require(On(u.reader, s.Relation()), rights)
	}
	return nil
}

// RequireColumns is 42501 unless the user has a right on the table or on each of the columns.
// Without columns, the right on any one is enough.
func (u *User) RequireColumns(t *catalog.Table, right string, columns []string) error {
	if u == nil {
		return nil
	}
	table, some := On(u.reader, t.Relation()), false
	if u.Has(table, right) {
		return nil
	}
	for _, c := range t.Columns {
		if u.Has(Object{Kind: 'c', Owner: t.Owner, ACL: c.ACL}, right) {
			some = true
		} else if slices.Contains(columns, c.Name) {
			return table.Denied()
		}
	}
	system := func(name string) bool { _, ok := t.Column(name); return !ok }
	if !some || slices.ContainsFunc(columns, system) {
		return table.Denied()
	}
	return nil
}

// Usable returns a search path without the schemas that the user may not use.
func (u *User) Usable(path catalog.Path) catalog.Path {
	if u == nil {
		return path
	}
	if path == nil {
		path = catalog.Path{catalog.SchemaPublic}
	}
	return slices.DeleteFunc(slices.Clone(path), func(name string) bool { return u.RequireSchema(name, "U") != nil })
}

// letters maps the words of GRANT to the letters of an ACL.
var letters = map[string]string{
	"select": "r", "insert": "a", "update": "w", "delete": "d", "truncate": "D", "references": "x", "trigger": "t", "maintain": "m",
	"usage": "U", "execute": "X", "create": "C", "connect": "c", "temporary": "T", "temp": "T", "set": "s", "alter system": "A",
}

// Known reports whether the version of r's database has a privilege.
func Known(r catalog.Reader, word string) bool {
	return letters[word] != "" && (word != "maintain" || catalog.ServerVersion(r) >= pgdata.V17)
}

// WithVersionHint names the version in the error about an unknown privilege, if a later one has it.
func WithVersionHint(err *sqlerr.Error, word string) *sqlerr.Error {
	if word == "maintain" {
		return err.SimulatedSince(17, "The privilege MAINTAIN")
	}
	return err
}

// Letter returns the letter of a privilege in an ACL, "" for an unknown word.
func Letter(word string) string { return letters[word] }
