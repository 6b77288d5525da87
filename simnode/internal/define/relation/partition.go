package relation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/analyze"
	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/message"
	"github.com/anywriter/anywriter/simnode/internal/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// partitionBy makes a partitioned table of the draft.
func (d *draft) partitionBy(n *ast.PartitionBy) error {
	if n.Strategy == "list" && len(n.Keys) > 1 {
		return sqlerr.New("42P17", "cannot use \"list\" partition strategy with more than one column")
	}
	p := &catalog.Partition{Strategy: n.Strategy}
	if d.Partition != nil {
		p.Bound, p.Bounds = d.Partition.Bound, d.Partition.Bounds
	}
	for _, k := range n.Keys {
		text := catalog.QuoteIdentifier(k.Column)
		if k.Expr == nil {
			if _, ok := d.Column(k.Column); !ok {
				return sqlerr.New("42703", "column \"%s\" named in partition key does not exist", k.Column).At(k.Position())
			}
		} else {
			x, _, err := analyze.OverTable(d.Meaning(), k.Expr, d.Table, "partition key expressions")
			if err != nil {
				return err
			}
			if !analyze.Immutable(x) {
				return sqlerr.New("42P17", "functions in partition key expression must be marked IMMUTABLE")
			}
			if text, err = d.plainSQL(k.SQL); err != nil {
				return err
			}
			text = "(" + text + ")"
		}
		p.Keys = append(p.Keys, text)
	}
	d.Partition = p
	return nil
}

// checkPartitionKeys refuses a unique index that can't tell rows of two partitions apart.
func (d *draft) checkPartitionKeys(ix *newIndex) error {
	if d.IsPart() && (ix.Unique || ix.Operators != nil) && !d.uniqueAbove(ix) {
		if err := d.canMirror(&ix.Index); err != nil {
			return err
		}
	}
	if d.Partition == nil || d.Partition.Strategy == "" || !ix.Unique {
		return nil
	}
	for _, key := range d.Partition.Keys {
		i, ok := d.Column(strings.Trim(key, `"`))
		if ok && slices.Contains(ix.Columns, i) {
			continue
		}
		what := "UNIQUE"
		if ix.Primary {
			what = "PRIMARY KEY"
		}
		return sqlerr.New("0A000", "unique constraint on partitioned table must include all partitioning columns").
			WithDetail("%s constraint on table \"%s\" lacks column \"%s\" which is part of the partition key.", what, d.Name, strings.Trim(key, `"`))
	}
	return nil
}

// partitionOf makes a partition of the draft, with the columns of its parent.
func (d *draft) partitionOf(n *ast.CreateTable) error {
	parent, err := d.FindTable(*n.PartitionOf)
	if err != nil {
		return err
	}
	if parent, err = d.LockTable(parent); err != nil {
		return err
	}
	if parent.Kind() != catalog.KindPartitioned {
		return sqlerr.New("42P17", "\"%s\" is not partitioned", parent.Name)
	}
	for _, c := range parent.Columns {
		d.Columns = append(d.Columns, newPartColumn(c))
	}
	return d.joinParent(parent, n.Bound)
}

// joinParent gives the draft its place among the partitions of a parent.
func (d *draft) joinParent(parent *catalog.Table, n *ast.PartitionBound) error {
	b, err := d.bounds(parent, n)
	if err != nil {
		return err
	}
	if d.Partition == nil {
		d.Partition = &catalog.Partition{}
	}
	d.Parents, d.Partition.Bounds, d.Partition.Bound = []uint32{parent.OID}, b, b.String()
	return nil
}

// noteParts writes the partitions of a table down, and lets all tables above it know.
func (c *Command) noteParts(parent uint32, change func(parts []uint32) []uint32) error {
	for {
		above := uint32(0)
		err := c.ChangeTable(parent, func(t *catalog.Table) {
			p := *t.Partition
			p.Parts, p.Version = change(slices.Clone(p.Parts)), p.Version+1
			if t.Partition = &p; t.IsPart() {
				above = t.Parents[0]
			}
		})
		if err != nil {
			return err
		}
		if above == 0 {
			return c.MirrorParts(parent)
		}
		parent, change = above, func(parts []uint32) []uint32 { return parts }
	}
}

