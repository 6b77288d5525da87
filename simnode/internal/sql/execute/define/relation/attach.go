package relation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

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
	part.Partition.HadIdentity = slices.ContainsFunc(part.Columns, func(c catalog.Column) bool { return c.Identity != 0 })
	var rows []types.Row
	err = d.Tx.Each(d.Ctx, part.old, func(_ txlog.Key, row types.Row) error {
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
	part.Reordered = part.Reordered || !slices.IsSorted(places)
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
	lacking := slices.DeleteFunc(slices.Clone(d.Indexes), func(ix catalog.Index) bool {
		return slices.ContainsFunc(part.Indexes, func(have catalog.Index) bool { return have.Alike(&ix) })
	})
	if err := d.probeIndexes(d.Table, lacking, listedRows(rows)); err != nil {
		return err
	}
	if err := d.passIndexes(d.Indexes, (*draft).copyIndexes, part.OID); err != nil {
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
	places, err := placesIn(part, d.Table)
	if err = cmp.Or(err, d.checkJoiningChild(part, d.Table)); err != nil {
		return nil, err
	}
	return places, d.requireChecks(part, d.WithInherited(d.Tx, func() uint32 { return 0 }))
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
		case !sameCollation(&part.Columns[i], &c):
			return nil, sqlerr.New("42P21", "child table \"%s\" has different collation for column \"%s\"", part.Name, c.Name)
		case parent.PassesNotNull(c.Name) && part.Columns[i].NotNullConstraint.NotValid && !c.NotNullConstraint.NotValid:
			return nil, sqlerr.New("42P17", "constraint \"%s\" conflicts with NOT VALID constraint on child table \"%s\"", part.Columns[i].NotNullConstraint.Name, part.Name)
		case parent.PassesNotNull(c.Name) && !part.Columns[i].NotNull:
			return nil, sqlerr.New("42804", "column \"%s\" in child table must be marked NOT NULL", c.Name)
		}
		out = append(out, i)
	}
	return out, nil
}

// detach makes a table of a partition: its rows leave the parent.
func (d *draft) detach(n *ast.AlterCommand) error {
	if n.Concurrently && slices.ContainsFunc(d.AllParts(d.Tx), func(t *catalog.Table) bool { return t.Parents[0] == d.OID && t.Partition.Bounds.Default }) {
		return sqlerr.New("55000", "cannot detach partitions concurrently when a default partition exists")
	}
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
	if n.Concurrently {
		if err := part.keepBounds(t, d.Partition.Keys); err != nil {
			return err
		}
	}
	if part.Storage, err = d.NextOID(); err != nil {
		return err
	}
	if err := d.Tx.ReplaceTable(d.Ctx, part.Seal()); err != nil {
		return err
	}
	return d.insertAll(part.OID, rows)
}

// keepBounds gives a table a check with the bounds that it had as a partition by some keys. A hash partition gets none.
func (d *draft) keepBounds(part *catalog.Table, keys []string) error {
	if part.Partition.Bounds.Modulus > 0 {
		return nil
	}
	column := ""
	if i := slices.IndexFunc(d.Columns, func(c catalog.Column) bool { return catalog.QuoteIdentifier(c.Name) == keys[0] }); i >= 0 && len(keys) == 1 {
		column = d.Columns[i].Name
	}
	oid, err := d.NextOID()
	d.Checks = append(d.Checks, catalog.Check{OID: oid, Name: d.constraintName(column, "check"), SQL: strings.Join(part.Constraint(d.Tx), " AND ")})
	return err
}

// leave makes the indexes and constraints that a partition has from its parent its own, but not the identity.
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
	keepsIdentity := d.Partition.HadIdentity // only before version 17, which attaches no such table
	d.Partition, d.Parents, d.Checks, d.ForeignKeys = nil, nil, all.Checks, all.ForeignKeys
	for i := range d.Checks {
		d.Checks[i].Inherited = false
	}
	for i := range d.Columns {
		if c := &d.Columns[i]; c.Identity != 0 && !keepsIdentity {
			c.Identity, c.Serial = 0, 0
		}
	}
	err = cmp.Or(err, d.settleNotNull())
	for _, fk := range d.ForeignKeys {
		err = cmp.Or(err, d.ChangeTable(fk.Table, func(t *catalog.Table) {
			if !slices.Contains(t.Referencing, d.OID) {
				t.Referencing = append(slices.Clip(t.Referencing), d.OID)
			}
		}), d.MirrorParts(fk.Table))
	}
	return err
}
