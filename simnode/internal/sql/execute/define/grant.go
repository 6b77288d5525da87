package define

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// granted returns the OID of an object that GRANT names.
func (c *command) granted(o *ast.Object) (uint32, error) {
	switch {
	case isRoutine(o.Kind):
		kind, name := routineName(o)
		if kind == "FUNCTION" { // GRANT has no word for aggregates
			if f, _ := c.findRoutine("AGGREGATE", name); f != nil {
				return f.OID, nil
			}
		}
		f, err := c.findRoutine(kind, name)
		if err == nil && f == nil {
			err = sqlerr.New("42883", "%s", c.missingRoutine(kind, name))
		}
		if err != nil {
			return 0, err
		}
		return f.OID, nil
	case o.Kind == ast.ObjectDatabase:
		e, err := catalog.FindDatabase(c.Tx, o.Name)
		if err != nil {
			return 0, err
		}
		return e.OID, nil
	case o.Kind == ast.ObjectTable: // of every kind
		if rel, ok := c.Env.Path.Lookup(c.Tx, o.Schema, o.Name); ok {
			return rel.OID, nil
		}
	}
	rel, err := c.find(o)
	if err != nil {
		return 0, err
	}
	return rel.OID, nil
}

// aclKinds maps kinds of objects to the letters of catalog.AllRights.
var aclKinds = map[ast.ObjectKind]byte{
	ast.ObjectTable: 'r', ast.ObjectSequence: 'S', ast.ObjectSchema: 'n', ast.ObjectType: 'T', ast.ObjectDomain: 'T',
	ast.ObjectFunction: 'f', ast.ObjectProcedure: 'f', ast.ObjectRoutine: 'f', ast.ObjectDatabase: 'd',
}

// forget removes roles from the object's privileges and policies.
func (h held) forget(roles []uint32) {
	named := func(g catalog.Grant) bool { return slices.Contains(roles, g.Role) }
	if *h.acl = slices.DeleteFunc(*h.acl, named); h.table == nil {
		return
	}
	for i, c := range h.table.Columns {
		h.table.Columns[i].ACL = slices.DeleteFunc(c.ACL, named)
	}
	for i, p := range h.table.Policies {
		h.table.Policies[i].Roles = slices.DeleteFunc(p.Roles, func(oid uint32) bool { return slices.Contains(roles, oid) })
	}
	h.table.Policies = slices.DeleteFunc(h.table.Policies, func(p catalog.Policy) bool { return len(p.Roles) == 0 })
}

// grant records GRANT and REVOKE.
func (c *command) grant(n *ast.Grant) error {
	if n.OfRoles {
		return c.grantRoles(n)
	}
	if n.Grantor != nil {
		if grantor, err := c.OwnerName(*n.Grantor); err != nil {
			return err
		} else if grantor != c.Env.User {
			return sqlerr.New("0A000", "grantor must be current user")
		}
	}
	for _, name := range n.Schemas {
		if err := catalog.CheckSchema(c.Tx, name); err != nil {
			return err
		}
	}
	var objects []uint32
	for i := range n.Objects {
		oid, err := c.granted(&n.Objects[i])
		if err != nil {
			return err
		}
		objects = append(objects, oid)
	}
	for _, p := range n.Privileges {
		if p != "" && !privilege.Known(c.Tx, p) {
			return privilege.WithVersionHint(sqlerr.New("42601", "unrecognized privilege type \"%s\"", p), p)
		}
		if kind := aclKinds[n.Kind]; !strings.Contains(catalog.AllRights(c.Tx, kind), privilege.Letter(p)) && (kind != 'r' || p != "usage") {
			return sqlerr.New("0LP01", "invalid privilege type %s for %s", strings.ToUpper(p), n.Kind)
		}
	}
	roles, err := c.roleOIDs(n.Grantees)
	if err != nil {
		return err
	}
	switch {
	case n.Option && !n.Revoke && slices.Contains(roles, catalog.Public):
		return sqlerr.New("0LP01", "grant options can only be granted to roles")
	case n.Default:
		return c.grantDefaults(n, roles)
	case n.Kind == ast.ObjectDatabase:
		for _, o := range n.Objects {
			if err := c.grantDatabase(o.Name, n, roles); err != nil {
				return err
			}
		}
		return nil
	}
	for _, p := range grantedBuiltins(n, objects) {
		if err := c.grantBuiltin(p, n, roles); err != nil {
			return err
		}
	}
	return c.grantObjects(n, objects, roles)
}

// grantedBuiltins returns the built-in functions among the objects and in the schemas that a command names.
func grantedBuiltins(n *ast.Grant, objects []uint32) (out []*pgdata.Proc) {
	if n.Kind != ast.ObjectFunction && n.Kind != ast.ObjectRoutine {
		return nil
	}
	for _, oid := range objects {
		if p := pgdata.ProcByOID(oid); p != nil && oid < catalog.FirstUserOID {
			out = append(out, p)
		}
	}
	for _, schema := range n.Schemas {
		for _, p := range pgdata.Procs() {
			if catalog.BuiltinSchema(p.Name) == schema {
				out = append(out, p)
			}
		}
	}
	return out
}

func (c *command) grantBuiltin(p *pgdata.Proc, n *ast.Grant, roles []uint32) error {
	if may, err := c.mayGrant(privilege.OnBuiltin(c.Tx, p), n); !may {
		return err
	}
	e := catalog.BuiltinACL(c.Tx, p.OID)
	if err := c.grantOn(held{kind: 'f', owner: &e.Owner, acl: &e.ACL}, n, roles); err != nil {
		return err
	}
	return c.storeEntry(e)
}

