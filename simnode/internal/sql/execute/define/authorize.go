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

// guard checks the privileges for a command of a user that isn't a superuser. It passes over names
// that lead to nothing, which the command reports. CREATE on a schema is checked where the schema
// is chosen.
type guard struct {
	*command
	user *privilege.User
	err  error // the first refusal
}

// authorize is 42501 unless the user may give the command.
func (c *command) authorize(n ast.Definition) error {
	g := &guard{command: c, user: c.User()}
	if g.user != nil {
		g.onRelations(n)
		g.onObjects(n)
		g.onDatabase(n)
		if _, isDo := n.(*ast.Do); !isDo {
			g.note(catalog.CheckRole(c.Env.User)) // a dropped role can own nothing
		}
	}
	return g.err
}

func (g *guard) note(err error) { g.err = cmp.Or(g.err, err) }

func (g *guard) unless(allowed bool, format string, args ...any) {
	if !allowed {
		g.note(sqlerr.New("42501", format, args...))
	}
}

func (g *guard) onRelations(n ast.Definition) {
	switch n := n.(type) {
	case *ast.CreateTable:
		if g.owns(n.Inherits...); n.PartitionOf != nil {
			g.owns(*n.PartitionOf)
		}
		for _, column := range n.Columns {
			if column.Like != nil {
				g.has("r", column.Like.Table)
			}
		}
	case *ast.AlterTable:
		g.owns(n.Table)
		for i := range n.Commands {
			g.onAlteration(n.Table, &n.Commands[i])
		}
	case *ast.CreateIndex:
		g.owns(n.Table)
		g.createsBeside(n.Table)
	case *ast.DropIndex:
		g.owns(n.Indexes...)
	case *ast.Truncate:
		for _, name := range n.Tables {
			g.has("D", name)
		}
	case *ast.RenameTable:
		if g.owns(n.Table); n.Column == "" && n.Constraint == "" {
			g.createsBeside(n.Table)
		}
	case *ast.Policy:
		g.owns(n.Table)
	case *ast.CreateStatistics:
		g.owns(n.Table)
	case *ast.AlterSequence:
		g.owns(n.Sequence)
	case *ast.CreateView:
		if n.Replace {
			g.owns(ast.TableName{Schema: cmp.Or(n.View.Schema, g.Env.Path.Creation(g.Tx)), Name: n.View.Name})
		}
	case *ast.RefreshView:
		g.maintains(n.View)
	case *ast.CreateTrigger:
		g.has("t", n.Table)
	case *ast.DropTrigger:
		g.owns(n.Table)
	}
}

func (g *guard) onAlteration(table ast.TableName, a *ast.AlterCommand) {
	rel, ok := g.Env.Path.Lookup(g.Tx, table.Schema, table.Name)
	if !ok {
		return
	}
	if g.owns(a.Partition); a.Action == ast.ChangeOwner && g.NameOfRole(a.Owner) != rel.Owner() {
		g.member(a.Owner)
		g.note(privilege.Of(g.Tx, g.NameOfRole(a.Owner)).RequireSchema(rel.Schema, "C"))
	}
	if slices.ContainsFunc(a.Constraints, makesIndex) {
		g.createsBeside(table)
	}
	if a.AllTriggers && rel.Table != nil {
		g.unless(!slices.ContainsFunc(append(g.Tx.RelationsMentioning(rel.OID), rel), func(other *catalog.Relation) bool {
			return other.Table != nil && slices.ContainsFunc(other.Table.ForeignKeys, func(fk catalog.ForeignKey) bool {
				return other.OID == rel.OID || fk.Table == rel.OID
			})
		}), "permission denied: the triggers of foreign keys are system triggers")
	}
}

func makesIndex(c ast.Constraint) bool {
	return c.Index == "" && (c.Kind == ast.PrimaryKey || c.Kind == ast.Unique || c.Kind == ast.Exclude)
}

// createsBeside asks for CREATE on the schema of a relation.
func (g *guard) createsBeside(n ast.TableName) {
	if rel, ok := g.Env.Path.Lookup(g.Tx, n.Schema, n.Name); ok {
		g.note(g.user.RequireSchema(rel.Schema, "C"))
	}
}

