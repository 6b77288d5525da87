package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func powers() codes {
	return codes{
		"numeric_exp": one(exponential),
		"numeric_power": {Two: func(c *core.Context, base, exponent types.Datum) (types.Datum, error) {
			return result(power(base.(*apd.Decimal), exponent.(*apd.Decimal), c.Values.Version))
		}},
	}
}

// maxExponent is PostgreSQL's limit for powers of e.
const maxExponent = 6000

func exponential(d *apd.Decimal) (*apd.Decimal, error) {
	if d.Form != apd.Finite {
		if d.Form == apd.Infinite && d.Negative {
			return number(0), nil
		}
		return d, nil
	}
	v, _ := d.Float64()
	weight := v * math.Log10E
	scale := resultScale(int(weight), d)
	switch {
	case v >= maxExponent:
		return nil, overflow()
	case v <= -maxExponent:
		return &apd.Decimal{Exponent: -scale}, nil
	}
	c := precise(uint32(max(weight, 0)) + uint32(scale) + 20)
	return decimal.Normalize(decimal.Round(c.exp(d), scale))
}

func power(base, exponent *apd.Decimal, v pgdata.Version) (*apd.Decimal, error) {
	if base.Form != apd.Finite || exponent.Form != apd.Finite {
		return specialPower(base, exponent)
	}
	whole := trimmed(exponent).Exponent == 0
	switch {
	case base.Sign() == 0 && exponent.Sign() < 0:
		return nil, sqlerr.New("2201F", "zero raised to a negative power is undefined")
	case base.Sign() < 0 && !whole:
		return nil, sqlerr.New("2201F", "a negative number raised to a non-integer power yields a complex result")
	case base.Sign() == 0 && exponent.Sign() != 0:
		return &apd.Decimal{Exponent: -resultScale(0, number(0))}, nil
	case base.Sign() == 0:
		return decimal.Round(number(1), resultScale(0, base, exponent)), nil
	}
	size := new(apd.Decimal).Abs(base)
	by, _ := exponent.Float64()
	weight := by * log10(size)
	scale := resultScale(int(weight), base, exponent)
	n, err := exponent.Int64()
	small := whole && err == nil && n >= math.MinInt32 && n <= math.MaxInt32
	switch {
	case small && v < pgdata.V16: // a fixed scale, so 10^-18 is 0
		scale = resultScale(0, base, exponent)
	case small && math.Abs(weight-math.Round(weight)) < 1e-11: // PostgreSQL's logarithm of a power of ten is exact
		scale = resultScale(int(math.Round(weight)), base, exponent)
	}
	switch {
	case weight > decimal.MaxWeight, !small && weight >= maxExponent*math.Log10E:
		return nil, overflow()
	case weight < -float64(scale)-1:
		return &apd.Decimal{Exponent: -scale}, nil
	}
	c := precise(uint32(max(weight, 0)) + uint32(scale) + 30)
	var out *apd.Decimal
	if small {
		out = c.whole(size, n)
	} else {
		out = c.exp(c.mul(exponent, c.ln(size)))
	}
	if base.Negative && whole {
		var odd apd.BigInt
		odd.And(&decimal.Round(exponent, 0).Coeff, apd.NewBigInt(1))
		out.Negative = odd.Sign() != 0
	}
	return decimal.Normalize(decimal.Round(out, scale))
}

// whole is x^n by squaring.
func (c calc) whole(x *apd.Decimal, n int64) *apd.Decimal {
	out := number(1)
	for k := max(n, -n); k > 0; k >>= 1 {
		if k&1 == 1 {
			out = c.mul(out, x)
		}
		x = c.mul(x, x)
	}
	if n < 0 {
		out = c.quo(number(1), out)
	}
	return out
}

// specialPower follows the C standard's pow for NaN and infinities.
func specialPower(base, exponent *apd.Decimal) (*apd.Decimal, error) {
	asFloat := func(d *apd.Decimal) float64 {
		if d.Form == apd.Infinite {
			return math.Inf(map[bool]int{true: -1}[d.Negative])
		}
		if isNaN(d) {
			return math.NaN()
		}
		v, _ := d.Float64()
		return v
	}
	b, e := asFloat(base), asFloat(exponent)
	if b == 0 && e < 0 {
		return nil, sqlerr.New("2201F", "zero raised to a negative power is undefined")
	}
	if b < 0 && e != math.Trunc(e) && !math.IsNaN(e) {
		return nil, sqlerr.New("2201F", "a negative number raised to a non-integer power yields a complex result")
	}
	v := math.Pow(b, e)
	switch {
	case math.IsNaN(v):
		return types.NumericNaN(), nil
	case math.IsInf(v, 0):
		return types.NumericInf(v < 0), nil
	}
	return number(int64(v)), nil
}
