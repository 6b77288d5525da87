package relation

import (
	"cmp"
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A user's function in a default, a generated column or USING may read the table that is being altered. In
// PostgreSQL it sees all the old rows, with a constant default or NULL in the new columns. The simulator writes
// the new rows into an empty storage, so it calls such functions before the table gets that storage.

// callsUserFunction reports whether an expression calls a function that may run queries. The check of a
// domain may call one too.
func (d *draft) callsUserFunction(x tree.Expr) bool {
	return tree.Any(x, func(e tree.Expr) bool {
		if cast, ok := e.(*tree.Cast); ok {
			return d.hasDomainConstraints(cast.To)
		}
		call, ok := e.(*tree.Call)
		if !ok || call.Fn.OID < catalog.FirstUserOID {
			return false
		}
		f, ok := catalog.FunctionByOID(d.Tx, call.Fn.OID)
		return ok && f.Language != "c"
	})
}

// fillsCallUserFunction reports whether a user's function computes values for the old rows. It sets hasStableFill.
func (d *draft) fillsCallUserFunction() (bool, error) {
	if !d.moved || d.IsPart() {
		return false, nil
	}
	for i, f := range d.fills {
		var x tree.Expr
		var err error
		switch {
		case f.generates(&d.Columns[i]):
			x, _, err = d.generation(i)
		case f.from < 0 && f.added != nil:
			x, _, err = d.defaultOf(d.Meaning(), f.added)
		case f.from >= 0 && f.cast:
			x, _, err = d.conversion(&d.Columns[i], f)
		}
		if err != nil || d.callsUserFunction(x) {
			d.hasStableFill = err == nil && !tree.Volatile(x)
			return err == nil, err
		}
	}
	return false, nil
}

// showNewColumns gives the old table the draft's new columns, without their constraints.
func (d *draft) showNewColumns() error {
	kept := slices.IndexFunc(d.fills, func(f fill) bool { return f.from < 0 })
	partsHaveLostColumns := d.Partition != nil && kept < len(d.old.Columns)
	if kept < 0 {
		return nil
	}
	if partsHaveLostColumns {
		d.unreadable = []uint32{d.OID}
		return nil
	}
	interim, err := d.alter(d.old)
	if err != nil {
		return err
	}
	for i, c := range d.Columns[kept:] {
		if _, taken := interim.Column(c.Name); taken { // by a column that the command drops
			continue
		}
		shown, err := d.interimFill(d.fills[kept+i].added)
		if err != nil {
			return err
		}
		interim.Columns = append(interim.Columns, catalog.Column{Name: c.Name, Type: c.Type, TypMod: c.TypMod, Num: c.Num, Collation: c.Collation})
		interim.fills = append(interim.fills, shown)
	}
	interim.moved = true
	if d.functionView != nil && d.hasStableFill {
		d.unreadable = d.Parents
	}
	d.functionView = nil // it would lack the table's own rows, which are written anew here
	return interim.store()
}

// interimFill returns what a function sees in a new column: its default if that is constant, or else NULL.
// added may be nil.
func (d *draft) interimFill(added *catalog.Column) (fill, error) {
	null := fill{from: -1, computedOnce: true}
	if added == nil {
		return null, nil
	}
	x, _, err := d.defaultOf(d.Meaning(), added)
	if err != nil || x == nil || tree.Volatile(x) || d.callsUserFunction(x) {
		return null, err
	}
	return fill{from: -1, added: added}, nil
}

func (d *draft) countPartsWithRows() (n int, _ error) {
	for _, part := range d.AllParts(d.Tx) {
		rows, err := d.Count(part)
		if err != nil {
			return 0, err
		}
		if rows > 0 && part.Kind() == catalog.KindTable {
			n++
		}
	}
	return n, nil
}

// fillAhead sets draft.filled.
//
// While a column is converted, a function that reads the table sees the column's old type. It sees NULL in a column
// that the same command fills by another function.
func (d *draft) fillAhead() error {
	form, err := d.formOfColumns()
	if err != nil {
		return err
	}
	if d.Kind() == catalog.KindPartitioned && d.rewritten && d.hasStableFill {
		parts, err := d.countPartsWithRows()
		if err != nil {
			return err
		}
		if parts > 1 { // PostgreSQL's function finds no rows in the partitions that are done
			d.unreadable = []uint32{d.OID}
		}
	}
	defer func(before []uint32) { d.Env.Unreadable = before }(d.Env.Unreadable)
	d.Env.Unreadable = d.unreadable
	d.filled = map[txlog.Key]types.Row{}
	return d.Tx.Each(d.Ctx, d.old, func(key txlog.Key, row types.Row) (err error) {
		if d.functionView != nil {
			defer d.Tx.Visibility.Leave(d.functionView.Enter())
		}
		d.filled[key], err = form.fill(row)
		return cmp.Or(err, context.Cause(d.Ctx))
	})
}
