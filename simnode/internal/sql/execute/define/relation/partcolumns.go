package relation

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// A partition has the columns of its parent, under the same numbers. Their defaults, generation
// expressions, NOT NULL, comments and privileges are its own.

// columnOptions applies what CREATE TABLE … PARTITION OF says of columns.
func (d *draft) columnOptions(defs []ast.ColumnDef) error {
	for n, def := range defs {
		i, ok := d.Column(def.Name)
		switch {
		case def.Identity != nil:
			return sqlerr.New("0A000", "identity columns are not supported on partitions")
		case def.Generated != nil && !d.childrenMayGenerate():
			return sqlerr.New("0A000", "generated columns are not supported on partitions")
		case slices.ContainsFunc(defs[:n], func(before ast.ColumnDef) bool { return before.Name == def.Name }):
			return sqlerr.New("42701", "column \"%s\" specified more than once", def.Name)
		case !ok:
			return sqlerr.New("42703", "column \"%s\" does not exist", def.Name)
		}
		d.Columns[i].NotNull = d.Columns[i].NotNull || def.NotNull
		if err := d.declareNotNull(&d.Columns[i], &def); err != nil {
			return err
		}
		if err := d.ownGeneration(i, &def); err != nil {
			return err
		}
		if def.Default == nil {
			continue
		}
		if !ownDefault(&d.Columns[i]) {
			return sqlerr.Unsupported("a partition's default for an identity or generated column")
		}
		if err := d.setDefault(i, def.Default, def.DefaultSQL); err != nil {
			return err
		}
	}
	return nil
}

// ownGeneration gives column i of a new partition the generation expression that it declares, if any.
func (d *draft) ownGeneration(i int, def *ast.ColumnDef) error {
	if !d.childrenMayGenerate() {
		return nil
	}
	declared := catalog.Column{Default: def.DefaultSQL, Generated: def.GeneratedSQL, Virtual: def.Virtual}
	if err := checkDeclaredChild(&d.Columns[i], &declared); err != nil {
		return err
	}
	return d.checkGenerated(def)
}

// ownDefault reports whether a partition can have another default for a column than its parent.
func ownDefault(c *catalog.Column) bool { return c.Identity == 0 && c.Generated == "" }

// newPartColumn returns a parent's column as a partition gets it.
func newPartColumn(c catalog.Column) catalog.Column {
	c.Comment, c.ACL, c.Statistics = "", nil, nil
	c.NotNullConstraint = c.NotNullConstraint.ForChild()
	return c
}

// partColumn returns a parent's column with what the partition has of its own.
func partColumn(parent, own catalog.Column) catalog.Column {
	parent.NotNullConstraint = parent.NotNullConstraint.ForChild()
	if own.NotNull {
		parent.NotNull, parent.NotNullConstraint = true, own.NotNullConstraint
	}
	parent.Comment, parent.ACL, parent.Statistics, parent.Storage = own.Comment, own.ACL, own.Statistics, own.Storage
	parent.HasMissing, parent.MissingValue = own.HasMissing, own.MissingValue
	if ownDefault(&parent) && ownDefault(&own) {
		parent.Default, parent.Serial = own.Default, own.Serial
	}
	if parent.Generated != "" && own.Generated != "" {
		parent.Generated = own.Generated
	}
	return parent
}

// withParts returns the table and all its partitions.
func (d *draft) withParts() []*catalog.Table {
	if d.Partition == nil {
		return []*catalog.Table{d.Table}
	}
	return append([]*catalog.Table{d.Table}, d.AllParts(d.Tx)...)
}

// passes reports whether one of some actions on a column applies to the partitions too.
func (d *draft) passes(column string, actions ...ast.AlterAction) bool {
	return slices.ContainsFunc(d.passed, func(a ast.AlterCommand) bool { return a.Name == column && slices.Contains(actions, a.Action) })
}

// tellParts gives the partitions of t, which is the draft or lies below it, the columns of t.
func (d *draft) tellParts(t *catalog.Table) error {
	if t.Partition == nil {
		return nil
	}
	for _, part := range catalog.Tables(d.Tx, t.Partition.Parts) {
		storage, err := d.NextOID() // an empty one: the form of rows never changes within a storage
		if err != nil {
			return err
		}
		columns, err := d.columnsBelow(t, part)
		if err != nil {
			return err
		}
		d.markMissing(part, columns)
		if err := (&draft{Command: d.Command, Table: withColumns(part, columns)}).settleNotNull(); err != nil {
			return err
		}
		err = d.ChangeTable(part.OID, func(part *catalog.Table) {
			part.Columns, part.Storage, part.Indexes = columns, storage, slices.Clone(part.Indexes)
			for i, f := range d.fills {
				if f.cast {
					(&draft{Command: d.Command, Table: part}).renewIndexes(i)
				}
			}
		})
		if err != nil {
			return err
		}
		if rel, ok := d.Tx.RelationByOID(part.OID); ok {
			if err := d.tellParts(rel.Table); err != nil {
				return err
			}
		}
	}
	return nil
}

