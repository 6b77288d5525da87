package relation

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// The topmost table's indexes serve all its partitions. The indexes of a partition are
// descriptors without entries until it is detached. For a unique one that the topmost table
// lacks, that table keeps a partial index of the partition's rows.

// passNewIndexes gives partitions the indexes that a table has gained since it was old.
func (c *Command) passNewIndexes(old *catalog.Table, only bool) error {
	if only || old.Kind() != catalog.KindPartitioned {
		return nil
	}
	rel, _ := c.Tx.RelationByOID(old.OID)
	gained := slices.DeleteFunc(slices.Clone(rel.Table.Indexes), func(ix catalog.Index) bool { return old.Index(ix.OID) != nil })
	return c.passIndexes(gained, (*draft).buildIndexes, old.Partition.Parts...)
}

// passIndexes gives partitions, and theirs in turn, an index for each of some of their parent's.
// add does that for one of parts.
func (c *Command) passIndexes(indexes []catalog.Index, add func(*draft, []catalog.Index) error, parts ...uint32) error {
	indexes = slices.DeleteFunc(slices.Clone(indexes), func(ix catalog.Index) bool { return ix.Part != 0 })
	if len(indexes) == 0 {
		return nil
	}
	for _, t := range catalog.Tables(c.Tx, parts) {
		if err := c.changePart(t, func(part *draft) error { return add(part, indexes) }); err != nil {
			return err
		}
		if err := c.passNewIndexes(t, false); err != nil {
			return err
		}
	}
	return nil
}

