package scalars

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// Table gives the functions and aggregates.
func Table() builtin.Table {
	out := builtin.Table{Code: map[string]builtin.Code{}, Aggregates: rangeAggregates()}
	for _, part := range []map[string]builtin.Code{
		anyValues(), points(), networks(), macs(), bitStrings(), amounts(), bytesOf(), characters(), hashes(), rangeFunctions(), rangeSets(),
	} {
		maps.Copy(out.Code, part)
	}
	out.Code["int8pl_inet"] = builtin.Swapped(out.Code["inetpl"])
	return out
}

// one is the code of a function of one argument, two that of two.
func one[A any](f func(a A) (types.Datum, error)) builtin.Code {
	return builtin.Code{Two: func(_ *builtin.Context, l, _ types.Datum) (types.Datum, error) { return f(l.(A)) }}
}

func two[A, B any](f func(a A, b B) (types.Datum, error)) builtin.Code {
	return builtin.Code{Two: func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) { return f(l.(A), r.(B)) }}
}

// many is the code of a function of more arguments.
func many(f func(args []types.Datum) (types.Datum, error)) builtin.Code {
	return builtin.Code{Fn: func(_ *builtin.Context, args []types.Datum) (types.Datum, error) { return f(args) }}
}

// datum keeps a failed call from returning a value beside the error.
func datum[T any](v T, err error) (types.Datum, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}

func and(x, y byte) byte { return x & y }
func or(x, y byte) byte  { return x | y }
func not(x, _ byte) byte { return ^x }
