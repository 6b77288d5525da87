package arrays

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func searches() map[string]core.Code {
	return map[string]core.Code{
		"array_position": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return first(args[0], args[1], nil, false)
		}),
		"array_position_start": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return first(args[0], args[1], args[2], true)
		}),
		"array_positions": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			if args[0] == nil {
				return nil, nil
			}
			found, err := positions(arrayOf(args[0]), args[1])
			if err != nil {
				return nil, err
			}
			return types.NewArray(types.Int4, found), nil
		}),
		"width_bucket_array": {Bind: func(call core.Call) core.Code {
			var order types.OID
			if call.Collation.Bytes {
				order = types.ByteOrdered(call.Args[0])
			}
			return fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
				return bucket(args[0], arrayOf(args[1]), order)
			})
		}},
	}
}

// positions lists the subscripts at which a value stands; a NULL equals a NULL.
func positions(a *types.Array, search types.Datum) ([]types.Datum, error) {
	if len(a.Dims) > 1 {
		return nil, sqlerr.New("0A000", "searching for elements in multidimensional arrays is not supported")
	}
	if err := canEqual(a.Elem); err != nil {
		return nil, err
	}
	var out []types.Datum
	for i, d := range a.Items {
		if types.Compare(d, search, a.Elem) == 0 {
			out = append(out, a.Dims[0].Lower+int32(i))
		}
	}
	return out, nil
}

func first(array, search, start types.Datum, hasStart bool) (types.Datum, error) {
	a := arrayOf(array)
	if a == nil {
		return nil, nil
	}
	found, err := positions(a, search)
	switch {
	case err != nil || len(a.Dims) == 0 || search == nil && len(found) == 0:
		return nil, err
	case hasStart && start == nil:
		return nil, sqlerr.New("22004", "initial position must not be null")
	}
	for _, d := range found {
		if !hasStart || d.(int32) >= start.(int32) {
			return d, nil
		}
	}
	return nil, nil
}

// bucket says between which thresholds, in ascending order, a value lies.
// It compares by the type order, or by the elements' type if that is 0.
func bucket(d types.Datum, a *types.Array, order types.OID) (types.Datum, error) {
	if len(a.Dims) > 1 {
		return nil, sqlerr.New("2202E", "thresholds must be one-dimensional array")
	}
	if slices.Contains(a.Items, nil) {
		return nil, sqlerr.New("22004", "thresholds array must not contain NULLs")
	}
	if err := canOrder(a.Elem); err != nil {
		return nil, err
	}
	low, high := 0, len(a.Items)
	for low < high {
		if middle := (low + high) / 2; types.Compare(d, a.Items[middle], cmp.Or(order, a.Elem)) < 0 {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return int32(low), nil
}

// dimension is code that looks at one of an array's dimensions, NULL if there is none.
func dimension(f func(d types.Dim) int32) core.Code {
	return fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		a, n := arrayOf(args[0]), args[1].(int32)
		if n < 1 || int(n) > len(a.Dims) {
			return nil, nil
		}
		return f(a.Dims[n-1]), nil
	})
}

func measures() map[string]core.Code {
	return map[string]core.Code{
		"array_length":      dimension(func(d types.Dim) int32 { return d.Length }),
		"array_lower":       dimension(func(d types.Dim) int32 { return d.Lower }),
		"array_upper":       dimension(func(d types.Dim) int32 { return d.Lower + d.Length - 1 }),
		"array_cardinality": one(func(a *types.Array) types.Datum { return int32(len(a.Items)) }),
		"array_ndims": one(func(a *types.Array) types.Datum {
			if len(a.Dims) == 0 {
				return nil
			}
			return int32(len(a.Dims))
		}),
		"array_dims": one(func(a *types.Array) types.Datum {
			if len(a.Dims) == 0 {
				return nil
			}
			var b strings.Builder
			for _, d := range a.Dims {
				b.WriteString("[" + strconv.Itoa(int(d.Lower)) + ":" + strconv.Itoa(int(d.Lower+d.Length-1)) + "]")
			}
			return b.String()
		}),
	}
}

func rows() map[string]core.Code {
	subscripts := core.Code{Rows: func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		a, n := arrayOf(args[0]), args[1].(int32)
		return func(yield func(types.Datum, error) bool) {
			if n < 1 || int(n) > len(a.Dims) {
				return
			}
			d := a.Dims[n-1]
			for i := range d.Length {
				at := d.Lower + i
				if len(args) == 3 && args[2].(bool) {
					at = d.Lower + d.Length - 1 - i
				}
				if !yield(at, nil) {
					return
				}
			}
		}
	}}
	return map[string]core.Code{
		"generate_subscripts":       subscripts,
		"generate_subscripts_nodir": subscripts,
		"array_unnest": {Rows: func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
			return func(yield func(types.Datum, error) bool) {
				for _, d := range arrayOf(args[0]).Items {
					if !yield(d, nil) {
						return
					}
				}
			}
		}},
	}
}
