package define

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (c *command) createRole(n *ast.CreateRole) error {
	if strings.HasPrefix(n.Name, "pg_") {
		return sqlerr.New("42939", "role name \"%s\" is reserved", n.Name).WithDetail("Role names starting with \"pg_\" are reserved.")
	}
	if _, err := c.FindRole(n.Name); err == nil {
		return sqlerr.New("42710", "role \"%s\" already exists", n.Name)
	}
	r := &catalog.Role{Name: n.Name, Login: n.User}
	err := c.roleOptions(r, n.Options)
	if err != nil {
		return err
	}
	if r.OID, err = c.NextOID(); err != nil {
		return err
	}
	if err := c.Tx.CreateRelation(c.Ctx, r.Relation()); err != nil {
		return err
	}
	if err := c.grantToCreator(r.Name); err != nil {
		return err
	}
	return c.memberOptions(r.Name, n.Options)
}

func (c *command) roleOptions(r *catalog.Role, options []ast.RoleOption) error {
	for _, o := range options {
		switch o.Name {
		case "superuser":
			r.Super = o.On
		case "inherit":
			r.NoInherit = !o.On
		case "createrole":
			r.CreateRole = o.On
		case "createdb":
			r.CreateDB = o.On
		case "isreplication":
			r.Replication = o.On
		case "bypassrls":
			r.BypassRLS = o.On
		case "connectionlimit":
			r.Connections = &o.Number
		case "validUntil":
			until, err := types.ParseTextIn(types.Timestamptz, types.NoTypmod, o.Text, c.Meaning().Values)
			if err != nil {
				return err
			}
			r.ValidUntil = types.FormatText(types.Timestamptz, until, nil)
		case "canlogin":
			r.Login = o.On
		}
	}
	return nil
}

func (c *command) alterRole(n *ast.AlterRole) error {
	name, err := c.OwnerName(n.Role)
	if err != nil {
		return err
	}
	rel, err := c.FindRole(name)
	if err != nil {
		return err
	}
	if err := c.memberOptions(name, n.Options); err != nil {
		return err
	}
	r := *rel.Role
	if err := c.roleOptions(&r, n.Options); err != nil {
		return err
	}
	if _, stored := c.Tx.RelationByOID(rel.OID); !stored {
		if r.Super == rel.Role.Super && r.Login == rel.Role.Login {
			return nil // such as a password
		}
		return sqlerr.Unsupported("other attributes for a role that the cluster was started with")
	}
	return c.Tx.ReplaceRelation(c.Ctx, r.Relation())
}

func (c *command) dropRole(n *ast.DropRole) error {
	for _, role := range n.Roles {
		if role.Name == "" || role.Public {
			return sqlerr.New("22023", "cannot use special role specifier in DROP ROLE")
		}
		name, err := c.RoleName(role)
		if err != nil {
			if n.IfExists && c.Skips(err) {
				continue
			}
			return err
		}
		if name == c.Env.User {
			return sqlerr.New("55006", "current user cannot be dropped")
		}
		if name == c.Env.SessionUser {
			return sqlerr.New("55006", "session user cannot be dropped")
		}
		rel, err := c.FindRole(name)
		if err != nil {
			return err
		}
		if _, stored := c.Tx.RelationByOID(rel.OID); !stored {
			return sqlerr.New("2BP01", "cannot drop role %s because it is required by the database system", name)
		}
		if owned := c.ownedBy(name); len(owned) > 0 {
			return sqlerr.New("2BP01", "role \"%s\" cannot be dropped because some objects depend on it", name).
				WithDetail("%s", strings.Join(owned, "\n"))
		}
		if err := c.dropAll([]object{c.whole(rel)}, false); err != nil {
			return err
		}
	}
	return nil
}

