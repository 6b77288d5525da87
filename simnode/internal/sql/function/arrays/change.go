package arrays

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// bound is code that must know the element type of its result, which a NULL doesn't tell.
func bound(f func(elem types.OID, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) { return f(call.Elem, args) })
	}}
}

func changes() map[string]core.Code {
	return map[string]core.Code{
		"array_append": bound(func(elem types.OID, args []types.Datum) (types.Datum, error) {
			return extend(elem, arrayOf(args[0]), args[1], false)
		}),
		"array_prepend": bound(func(elem types.OID, args []types.Datum) (types.Datum, error) {
			return extend(elem, arrayOf(args[1]), args[0], true)
		}),
		"array_cat": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			switch {
			case args[0] == nil:
				return args[1], nil
			case args[1] == nil:
				return args[0], nil
			}
			return concat(arrayOf(args[0]), arrayOf(args[1]))
		}),
		"array_remove": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return replace(args[0], args[1], nil, true)
		}),
		"array_replace": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return replace(args[0], args[1], args[2], false)
		}),
		"array_fill": bound(func(elem types.OID, args []types.Datum) (types.Datum, error) {
			return fill(elem, args[0], args[1], types.NewArray(types.Int4, nil), false)
		}),
		"array_fill_with_lower_bounds": bound(func(elem types.OID, args []types.Datum) (types.Datum, error) {
			return fill(elem, args[0], args[1], args[2], true)
		}),
		"trim_array": fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return trim(arrayOf(args[0]), args[1].(int32))
		}),
	}
}

// extend adds an element at an end. The first subscript stays what it is.
func extend(elem types.OID, a *types.Array, d types.Datum, front bool) (types.Datum, error) {
	switch {
	case a == nil || len(a.Dims) == 0:
		return types.NewArray(elem, []types.Datum{d}), nil
	case len(a.Dims) > 1:
		return nil, sqlerr.New("22000", "argument must be empty or one-dimensional array")
	}
	dim := a.Dims[0]
	if front && dim.Lower == math.MinInt32 || !front && int64(dim.Lower)+int64(dim.Length) > math.MaxInt32 {
		return nil, types.OutOfRange(types.Int4)
	}
	if !front {
		return a.Appended(d), nil
	}
	return &types.Array{Elem: elem, Dims: []types.Dim{{Length: dim.Length + 1, Lower: dim.Lower}}, Items: append([]types.Datum{d}, a.Items...)}, nil
}

func incompatible(detail string, args ...any) error {
	return sqlerr.New("2202E", "cannot concatenate incompatible arrays").WithDetail(detail, args...)
}

// concat puts two arrays together along their first dimension; one may be an element of
// the other's.
func concat(a, b *types.Array) (types.Datum, error) {
	n, m := len(a.Dims), len(b.Dims)
	switch {
	case m == 0:
		return a, nil
	case n == 0:
		return b, nil
	case n-m > 1 || m-n > 1:
		return nil, incompatible("Arrays of %d and %d dimensions are not compatible for concatenation.", n, m)
	}
	out := &types.Array{Elem: a.Elem, Items: append(slices.Clip(a.Items), b.Items...)}
	switch {
	case n == m:
		if !slices.Equal(a.Dims[1:], b.Dims[1:]) {
			return nil, incompatible("Arrays with differing element dimensions are not compatible for concatenation.")
		}
		out.Dims = slices.Clone(a.Dims)
		out.Dims[0].Length += b.Dims[0].Length
		return out, nil
	case n < m:
		out.Dims = slices.Clone(b.Dims)
		if !slices.Equal(a.Dims, b.Dims[1:]) {
			return nil, incompatible("Arrays with differing dimensions are not compatible for concatenation.")
		}
	default:
		out.Dims = slices.Clone(a.Dims)
		if !slices.Equal(a.Dims[1:], b.Dims) {
			return nil, incompatible("Arrays with differing dimensions are not compatible for concatenation.")
		}
	}
	out.Dims[0].Length++
	return out, nil
}

// replace puts another value in the place of one, or takes it out.
func replace(array, search, by types.Datum, remove bool) (types.Datum, error) {
	a := arrayOf(array)
	if a == nil {
		return nil, nil
	}
	if err := canEqual(a.Elem); err != nil {
		return nil, err
	}
	if remove && len(a.Dims) > 1 {
		return nil, sqlerr.New("0A000", "removing elements from multidimensional arrays is not supported")
	}
	out := &types.Array{Elem: a.Elem, Dims: a.Dims, Items: make([]types.Datum, 0, len(a.Items))}
	for _, d := range a.Items {
		if types.Compare(d, search, a.Elem) != 0 {
			out.Items = append(out.Items, d)
		} else if !remove {
			out.Items = append(out.Items, by)
		}
	}
	switch {
	case len(out.Items) == 0:
		return types.NewArray(a.Elem, nil), nil
	case remove:
		out.Dims = []types.Dim{{Length: int32(len(out.Items)), Lower: a.Dims[0].Lower}}
	}
	return out, nil
}

func fill(elem types.OID, d, dims, lower types.Datum, bounds bool) (types.Datum, error) {
	if dims == nil || lower == nil {
		return nil, sqlerr.New("22004", "dimension array or low bound array cannot be null")
	}
	lengths, err := fillBounds(arrayOf(dims))
	if err != nil {
		return nil, err
	}
	if len(lengths) > types.MaxDims {
		return nil, sqlerr.New("54000", "number of array dimensions (%d) exceeds the maximum allowed (%d)", len(lengths), types.MaxDims)
	}
	lowers, err := fillBounds(arrayOf(lower))
	if err != nil {
		return nil, err
	}
	if bounds && len(lowers) != len(lengths) {
		return nil, sqlerr.New("2202E", "wrong number of array subscripts").
			WithDetail("Low bound array has different size than dimensions array.")
	}
	out, count := &types.Array{Elem: elem}, int64(1)
	for i, n := range lengths {
		if count *= int64(n); n < 0 || count > types.MaxArrayItems {
			return nil, sqlerr.New("54000", "array size exceeds the maximum allowed (%d)", types.MaxArrayItems)
		}
		dim := types.Dim{Length: n, Lower: 1}
		if bounds {
			dim.Lower = lowers[i]
		}
		if int64(dim.Lower)+int64(n) > math.MaxInt32 {
			return nil, sqlerr.New("54000", "array lower bound is too large: %d", dim.Lower)
		}
		out.Dims = append(out.Dims, dim)
	}
	if count == 0 || len(lengths) == 0 {
		return types.NewArray(elem, nil), nil
	}
	out.Items = slices.Repeat([]types.Datum{d}, int(count))
	return out, nil
}

func fillBounds(a *types.Array) ([]int32, error) {
	if len(a.Dims) > 1 {
		return nil, sqlerr.New("2202E", "wrong number of array subscripts").WithDetail("Dimension array must be one dimensional.")
	}
	out := make([]int32, len(a.Items))
	for i, d := range a.Items {
		if d == nil {
			return nil, sqlerr.New("22004", "dimension values cannot be null")
		}
		out[i] = d.(int32)
	}
	return out, nil
}

func trim(a *types.Array, n int32) (types.Datum, error) {
	length := int32(0)
	if len(a.Dims) > 0 {
		length = a.Dims[0].Length
	}
	if n < 0 || n > length {
		return nil, sqlerr.New("2202E", "number of elements to trim must be between 0 and %d", length)
	}
	if length == 0 {
		return a, nil
	}
	return a.Slice(nil, []types.Datum{a.Dims[0].Lower + length - n - 1}), nil
}
