package extensions

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// intArrays is intarray without the type query_int.
func intArrays() table {
	contains := ofInts(func(a, b []int32) any { return len(filter(b, a, false)) == 0 })
	union := ofInts(func(a, b []int32) any { return intSet(append(a, b...)) })
	push := ofInts(func(a, b []int32) any { return intArray(append(a, b...)) })
	return table{
		"_int_contains": contains, "_int_contained": core.Swapped(contains),
		"_int_union": union, "intset_union_elem": union, "intset": push, "intarray_push_elem": push, "intarray_push_array": push,

		"_int_overlap":      ofInts(func(a, b []int32) any { return len(filter(a, b, true)) > 0 }),
		"_int_inter":        ofInts(func(a, b []int32) any { return intSet(filter(a, b, true)) }),
		"intset_subtract":   ofInts(func(a, b []int32) any { return intSet(filter(a, b, false)) }),
		"idx":               ofInts(func(a, b []int32) any { return int32(slices.Index(a, b[0]) + 1) }),
		"icount":            core.Unary(func(a *types.Array) int32 { return int32(len(a.Items)) }),
		"intarray_del_elem": inPlace(func(a, b []int32) []int32 { return filter(a, b, false) }),
		"uniq":              inPlace(func(a, _ []int32) []int32 { return slices.Compact(a) }),
		"sort_asc":          sorted(1), "sort_desc": sorted(-1), "sort": {Two: sortInts}, "subarray": {Fn: subarray},
	}
}

// ints reads an array, a single number, or an argument that isn't there.
func ints(d types.Datum) ([]int32, error) {
	switch v := d.(type) {
	case nil:
		return nil, nil
	case int32:
		return []int32{v}, nil
	}
	return elements[int32](d)
}

// ofInts is the code of a function that may change the slices that it gets.
func ofInts(f func(a, b []int32) any) core.Code {
	return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
		a, errLeft := ints(l)
		b, errRight := ints(r)
		if err := cmp.Or(errLeft, errRight); err != nil {
			return nil, err
		}
		return f(a, b), nil
	}}
}

// inPlace is ofInts for a result that keeps the bounds of the first argument as far as it can.
func inPlace(f func(a, b []int32) []int32) core.Code {
	code := ofInts(func(a, b []int32) any { return intArray(f(a, b)) })
	return core.Code{Two: func(c *core.Context, l, r types.Datum) (types.Datum, error) {
		d, err := code.Two(c, l, r)
		out, old := &types.Array{}, l.(*types.Array)
		if err == nil {
			out = d.(*types.Array)
		}
		if n := len(out.Items); n > 0 {
			out.Dims = slices.Clone(old.Dims)
			for i := 0; len(out.Items) != len(old.Items) && i < len(out.Dims); i++ {
				out.Dims[i].Length, n = int32(n), 1
			}
		}
		return d, err
	}}
}

func intArray(all []int32) *types.Array {
	items := make([]types.Datum, len(all))
	for i, n := range all {
		items[i] = n
	}
	return types.NewArray(types.Int4, items)
}

func intSet(all []int32) *types.Array {
	slices.Sort(all)
	return intArray(slices.Compact(all))
}

// filter keeps the numbers of a that are in b, or the others.
func filter(a, b []int32, inside bool) []int32 {
	slices.Sort(b)
	return slices.DeleteFunc(a, func(n int32) bool {
		_, found := slices.BinarySearch(b, n)
		return found != inside
	})
}

func sorted(sign int) core.Code {
	return inPlace(func(a, _ []int32) []int32 {
		slices.SortFunc(a, func(x, y int32) int { return sign * cmp.Compare(x, y) })
		return a
	})
}

func sortInts(c *core.Context, array, direction types.Datum) (types.Datum, error) {
	all, err := ints(array)
	switch word, given := direction.(string); {
	case len(all) < 2:
		return array, err
	case !given || strings.EqualFold(word, "asc"):
		return sorted(1).Two(c, array, nil)
	case strings.EqualFold(word, "desc"):
		return sorted(-1).Two(c, array, nil)
	}
	return nil, sqlerr.New("22023", "second parameter must be \"ASC\" or \"DESC\"")
}

func subarray(_ *core.Context, args []types.Datum) (types.Datum, error) {
	all, err := ints(args[0])
	from, to := args[1].(int32), int32(len(all))
	if from > 0 {
		from--
	} else if from < 0 {
		from += to
	}
	if len(args) > 2 {
		if n := args[2].(int32); n > 0 {
			to = min(to, from+n)
		} else {
			to += n
		}
	}
	if from = max(from, 0); from >= to {
		return intArray(nil), err
	}
	return intArray(all[from:to]), nil
}
