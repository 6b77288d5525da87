package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// adopt makes the draft a child of a table, and returns that table.
func (d *draft) adopt(name ast.TableName) (*catalog.Table, error) {
	parent, err := d.FindTable(name)
	if err != nil {
		return nil, err
	}
	if parent, err = d.LockTable(parent); err != nil {
		return nil, err
	}
	switch {
	case parent.Kind() == catalog.KindPartitioned:
		return nil, sqlerr.New("42809", "cannot inherit from partitioned table \"%s\"", parent.Name)
	case parent.IsPart():
		return nil, sqlerr.New("42809", "cannot inherit from partition \"%s\"", parent.Name)
	case d.Partition != nil:
		return nil, sqlerr.New("42809", "cannot change inheritance of partitioned table")
	case parent.Kind() != catalog.KindTable:
		return nil, sqlerr.New("42809", "inherited relation \"%s\" is not a table or foreign table", parent.Name)
	case catalog.IsTemporary(parent.Schema) != catalog.IsTemporary(d.Schema):
		return nil, sqlerr.Unsupported("inheritance between a temporary and a permanent table")
	case slices.Contains(d.Parents, parent.OID):
		return nil, sqlerr.New("42P07", "relation \"%s\" would be inherited from more than once", parent.Name)
	case parent.OID == d.OID || slices.Contains(d.Heirs(d.Tx), parent):
		return nil, sqlerr.New("42P07", "circular inheritance not allowed").WithDetail("\"%s\" is already a child of \"%s\".", parent.Name, d.Name)
	}
	d.Parents = append(d.Parents, parent.OID)
	return parent, d.ChangeTable(parent.OID, func(t *catalog.Table) { t.Children = append(slices.Clone(t.Children), d.OID) })
}

// inheritAll gives a new table the columns and checks of its parents, before its own.
func (d *draft) inheritAll(names []ast.TableName) error {
	if names == nil {
		return nil
	}
	own := d.Columns
	d.Columns = nil
	for _, name := range names {
		parent, err := d.adopt(name)
		if err != nil {
			return err
		}
		for _, c := range parent.Columns {
			if d.HasColumn(c.Name) {
				d.Env.Tell(sqlerr.New("00000", "merging multiple inherited definitions of column \"%s\"", c.Name))
			}
			c = inherited(c)
			if err := cmp.Or(d.checkMerged(&c, own), d.mergeColumn(c)); err != nil {
				return err
			}
		}
		if err := d.inheritChecks(parent); err != nil {
			return err
		}
	}
	for n, c := range own {
		if i, ok := d.Column(c.Name); ok && i == n {
			d.Env.Tell(sqlerr.New("00000", "merging column \"%s\" with inherited definition", c.Name))
		} else if ok {
			d.Env.Tell(sqlerr.New("00000", "moving and merging column \"%s\" with inherited definition", c.Name).
				WithDetail("User-specified column moved to the position of the inherited column."))
		}
		if err := cmp.Or(d.checkMerged(&c, own), d.mergeColumn(c)); err != nil {
			return err
		}
	}
	for _, s := range d.sequences {
		s.OwnedByColumn, _ = d.Column(own[s.OwnedByColumn].Name)
	}
	return nil
}

// inherited returns a column as a child gets it.
func inherited(c catalog.Column) catalog.Column {
	if c.Identity != 0 {
		c.Identity, c.Serial = 0, 0
	}
	c.Inherited, c.Num, c.Comment, c.ACL = true, 0, "", nil
	c.HasMissing, c.Statistics = false, nil
	c.NotNull, c.NotNullConstraint = c.NotNull && !c.NotNullConstraint.NoInherit, c.NotNullConstraint.ForChild()
	return c
}

// mergeColumn adds a column, or merges it with the one of its name.
func (d *draft) mergeColumn(c catalog.Column) error {
	i, ok := d.Column(c.Name)
	if !ok {
		if d.old != nil {
			c.Num, d.moved, d.fills = d.nextNumber(), true, append(d.fills, fill{from: -1})
		}
		if d.Columns = append(d.Columns, c); c.NotNull {
			d.notNull = append(d.notNull, c.Name)
		}
		return nil
	}
	have, values := &d.Columns[i], d.Meaning().Values
	if have.Type != c.Type || have.TypMod != c.TypMod {
		return sqlerr.New("42804", "%scolumn \"%s\" has a type conflict", map[bool]string{true: "inherited "}[c.Inherited], c.Name).
			WithDetail("%s versus %s", values.Format(have.Type, have.TypMod), values.Format(c.Type, c.TypMod))
	}
	if !sameCollation(have, &c) {
		return sqlerr.New("42P21", "%scolumn \"%s\" has a collation conflict", map[bool]string{true: "inherited "}[c.Inherited], c.Name)
	}
	if d.old != nil {
		return nil
	}
	if c.NotNull && (!have.NotNull || !c.Inherited) {
		have.NotNullConstraint = c.NotNullConstraint
	}
	have.NotNull, have.Inherited = have.NotNull || c.NotNull, have.Inherited && c.Inherited
	have.Storage = cmp.Or(c.Storage, have.Storage)
	if c.Default != "" || c.Serial != 0 || c.Generated != "" {
		have.Default, have.Serial, have.Identity, have.Generated = c.Default, c.Serial, c.Identity, c.Generated
	}
	return nil
}

