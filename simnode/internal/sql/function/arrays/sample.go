package arrays

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// samples has the functions that choose at random along an array's first dimension.
func samples() map[string]core.Code {
	return map[string]core.Code{
		"array_shuffle": fn(func(c *core.Context, args []types.Datum) (types.Datum, error) {
			a := arrayOf(args[0])
			if len(a.Dims) == 0 {
				return a, nil
			}
			return sample(c, a, a.Dims[0]), nil
		}),
		"array_sample": fn(func(c *core.Context, args []types.Datum) (types.Datum, error) {
			a, n, length := arrayOf(args[0]), args[1].(int32), int32(0)
			if len(a.Dims) > 0 {
				length = a.Dims[0].Length
			}
			if n < 0 || n > length {
				return nil, sqlerr.New("22023", "sample size must be between 0 and %d", length)
			}
			return sample(c, a, types.Dim{Length: n, Lower: 1}), nil
		}),
	}
}

// sample returns an array with that first dimension, by a partial Fisher-Yates shuffle. As in
// PostgreSQL, setseed has no effect on it.
func sample(c *core.Context, a *types.Array, first types.Dim) *types.Array {
	if first.Length == 0 {
		return types.NewArray(a.Elem, nil)
	}
	rows := slices.Collect(slices.Chunk(a.Items, len(a.Items)/int(a.Dims[0].Length)))
	for i := range int(first.Length) {
		j := i + int(c.Uint64()%uint64(len(rows)-i))
		rows[i], rows[j] = rows[j], rows[i]
	}
	return &types.Array{Elem: a.Elem, Dims: append([]types.Dim{first}, a.Dims[1:]...), Items: slices.Concat(rows[:first.Length]...)}
}
