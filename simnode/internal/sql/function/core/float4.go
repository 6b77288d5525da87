package core

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// addFloats4 adds what real has, alone and with double precision.
func addFloats4(r *Registry) {
	pairs := [][2]types.OID{{types.Float4, types.Float4}, {types.Float4, types.Float8}, {types.Float8, types.Float4}}
	for _, p := range pairs {
		result := types.Float8
		if p[0] == p[1] {
			result = types.Float4
		}
		r.comparison(p[0], p[1], func(_ *Context, a, b types.Datum) int { return types.Compare(float(a), float(b), types.Float8) })
		for _, op := range []string{"+", "-", "*", "/"} {
			r.operator(op, p[0], p[1], result, func(_ *Context, a, b types.Datum) (types.Datum, error) {
				v, err := arithmetic(op, float(a), float(b))
				if err != nil || result == types.Float8 {
					return v, err
				}
				return narrowFloat(v.(float64), anyInf(float(a), float(b)))
			})
		}
	}
	prefix := func(name string, fn func(float64) float64) {
		r.operator(name, 0, types.Float4, types.Float4, func(_ *Context, _, v types.Datum) (types.Datum, error) {
			return float32(fn(float(v))), nil
		})
	}
	prefix("-", func(v float64) float64 { return -v })
	prefix("+", func(v float64) float64 { return v })
	prefix("@", math.Abs)
}

// arithmetic is exact enough in double precision that rounding it gives the result for
// real.
func arithmetic(op string, a, b float64) (types.Datum, error) {
	switch op {
	case "+":
		return checkFloat(a+b, anyInf(a, b), true)
	case "-":
		return checkFloat(a-b, anyInf(a, b), true)
	case "*":
		return checkFloat(a*b, anyInf(a, b), a == 0 || b == 0)
	}
	if b == 0 && !math.IsNaN(a) {
		return nil, divisionByZero()
	}
	return checkFloat(a/b, math.IsInf(a, 0), a == 0 || math.IsInf(b, 0))
}

// narrowFloat rounds a result to real: 22003 if it gets infinite or zero by that.
func narrowFloat(v float64, infiniteInput bool) (types.Datum, error) {
	f := float32(v)
	switch {
	case math.IsInf(float64(f), 0) && !infiniteInput:
		return nil, overflow()
	case f == 0 && v != 0:
		return nil, underflow()
	}
	return f, nil
}

func addFloat4(a, b types.Datum) (types.Datum, error) {
	return narrowFloat(float(a)+float(b), anyInf(float(a), float(b)))
}
