package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// checkGenerated looks at the expression of a generated column when all columns are there, and stores it.
func (d *draft) checkGenerated(def *ast.ColumnDef) error {
	if def.Generated == nil {
		return nil
	}
	i, _ := d.Column(def.Name)
	column, m := &d.Columns[i], d.DefinitionMeaning()
	if err := d.checkVirtualType(column); err != nil {
		return err
	}
	x, _, err := analyze.OverTable(m, def.Generated, d.Table, analyze.InGenerated)
	if err != nil {
		return err
	}
	if err := d.checkGeneratedReads(x); err != nil {
		return err
	}
	if !analyze.Immutable(m, def.Generated, d.Table) {
		return sqlerr.New("42P17", "generation expression is not immutable")
	}
	if column.Virtual {
		if err := checkBuiltIn(x, def.Generated); err != nil {
			return err
		}
	}
	if x.Type() != types.Unknown && m.Values.CastKind(x.Type(), column.Type) < types.Assignment {
		return sqlerr.New("42804", "column \"%s\" is of type %s but default expression is of type %s",
			column.Name, m.Values.Format(column.Type, types.NoTypmod), m.Values.Format(x.Type(), types.NoTypmod)).
			WithHint("You will need to rewrite or cast the expression.")
	}
	if _, err := analyze.Assign(m, x, column.Type, column.TypMod, column.Name, def.Generated); err != nil {
		return err
	}
	column.Generated, err = d.plainSQL(m, def.GeneratedSQL)
	return err
}

// checkGeneratedReads is 42P17 for a generation expression that reads a generated column.
func (d *draft) checkGeneratedReads(x tree.Expr) (err error) {
	tree.Any(x, func(e tree.Expr) bool {
		switch e := e.(type) {
		case *tree.WholeRow:
			err = sqlerr.New("42P17", "cannot use whole-row variable in column generation expression").
				WithDetail("This would cause the generated column to depend on its own value.").At(e.At)
		case *tree.Column:
			if used := &d.Columns[e.Attr]; used.Generated != "" {
				err = sqlerr.New("42P17", "cannot use generated column \"%s\" in column generation expression", used.Name).
					WithDetail("A generated column cannot reference another generated column.").At(e.At)
			}
		}
		return err != nil
	})
	return err
}

// firstUnpinnedOID is above the OIDs of the objects that PostgreSQL counts as built in. Those of extensions
// and of information_schema are not.
const firstUnpinnedOID = 12000

const ownTypesDetail = "Virtual generated columns that make use of user-defined types are not yet supported."

// checkVirtualType refuses a virtual column whose type isn't built in.
func (d *draft) checkVirtualType(c *catalog.Column) error {
	switch {
	case !c.Virtual || c.Type < firstUnpinnedOID:
		return nil
	case d.Meaning().Values.BaseType(c.Type) != c.Type:
		return sqlerr.New("0A000", "virtual generated column \"%s\" cannot have a domain type", c.Name)
	}
	return sqlerr.New("0A000", "virtual generated column \"%s\" cannot have a user-defined type", c.Name).WithDetail(ownTypesDetail)
}

// checkBuiltIn refuses the expression of a virtual column if it has a function or a type that isn't built in.
func checkBuiltIn(x tree.Expr, written ast.Expr) (err error) {
	tree.Any(x, func(e tree.Expr) bool {
		at := ast.Locate(written)
		if column, ok := e.(*tree.Column); ok {
			at = column.At
		}
		if call, ok := e.(*tree.Call); ok && call.Fn.OID >= firstUnpinnedOID {
			err = sqlerr.New("0A000", "generation expression uses user-defined function").
				WithDetail("Virtual generated columns that make use of user-defined functions are not yet supported.").
				At(cmp.Or(callPosition(written, call.Fn.Name), at))
		} else if e.Type() >= firstUnpinnedOID {
			err = sqlerr.New("0A000", "generation expression uses user-defined type").WithDetail(ownTypesDetail).At(at)
		}
		return err != nil
	})
	return err
}

// callPosition finds where an expression calls a function by its name, or returns 0.
func callPosition(e ast.Expr, name string) (at int32) {
	if call, ok := e.(*ast.Func); ok && call.Name == name {
		return call.Position()
	}
	for _, child := range ast.Children(e) {
		if child != nil && at == 0 {
			at = callPosition(child, name)
		}
	}
	return at
}