func (g *guard) onOptions(o ast.RoutineOptions) {
	g.unless(o.Leakproof == nil || !*o.Leakproof, "only superuser can define a leakproof function")
}

func (g *guard) onObjects(n ast.Definition) {
	switch n := n.(type) {
	case *ast.AlterEnum:
		g.ownsType(n.Type)
	case *ast.AlterComposite:
		g.ownsType(n.Type)
	case *ast.AlterDomain:
		g.ownsType(n.Domain)
	case *ast.TextSearch:
		if n.Verb == "ALTER" {
			g.ownsObject(n.Object)
		}
	case *ast.UpdateExtension:
		g.ownsObject(ast.Object{Kind: ast.ObjectExtension, Name: n.Name})
	case *ast.AlterStatistics:
		g.ownsObject(n.Object)
	case *ast.Comment:
		g.ownsObject(n.Object)
	case *ast.Rename:
		g.ownsObject(n.Object)
	case *ast.SetOwner:
		g.ownsObject(n.Object)
		g.member(n.To)
	case *ast.SetSchema:
		g.ownsObject(n.Object)
		g.note(g.user.RequireSchema(n.To, "C"))
	case *ast.Drop:
		for _, o := range n.Objects {
			if rel, err := g.find(&o); err == nil && !g.ownsSchema(rel.Schema) {
				g.ownsObject(o)
			}
		}
	case *ast.CreateRoutine:
		g.onOptions(n.RoutineOptions)
	case *ast.AlterRoutine:
		g.onOptions(n.RoutineOptions)
		g.ownsRoutine(n.Kind, n.Name)
	case *ast.DropRoutine:
		for _, name := range n.Names {
			if f, _ := g.findRoutine(n.Kind, name); f != nil && !g.ownsSchema(f.Schema) {
				g.ownsRoutine(n.Kind, name)
			}
		}
	case *ast.EventTrigger:
		g.unless(n.Verb != "CREATE", "permission denied to create event trigger \"%s\"", n.Name)
		g.ownsObject(ast.Object{Kind: ast.ObjectEventTrigger, Name: n.Name})
	case *ast.CreateCast:
		g.note(sqlerr.Unsupported("CREATE CAST by a role that isn't a superuser"))
	}
}

func (g *guard) onDatabase(n ast.Definition) {
	database := privilege.OnDatabase(g.Tx.Database())
	switch n := n.(type) {
	case *ast.CreateSchema:
		if g.note(g.user.Require(database, "C")); n.Owner != nil {
			g.member(*n.Owner)
		}
	case *ast.CreateExtension:
		if x := pgdata.ExtensionNamed(n.Name); x != nil && catalog.FindExtension(g.Tx, n.Name) == nil {
			g.unless(x.Trusted && g.user.Has(database, "C"), "permission denied to create extension \"%s\"", n.Name)
		}
	case *ast.Publication:
		if n.Verb == "CREATE" {
			g.note(g.user.Require(database, "C"))
		} else {
			g.ownsObject(ast.Object{Kind: ast.ObjectPublication, Name: n.Name})
		}
		g.unless(!n.All, "must be superuser to create FOR ALL TABLES publication")
		g.owns(n.Tables...)
	case *ast.CreateRole:
		g.onNewRole(n)
	case *ast.AlterRole:
		g.onChangedRole(n)
	case *ast.DropRole:
		for _, role := range n.Roles {
			g.manages(role.Name)
		}
	case *ast.AlterSettings:
		if n.Role == nil {
			_, err := g.ownDatabase(cmp.Or(n.Database, g.Env.Database))
			g.note(err)
		} else if !g.self(*n.Role) {
			g.manages(g.NameOfRole(*n.Role))
		}
	case *ast.Owned:
		g.memberVia(catalog.ViaInherit, n.Roles...)
		g.memberVia(catalog.ViaInherit, n.To)
	case *ast.Grant:
		if g.memberVia(g.actsVia(), n.For...); n.OfRoles {
			g.administers(n.Privileges...)
			g.onGrantor(n.Grantor)
		}
		for _, o := range n.Objects {
			g.note(g.user.RequireSchema(o.Schema, "U"))
		}
		for i := 0; !n.Default && i < len(n.Schemas); i++ {
			g.note(g.user.RequireSchema(n.Schemas[i], "U"))
		}
	}
}

