package relation

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// checkPart refuses what only the parent of a partition can do.
func (d *draft) checkPart(n *ast.AlterTable) error {
	for i := range n.Commands {
		a := &n.Commands[i]
		if err := d.checkNotNull(a, n.Only); err != nil {
			return err
		}
		if !d.IsPart() {
			continue
		}
		switch a.Action {
		case ast.AlterNothing, ast.ChangeOwner, ast.SetLogged, ast.SetUnlogged, ast.AddConstraint, ast.SetParameters,
			ast.ReplicaIdentity, ast.RowSecurity, ast.SetStorage, ast.SetStatistics, ast.ClusterOn, ast.SetNotNull, ast.DropNotNull,
			ast.SetExpression:
		case ast.SetDefault, ast.DropDefault:
			if i, ok := d.Column(a.Name); ok && d.Columns[i].Identity != 0 {
				return sqlerr.Unsupported("a partition's default for an identity column")
			}
		case ast.DropConstraint, ast.ValidateConstraint:
			if !d.ownConstraint(a) {
				return sqlerr.Unsupported("a change of the parent's constraint in a partition")
			}
		case ast.AddColumn:
			return sqlerr.New("42809", "cannot add column to a partition")
		case ast.DropColumn:
			return sqlerr.New("42P16", "cannot drop inherited column \"%s\"", a.Name)
		default:
			return sqlerr.Unsupported("ALTER TABLE … " + actionName(a) + " on a single partition")
		}
	}
	return nil
}

// ownConstraint reports whether a command on a partition's constraint is about one
// of its own, or about nothing that it could have from its parent.
func (d *draft) ownConstraint(a *ast.AlterCommand) bool {
	parent, ok := d.Tx.RelationByOID(d.Parents[0])
	return ok && len(parent.Table.Indexes)+len(parent.Table.Checks)+len(parent.Table.ForeignKeys) == 0 ||
		d.hasConstraint(a.Name)
}

// uniqueAbove reports whether a unique index of the topmost table already enforces a partition's.
func (d *draft) uniqueAbove(ix *newIndex) bool {
	top, _ := d.Within(d.Tx)
	return ix.Unique && slices.ContainsFunc(top.Indexes, func(have catalog.Index) bool { return have.Alike(&ix.Index) })
}

// fillPart stores the rows of an attached table, and holds them against the foreign keys that it
// gets from the tables above it.
func (c *Command) fillPart(top, part uint32, rows []types.Row) error {
	if err := c.insertAll(top, rows); err != nil || rows == nil {
		return c.duplicated(err)
	}
	c.Tx.NextCommand()
	t := catalog.Tables(c.Tx, []uint32{part})[0]
	for _, fk := range t.WithInherited(c.Tx, func() uint32 { return 0 }).ForeignKeys[len(t.ForeignKeys):] {
		if err := dml.ValidateAsUser(c.Ctx, c.Env, c.Tx, t, &fk); err != nil {
			return err
		}
	}
	return nil
}

// partUsers finds the foreign keys that lead to partitions of t: to their parts of an index of t,
// or to any index with 0.
func partUsers(r catalog.Reader, t *catalog.Table, index uint32) (out []keyUser) {
	if t.Partition == nil {
		return nil
	}
	for _, part := range catalog.Tables(r, t.Partition.Parts) {
		own := uint32(0)
		if index != 0 {
			i := slices.IndexFunc(part.Indexes, func(ix catalog.Index) bool { return ix.Parent == index })
			if i < 0 {
				continue
			}
			own = part.Indexes[i].OID
		}
		out = slices.Concat(out, usersOf(r, part, own), partUsers(r, part, own))
	}
	return out
}

// usersAbove finds the foreign keys that lead to the tables above a partition.
func usersAbove(r catalog.Reader, part *catalog.Table) (out []keyUser) {
	for _, t := range part.Lineage(r)[1:] {
		out = append(out, usersOf(r, t, 0)...)
	}
	return out
}

// rowUsers finds the foreign keys that can lead to a row of t.
func rowUsers(r catalog.Reader, t *catalog.Table) []keyUser {
	return slices.Concat(usersOf(r, t, 0), partUsers(r, t, 0), usersAbove(r, t))
}

// checkReferrers is 23503 if a foreign key leads to a row that has left with a partition.
func (c *Command) checkReferrers(part *catalog.Table) error {
	top, _ := part.Within(c.Tx)
	c.Tx.NextCommand()
	return (&draft{Command: c, Table: top, users: usersAbove(c.Tx, part)}).validateForeign()
}

