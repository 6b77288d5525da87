package arrays

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// Table gives the functions and aggregates.
func Table() builtin.Table {
	out := builtin.Table{Code: map[string]builtin.Code{}, Aggregates: map[string]builtin.Aggregate{}}
	for _, part := range []map[string]builtin.Code{comparisons(), changes(), searches(), measures(), texts(), rows(), records()} {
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
func fn(f func(c *builtin.Context, args []types.Datum) (types.Datum, error)) builtin.Code {
	return builtin.Code{Fn: f}
}

// one is code for a single argument.
func one(f func(a *types.Array) types.Datum) builtin.Code {
	return builtin.Code{Two: func(_ *builtin.Context, l, _ types.Datum) (types.Datum, error) { return f(arrayOf(l)), nil }}
}
