package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Before version 16, CREATEROLE may change every role but a superuser. From then on it also needs the role's
// admin option, and may pass on only the attributes that the user has.

func (g *guard) onNewRole(n *ast.CreateRole) {
	givesTooMuch := func(o ast.RoleOption) bool { return o.On && !g.mayChange(o) }
	g.unless(g.user.CreateRole && !slices.ContainsFunc(n.Options, givesTooMuch), "permission denied to create role")
	for _, o := range n.Options {
		for i := 0; o.Name == "addroleto" && i < len(o.Roles); i++ {
			g.administers(o.Roles[i].Name)
		}
	}
}

func (g *guard) onChangedRole(n *ast.AlterRole) {
	name := g.NameOfRole(n.Role)
	onlySets := func(option string) bool { return len(n.Options) == 1 && n.Options[0].Name == option }
	switch {
	case onlySets("password") && g.self(n.Role):
	case onlySets("rolemembers") && g.recordsGrantors(): // ALTER GROUP
		g.administers(name)
	default:
		g.manages(name)
		for _, o := range n.Options {
			g.unless(g.mayChange(o), "permission denied")
		}
	}
}

// mayChange reports whether a user with CREATEROLE may change an attribute of a role.
func (g *guard) mayChange(o ast.RoleOption) bool {
	switch passesOnItsOwn := g.recordsGrantors(); o.Name {
	case "superuser":
		return false
	case "isreplication":
		return passesOnItsOwn && g.user.Replication
	case "bypassrls":
		return passesOnItsOwn && g.user.BypassRLS
	case "createdb":
		return !passesOnItsOwn || g.user.CreateDB
	}
	return true
}

func (g *guard) self(r ast.Role) bool { return g.NameOfRole(r) == g.Env.User }

// manages asks for the right to change or drop a role.
func (g *guard) manages(name string) {
	g.unless(g.user.CreateRole, "permission denied")
	if rel, err := g.FindRole(name); err == nil {
		g.unless(!rel.Role.Super, "permission denied")
		g.unless(!g.recordsGrantors() || catalog.IsAdmin(g.Tx, g.user.OID, rel.OID, catalog.ViaAny), "permission denied")
	}
}

// administers asks for the right to grant and revoke roles.
func (g *guard) administers(roles ...string) {
	for _, name := range roles {
		rel, err := g.FindRole(name)
		switch {
		case err == nil && !rel.Role.Super && catalog.IsAdmin(g.Tx, g.user.OID, rel.OID, catalog.ViaAny):
		case g.recordsGrantors():
			g.unless(err != nil, "permission denied to grant role \"%s\"", name)
		default:
			g.manages(name)
		}
	}
}

// onGrantor asks for the right to name a role in GRANTED BY. grantor may be nil.
func (g *guard) onGrantor(grantor *ast.Role) {
	switch {
	case grantor == nil:
	case g.recordsGrantors():
		g.memberVia(catalog.ViaInherit, *grantor)
	default:
		g.unless(g.self(*grantor), "must be superuser to set grantor")
	}
}
