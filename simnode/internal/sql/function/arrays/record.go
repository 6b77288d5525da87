package arrays

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// records are the comparisons of rows. NULLs are equal here, and come last.
func records() map[string]core.Code {
	out := map[string]core.Code{}
	add := func(name string, can func(types.OID) error, f func(order int) types.Datum) {
		out[name] = core.Code{Two: func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			a, b := l.(*types.Record), r.(*types.Record)
			if err := alike(c, a, b, can); err != nil {
				return nil, err
			}
			return f(types.Compare(a, b, types.RecordOID)), nil
		}}
	}
	add("record_eq", canEqual, func(n int) types.Datum { return n == 0 })
	add("record_ne", canEqual, func(n int) types.Datum { return n != 0 })
	add("record_lt", canOrder, func(n int) types.Datum { return n < 0 })
	add("record_le", canOrder, func(n int) types.Datum { return n <= 0 })
	add("record_gt", canOrder, func(n int) types.Datum { return n > 0 })
	add("record_ge", canOrder, func(n int) types.Datum { return n >= 0 })
	add("btrecordcmp", canOrder, sign)
	return out
}

// alike checks that two rows have the same columns.
func alike(c *core.Context, a, b *types.Record, can func(types.OID) error) error {
	for i := range min(len(a.Fields), len(b.Fields)) {
		if x, y := a.Fields[i].Type, b.Fields[i].Type; x != y {
			return sqlerr.New("42804", "cannot compare dissimilar column types %s and %s at record column %d",
				c.Values.Format(x, types.NoTypmod), c.Values.Format(y, types.NoTypmod), i+1)
		}
		if err := can(a.Fields[i].Type); err != nil {
			return err
		}
	}
	if len(a.Fields) != len(b.Fields) {
		return sqlerr.New("42804", "cannot compare record types with different numbers of columns")
	}
	return nil
}