// actsVia returns the memberships by which the user may grant on behalf of a role.
func (g *guard) actsVia() catalog.Via {
	if catalog.ServerVersion(g.Tx) >= pgdata.V16 {
		return catalog.ViaInherit
	}
	return catalog.ViaSet // every membership without the options of 16
}

// member asks for the right to make a role an owner.
func (g *guard) member(role ast.Role) { g.memberVia(catalog.ViaSet, role) }

func (g *guard) memberVia(via catalog.Via, roles ...ast.Role) {
	for _, r := range roles {
		name := g.NameOfRole(r)
		if rel, err := g.FindRole(name); err == nil {
			g.unless(slices.Contains(catalog.RolesOf(g.Tx, g.user.OID, via), rel.OID), "must be member of role \"%s\"", name)
		}
	}
}

func (g *guard) has(right string, n ast.TableName) {
	if rel, ok := g.Env.Path.Lookup(g.Tx, n.Schema, n.Name); ok {
		g.note(g.user.RequireSchema(rel.Schema, "U"))
		g.note(g.user.Require(privilege.On(g.Tx, rel), right))
	}
}

func (g *guard) owns(relations ...ast.TableName) {
	for _, n := range relations {
		if rel, ok := g.Env.Path.Lookup(g.Tx, n.Schema, n.Name); ok {
			g.note(g.user.RequireSchema(rel.Schema, "U"))
			g.note(g.user.RequireOwner(privilege.On(g.Tx, rel)))
		}
	}
}

func (g *guard) maintains(n ast.TableName) {
	if rel, ok := g.Env.Path.Lookup(g.Tx, n.Schema, n.Name); ok {
		g.note(g.user.RequireSchema(rel.Schema, "U"))
		g.note(g.user.RequireMaintain(rel))
	}
}

func (g *guard) ownsSchema(name string) bool {
	s, ok := catalog.FindSchema(g.Tx, name)
	return ok && g.user.Owns(privilege.On(g.Tx, s.Relation()))
}

func (g *guard) ownsType(n ast.TableName) {
	g.ownsObject(ast.Object{Kind: ast.ObjectType, Schema: n.Schema, Name: n.Name})
}

func (g *guard) ownsRoutine(kind string, name ast.RoutineName) {
	if f, _ := g.findRoutine(kind, name); f != nil {
		g.note(g.user.RequireOwner(privilege.OnFunction(f)))
	}
}

func (g *guard) ownsObject(o ast.Object) {
	switch name := (ast.TableName{Schema: o.Schema, Name: o.Name}); {
	case isRoutine(o.Kind):
		g.ownsRoutine(routineName(&o))
	case o.Kind == ast.ObjectRole:
		g.manages(o.Name)
	case o.Domain || o.Kind == ast.ObjectAttribute:
		g.ownsType(name)
	case o.Kind == ast.ObjectTable: // of every kind
		g.owns(name)
	default:
		if rel, err := g.find(&o); err == nil {
			g.note(g.user.RequireOwner(privilege.On(g.Tx, rel)))
		}
	}
}

// mayGrant reports whether the user's GRANT or REVOKE has an effect on an object.
func (c *command) mayGrant(o privilege.Object, n *ast.Grant) (bool, error) {
	u, all := c.User(), catalog.AllRights(c.Tx, o.Kind)
	name := o.What[strings.LastIndexByte(o.What, ' ')+1:]
	switch {
	case u.Owns(o):
		return true, nil
	case u.MayGrant(o, all): // an ACL has no place for the grantor
		return false, sqlerr.Unsupported(n.Tag() + " by way of a grant option")
	case !u.Has(o, all):
		return false, o.Denied()
	case n.Revoke:
		c.Env.Warn(sqlerr.New("01006", "no privileges could be revoked for \"%s\"", name))
	default:
		c.Env.Warn(sqlerr.New("01007", "no privileges were granted for \"%s\"", name))
	}
	return false, nil
}
