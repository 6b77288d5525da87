package arrays

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Table gives the functions and aggregates.
func Table() core.Table {
	out := core.Table{Code: map[string]core.Code{}, Aggregates: map[string]core.Aggregate{}}
	for _, part := range []map[string]core.Code{comparisons(), changes(), searches(), measures(), texts(), rows(), records(), samples()} {
		maps.Copy(out.Code, part)
	}
	return out
}

// arrayOf gives an argument as an array, nil for NULL.
func arrayOf(d types.Datum) *types.Array {
	a, _ := d.(*types.Array)
	return a
}

// fn is code for a list of arguments.
func fn(f func(c *core.Context, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Fn: f}
}

// one is code for a single argument.
func one(f func(a *types.Array) types.Datum) core.Code {
	return core.Code{Two: func(_ *core.Context, l, _ types.Datum) (types.Datum, error) { return f(arrayOf(l)), nil }}
}
