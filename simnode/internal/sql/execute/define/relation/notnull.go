package relation

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Column.NotNull decides what rows may hold. From version 18 on, each NOT NULL is also a constraint
// with a name, which children inherit like a check.

func (c *Command) notNullIsConstraint() bool { return catalog.ServerVersion(c.Tx) >= pgdata.V18 }

// settleNotNull makes the constraints agree with the columns and with the stored parents. It precedes
// each storing of a draft whose columns or parents may have changed.
//
// After a parent's column is dropped, a child's coninhcount can differ from PostgreSQL's.
func (d *draft) settleNotNull() error {
	var unnamed []int
	for i := range d.Columns {
		c := &d.Columns[i]
		k := &c.NotNullConstraint
		switch {
		case !c.NotNull || !d.notNullIsConstraint():
			*k = catalog.NotNullConstraint{}
		case k.NotValid && d.isInPrimaryKey(i):
			return sqlerr.New("55000", "cannot create primary key on column \"%s\"", c.Name)
		case k.NotValid && c.Identity != 0:
			return errNotValid(k, d.Name)
		case k.OID != 0:
			k.Inherited = k.Inherited && d.NotNullParents(d.Tx, c.Name) > 0
		case k.Name == "" || k.Inherited && d.hasConstraint(k.Name):
			unnamed = append(unnamed, i)
		case d.hasConstraint(k.Name):
			return sqlerr.New("42710", "constraint \"%s\" for relation \"%s\" already exists", k.Name, d.Name)
		default:
			if err := d.addNotNull(k, k.Name); err != nil {
				return err
			}
		}
	}
	for _, i := range unnamed {
		// PostgreSQL names the constraint of a new column before it adds the command's checks.
		if name := d.Name + "_" + d.Columns[i].Name + "_not_null"; d.old != nil && d.fills[i].from < 0 && slices.Contains(d.checks, name) {
			return sqlerr.New("42710", "constraint \"%s\" for relation \"%s\" already exists", name, d.Name)
		}
		if err := d.addNotNull(&d.Columns[i].NotNullConstraint, d.constraintName(d.Columns[i].Name, "not_null")); err != nil {
			return err
		}
	}
	return nil
}

// checkRetypedNotNull fails as PostgreSQL does if a column gets another type. That adds the column's NOT NULL again,
// which a partition refuses if it has its own under another name.
func (d *draft) checkRetypedNotNull() error {
	if d.Kind() != catalog.KindPartitioned || !d.notNullIsConstraint() {
		return nil
	}
	for i, f := range d.fills {
		if !f.cast || f.from < 0 || !d.Columns[i].NotNull {
			continue
		}
		column := &d.Columns[i]
		for _, part := range d.AllParts(d.Tx) {
			at, ok := part.Column(column.Name)
			if !ok {
				continue
			}
			if own := part.Columns[at].NotNullConstraint; !own.Inherited && own.Name != "" && own.Name != column.NotNullConstraint.Name {
				return sqlerr.New("55000", "cannot create not-null constraint \"%s\" on column \"%s\" of table \"%s\"", own.Name, column.Name, part.Name)
			}
		}
	}
	return nil
}

func (d *draft) addNotNull(k *catalog.NotNullConstraint, name string) (err error) {
	k.Name = name
	k.OID, err = d.NextOID()
	return err
}

// requireValue makes a column NOT NULL, as a primary key does. In a new table, the constraint is the
// table's own even if a parent has one.
func (d *draft) requireValue(i int) {
	c := &d.Columns[i]
	if !c.NotNull {
		c.NotNull = true
		d.notNull = append(d.notNull, c.Name)
	}
	if d.old == nil && c.NotNullConstraint.Inherited {
		c.NotNullConstraint = catalog.NotNullConstraint{}
	}
}

// setNotNull is SET NOT NULL.
func (d *draft) setNotNull(i int) error {
	c := &d.Columns[i]
	k := &c.NotNullConstraint
	switch only := d.passed == nil; {
	case k.NoInherit && !only:
		return sqlerr.New("0A000", "cannot change NO INHERIT status of NOT NULL constraint \"%s\" on relation \"%s\"", k.Name, d.Name)
	case !c.NotNull && d.notNullIsConstraint():
		k.NoInherit = only && d.Heirs(d.Tx) != nil
	}
	k.Inherited = false
	d.requireValue(i)
	d.validateNotNull(i)
	return nil
}

