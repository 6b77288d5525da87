package relation

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// partitionBy makes a partitioned table of the draft.
func (d *draft) partitionBy(n *ast.PartitionBy) error {
	if d.Unlogged && catalog.ServerVersion(d.Tx) >= pgdata.V18 {
		return sqlerr.New("0A000", "partitioned tables cannot be unlogged")
	}
	if n.Strategy == "list" && len(n.Keys) > 1 {
		return sqlerr.New("42P17", "cannot use \"list\" partition strategy with more than one column")
	}
	p := &catalog.Partition{Strategy: n.Strategy}
	if d.Partition != nil {
		p.Bound, p.Bounds, p.Validated = d.Partition.Bound, d.Partition.Bounds, d.Partition.Validated
	}
	for _, k := range n.Keys {
		if err := d.refuseGeneratedKey(&k); err != nil {
			return err
		}
		text, oid := catalog.QuoteIdentifier(k.Column), types.OID(0)
		var order collation.Collation
		if k.Expr == nil {
			i, ok := d.Column(k.Column)
			if !ok {
				return sqlerr.New("42703", "column \"%s\" named in partition key does not exist", k.Column).At(k.Position())
			}
			oid, order = d.Columns[i].Type, collation.FromStored(d.Columns[i].Collation)
		} else {
			m := d.DefinitionMeaning()
			x, _, err := analyze.OverTable(m, k.Expr, d.Table, "partition key expressions")
			if err != nil {
				return err
			}
			if !analyze.Immutable(m, k.Expr, d.Table) {
				return sqlerr.New("42P17", "functions in partition key expression must be marked IMMUTABLE")
			}
			if text, err = d.plainSQL(m, k.SQL); err != nil {
				return err
			}
			text, oid, order = "("+text+")", x.Type(), tree.CommonCollation(x)
		}
		if order.IsICU() {
			return sqlerr.Unsupported("a partition key with an ICU collation")
		}
		ix := &newIndex{}
		if n.Strategy == "hash" {
			ix.Method = "hash"
		}
		if _, err := d.opClass(ix, k.Class, oid); err != nil {
			return err
		}
		p.Keys = append(p.Keys, text)
	}
	d.Partition = p
	return nil
}

// checkPartitionKeys refuses a unique index or an exclusion constraint that can't tell rows of two partitions apart.
func (d *draft) checkPartitionKeys(ix *newIndex) error {
	if d.IsPart() && (ix.Unique || ix.Operators != nil) && !d.uniqueAbove(ix) {
		if err := d.canMirror(&ix.Index); err != nil {
			return err
		}
	}
	excludes := ix.Operators != nil && catalog.ServerVersion(d.Tx) >= pgdata.V17
	if d.Partition == nil || d.Partition.Strategy == "" || !ix.Unique && !excludes {
		return nil
	}
	for _, key := range d.Partition.Keys {
		i, ok := d.Column(strings.Trim(key, `"`))
		if at := slices.Index(ix.Columns, i); ok && at >= 0 {
			if excludes && ix.Operators[at] != "=" {
				return sqlerr.New("0A000", "cannot match partition key to index on column \"%s\" using non-equal operator \"%s\"", d.Columns[i].Name, ix.Operators[at])
			}
			continue
		}
		what := "UNIQUE"
		if ix.Primary {
			what = "PRIMARY KEY"
		} else if excludes {
			what = "EXCLUDE"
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
	for _, above := range parent.Lineage(d.Tx) {
		for _, check := range above.Own().Checks {
			if check.NotValid && d.meets(check.Name) {
				d.Partition.Validated = append(d.Partition.Validated, check.OID)
			}
		}
	}
	return nil
}

// meets reports whether all rows are known to meet a check: the table is new, or has a valid check of that name.
func (d *draft) meets(check string) bool {
	return d.old == nil || slices.ContainsFunc(d.Checks, func(c catalog.Check) bool { return c.Name == check && !c.NotValid })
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
func (c *Command) scanPart(t *catalog.Table, do func(top *catalog.Table, key txlog.Key, row types.Row) error) error {
	top, condition := t.Within(c.Tx)
	holds, err := (&draft{Command: c, Table: top}).overRow(condition, analyze.InCheck)
	if err != nil {
		return err
	}
	c.Tx.NextCommand() // to see what became of the partitions below
	type found struct {
		key txlog.Key
		row types.Row
	}
	var all []found
	err = c.Tx.Each(c.Ctx, top, func(key txlog.Key, row types.Row) error {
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
	return c.scanPart(t, func(top *catalog.Table, key txlog.Key, row types.Row) error {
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
		return c.scanPart(part, func(*catalog.Table, txlog.Key, types.Row) error {
			err := sqlerr.New("23514", "updated partition constraint for default partition \"%s\" would be violated by some row", rel.Name)
			err.Schema, err.Table = rel.Schema, rel.Name
			return err
		})
	}
	return nil
}

// Count counts the rows of a table or a partition.
func (c *Command) Count(t *catalog.Table) (n int, err error) {
	if t.IsPart() {
		err = c.scanPart(t, func(*catalog.Table, txlog.Key, types.Row) error {
			n++
			return nil
		})
		return n, err
	}
	c.Tx.NextCommand()
	return c.Tx.Count(t), nil
}
