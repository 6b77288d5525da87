package relation

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// If it can, PostgreSQL keeps the default of an added column in its catalog and leaves the rows alone, until
// the next rewrite of the table. Migration tools read pg_attribute.atthasmissing to learn whether a change is
// fast. The simulator writes the rows in some more cases (see keepsRows), so it works out what PostgreSQL would do.

// planRewrite sets draft.rewritten, fill.missing, fill.value and the draft's Column.HasMissing.
func (d *draft) planRewrite() error {
	d.rewritten = d.Kind() == catalog.KindTable && d.Unlogged != d.old.Unlogged
	for i := range d.fills {
		var err error
		switch f := &d.fills[i]; {
		case f.from < 0 && f.added != nil:
			err = d.planAddition(f)
		case f.regenerated:
			d.rewritten = true
		case f.cast:
			err = d.planConversion(i)
		}
		if err != nil {
			return err
		}
	}
	for i := range d.fills {
		if f := &d.fills[i]; d.rewritten && f.stable {
			f.computedOnce = false
		}
	}
	d.markMissing(d.Table, d.Columns)
	return nil
}

// planAddition looks at the default of a new column. As in PostgreSQL, it computes one that isn't volatile
// once, even if the table has no rows. If any command rewrites the table, a stable default is computed again
// for each row.
//
// All partitions get the same value, where PostgreSQL calls a stable function once for each.
func (d *draft) planAddition(f *fill) error {
	m := d.Meaning()
	m.Inline = true
	x, slots, err := d.defaultOf(m, f.added)
	if err != nil {
		return err
	}
	if f.added.Generated != "" && !f.added.Virtual || d.hasDomainConstraints(f.added.Type) || x != nil && tree.Volatile(x) {
		d.rewritten = true
		return nil
	}
	if x == nil || !d.storesRows() {
		return nil
	}
	value, err := d.compile(x, slots)
	if err != nil {
		return err
	}
	hasHeirs := d.callsUserFunction(x) && len(d.Heirs(d.Tx)) > 0
	if hasHeirs { // they lack the column yet, so PostgreSQL fails a query of the table
		defer func(before []uint32) { d.Env.Unreadable = before }(d.Env.Unreadable)
		d.Env.Unreadable = []uint32{d.OID}
	}
	datum, err := value(nil)
	if sqlerr.HasCode(err, "0A000") && !hasHeirs { // what only the simulator lacks mustn't fail the command before a row needs it
		f.missing = true
		return nil
	}
	f.missing = datum != nil
	f.value, f.computedOnce = datum, true
	f.stable = tree.Any(x, func(e tree.Expr) bool {
		call, ok := e.(*tree.Call)
		return ok && call.Fn.Volatility == core.Stable
	})
	return err
}

// storesRows reports whether PostgreSQL has a place for rows of the table: the table itself, or a partition.
func (d *draft) storesRows() bool {
	if d.Kind() != catalog.KindPartitioned {
		return true
	}
	return slices.ContainsFunc(d.AllParts(d.Tx), func(t *catalog.Table) bool { return t.Kind() == catalog.KindTable })
}

// planConversion looks at a column that gets another type.
func (d *draft) planConversion(column int) error {
	f := &d.fills[column]
	if f.from < 0 {
		return nil
	}
	x, _, err := d.conversion(&d.Columns[column], *f)
	if err != nil {
		return err
	}
	if d.keepsBytes(x, f.from) {
		f.relabeled = d.isStoredAlike(column)
	} else {
		d.rewritten = true
	}
	return nil
}

// markMissing sets Column.HasMissing in the new columns of t, which is the draft or one of its partitions.
func (d *draft) markMissing(t *catalog.Table, columns []catalog.Column) {
	for i, f := range d.fills {
		columns[i].HasMissing = (columns[i].HasMissing || f.missing) && !d.rewritten && t.Kind() == catalog.KindTable
		if columns[i].HasMissing && f.value != nil {
			columns[i].MissingValue = types.FormatText(d.Meaning().Values.BaseType(columns[i].Type), f.value, time.UTC)
		}
	}
}

// hasDomainConstraints reports whether a type is a domain that may refuse a value of its base type.
func (d *draft) hasDomainConstraints(oid types.OID) bool {
	rel, ok := d.Tx.RelationByOID(oid)
	if !ok || rel.Type == nil || rel.Type.Kind != 'd' {
		return false
	}
	return rel.Type.NotNull || len(rel.Type.Checks) > 0 || d.hasDomainConstraints(rel.Type.Base)
}

// keepsBytes reports whether an expression is a column of the old row, under casts that neither change nor check it.
func (d *draft) keepsBytes(x tree.Expr, column int) bool {
	switch x := x.(type) {
	case *tree.Column:
		return x.Attr == column
	case *tree.Collate:
		return d.keepsBytes(x.Arg, column)
	case *tree.Cast:
		return d.onlyRelabels(x) && d.keepsBytes(x.Arg, column)
	}
	return false
}

// onlyRelabels reports whether a cast takes each value as it is.
func (d *draft) onlyRelabels(c *tree.Cast) bool {
	values := d.Meaning().Values
	from, to := values.BaseType(c.Arg.Type()), values.BaseType(c.To)
	before, after := tree.TypmodOf(c.Arg), c.TypMod
	if to != c.To {
		after = values.User(c.To).TypMod
	}
	switch {
	case d.hasDomainConstraints(c.To):
		return false
	case from == to:
		return types.TypmodKeepsValues(to, before, after)
	case from == types.TimestampOID && to == types.Timestamptz, from == types.Timestamptz && to == types.TimestampOID:
		return isAlwaysUTC(d.Env.Location) && types.TypmodKeepsValues(to, types.NoTypmod, after)
	}
	cast := pgdata.FindCast(from, to)
	return cast != nil && cast.Method == 'b' && types.TypmodKeepsValues(to, types.NoTypmod, after)
}

// isAlwaysUTC reports whether a zone has the offset 0, and has never had another one.
func isAlwaysUTC(zone *time.Location) bool {
	epoch := time.Unix(0, 0).In(zone)
	_, offset := epoch.Zone()
	start, end := epoch.ZoneBounds()
	return offset == 0 && start.IsZero() && end.IsZero()
}
