package numbers

import (
	"maps"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

type codes = map[string]builtin.Code

// Table gives the functions.
func Table() builtin.Table {
	out := builtin.Table{Code: codes{}}
	for _, part := range []codes{integers(), divisors(), floats(), angles(), degrees(), numerics(), powers(), buckets(), formats()} {
		maps.Copy(out.Code, part)
	}
	return out
}

func one[A, R any](f func(a A) (R, error)) builtin.Code {
	return builtin.Code{Two: func(_ *builtin.Context, l, _ types.Datum) (types.Datum, error) {
		return result(f(l.(A)))
	}}
}

func two[A, B, R any](f func(a A, b B) (R, error)) builtin.Code {
	return builtin.Code{Two: func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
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
