package arrays

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// EnumTable gives the functions.
func EnumTable() core.Table {
	code := map[string]core.Code{
		"enum_cmp":     compared(func(n int, _, _ types.Datum) types.Datum { return int32(n) }),
		"enum_larger":  compared(func(n int, l, r types.Datum) types.Datum { return pick(n > 0, l, r) }),
		"enum_smaller": compared(func(n int, l, r types.Datum) types.Datum { return pick(n < 0, l, r) }),
		"enum_first":   labels(func(all []types.Enum) types.Enum { return all[0] }),
		"enum_last":    labels(func(all []types.Enum) types.Enum { return all[len(all)-1] }),
	}
	for name, ok := range map[string]func(n int) bool{
		"enum_eq": func(n int) bool { return n == 0 },
		"enum_ne": func(n int) bool { return n != 0 },
		"enum_lt": func(n int) bool { return n < 0 },
		"enum_le": func(n int) bool { return n <= 0 },
		"enum_gt": func(n int) bool { return n > 0 },
		"enum_ge": func(n int) bool { return n >= 0 },
	} {
		code[name] = compared(func(n int, _, _ types.Datum) types.Datum { return ok(n) })
	}
	code["enum_range_all"] = core.Code{Bind: bindRange}
	code["enum_range_bounds"] = core.Code{Bind: bindRange}
	return core.Table{Code: code}
}

func compared(f func(n int, l, r types.Datum) types.Datum) core.Code {
	return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
		return f(types.Compare(l, r, 0), l, r), nil
	}}
}

func pick(left bool, l, r types.Datum) types.Datum {
	if left {
		return l
	}
	return r
}

// labels is code for a function that looks at the type of its argument only.
func labels(f func(all []types.Enum) types.Enum) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, _ []types.Datum) (types.Datum, error) {
			t, err := enumOf(c, call)
			if err != nil {
				return nil, err
			}
			if len(t.Labels) == 0 {
				return nil, sqlerr.New("55000", "enum %s contains no values", t.SQLName)
			}
			return t.Usable(f(t.Labels))
		}}
	}}
}

func enumOf(c *core.Context, call core.Call) (*types.UserType, error) {
	t := c.Values.User(c.Values.BaseType(call.Args[0]))
	if t == nil {
		return nil, sqlerr.New("22023", "could not determine actual enum type")
	}
	return t, nil
}

// bindRange is enum_range, with one argument or two; a NULL is no bound.
func bindRange(call core.Call) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		t, err := enumOf(c, call)
		if err != nil {
			return nil, err
		}
		var out []types.Datum
		for _, l := range t.Labels {
			above := len(args) < 2 || args[0] == nil || types.Compare(l, args[0], 0) >= 0
			below := len(args) < 2 || args[1] == nil || types.Compare(l, args[1], 0) <= 0
			if !above || !below {
				continue
			}
			d, err := t.Usable(l)
			if err != nil {
				return nil, err
			}
			out = append(out, d)
		}
		return types.NewArray(t.OID, out), nil
	}}
}
