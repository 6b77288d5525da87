package relation

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (d *draft) dropConstraint(a *ast.AlterCommand) error {
	if i := slices.IndexFunc(d.Checks, func(c catalog.Check) bool { return c.Name == a.Name }); i >= 0 {
		d.Checks = slices.Delete(d.Checks, i, i+1)
		return nil
	}
	if i := slices.IndexFunc(d.ForeignKeys, func(fk catalog.ForeignKey) bool { return fk.Name == a.Name }); i >= 0 {
		d.ForeignKeys = slices.Delete(d.ForeignKeys, i, i+1)
		return nil
	}
	if i := slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.Constraint && ix.Name == a.Name }); i >= 0 {
		if d.Indexes[i].Parent != 0 {
			return sqlerr.New("42P16", "cannot drop inherited constraint \"%s\" of relation \"%s\"", a.Name, d.Name)
		}
		if a.Cascade {
			d.tellUsers(d.Indexes[i].OID)
		}
		return d.removeIndex(i, a.Cascade)
	}
	return d.missing(a, "42704", "constraint \"%s\" of relation \"%s\" does not exist")
}

func (d *draft) validateConstraint(name string) error {
	for i := range d.Checks {
		if d.Checks[i].Name == name {
			if d.Checks[i].NotValid {
				d.Checks[i].NotValid = false
				d.checks = append(d.checks, name)
			}
			return nil
		}
	}
	for i := range d.ForeignKeys {
		if d.ForeignKeys[i].Name == name {
			if d.ForeignKeys[i].NotValid {
				d.ForeignKeys[i].NotValid = false
				d.foreign, d.queried = append(d.foreign, name), append(d.queried, name)
			}
			return nil
		}
	}
	if i, ok := d.NotNullColumn(name); ok {
		d.validateNotNull(i)
		return nil
	}
	if d.hasConstraint(name) {
		return sqlerr.New("42809", "constraint \"%s\" of relation \"%s\" is not a foreign key or check constraint", name, d.Name)
	}
	return sqlerr.New("42704", "constraint \"%s\" of relation \"%s\" does not exist", name, d.Name)
}

func (d *draft) alterConstraint(a *ast.AlterCommand) error {
	for i := range d.ForeignKeys {
		if fk := &d.ForeignKeys[i]; fk.Name == a.Name {
			fk.Deferrable, fk.Deferred = a.Constraints[0].Deferrable, a.Constraints[0].Deferred
			return nil
		}
	}
	if d.hasConstraint(a.Name) {
		return sqlerr.New("42809", "constraint \"%s\" of relation \"%s\" is not a foreign key constraint", a.Name, d.Name)
	}
	return sqlerr.New("42704", "constraint \"%s\" of relation \"%s\" does not exist", a.Name, d.Name)
}

// DropIndex carries out DROP INDEX.
func (c *Command) DropIndex(n *ast.DropIndex) error {
	for _, name := range n.Indexes {
		if err := c.dropOneIndex(name, n); err != nil {
			return err
		}
	}
	return nil
}

func (c *Command) dropOneIndex(name ast.TableName, n *ast.DropIndex) error {
	if name.Schema != "" {
		if err := catalog.CheckSchema(c.Tx, name.Schema); err != nil {
			if !n.IfExists {
				return err
			}
			c.Env.Tell(sqlerr.New("00000", "schema \"%s\" does not exist, skipping", name.Schema))
			return nil
		}
	}
	rel, ok := c.Env.Path.Lookup(c.Tx, name.Schema, name.Name)
	switch {
	case !ok && n.IfExists:
		c.Env.Tell(sqlerr.New("00000", "index \"%s\" does not exist, skipping", name.Name))
		return nil
	case !ok:
		return sqlerr.New("42704", "index \"%s\" does not exist", name.Name)
	case rel.Kind != catalog.KindIndex:
		return sqlerr.New("42809", "\"%s\" is not an index", name.Name).WithHint("%s", DropHint(rel.Kind))
	}
	on, ok := c.Tx.RelationByOID(rel.IndexOf)
	if !ok {
		return sqlerr.New("42704", "index \"%s\" does not exist", name.Name)
	}
	d, err := c.alter(on.Table)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.OID == rel.OID })
	if i < 0 {
		return sqlerr.New("42704", "index \"%s\" does not exist", name.Name)
	}
	if above, ok := c.Tx.RelationByOID(d.Indexes[i].Parent); ok && d.Indexes[i].Parent != 0 {
		return sqlerr.New("2BP01", "cannot drop index %s because index %s requires it", rel.Name, above.Name)
	}
	if d.Indexes[i].Constraint {
		return sqlerr.New("2BP01", "cannot drop index %s because constraint %[1]s on table %s requires it", rel.Name, d.Name).
			WithHint("You can drop constraint %s on table %s instead.", rel.Name, d.Name)
	}
	if n.Cascade {
		d.tellUsers(rel.OID)
	}
	if err := d.removeIndex(i, n.Cascade); err != nil {
		return err
	}
	return d.store()
}

// tellUsers sends the notice of the foreign keys that go with an index.
func (d *draft) tellUsers(index uint32) {
	var what []string
	for _, u := range d.usersOf(index) {
		what = append(what, u.String())
	}
	d.tellCascade(what)
}

// RemoveIndex drops an index, if it is still there, because something that it needs is dropped.
func (c *Command) RemoveIndex(table, index uint32) error {
	rel, ok := c.Tx.RelationByOID(table)
	if !ok {
		return nil
	}
	d, err := c.alter(rel.Table)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.OID == index })
	if i < 0 {
		return nil
	}
	if err := d.removeIndex(i, true); err != nil {
		return err
	}
	return d.store()
}