// dropOrphans drops the indexes of partitions whose parents' indexes have gone.
func (c *Command) dropOrphans(top *catalog.Table) error {
	orphan := func(ix catalog.Index) bool {
		_, ok := c.Tx.RelationByOID(ix.Parent)
		return ix.Parent != 0 && !ok
	}
	for _, t := range top.AllParts(c.Tx) {
		if !slices.ContainsFunc(t.Indexes, orphan) {
			continue
		}
		err := c.changePart(t, func(part *draft) error {
			part.Indexes = slices.DeleteFunc(part.Indexes, orphan)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// attachIndex is ALTER INDEX … ATTACH PARTITION.
func (c *Command) attachIndex(parent *catalog.Relation, name ast.TableName) error {
	rel, ok := c.Env.Path.Lookup(c.Tx, name.Schema, name.Name)
	if !ok {
		return sqlerr.New("42P01", "relation \"%s\" does not exist", name.Name)
	}
	const refusal = "cannot attach index \"%s\" as a partition of index \"%s\""
	switch on := catalog.Tables(c.Tx, []uint32{rel.IndexOf, parent.IndexOf}); {
	case rel.Kind != catalog.KindIndex:
		return sqlerr.New("42P17", "\"%s\" is not an index", rel.Name)
	case !on[0].IsPart() || on[0].Parents[0] != parent.IndexOf:
		return sqlerr.New("55000", refusal, rel.Name, parent.Name)
	case !on[0].Index(rel.OID).Alike(on[1].Index(parent.OID)):
		return sqlerr.New("42P17", refusal, rel.Name, parent.Name).WithDetail("The index definitions do not match.")
	}
	return c.ChangeTable(rel.IndexOf, func(t *catalog.Table) {
		t.Indexes = slices.Clone(t.Indexes)
		t.Index(rel.OID).Parent = parent.OID
	})
}

// copyIndexes gives a partition an index for each of its parent's, unless it has one that fits.
func (d *draft) copyIndexes(indexes []catalog.Index) error {
	for _, ix := range catalog.ByAge(indexes) {
		fits := func(have catalog.Index) bool {
			return have.Parent == ix.OID || have.Parent == 0 && have.Alike(&ix) && (have.Constraint || !ix.Constraint)
		}
		if i := slices.IndexFunc(d.Indexes, fits); i >= 0 {
			d.Indexes[i].Parent = ix.OID
			continue
		}
		if ix.Primary && d.Primary() != nil {
			return d.secondPrimary()
		}
		ix.Parent, ix.Comment, ix.KeyComment = ix.OID, "", ""
		names, err := d.keyNames(&ix)
		if err != nil {
			return err
		}
		second, label := joinNames(names), "idx"
		switch {
		case ix.Primary:
			second, label = "", "pkey"
		case ix.Constraint:
			label = "key"
		}
		taken := func(name string) bool {
			return name == d.Name || slices.ContainsFunc(d.Indexes, func(have catalog.Index) bool { return have.Name == name })
		}
		ix.Name = catalog.ChooseName(d.Tx, d.Schema, d.Name, second, label, taken)
		if ix.OID, err = d.NextOID(); err != nil {
			return err
		}
		ix.Rank = d.NextRank()
		at := len(d.Indexes)
		if ix.Primary {
			at = 0
		}
		d.Indexes = slices.Insert(d.Indexes, at, ix)
	}
	return nil
}

// indexBelow returns a partition's index that one of the topmost table enforces, or the index that the
// partition is about to get. part may be top.
func (c *Command) indexBelow(top, part *catalog.Table, enforcer *catalog.Index) (*catalog.Index, error) {
	for _, ix := range catalog.ByAge(part.Indexes) {
		if found := top.Enforcer(c.Tx, part, &ix); found != nil && found.OID == enforcer.OID {
			return &ix, nil
		}
	}
	d, err := c.alter(part)
	if err == nil {
		err = d.copyIndexes([]catalog.Index{*enforcer})
	}
	if err != nil {
		return nil, err
	}
	return &d.Indexes[slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.Parent == enforcer.OID })], nil
}

// buildIndexes is copyIndexes for a partition whose rows are in place, which it counts.
func (d *draft) buildIndexes(indexes []catalog.Index) error {
	if err := d.copyIndexes(indexes); err != nil {
		return err
	}
	return d.countIndexed()
}

// keyNames returns the names of an index's columns, which its own name is made of.
func (d *draft) keyNames(ix *catalog.Index) ([]string, error) {
	var names []string
	exprs := ix.Exprs
	for _, c := range slices.Concat(ix.Columns, ix.Include) {
		var base string
		if c >= 0 {
			base = d.Columns[c].Name
		} else {
			e, err := analyze.ParseExpr(d.Meaning(), exprs[0])
			if err != nil {
				return nil, err
			}
			base, exprs = cmp.Or(analyze.NameOf(e), "expr"), exprs[1:]
		}
		name := base
		for n := 1; slices.Contains(names, name); n++ {
			name = base + strconv.Itoa(n)
		}
		names = append(names, name)
	}
	return names, nil
}

// canMirror refuses a partition's key that a partial index of the topmost table can't enforce.
func (d *draft) canMirror(ix *catalog.Index) error {
	switch {
	case ix.Deferrable || ix.Operators != nil:
		return sqlerr.Unsupported("a deferrable key or an exclusion constraint on a partition alone")
	case d.Partition.Strategy != "":
		return sqlerr.Unsupported("a unique index on a partitioned partition alone")
	}
	return nil
}

// mirrorKeys returns the partial indexes that top needs beside its own.
func (c *Command) mirrorKeys(top *catalog.Table) (out []catalog.Index) {
	for _, part := range top.AllParts(c.Tx) {
		for _, ix := range part.Indexes {
			if !ix.Unique || ix.Parent != 0 || slices.ContainsFunc(top.Indexes, func(have catalog.Index) bool { return have.Alike(&ix) }) {
				continue
			}
			_, within := part.Within(c.Tx)
			if ix.Where != "" {
				within += " AND (" + ix.Where + ")"
			}
			ix.Part, ix.Where, ix.Primary = part.OID, within, false
			out = append(out, ix)
		}
	}
	return out
}

// reindex stores a table with other indexes, and writes its rows anew.
func (c *Command) reindex(old, next *catalog.Table) error {
	d, err := c.alter(old)
	if err != nil {
		return err
	}
	if next.Storage, err = c.NextOID(); err != nil {
		return err
	}
	if err := c.Tx.ReplaceTable(c.Ctx, next.Seal()); err != nil {
		return err
	}
	c.Tx.NextCommand() // to see what the command has done to the rows so far
	rel, _ := c.Tx.RelationByOID(old.OID)
	d.Table, d.moved = rel.Table, true
	return d.rows()
}
