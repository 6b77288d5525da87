package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// integers are the shifts, which count modulo the width of the machine's word as the
// processor does, and the factorial.
func integers() codes {
	return codes{
		"int2shl": two(func(a int16, b int32) (int16, error) { return int16(int32(a) << (b & 31)), nil }),
		"int2shr": two(func(a int16, b int32) (int16, error) { return int16(int32(a) >> (b & 31)), nil }),
		"int4shl": two(func(a, b int32) (int32, error) { return a << (b & 31), nil }),
		"int4shr": two(func(a, b int32) (int32, error) { return a >> (b & 31), nil }),
		"int8shl": two(func(a int64, b int32) (int64, error) { return a << (b & 63), nil }),
		"int8shr": two(func(a int64, b int32) (int64, error) { return a >> (b & 63), nil }),
		"numeric_fac": one(func(n int64) (*apd.Decimal, error) {
			const largest = 32177 // whose factorial a numeric can hold
			switch {
			case n < 0:
				return nil, sqlerr.New("22003", "factorial of a negative number is undefined")
			case n > largest:
				return nil, overflow()
			}
			d := types.DecimalFromInt(1)
			for i := int64(2); i <= n; i++ {
				d.Coeff.Mul(&d.Coeff, apd.NewBigInt(i))
			}
			return d, nil
		}),
	}
}

// divisors are the greatest common divisor and the least common multiple.
func divisors() codes {
	return codes{
		"int4gcd": two(func(a, b int32) (int32, error) {
			n, err := small(gcd(int64(a), int64(b)))
			return int32(n), err
		}),
		"int4lcm": two(func(a, b int32) (int32, error) {
			n, err := small(lcm(int64(a), int64(b)))
			return int32(n), err
		}),
		"int8gcd":     two(gcd),
		"int8lcm":     two(lcm),
		"numeric_gcd": two(func(a, b *apd.Decimal) (*apd.Decimal, error) { return common(a, b, false) }),
		"numeric_lcm": two(func(a, b *apd.Decimal) (*apd.Decimal, error) { return common(a, b, true) }),
	}
}

func small(n int64, err error) (int64, error) {
	if err != nil || n > math.MaxInt32 {
		return 0, outOfRange("integer")
	}
	return n, nil
}

func gcd(a, b int64) (int64, error) {
	for b != 0 {
		if b == -1 {
			return 1, nil // the smallest number by -1 doesn't fit
		}
		a, b = b, a%b
	}
	if a == math.MinInt64 {
		return 0, outOfRange("bigint")
	}
	return max(a, -a), nil
}

func lcm(a, b int64) (int64, error) {
	if a == 0 || b == 0 {
		return 0, nil
	}
	d, err := gcd(a, b)
	if err != nil {
		return 0, err
	}
	n := new(apd.BigInt).Mul(apd.NewBigInt(a/d), apd.NewBigInt(b))
	if n.Abs(n); !n.IsInt64() {
		return 0, outOfRange("bigint")
	}
	return n.Int64(), nil
}

// common is gcd and lcm of numerics, which have the larger scale.
func common(a, b *apd.Decimal, multiple bool) (*apd.Decimal, error) {
	if a.Form != apd.Finite || b.Form != apd.Finite {
		return types.NumericNaN(), nil
	}
	scale := max(decimal.Scale(a), decimal.Scale(b))
	x, y := decimal.Round(a, scale), decimal.Round(b, scale)
	out := &apd.Decimal{Exponent: -scale}
	if !multiple || x.Sign() == 0 || y.Sign() == 0 {
		if !multiple {
			out.Coeff.GCD(nil, nil, &x.Coeff, &y.Coeff)
		}
		return out, nil
	}
	var d apd.BigInt
	d.GCD(nil, nil, &x.Coeff, &y.Coeff)
	out.Coeff.Mul(out.Coeff.Quo(&x.Coeff, &d), &y.Coeff)
	return decimal.Normalize(out)
}
