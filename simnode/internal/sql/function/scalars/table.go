package scalars

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Table gives the functions and aggregates.
func Table() core.Table {
	out := core.Table{Code: map[string]core.Code{}, Aggregates: rangeAggregates()}
	for _, part := range []map[string]core.Code{
		anyValues(), points(), networks(), macs(), bitStrings(), amounts(), bytesOf(), characters(), hashes(), rangeFunctions(), rangeSets(),
	} {
		maps.Copy(out.Code, part)
	}
	out.Code["int8pl_inet"] = core.Swapped(out.Code["inetpl"])
	return out
}

// one is the code of a function of one argument, two that of two.
func one[A any](f func(a A) (types.Datum, error)) core.Code {
	return core.Code{Two: func(_ *core.Context, l, _ types.Datum) (types.Datum, error) { return f(l.(A)) }}
}

func two[A, B any](f func(a A, b B) (types.Datum, error)) core.Code {
	return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return f(l.(A), r.(B)) }}
}

// many is the code of a function of more arguments.
func many(f func(args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) { return f(args) }}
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