// inheritChecks adds the checks of a parent that the draft lacks.
func (d *draft) inheritChecks(parent *catalog.Table) (err error) {
	for _, c := range parent.Checks {
		if c.NoInherit || d.HasCheck(c.Name) {
			continue
		}
		if c.OID, err = d.NextOID(); err != nil {
			return err
		}
		c.Inherited, c.Comment = true, ""
		c.NotValid = c.NotValid && d.old != nil // a new table has no rows that could violate it
		if d.Checks = append(d.Checks, c); !c.NotValid {
			d.checks = append(d.checks, c.Name)
		}
	}
	return nil
}

// inherit is ALTER TABLE … INHERIT.
func (d *draft) inherit(name ast.TableName) error {
	parent, err := d.adopt(name)
	if err != nil {
		return err
	}
	if _, err := placesIn(d.Table, parent); err != nil {
		return err
	}
	if err := d.checkJoiningChild(d.Table, parent); err != nil {
		return err
	}
	return d.requireChecks(d.Table, parent)
}

// requireChecks refuses a new heir or partition that lacks a check of its parent.
func (c *Command) requireChecks(child, parent *catalog.Table) error {
	for _, theirs := range parent.Own().Checks {
		if theirs.NoInherit {
			continue
		}
		i := slices.IndexFunc(child.Checks, func(own catalog.Check) bool { return own.Name == theirs.Name && own.Part == 0 })
		if i < 0 {
			return sqlerr.New("42804", "child table is missing constraint \"%s\"", theirs.Name)
		}
		switch own := child.Checks[i]; {
		case own.SQL != theirs.SQL && c.checkText(child, own.SQL) != c.checkText(parent, theirs.SQL):
			return sqlerr.New("42804", "child table \"%s\" has different definition for check constraint \"%s\"", child.Name, own.Name)
		case own.NoInherit:
			return sqlerr.New("42P17", "constraint \"%s\" conflicts with non-inherited constraint on child table \"%s\"", own.Name, child.Name)
		case own.NotValid && !theirs.NotValid:
			return sqlerr.New("42P17", "constraint \"%s\" conflicts with NOT VALID constraint on child table \"%s\"", own.Name, child.Name)
		}
	}
	return nil
}

// checkText returns a check as PostgreSQL prints it, so that two spellings of one condition are equal.
func (c *Command) checkText(t *catalog.Table, sql string) string {
	e, err := c.Env.Describe(core.Kept{Table: t.OID, SQL: sql})
	if err != nil {
		return sql
	}
	return e.SQL
}

// disinherit is ALTER TABLE … NO INHERIT.
func (d *draft) disinherit(name ast.TableName) error {
	parent, err := d.FindTable(name)
	if err != nil {
		return err
	}
	i := slices.Index(d.Parents, parent.OID)
	if i < 0 {
		return sqlerr.New("42P01", "relation \"%s\" is not a parent of relation \"%s\"", parent.Name, d.Name)
	}
	d.Parents = slices.Delete(d.Parents, i, i+1)
	d.keepOrphans()
	return d.ChangeTable(parent.OID, func(t *catalog.Table) {
		t.Children = slices.DeleteFunc(slices.Clone(t.Children), func(oid uint32) bool { return oid == d.OID })
	})
}

func (d *draft) inheritsColumn(name string) bool {
	return d.Inherits(d.Tx, (*catalog.Table).HasColumn, name) > 0
}

func (d *draft) inheritsCheck(name string) bool {
	return d.Inherits(d.Tx, (*catalog.Table).HasCheck, name) > 0
}

// keepOrphans makes the columns and checks that no parent has any more the table's own.
func (d *draft) keepOrphans() {
	for i, c := range d.Columns {
		d.Columns[i].Inherited = c.Inherited && d.inheritsColumn(c.Name)
	}
	for i, c := range d.Checks {
		d.Checks[i].Inherited = c.Inherited && d.inheritsCheck(c.Name)
	}
}

