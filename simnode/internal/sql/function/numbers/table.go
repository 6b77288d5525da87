package numbers

import (
	"maps"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

type codes = map[string]core.Code

// Table gives the functions.
func Table() core.Table {
	out := core.Table{Code: codes{}}
	for _, part := range []codes{integers(), divisors(), floats(), angles(), degrees(), numerics(), powers(), buckets(), formats()} {
		maps.Copy(out.Code, part)
	}
	return out
}

func one[A, R any](f func(a A) (R, error)) core.Code {
	return core.Code{Two: func(_ *core.Context, l, _ types.Datum) (types.Datum, error) {
		return result(f(l.(A)))
	}}
}

func two[A, B, R any](f func(a A, b B) (R, error)) core.Code {
	return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
		return result(f(l.(A), r.(B)))
	}}
}

func result[R any](r R, err error) (types.Datum, error) {
	if err != nil {
		return nil, err
	}
	return r, nil
}

func outOfRange(what string) error { return sqlerr.New("22003", "%s out of range", what) }

func overflow() error { return sqlerr.New("22003", "value overflows numeric format") }

func isNaN(d *apd.Decimal) bool { return d.Form != apd.Finite && d.Form != apd.Infinite }