func (c *command) grantDatabase(name string, n *ast.Grant, roles []uint32) error {
	e := catalog.FindEntry(c.Tx, catalog.ClassDatabase, "", name)
	if may, err := c.mayGrant(privilege.OnDatabase(e), n); !may {
		return err
	}
	if err := c.grantOn(held{kind: 'd', owner: &e.Owner, acl: &e.ACL}, n, roles); err != nil {
		return err
	}
	return c.storeEntry(e)
}

// descriptorsOf returns, by OID, the descriptors of some objects and of all objects in some schemas.
func (c *command) descriptorsOf(objects []uint32, schemas []string) []*catalog.Relation {
	var found []*catalog.Relation
	for _, oid := range objects {
		rel, ok := c.Tx.RelationByOID(oid)
		if !ok {
			if f, isFunction := catalog.FunctionByOID(c.Tx, oid); isFunction {
				rel, ok = c.Tx.RelationByName(catalog.Space(f.Schema, catalog.KindFunctions), f.Name)
			}
		}
		if ok {
			found = append(found, rel)
		}
	}
	for _, schema := range schemas {
		found = append(found, c.Tx.RelationsInSchema(schema)...)
	}
	return sortedByOID(found)
}

func (c *command) grantObjects(n *ast.Grant, objects, roles []uint32) error {
	for _, rel := range c.descriptorsOf(objects, n.Schemas) {
		meant := func(h held) bool {
			return slices.Contains(objects, h.oid) || slices.Contains(n.Schemas, rel.Schema) && h.kind == aclKinds[n.Kind] &&
				(h.function == nil || n.Kind == ast.ObjectRoutine || (h.function.Kind == 'p') == (n.Kind == ast.ObjectProcedure))
		}
		if !slices.ContainsFunc(heldIn(rel), meant) {
			continue
		}
		err := c.changeHeld(rel, func(h held) error {
			if !meant(h) {
				return nil
			}
			if may, err := c.mayGrant(c.objectOf(rel, h), n); !may {
				return err
			}
			return c.grantOn(h, n, roles)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *command) grantOn(h held, n *ast.Grant, roles []uint32) error {
	owner := c.RoleOID(*h.owner)
	whole := func(word string) {
		*h.acl = c.changedACL(*h.acl, h.kind, word, n, roles, owner)
		for i := 0; n.Revoke && h.table != nil && i < len(h.table.Columns); i++ {
			h.table.Columns[i].ACL = c.changedACL(h.table.Columns[i].ACL, 'c', word, n, roles, owner)
		}
	}
	if n.Privileges == nil {
		whole("")
	}
	for i, word := range n.Privileges {
		if n.Columns[i] == nil {
			whole(word)
		} else if h.table == nil {
			return sqlerr.New("0LP01", "column privileges are only valid for relations")
		} else if !strings.Contains(catalog.AllRights(c.Tx, 'c'), privilege.Letter(word)) {
			return sqlerr.New("0LP01", "invalid privilege type %s for column", strings.ToUpper(word))
		}
		for _, name := range n.Columns[i] {
			at, ok := h.table.Column(name)
			if !ok {
				return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, h.table.Name)
			}
			h.table.Columns[at].ACL = c.changedACL(h.table.Columns[at].ACL, 'c', word, n, roles, owner)
		}
	}
	return nil
}

// changedACL grants or revokes one privilege, or all of them for "".
func (c *command) changedACL(acl catalog.ACL, kind byte, word string, n *ast.Grant, roles []uint32, owner uint32) catalog.ACL {
	rights := cmp.Or(privilege.Letter(word), catalog.AllRights(c.Tx, kind))
	if !strings.Contains(catalog.AllRights(c.Tx, kind), rights) {
		return acl
	}
	for _, role := range roles {
		g := catalog.Grant{Role: role}
		if role == owner {
			g.Role = catalog.Owner
		}
		if !n.Revoke || !n.Option {
			g.Rights = rights
		}
		if n.Revoke || n.Option {
			g.Grantable = rights
		}
		acl = acl.OrDefault(c.Tx, kind).Change(g, !n.Revoke)
	}
	return acl
}

// grantDefaults is ALTER DEFAULT PRIVILEGES. What it says for a schema adds to what holds for all.
func (c *command) grantDefaults(n *ast.Grant, roles []uint32) error {
	owners, schemas, kind := n.For, n.Schemas, aclKinds[n.Kind]
	if owners == nil {
		owners = []ast.Role{{Current: true}}
	}
	if schemas == nil {
		schemas = []string{""}
	}
	for _, role := range owners {
		owner, err := c.OwnerName(role)
		if err != nil {
			return err
		}
		for _, name := range schemas {
			oids := []uint32{c.RoleOID(owner), 0}
			if s, ok := catalog.FindSchema(c.Tx, name); ok {
				oids[1] = s.OID
			}
			e := catalog.FindEntry(c.Tx, catalog.ClassDefaultACL, "", oids[0], oids[1], kind)
			if e.OIDs, e.Options = oids, []string{string(rune(kind))}; e.ACL == nil && name != "" {
				e.ACL = catalog.ACL{}
			}
			if err := c.grantOn(held{kind: kind, owner: &owner, acl: &e.ACL}, n, roles); err != nil {
				return err
			}
			if err := c.storeEntry(e); err != nil {
				return err
			}
		}
	}
	return nil
}
