package arrays

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// unequal are the types without an operator =, and unordered those without a btree.
const (
	unequal   = " json jsonpath xml point polygon gtsvector refcursor "
	unordered = unequal + " aclitem xid cid box circle line lseg path "
)

// canEqual says 42883 for elements without an equality.
func canEqual(elem types.OID) error {
	if info, ok := types.Lookup(elem); ok && strings.Contains(unequal, " "+info.Name+" ") {
		return sqlerr.New("42883", "could not identify an equality operator for type %s", info.SQLName)
	}
	return nil
}

// canOrder says 42883 for elements without an order.
func canOrder(elem types.OID) error {
	if info, ok := types.Lookup(elem); ok && strings.Contains(unordered, " "+info.Name+" ") {
		return sqlerr.New("42883", "could not identify a comparison function for type %s", info.SQLName)
	}
	return nil
}

// two is code for two arrays whose elements can be compared.
func two(can func(types.OID) error, f func(a, b *types.Array) types.Datum) core.Code {
	return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
		a, b := arrayOf(l), arrayOf(r)
		if err := can(a.Elem); err != nil {
			return nil, err
		}
		return f(a, b), nil
	}}
}

// ordered is two for a function of the arrays' order. core.Routine.InICU handles the ICU collations.
func ordered(can func(types.OID) error, f func(order int, a, b types.Datum) types.Datum) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		var of types.OID
		if call.Collation.Bytes {
			of = types.ByteOrdered(call.Args[0])
		}
		return two(can, func(a, b *types.Array) types.Datum { return f(types.Compare(a, b, of), a, b) })
	}}
}

func comparisons() map[string]core.Code {
	out := map[string]core.Code{}
	for name, ok := range map[string]func(order int) bool{
		"eq": func(n int) bool { return n == 0 },
		"ne": func(n int) bool { return n != 0 },
		"lt": func(n int) bool { return n < 0 },
		"le": func(n int) bool { return n <= 0 },
		"gt": func(n int) bool { return n > 0 },
		"ge": func(n int) bool { return n >= 0 },
	} {
		can := canOrder
		if name == "eq" || name == "ne" {
			can = canEqual
		}
		out["array_"+name] = ordered(can, func(n int, _, _ types.Datum) types.Datum { return ok(n) })
		out["oidvector"+name] = two(can, func(a, b *types.Array) types.Datum { return ok(compareVectors(a, b)) })
	}
	out["btarraycmp"] = ordered(canOrder, func(n int, _, _ types.Datum) types.Datum { return sign(n) })
	out["btoidvectorcmp"] = two(canOrder, func(a, b *types.Array) types.Datum { return sign(compareVectors(a, b)) })
	out["array_larger"] = ordered(canOrder, func(n int, a, b types.Datum) types.Datum { return pick(n >= 0, a, b) })
	out["array_smaller"] = ordered(canOrder, func(n int, a, b types.Datum) types.Datum { return pick(n <= 0, a, b) })
	out["arraycontains"] = core.Code{Two: func(c *core.Context, l, r types.Datum) (types.Datum, error) { return includes(c, l, r, true) }}
	out["arraycontained"] = core.Code{Two: func(c *core.Context, l, r types.Datum) (types.Datum, error) { return includes(c, r, l, true) }}
	out["arrayoverlap"] = core.Code{Two: func(c *core.Context, l, r types.Datum) (types.Datum, error) { return includes(c, l, r, false) }}
	return out
}

func sign(n int) types.Datum {
	switch {
	case n < 0:
		return int32(-1)
	case n > 0:
		return int32(1)
	}
	return int32(0)
}

// compareVectors orders by the length first.
func compareVectors(a, b *types.Array) int {
	if n := len(a.Items) - len(b.Items); n != 0 {
		return n
	}
	return types.Compare(a, b, 0)
}

func has(a *types.Array, d types.Datum) bool {
	for _, x := range a.Items {
		if x != nil && types.Compare(x, d, a.Elem) == 0 {
			return true
		}
	}
	return false
}

// includes reports whether all elements of r are in l, or any. A NULL is in no array.
func includes(c *core.Context, l, r types.Datum, all bool) (types.Datum, error) {
	a, effort := arrayOf(l), core.Effort{}
	if err := canEqual(a.Elem); err != nil {
		return nil, err
	}
	for _, d := range arrayOf(r).Items {
		if found := d != nil && has(a, d); found != all {
			return found, nil
		}
		if err := effort.Spend(c, len(a.Items)); err != nil {
			return nil, err
		}
	}
	return all, nil
}
