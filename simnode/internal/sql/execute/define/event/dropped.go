package event

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Drops reports whether the command has dropped anything.
func (c *Change) Drops() bool {
	switch c.Node.(type) {
	case *ast.Drop, *ast.DropIndex, *ast.DropRoutine, *ast.DropTrigger, *ast.Owned, *ast.AlterComposite, *ast.AlterDomain,
		*ast.Publication, *ast.Grant:
	default:
		if !c.alters(ast.DropColumn, ast.DropConstraint, ast.DropDefault, ast.DropExpression) {
			return false
		}
	}
	c.compare()
	return len(c.gone) > 0
}

// Dropped returns the rows of pg_event_trigger_dropped_objects(): the objects that the command
// names, the last one first, and then the others.
func (c *Change) Dropped() ([]types.Row, error) {
	c.compare()
	lost := map[uint32]bool{} // the OIDs that Address.Needs may have
	whole := map[uint32]bool{}
	for _, a := range c.gone {
		rel := c.before.byOID[a.Of]
		switch {
		case rel.Extension != nil || rel.Type != nil && rel.Type.Kind == 'r':
			return nil, sqlerr.Unsupported("pg_event_trigger_dropped_objects() of an extension or a range type")
		case a.Part == "":
			whole[a.Of] = true
		}
		lost[a.OID] = true
	}
	named := c.named()
	all := slices.DeleteFunc(slices.Clone(c.gone), func(a pgcatalog.Address) bool { return a.Sub != 0 && whole[a.Of] })
	slices.SortStableFunc(all, func(a, b pgcatalog.Address) int {
		return cmp.Compare(slices.Index(named, b.Place), slices.Index(named, a.Place))
	})
	var rows []types.Row
	for _, a := range all {
		original := slices.Contains(named, a.Place)
		normal := slices.Contains(c.Normal, a.Place) || slices.ContainsFunc(a.Needs, func(oid uint32) bool { return lost[oid] })
		if c.before.table(a.Of).View != nil && a.Part == "" && !original {
			normal = true // ALTER TABLE drops views too
		}
		rows = append(rows, types.Row{
			a.Class, a.OID, int32(a.Sub), original, normal, a.Schema == "pg_temp", a.Type,
			textOr(a.Schema), textOr(a.Name), a.Identity, texts(a.Names), texts(a.Args),
		})
	}
	return rows, nil
}

// named returns the places of the objects that the command drops by name.
func (c *Change) named() (out []pgcatalog.Place) {
	part := func(of uint32, kind, name string) {
		out = append(out, pgcatalog.Place{Of: of, Part: kind + " " + name})
	}
	switch n := c.Node.(type) {
	case *ast.DropIndex:
		for _, name := range n.Indexes {
			if rel, ok := c.Path.Lookup(c.before, name.Schema, name.Name); ok {
				part(rel.IndexOf, "index", rel.Name)
			}
		}
	case *ast.DropTrigger:
		if rel, ok := c.Path.Lookup(c.before, n.Table.Schema, n.Table.Name); ok {
			part(rel.OID, "trigger", n.Name)
		}
	case *ast.AlterDomain:
		part(c.Subject.Of, "constraint", n.Check.Name)
	case *ast.AlterComposite:
		for _, a := range n.Actions {
			part(c.Subject.Of, "column", a.Drop)
		}
	case *ast.Publication, *ast.Grant:
		for _, a := range c.gone {
			out = append(out, a.Place)
		}
	case *ast.AlterTable:
		return c.namedParts(n)
	default:
		return c.Original
	}
	return out
}

// namedParts is named for ALTER TABLE, which passes most commands on to heirs and partitions.
func (c *Change) namedParts(n *ast.AlterTable) (out []pgcatalog.Place) {
	t := c.before.table(c.Subject.Of)
	family := t.Heirs(c.before)
	if t.Partition != nil {
		family = t.AllParts(c.before)
	}
	kinds := map[ast.AlterAction]string{
		ast.DropColumn: "column", ast.DropConstraint: "constraint", ast.DropDefault: "default", ast.DropExpression: "default",
	}
	for _, a := range n.Commands {
		tables := []*catalog.Table{t}
		if a.Action != ast.DropConstraint {
			tables = slices.Concat(family, tables)
		} else if t.HasCheck(a.Name) {
			tables = append(tables, family...)
		}
		for _, t := range tables {
			out = append(out, pgcatalog.Place{Of: t.OID, Part: kinds[a.Action] + " " + a.Name})
		}
	}
	return out
}
