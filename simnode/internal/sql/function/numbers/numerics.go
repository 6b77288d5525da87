package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The scale of a result has at least significant digits, and at most maxScale after the
// point (section "Mathematical Functions and Operators" shows the effect).
const (
	significant = 16
	maxScale    = 1000
)

func resultScale(weight int, args ...*apd.Decimal) int32 {
	scale := int32(min(max(significant-weight, 0), maxScale))
	for _, d := range args {
		scale = max(scale, decimal.Scale(d))
	}
	return min(scale, maxScale)
}

// numerics has what concerns a numeric's digits, and its roots and logarithms.
func numerics() codes {
	logOf := func(base *apd.Decimal, d *apd.Decimal) (types.Datum, error) { return result(logTo(base, d)) }
	return codes{
		"numeric_div_trunc": two(divTrunc),
		"numeric_min_scale": one(func(d *apd.Decimal) (types.Datum, error) {
			if d.Form != apd.Finite {
				return nil, nil
			}
			return decimal.Scale(trimmed(d)), nil
		}),
		"numeric_trim_scale": one(func(d *apd.Decimal) (*apd.Decimal, error) { return trimmed(d), nil }),
		"numeric_sqrt":       one(squareRoot),
		"numeric_ln":         one(func(d *apd.Decimal) (*apd.Decimal, error) { return naturalLog(d) }),
		"numeric_log":        two(func(base, d *apd.Decimal) (*apd.Decimal, error) { return logTo(base, d) }),
		"log10":              one(func(d *apd.Decimal) (types.Datum, error) { return logOf(number(10), d) }),
		"log": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return logOf(number(10), args[0].(*apd.Decimal))
		}},
	}
}

func trimmed(d *apd.Decimal) *apd.Decimal {
	if d.Form != apd.Finite {
		return d
	}
	out := new(apd.Decimal)
	if out.Reduce(d); out.Exponent > 0 {
		return decimal.Round(out, 0)
	}
	return out
}

// divTrunc is the whole part of a quotient.
func divTrunc(a, b *apd.Decimal) (*apd.Decimal, error) {
	switch {
	case isNaN(a) || isNaN(b):
		return types.NumericNaN(), nil
	case b.Sign() == 0 && b.Form == apd.Finite:
		return nil, sqlerr.New("22012", "division by zero")
	case a.Form == apd.Infinite && b.Form == apd.Infinite:
		return types.NumericNaN(), nil
	case a.Form == apd.Infinite:
		return types.NumericInf(a.Negative != b.Negative), nil
	case b.Form == apd.Infinite:
		return number(0), nil
	}
	scale := max(decimal.Scale(a), decimal.Scale(b))
	x, y := decimal.Round(a, scale), decimal.Round(b, scale)
	out := &apd.Decimal{Negative: a.Negative != b.Negative}
	out.Coeff.Quo(&x.Coeff, &y.Coeff)
	return decimal.Normalize(out)
}

// leading gives the first eight digits or fewer of a number, in groups of four counted from
// the point, and the power of ten that they are multiplied by.
func leading(d *apd.Decimal) (value float64, exponent int) {
	if d.Coeff.Sign() == 0 {
		return 0, 0
	}
	digits := d.Coeff.String()
	top := len(digits) + int(d.Exponent) // digits before the point
	first := ((top-1)%4+4)%4 + 1
	exponent = top - first
	for i := range first + 4 {
		value *= 10
		if i < len(digits) {
			value += float64(digits[i] - '0')
		}
	}
	return value, exponent - 4
}

// log10 is a rough logarithm of a positive number.
func log10(d *apd.Decimal) float64 {
	v, exponent := leading(d)
	return math.Log10(v) + float64(exponent)
}

func squareRoot(d *apd.Decimal) (*apd.Decimal, error) {
	switch {
	case isNaN(d) || d.Form == apd.Infinite && !d.Negative:
		return d, nil
	case d.Sign() < 0:
		return nil, sqlerr.New("2201F", "cannot take square root of a negative number")
	}
	groups := 1
	if d.Coeff.Sign() != 0 {
		groups = int(math.Floor(float64(int(d.NumDigits())+int(d.Exponent)-1)/4)) + 1
	}
	scale := resultScale(groups*2-1, d)
	c := precise(uint32(max(int(d.NumDigits()), 0) + int(scale) + 10))
	return decimal.Normalize(decimal.Round(c.sqrt(d), scale))
}

func checkLog(d *apd.Decimal) error {
	switch {
	case isNaN(d):
	case d.Sign() == 0:
		return sqlerr.New("2201E", "cannot take logarithm of zero")
	case d.Sign() < 0:
		return sqlerr.New("2201E", "cannot take logarithm of a negative number")
	}
	return nil
}

// logWeight is about the decimal weight of a number's natural logarithm.
func logWeight(d *apd.Decimal) int {
	if d.Cmp(apd.New(9, -1)) >= 0 && d.Cmp(apd.New(11, -1)) <= 0 {
		rest := precise(uint32(d.NumDigits())+2).sub(d, number(1))
		if rest.Sign() == 0 {
			return 0
		}
		rest.Abs(rest)
		return int(math.Floor(log10(rest)))
	}
	return int(math.Log10(math.Abs(log10(d) * math.Ln10)))
}

func naturalLog(d *apd.Decimal) (*apd.Decimal, error) {
	if err := checkLog(d); err != nil || d.Form != apd.Finite {
		return d, err
	}
	scale := resultScale(logWeight(d), d)
	return decimal.Normalize(decimal.Round(precise(uint32(scale)+20).ln(d), scale))
}

func logTo(base, d *apd.Decimal) (*apd.Decimal, error) {
	if isNaN(base) || isNaN(d) {
		return types.NumericNaN(), nil
	}
	for _, x := range []*apd.Decimal{base, d} {
		if err := checkLog(x); err != nil {
			return nil, err
		}
	}
	switch {
	case base.Form == apd.Infinite && d.Form == apd.Infinite:
		return types.NumericNaN(), nil
	case base.Form == apd.Infinite:
		return number(0), nil
	case d.Form == apd.Infinite:
		return d, nil
	}
	scale := resultScale(logWeight(d)-logWeight(base), base, d)
	c := precise(uint32(scale) + 20)
	below := c.ln(base)
	if below.Sign() == 0 {
		return nil, sqlerr.New("22012", "division by zero")
	}
	return decimal.Normalize(decimal.Round(c.quo(c.ln(d), below), scale))
}