// MirrorParts copies the checks, NOT NULL, keys, referrers and row triggers of partitions to their
// topmost table, each limited to its partition's rows: statements write to that table.
// table is any of the family.
func (c *Command) MirrorParts(table uint32) error {
	rel, ok := c.Tx.RelationByOID(table)
	if !ok || rel.Table.Partition == nil {
		return nil
	}
	top, _ := rel.Table.Within(c.Tx)
	if err := c.dropOrphans(top); err != nil {
		return err
	}
	next := top.Own()
	for _, part := range top.AllParts(c.Tx) {
		next.Checks = append(next.Checks, c.mirrorNotNull(top, part)...)
		for _, oid := range part.Referencing {
			if !slices.Contains(next.Referencing, oid) {
				next.Referencing = append(slices.Clip(next.Referencing), oid)
			}
		}
		if len(part.Checks)+len(part.Triggers) == 0 {
			continue
		}
		_, within := part.Within(c.Tx)
		for _, check := range part.Checks {
			check.Part, check.SQL = part.OID, "CASE WHEN "+within+" THEN "+check.SQL+" END"
			next.Checks = append(next.Checks, check)
		}
		for _, g := range part.Triggers {
			copies, err := c.mirrorTrigger(g, part.OID, within)
			if err != nil {
				return err
			}
			next.Triggers = append(next.Triggers, copies...)
		}
	}
	if keys := c.mirrorKeys(next); len(next.Indexes)+len(keys) != len(top.Indexes) || keys != nil && !reflect.DeepEqual(keys, top.Indexes[len(next.Indexes):]) {
		next.Indexes = append(next.Indexes, keys...)
		return c.reindex(top, next)
	}
	next.Indexes = top.Indexes
	if slices.Equal(next.Checks, top.Checks) && reflect.DeepEqual(next.Triggers, top.Triggers) && len(next.Referencing) == len(top.Referencing) {
		return nil
	}
	return c.Tx.ReplaceTable(c.Ctx, next.Seal())
}

// mirrorTrigger returns a copy of a row trigger for each of its events.
func (c *Command) mirrorTrigger(g catalog.Trigger, part uint32, within string) ([]catalog.Trigger, error) {
	if !g.EachRow {
		return nil, nil
	}
	var out []catalog.Trigger
	for _, event := range g.Events {
		row := "old."
		if event == "INSERT" {
			row = "new."
		}
		when, err := storedsql.RewriteColumns(c.Meaning(), within, func(r *ast.ColumnRef) string { return row + catalog.QuoteIdentifier(r.Name) })
		if err != nil {
			return nil, err
		}
		one := g
		one.Part, one.Events, one.When = part, []string{event}, "CASE WHEN "+when+" THEN "+cmp.Or(g.When, "true")+" END"
		out = append(out, one)
	}
	return out, nil
}

// eachPart changes the descriptors of the draft's direct partitions, which hold no rows.
func (d *draft) eachPart(change func(part *draft) error) error {
	if d.Partition == nil {
		return nil
	}
	for _, t := range catalog.Tables(d.Tx, d.Partition.Parts) {
		if err := d.changePart(t, change); err != nil {
			return err
		}
	}
	return nil
}

func (c *Command) changePart(t *catalog.Table, change func(part *draft) error) error {
	part, err := c.alter(t)
	if err != nil {
		return err
	}
	if err := change(part); err != nil {
		return err
	}
	if part.Storage, err = c.NextOID(); err != nil {
		return err
	}
	return c.Tx.ReplaceTable(c.Ctx, part.Seal())
}

// takeColumns gives a table that becomes a partition the columns of its parent, which it had at
// places.
func (d *draft) takeColumns(parent *catalog.Table, places []int) error {
	move := func(list []int) {
		for i, column := range list {
			list[i] = slices.Index(places, column)
		}
	}
	for _, ix := range d.Indexes {
		move(ix.Columns)
		move(ix.Include)
		if err := d.checkPartitionKeys(&newIndex{Index: ix}); err != nil {
			return err
		}
	}
	for _, fk := range d.ForeignKeys {
		move(fk.Columns)
		move(fk.SetColumns)
	}
	for _, g := range d.Triggers {
		move(g.Columns)
	}
	if err := d.renumberReaders(parent, places); err != nil {
		return err
	}
	if err := d.moveSequences(places); err != nil {
		return err
	}
	own := d.Columns
	d.Columns = make([]catalog.Column, len(places))
	for i, from := range places {
		d.Columns[i] = partColumn(parent.Columns[i], own[from])
		if k := &d.Columns[i].NotNullConstraint; k.OID != 0 {
			k.Inherited = parent.Columns[i].NotNull
		}
	}
	d.Checks = slices.DeleteFunc(d.Checks, func(c catalog.Check) bool { return parent.HasCheck(c.Name) })
	return nil
}