// checkVirtualKeys refuses an index that needs a virtual column.
func (d *draft) checkVirtualKeys(ix *catalog.Index) error {
	for i := range d.Columns {
		if !d.Columns[i].Virtual || !d.indexNeeds(ix, i) {
			continue
		}
		what := "indexes"
		if ix.Primary {
			what = "primary keys"
		} else if ix.Constraint && (slices.Contains(ix.Columns, i) || slices.Contains(ix.Include, i)) {
			what = "unique constraints"
		}
		return sqlerr.New("0A000", "%s on virtual generated columns are not supported", what)
	}
	return nil
}

// ReadsVirtual reports whether an expression names a virtual column of a table.
func (c *Command) ReadsVirtual(t *catalog.Table, text string) bool {
	return slices.ContainsFunc(t.Columns, func(column catalog.Column) bool { return column.Virtual && c.names(text, column.Name) })
}

// refuseForVirtual is the error of an action of ALTER TABLE for a virtual column. where may be "".
func (d *draft) refuseForVirtual(c *catalog.Column, action, where string) error {
	return sqlerr.New("0A000", "ALTER TABLE / %s is not supported for virtual generated columns%s", action, where).
		WithDetail("Column \"%s\" of relation \"%s\" is a virtual generated column.", c.Name, d.Name)
}

func (d *draft) dropExpression(c *catalog.Column, a *ast.AlterCommand) error {
	switch {
	case c.Virtual:
		return d.refuseForVirtual(c, "DROP EXPRESSION", "")
	case c.Generated != "":
		c.Generated = ""
		return nil
	case catalog.ServerVersion(d.Tx) >= pgdata.V18:
		return d.missing(a, "55000", "column \"%s\" of relation \"%s\" is not a generated column")
	}
	return d.missing(a, "55000", "column \"%s\" of relation \"%s\" is not a stored generated column")
}

// setExpression is ALTER COLUMN … SET EXPRESSION.
func (d *draft) setExpression(i int, a *ast.AlterCommand) error {
	c := &d.Columns[i]
	switch {
	case c.Generated == "":
		return sqlerr.New("55000", "column \"%s\" of relation \"%s\" is not a generated column", c.Name, d.Name)
	case c.Virtual && d.hasChecks():
		return d.refuseForVirtual(c, "SET EXPRESSION", " in tables with check constraints")
	case c.Virtual && d.isPublished():
		return d.refuseForVirtual(c, "SET EXPRESSION", " in tables that are part of a publication")
	}
	if err := d.checkGenerated(&a.Column); err != nil {
		return err
	}
	if d.IsPart() {
		d.regeneratedAbove = append(d.regeneratedAbove, c.Name)
		return nil
	}
	return d.regenerate(i)
}

// hasChecks reports whether a check constraint applies to the table, or to a partition that the command changes.
func (d *draft) hasChecks() bool {
	tables := d.Lineage(d.Tx)
	if d.passed != nil {
		tables = append(tables, d.withParts()...)
	}
	return slices.ContainsFunc(tables, func(t *catalog.Table) bool { return len(t.Own().Checks) > 0 })
}

// isPublished reports whether a publication names the table.
func (d *draft) isPublished() bool {
	return slices.ContainsFunc(d.Tx.RelationsMentioning(d.OID), func(rel *catalog.Relation) bool {
		return rel.Entry != nil && rel.Entry.Class == catalog.ClassPublication
	})
}

// regenerate gives the rows new values in generated column i, and holds them against its constraints.
func (d *draft) regenerate(i int) error {
	c := &d.Columns[i]
	if c.NotNull {
		d.notNull = append(d.notNull, c.Name)
	}
	for _, check := range d.old.Checks { // with those of the partitions
		if !check.NotValid && d.names(check.SQL, c.Name) {
			d.checks = append(d.checks, check.Name)
		}
	}
	if c.Virtual {
		return nil
	}
	d.fills[i].regenerated, d.moved = true, true
	for n := range d.Indexes {
		if ix := &d.Indexes[n]; ix.Operators != nil && d.indexNeeds(ix, i) {
			d.exclusions = append(d.exclusions, ix.OID)
		}
	}
	d.renewIndexes(i)
	return d.recheckKeys(i)
}

// regenerateAbove carries out SET EXPRESSION of a stored partition in the topmost table, which has its rows.
func (d *draft) regenerateAbove() error {
	if d.regeneratedAbove == nil {
		return nil
	}
	t, _ := d.Within(d.Tx)
	top, err := d.alter(t)
	if err != nil {
		return err
	}
	for _, name := range d.regeneratedAbove {
		i, _ := top.Column(name)
		if err := top.regenerate(i); err != nil {
			return err
		}
	}
	return top.finish()
}