// checkFamily refuses the commands that would make a table differ from its parents or heirs.
func (d *draft) checkFamily(n *ast.AlterTable) error {
	alone := n.Only && d.Heirs(d.Tx) != nil
	for _, a := range n.Commands {
		switch {
		case a.Action == ast.DropColumn && d.inheritsColumn(a.Name):
			return sqlerr.New("42P16", "cannot drop inherited column \"%s\"", a.Name)
		case a.Action == ast.AlterType && d.inheritsColumn(a.Name):
			return sqlerr.New("42P16", "cannot alter inherited column \"%s\"", a.Name)
		case a.Action == ast.DropConstraint && !d.IsPart() && d.inheritsCheck(a.Name):
			return sqlerr.New("42P16", "cannot drop inherited constraint \"%s\" of relation \"%s\"", a.Name, d.Name)
		case alone && a.Action == ast.AddColumn:
			return sqlerr.New("42P16", "column must be added to child tables too")
		case alone && a.Action == ast.AlterType:
			return sqlerr.New("42P16", "type of inherited column \"%s\" must be changed in child tables too", a.Name)
		case alone && a.Action == ast.AddConstraint && a.Constraints[0].Kind == ast.Check && !a.Constraints[0].NoInherit:
			return sqlerr.New("42P16", "constraint must be added to child tables too")
		}
	}
	return nil
}

// eachHeir changes and stores each heir of the stored draft.
func (d *draft) eachHeir(change func(heir *draft) error) error {
	for _, t := range d.Heirs(d.Tx) {
		heir, err := d.alter(t)
		if err != nil {
			return err
		}
		if err := change(heir); err != nil {
			return err
		}
		if err := heir.finish(); err != nil {
			return err
		}
	}
	return nil
}

// follow repeats an ALTER TABLE of an ancestor.
func (d *draft) follow(ancestor *draft, n *ast.AlterTable) error {
	if n.Only {
		d.keepOrphans()
		return nil
	}
	for _, a := range n.Commands {
		i, ok := d.Column(a.Name)
		if a.Action == ast.DropColumn && ok && d.Columns[i].Inherited && (!d.inheritsColumn(a.Name) || ancestor.HasColumn(a.Name)) {
			if err := d.dropColumn(&a); err != nil {
				return err
			}
		}
		d.Checks = slices.DeleteFunc(d.Checks, func(c catalog.Check) bool {
			return a.Action == ast.DropConstraint && c.Name == a.Name && c.Inherited && (!d.inheritsCheck(c.Name) || ancestor.HasCheck(c.Name))
		})
	}
	for i, c := range ancestor.Columns {
		if added := ancestor.fills[i].added; added != nil {
			if err := d.mergeColumn(inherited(c)); err != nil {
				return err
			}
			at, _ := d.Column(c.Name)
			d.fills[at].added = added
		}
	}
	repeated := []ast.AlterAction{
		ast.AlterType, ast.SetDefault, ast.DropDefault, ast.SetExpression, ast.DropExpression, ast.SetStorage,
	}
	if !d.notNullIsConstraint() {
		repeated = append(repeated, ast.SetNotNull, ast.DropNotNull)
	}
	for pass := range passes {
		for _, a := range n.Commands {
			if passOf(&a) == pass && (slices.Contains(repeated, a.Action) || a.Action == ast.ValidateConstraint && d.HasCheck(a.Name)) {
				if err := d.carryOut(&a); err != nil {
					return err
				}
			}
		}
	}
	if err := d.inheritChecks(ancestor.Table); err != nil {
		return err
	}
	if d.notNullIsConstraint() {
		return d.followNotNull(ancestor)
	}
	return d.followPrimaryKey(ancestor, n)
}

// followPrimaryKey makes the columns NOT NULL of a primary key that the command has given an ancestor.
func (d *draft) followPrimaryKey(ancestor *draft, n *ast.AlterTable) error {
	addsKey := func(a ast.AlterCommand) bool {
		return a.Action == ast.AddConstraint && a.Constraints[0].Kind == ast.PrimaryKey
	}
	key := ancestor.Primary()
	if key == nil || !slices.ContainsFunc(n.Commands, addsKey) {
		return nil
	}
	for _, column := range key.Columns {
		if err := d.carryOut(&ast.AlterCommand{Action: ast.SetNotNull, Name: ancestor.Columns[column].Name}); err != nil {
			return err
		}
	}
	return nil
}

// reached lists the tables that an ALTER TABLE of t changes.
func (c *Command) reached(t *catalog.Table, n *ast.AlterTable) []*catalog.Table {
	tables := []*catalog.Table{t}
	for _, a := range n.Commands {
		if !n.Only && a.Action.Inherited() {
			tables = append(tables, t.Heirs(c.Tx)...)
		}
		for _, fk := range t.ForeignKeys {
			if a.Action == ast.DropConstraint && a.Name == fk.Name {
				tables = append(tables, catalog.Tables(c.Tx, []uint32{fk.Table})...)
			}
		}
	}
	return tables
}