// ownedBy lists what depends on a role. As in PostgreSQL, what other databases have is only counted.
func (c *command) ownedBy(role string) (out []string) {
	own, oid, elsewhere := c.Tx.Database(), c.RoleOID(role), map[string]int{}
	_ = c.everywhere(func(in *catalog.Entry, rel *catalog.Relation) error {
		note := func(how string, what func() string) {
			if in == own {
				out = append(out, how+what())
			} else {
				elsewhere[in.Name]++
			}
		}
		for i := 0; rel.Table != nil && i < len(rel.Table.Policies); i++ {
			if p := rel.Table.Policies[i]; slices.Contains(p.Roles, oid) {
				note("target of ", func() string { return c.policyObject(rel, p).what })
			}
		}
		for _, h := range heldIn(rel) {
			what := func() string {
				if h.function != nil {
					return c.routineObject(h.function).what
				}
				return c.Env.Path.Describe(c.Tx, rel)
			}
			if *h.owner == role {
				note("owner of ", what)
			} else if h.names(oid) {
				note("privileges for ", what)
			}
		}
		return nil
	})
	for _, g := range c.grantsBy(oid) {
		if g.member != oid {
			out = append(out, fmt.Sprintf("privileges for membership of role %s in role %s", c.roleNameOf(g.member), c.roleNameOf(g.role)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(elsewhere)) {
		if n := elsewhere[name]; n == 1 {
			out = append(out, "1 object in database "+name)
		} else {
			out = append(out, fmt.Sprintf("%d objects in database %s", n, name))
		}
	}
	return out
}

func (c *command) roleOIDs(roles []ast.Role) ([]uint32, error) {
	out := make([]uint32, len(roles))
	for i, r := range roles {
		name, err := c.RoleName(r)
		if err != nil {
			return nil, err
		}
		if !r.Public {
			out[i] = c.RoleOID(name)
		}
	}
	return out, nil
}

func (c *command) alterSettings(n *ast.AlterSettings) error {
	var database, role uint32
	if n.Database != "" {
		e, err := catalog.FindDatabase(c.Tx, n.Database)
		if err != nil {
			return err
		}
		database = e.OID
	}
	if n.Role != nil {
		oids, err := c.roleOIDs([]ast.Role{*n.Role})
		if err != nil {
			return err
		}
		role = oids[0]
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassSettings, "", database, role)
	e.OIDs = []uint32{database, role}
	option := settingName(n.Set)
	if !n.Set.Default {
		value, err := c.settingValue(n.Set)
		if err == nil && c.Env.Host != nil {
			err = c.Env.Host.CheckSetting(option, value)
		}
		if err != nil {
			return err
		}
		option += "=" + value
	}
	if e.Options = catalog.SetOption(e.Options, option); option == "" {
		e.Options = nil
	}
	return c.storeEntry(e)
}

// owned is DROP OWNED and REASSIGN OWNED.
func (c *command) owned(n *ast.Owned) error {
	roles, err := c.roleOIDs(n.Roles)
	if err != nil {
		return err
	}
	for _, r := range n.Roles {
		if name := c.NameOfRole(r); catalog.StoredRole(c.Tx, name) == nil {
			return sqlerr.Unsupported(n.Tag() + " for a role that the cluster was started with")
		}
	}
	if n.Verb == "DROP" {
		if err := c.dropGrantsBy(roles); err != nil {
			return err
		}
	}
	var targets []object
	for _, rel := range c.Tx.Relations() {
		err := c.changeHeld(rel, func(h held) (err error) {
			mine := slices.Contains(roles, c.RoleOID(*h.owner))
			if e := rel.Entry; n.Verb == "DROP" && e != nil && e.Class == catalog.ClassDefaultACL {
				mine = slices.Contains(roles, e.OIDs[0])
			} else if n.Verb == "DROP" && e != nil && e.Class == catalog.ClassDatabase {
				mine = false // the database stays
			}
			switch {
			case n.Verb == "DROP" && mine && h.function != nil:
				targets = append(targets, c.routineObject(h.function))
			case n.Verb == "DROP" && mine && rel.Extension != nil:
				targets = append(targets, c.extensionObject(rel, n.Cascade))
			case n.Verb == "DROP" && mine:
				targets = append(targets, c.whole(rel))
			case n.Verb == "DROP":
				h.forget(roles)
			case mine:
				*h.owner, err = c.OwnerName(n.To)
				h.giveTo(*h.owner, c.RoleOID(*h.owner))
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return c.dropAll(targets, n.Cascade)
}

// renameRole changes the name in all that the role owns, too.
func (c *command) renameRole(r catalog.Role, name string) error {
	switch _, err := c.FindRole(name); {
	case catalog.StoredRole(c.Tx, r.Name) == nil:
		return sqlerr.Unsupported("another name for a role that the cluster was started with")
	case r.Name == c.Env.User || r.Name == c.Env.SessionUser:
		return sqlerr.New("0A000", "current user cannot be renamed")
	case strings.HasPrefix(name, "pg_"):
		return sqlerr.New("42939", "role name \"%s\" is reserved", name)
	case err == nil:
		return sqlerr.New("42710", "role \"%s\" already exists", name)
	}
	err := c.everywhere(func(_ *catalog.Entry, rel *catalog.Relation) error {
		return c.changeHeld(rel, func(h held) error {
			if *h.owner == r.Name {
				*h.owner = name
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	r.Name = name
	return c.Tx.ReplaceRelation(c.Ctx, r.Relation())
}