// retypeVirtual completes ALTER COLUMN TYPE for virtual column i, which has the new type.
func (d *draft) retypeVirtual(i int) error {
	c := &d.Columns[i]
	if err := d.checkVirtualType(c); err != nil {
		return err
	}
	if _, _, err := d.generation(i); err != nil {
		return sqlerr.New("42804", "generation expression for column \"%s\" cannot be cast automatically to type %s",
			c.Name, d.Meaning().Values.Format(c.Type, types.NoTypmod))
	}
	return d.regenerate(i)
}

// kindOfGeneration names the kind of a generated column.
func kindOfGeneration(virtual bool) string {
	if virtual {
		return "VIRTUAL"
	}
	return "STORED"
}

// errStoredVirtualMismatch is the error for a child table whose generated column is stored while its
// parent's is virtual, or the reverse.
func errStoredVirtualMismatch(code string, parent *catalog.Column) error {
	return sqlerr.New(code, "column \"%s\" inherits from generated column of different kind", parent.Name).
		WithDetail("Parent column is %s, child column is %s.", kindOfGeneration(parent.Virtual), kindOfGeneration(!parent.Virtual))
}

// childrenMayGenerate reports whether a partition or an heir can have an expression of its own. It then has
// a generated column exactly where its parent has one.
func (c *Command) childrenMayGenerate() bool { return catalog.ServerVersion(c.Tx) >= pgdata.V16 }

// checkDeclaredChild compares a column that a new partition or heir declares with the one that it inherits.
func checkDeclaredChild(parent, child *catalog.Column) error {
	switch {
	case parent.Generated == "" && child.Generated != "":
		return sqlerr.New("42611", "child column \"%s\" specifies generation expression", parent.Name).
			WithHint("A child table column cannot be generated unless its parent column is.")
	case parent.Generated == "":
	case child.Identity != 0:
		return sqlerr.New("42611", "column \"%s\" inherits from generated column but specifies identity", parent.Name)
	case child.Default != "" || child.Serial != 0:
		return sqlerr.New("42611", "column \"%s\" inherits from generated column but specifies default", parent.Name)
	case child.Generated != "" && child.Virtual != parent.Virtual:
		return errStoredVirtualMismatch("42611", parent)
	}
	return nil
}

// checkJoiningChild compares the generated and identity columns of a table that becomes a partition or an heir
// with its parent's.
func (c *Command) checkJoiningChild(child, parent *catalog.Table) error {
	for n := range parent.Columns {
		theirs := &parent.Columns[n]
		i, ok := child.Column(theirs.Name)
		if !ok || !c.childrenMayGenerate() {
			continue
		}
		switch own := &child.Columns[i]; {
		case own.Identity != 0 && parent.Partition != nil && catalog.ServerVersion(c.Tx) >= pgdata.V17:
			return sqlerr.New("55000", "table \"%s\" being attached contains an identity column \"%s\"", child.Name, own.Name).
				WithDetail("The new partition may not contain an identity column.")
		case theirs.Generated != "" && own.Generated == "":
			return sqlerr.New("42804", "column \"%s\" in child table must be a generated column", own.Name)
		case theirs.Generated == "" && own.Generated != "":
			return sqlerr.New("42804", "column \"%s\" in child table must not be a generated column", own.Name)
		case theirs.Virtual != own.Virtual:
			return errStoredVirtualMismatch("42804", theirs)
		}
	}
	return nil
}

// checkMerged compares a column of a new heir with another of its name, which the heir inherits too or declares.
// own are the columns that it declares.
func (d *draft) checkMerged(c *catalog.Column, own []catalog.Column) error {
	i, ok := d.Column(c.Name)
	if !ok || !d.childrenMayGenerate() {
		return nil
	}
	overrides := func(o catalog.Column) bool { return o.Name == c.Name && o.Generated != "" }
	switch have := &d.Columns[i]; {
	case !c.Inherited:
		return checkDeclaredChild(have, c)
	case (have.Generated == "") != (c.Generated == ""), have.Virtual != c.Virtual:
		return sqlerr.New("42804", "inherited column \"%s\" has a generation conflict", c.Name)
	case have.Generated != c.Generated && !slices.ContainsFunc(own, overrides):
		return sqlerr.New("42611", "column \"%s\" inherits conflicting generation expressions", c.Name).
			WithHint("To resolve the conflict, specify a generation expression explicitly.")
	}
	return nil
}

// refuseGeneratedKey is 42P17 if a partition key reads a generated column.
func (d *draft) refuseGeneratedKey(k *ast.IndexKey) error {
	for _, c := range d.Columns {
		if c.Generated != "" && (c.Name == k.Column || d.names(k.SQL, c.Name)) {
			return sqlerr.New("42P17", "cannot use generated column in partition key").WithDetail("Column \"%s\" is a generated column.", c.Name).At(k.Position())
		}
	}
	return nil
}