// scanPart calls do for each row of a partition.
func (c *Command) scanPart(t *catalog.Table, do func(top *catalog.Table, key message.Key, row types.Row) error) error {
	top, condition := t.Within(c.Tx)
	holds, err := (&draft{Command: c, Table: top}).overRow(condition, analyze.InCheck)
	if err != nil {
		return err
	}
	c.Tx.NextCommand() // to see what became of the partitions below
	type found struct {
		key message.Key
		row types.Row
	}
	var all []found
	err = c.Tx.Each(c.Ctx, top, func(key message.Key, row types.Row) error {
		ok, err := holds(row)
		if ok == true {
			all = append(all, found{key, row})
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, f := range all {
		if err := do(top, f.key, f.row); err != nil {
			return err
		}
	}
	return nil
}

// emptyPart deletes the rows of a partition, which taken gets before.
func (c *Command) emptyPart(t *catalog.Table, taken func(row types.Row) error) error {
	return c.scanPart(t, func(top *catalog.Table, key message.Key, row types.Row) error {
		locked, err := c.Tx.LockRow(c.Ctx, top, key, mvcc.LockOptions{Mode: mvcc.ForUpdate, Wait: mvcc.Block})
		if err != nil || locked.State == mvcc.Gone {
			return err
		}
		if taken != nil {
			if err := taken(row); err != nil {
				return err
			}
		}
		return c.Tx.Delete(c.Ctx, top, key)
	})
}

// checkDefaultPart is 23514 if rows of the default partition belong to a new one.
func (c *Command) checkDefaultPart(parent *catalog.Table, part *catalog.Table) error {
	for _, oid := range parent.Partition.Parts {
		rel, ok := c.Tx.RelationByOID(oid)
		if !ok || !rel.Table.Partition.Bounds.Default || part.Partition.Bounds.Default {
			continue
		}
		return c.scanPart(part, func(*catalog.Table, message.Key, types.Row) error {
			err := sqlerr.New("23514", "updated partition constraint for default partition \"%s\" would be violated by some row", rel.Name)
			err.Schema, err.Table = rel.Schema, rel.Name
			return err
		})
	}
	return nil
}

// alterParts is ATTACH PARTITION and DETACH PARTITION.
func (c *Command) alterParts(t *catalog.Table, a *ast.AlterCommand) error {
	d, err := c.alter(t)
	if err != nil {
		return err
	}
	if a.Action == ast.AttachPartition {
		return d.attach(a)
	}
	return d.detach(a)
}

// attach makes a partition of a table that is there: its rows move into the parent.
func (d *draft) attach(n *ast.AlterCommand) error {
	if d.Kind() != catalog.KindPartitioned {
		return sqlerr.New("42809", "table \"%s\" is not partitioned", d.Name)
	}
	t, err := d.FindTable(n.Partition)
	if err != nil {
		return err
	}
	part, err := d.alter(t)
	if err != nil {
		return err
	}
	places, err := d.admit(part)
	if err != nil {
		return err
	}
	if err := part.joinParent(d.Table, n.Bound); err != nil {
		return err
	}
	var rows []types.Row
	err = d.Tx.Each(d.Ctx, part.old, func(_ message.Key, row types.Row) error {
		next := make(types.Row, len(places))
		for i, from := range places {
			next[i] = row[from]
		}
		rows = append(rows, next)
		return nil
	})
	if err != nil {
		return err
	}
	if err := part.takeColumns(d.Table, places); err != nil {
		return err
	}
	if part.Storage, err = d.NextOID(); err != nil {
		return err
	}
	if err := d.Tx.ReplaceTable(d.Ctx, part.Seal()); err != nil {
		return err
	}
	top, condition := part.Within(d.Tx)
	holds, err := (&draft{Command: d.Command, Table: top}).overRow(condition, analyze.InCheck)
	if err != nil {
		return err
	}
	if err := d.checkDefaultPart(d.Table, part.Table); err != nil {
		return err
	}
	if err := d.noteParts(d.OID, func(parts []uint32) []uint32 { return append(parts, part.OID) }); err != nil {
		return err
	}
	for _, row := range rows {
		if ok, err := holds(row); err != nil || ok != true {
			e := sqlerr.New("23514", "partition constraint of relation \"%s\" is violated by some row", part.Name)
			e.Schema, e.Table = part.Schema, part.Name
			return e
		}
	}
	if err := d.passIndexes(d.Indexes, part.OID); err != nil {
		return err
	}
	return d.fillPart(top.OID, part.OID, rows)
}

// admit checks that a table can become a partition of the draft, and returns matchColumns.
func (d *draft) admit(part *draft) ([]int, error) {
	if part.IsPart() {
		return nil, sqlerr.New("42809", "\"%s\" is already a partition", part.Name)
	}
	if top, _ := d.Within(d.Tx); top.OID == part.OID {
		return nil, sqlerr.New("42P07", "circular inheritance not allowed")
	}
	places, err := d.matchColumns(part.Table)
	if err != nil || part.Partition == nil {
		return places, err
	}
	if !slices.IsSorted(places) {
		return nil, sqlerr.Unsupported("ATTACH PARTITION of a partitioned table that has another order of columns")
	}
	own, divided := part.Own(), *part.Partition
	part.Checks, part.Triggers, part.Partition = own.Checks, own.Triggers, &divided
	return places, nil
}

// matchColumns finds the columns of the draft in a table that becomes its partition.
func (d *draft) matchColumns(part *catalog.Table) ([]int, error) {
	for _, c := range part.Columns {
		if _, ok := d.Column(c.Name); !ok {
			return nil, sqlerr.New("42804", "table \"%s\" contains column \"%s\" not found in parent \"%s\"", part.Name, c.Name, d.Name).
				WithDetail("The new partition may contain only the columns present in parent.")
		}
	}
	return placesIn(part, d.Table)
}

// placesIn finds the columns of a parent in its child.
func placesIn(part, parent *catalog.Table) ([]int, error) {
	var out []int
	for _, c := range parent.Columns {
		i, ok := part.Column(c.Name)
		switch {
		case !ok:
			return nil, sqlerr.New("42804", "child table is missing column \"%s\"", c.Name)
		case part.Columns[i].Type != c.Type || part.Columns[i].TypMod != c.TypMod:
			return nil, sqlerr.New("42804", "child table \"%s\" has different type for column \"%s\"", part.Name, c.Name)
		case c.NotNull && !part.Columns[i].NotNull:
			return nil, sqlerr.New("42804", "column \"%s\" in child table must be marked NOT NULL", c.Name)
		}
		out = append(out, i)
	}
	return out, nil
}

// detach makes a table of a partition: its rows leave the parent.
func (d *draft) detach(n *ast.AlterCommand) error {
	t, err := d.FindTable(n.Partition)
	if err != nil {
		return err
	}
	if !t.IsPart() || t.Parents[0] != d.OID {
		return sqlerr.New("42P01", "relation \"%s\" is not a partition of relation \"%s\"", t.Name, d.Name)
	}
	if t.Partition.Strategy != "" {
		return sqlerr.Unsupported("DETACH PARTITION of a partitioned table")
	}
	var rows []types.Row
	if err := d.emptyPart(t, func(row types.Row) error {
		rows = append(rows, slices.Clone(row))
		return nil
	}); err != nil {
		return err
	}
	if err := d.checkReferrers(t); err != nil {
		return err
	}
	if err := d.noteParts(d.OID, func(parts []uint32) []uint32 {
		return slices.DeleteFunc(parts, func(oid uint32) bool { return oid == t.OID })
	}); err != nil {
		return err
	}
	part, err := d.alter(t)
	if err != nil {
		return err
	}
	if err := part.leave(d.Table); err != nil {
		return err
	}
	if part.Storage, err = d.NextOID(); err != nil {
		return err
	}
	if err := d.Tx.ReplaceTable(d.Ctx, part.Seal()); err != nil {
		return err
	}
	return d.insertAll(part.OID, rows)
}

// leave makes the indexes and constraints that a partition has from its parent its own.
func (d *draft) leave(parent *catalog.Table) (err error) {
	if err := d.copyIndexes(parent.Indexes); err != nil {
		return err
	}
	for i := range d.Indexes {
		d.Indexes[i].Parent = 0
	}
	all := d.WithInherited(d.Tx, func() uint32 {
		oid, failure := d.NextOID()
		err = cmp.Or(err, failure)
		return oid
	})
	d.Partition, d.Parents, d.Checks, d.ForeignKeys = nil, nil, all.Checks, all.ForeignKeys
	for i := range d.Checks {
		d.Checks[i].Inherited = false
	}
	for _, fk := range d.ForeignKeys {
		err = cmp.Or(err, d.ChangeTable(fk.Table, func(t *catalog.Table) {
			if !slices.Contains(t.Referencing, d.OID) {
				t.Referencing = append(slices.Clip(t.Referencing), d.OID)
			}
		}), d.MirrorParts(fk.Table))
	}
	return err
}

// Count counts the rows of a table or a partition.
func (c *Command) Count(t *catalog.Table) (n int, err error) {
	if t.IsPart() {
		err = c.scanPart(t, func(*catalog.Table, message.Key, types.Row) error {
			n++
			return nil
		})
		return n, err
	}
	c.Tx.NextCommand()
	err = c.Tx.Each(c.Ctx, t, func(message.Key, types.Row) error { n++; return nil })
	return n, err
}