// withColumns returns a copy of a table that shares the given columns.
func withColumns(t *catalog.Table, columns []catalog.Column) *catalog.Table {
	out := *t.Own()
	out.Columns = columns
	return &out
}

// columnsBelow returns the columns of a partition after the draft's changes.
func (d *draft) columnsBelow(parent, part *catalog.Table) ([]catalog.Column, error) {
	out := make([]catalog.Column, len(parent.Columns))
	for i, c := range parent.Columns {
		from := d.fills[i].from
		at, has := part.Column(c.Name) // it has lost dropped columns already
		if from < 0 || !has {
			out[i] = newPartColumn(c)
			continue
		}
		own, old := part.Columns[at], &d.old.Columns[from]
		passed := func(actions ...ast.AlterAction) bool { return d.passes(c.Name, actions...) }
		if passed(ast.SetExpression) {
			own.Generated = c.Generated
		}
		if passed(ast.SetDefault, ast.DropDefault) || passed(ast.AlterType) && own.Default == old.Default && own.Serial == old.Serial {
			own.Default, own.Serial = c.Default, c.Serial
		}
		if out[i] = partColumn(c, own); passed(ast.AlterType) {
			if err := d.retypeDefault(&out[i]); err != nil {
				return nil, err
			}
		}
		if isOwn := own.NotNullConstraint.OID != 0 && !own.NotNullConstraint.Inherited; passed(ast.DropNotNull) && !isOwn {
			if key := part.Primary(); key != nil && slices.Contains(key.Columns, at) && d.old.Index(key.Parent) == nil {
				return nil, sqlerr.New("42P16", "column \"%s\" is in a primary key", c.Name)
			}
			out[i].NotNull = c.NotNull
		}
		if passed(ast.AlterType) && out[i].NotNullConstraint.Inherited { // it is made anew, under the parent's name
			out[i].NotNullConstraint = c.NotNullConstraint.ForChild()
		}
		if passed(ast.SetStorage) || passed(ast.AlterType) {
			out[i].Storage = c.Storage
		}
		if passed(ast.SetStatistics) {
			out[i].Statistics = c.Statistics
		}
	}
	return out, nil
}

// checkNotNull refuses a change of NOT NULL after which a partition would allow more than its parent.
func (d *draft) checkNotNull(a *ast.AlterCommand, only bool) error {
	i, ok := d.Column(a.Name)
	if !ok || d.Partition == nil {
		return nil
	}
	var skipped []*catalog.Table
	if only {
		skipped = d.AllParts(d.Tx)
	}
	switch {
	case a.Action == ast.SetNotNull && skipped != nil && !d.Columns[i].NotNull && d.notNullIsConstraint(),
		a.Action == ast.SetNotNull && slices.ContainsFunc(skipped, func(t *catalog.Table) bool { return !t.Columns[i].NotNull }):
		return sqlerr.New("42P16", "constraint must be added to child tables too")
	case a.Action == ast.DropNotNull && skipped != nil && !d.notNullIsConstraint():
		return sqlerr.New("42P16", "cannot remove constraint from only the partitioned table when partitions exist").
			WithHint("Do not specify the ONLY keyword.")
	case a.Action == ast.DropNotNull && d.IsPart() && catalog.Tables(d.Tx, d.Parents)[0].Columns[i].NotNull:
		return sqlerr.New("42P16", "column \"%s\" is marked NOT NULL in parent table", a.Name)
	}
	return nil
}

// mirrorNotNull returns a check for each column that a partition requires and the topmost table doesn't.
func (c *Command) mirrorNotNull(top, part *catalog.Table) (out []catalog.Check) {
	for i := range part.Columns {
		if name := part.Columns[i].Name; part.Columns[i].NotNull && !top.Columns[i].NotNull {
			_, within := part.Within(c.Tx)
			sql := "CASE WHEN " + within + " THEN pg_catalog.num_nulls(" + catalog.QuoteIdentifier(name) + ") = 0 END"
			out = append(out, catalog.Check{Name: name, SQL: sql, Part: part.OID, NotNull: true})
		}
	}
	return out
}