// addNotNullConstraint is ADD [CONSTRAINT name] NOT NULL of PostgreSQL 18.
func (d *draft) addNotNullConstraint(i int, added *ast.Constraint) error {
	c := &d.Columns[i]
	switch k := &c.NotNullConstraint; {
	case d.Partition != nil || d.Heirs(d.Tx) != nil:
		return sqlerr.Unsupported("ADD NOT NULL on a partition, or on a table with child tables")
	case !c.NotNull:
		*k = catalog.NotNullConstraint{Name: added.Name, NoInherit: added.NoInherit, NotValid: added.NotValid}
		if c.NotNull = added.NotValid; !added.NotValid {
			d.requireValue(i)
		}
	case k.NoInherit != added.NoInherit:
		return sqlerr.New("55000", "cannot change NO INHERIT status of NOT NULL constraint \"%s\" on relation \"%s\"", k.Name, d.Name)
	case k.NotValid && !added.NotValid:
		return errNotValid(k, d.Name)
	case added.Name != "" && added.Name != k.Name:
		return sqlerr.New("55000", "cannot create not-null constraint \"%s\" on column \"%s\" of table \"%s\"", added.Name, c.Name, d.Name)
	default:
		k.Inherited = false
	}
	return nil
}

func errNotValid(k *catalog.NotNullConstraint, table string) error {
	return sqlerr.New("55000", "incompatible NOT VALID constraint \"%s\" on relation \"%s\"", k.Name, table)
}

// validateNotNull has the rows checked if the column's constraint is NOT VALID.
func (d *draft) validateNotNull(i int) {
	if c := &d.Columns[i]; c.NotNullConstraint.NotValid {
		c.NotNullConstraint.NotValid = false
		d.notNull = append(d.notNull, c.Name)
	}
}

func (d *draft) isInPrimaryKey(column int) bool {
	key := d.DeclaredPrimary()
	return key != nil && slices.Contains(key.Columns, column)
}

// withNotNullDrops returns the command with DROP NOT NULL in place of each DROP CONSTRAINT that names one.
func (c *Command) withNotNullDrops(t *catalog.Table, n *ast.AlterTable) (*ast.AlterTable, error) {
	out := *n
	out.Commands = slices.Clone(n.Commands)
	for at, a := range n.Commands {
		i, ok := t.NotNullColumn(a.Name)
		if a.Action != ast.DropConstraint || !ok {
			continue
		}
		column := &t.Columns[i]
		if err := c.checkOwnNotNull(t, column); err != nil {
			return nil, err
		}
		if key := t.DeclaredPrimary(); column.Identity != 0 && (key == nil || !slices.Contains(key.Columns, i)) {
			return nil, sqlerr.New("55000", "column \"%s\" of relation \"%s\" is an identity column", column.Name, t.Name)
		}
		out.Commands[at] = ast.AlterCommand{Action: ast.DropNotNull, Name: column.Name}
	}
	return &out, nil
}

// checkOwnNotNull refuses to drop a constraint that a parent has too.
func (c *Command) checkOwnNotNull(t *catalog.Table, column *catalog.Column) error {
	if k := column.NotNullConstraint; k.OID != 0 && t.NotNullParents(c.Tx, column.Name) > 0 {
		return sqlerr.New("42P16", "cannot drop inherited constraint \"%s\" of relation \"%s\"", k.Name, t.Name)
	}
	return nil
}

// followNotNull gives an heir the constraints that an ancestor has just got, and drops those that it had
// only from parents that have lost them.
func (d *draft) followNotNull(ancestor *draft) error {
	for i, c := range d.Columns {
		if k := c.NotNullConstraint; k.OID != 0 && k.Inherited && d.NotNullParents(d.Tx, c.Name) == 0 {
			if err := d.dropNotNull(i); err != nil {
				return err
			}
		}
	}
	for _, c := range ancestor.Columns {
		if i, ok := d.Column(c.Name); ok && ancestor.PassesNotNull(c.Name) && !d.Columns[i].NotNull {
			d.requireValue(i)
			d.Columns[i].NotNullConstraint = c.NotNullConstraint.ForChild()
		}
	}
	return nil
}

// renameNotNull renames the constraint of a column, in the partitions too.
func (d *draft) renameNotNull(i int, to string) error {
	k := &d.Columns[i].NotNullConstraint
	from := k.Name
	if k.Name = to; k.NoInherit {
		return nil
	}
	return d.eachPart(func(part *draft) error { return part.renameConstraint(from, to) })
}

// declareNotNull gives a column the constraint that its definition declares.
func (d *draft) declareNotNull(c *catalog.Column, def *ast.ColumnDef) error {
	if !def.NotNull || !d.notNullIsConstraint() {
		return nil
	}
	c.NotNullConstraint = catalog.NotNullConstraint{}
	for _, name := range def.NotNullNames {
		if first := def.NotNullNames[0]; name != first {
			return sqlerr.New("XX000", "conflicting not-null constraint names \"%s\" and \"%s\"", first, name)
		}
		c.NotNullConstraint.Name = name
	}
	return nil
}
