package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"
)

// angles are the trigonometric functions in radians.
func angles() codes {
	c := precise(digits)
	ofAngle := func(f func(sin, cos *apd.Decimal) *apd.Decimal) func(v float64) (float64, error) {
		return func(v float64) (float64, error) {
			switch {
			case math.IsNaN(v):
				return v, nil
			case math.IsInf(v, 0):
				return 0, inputOutOfRange()
			}
			return float(f(sinCos(exact(v)))), nil
		}
	}
	tan := signedZero(ofAngle(c.quo))
	ofRatio := func(f func(x, rest *apd.Decimal) *apd.Decimal) func(v float64) (float64, error) {
		return func(v float64) (float64, error) {
			if v < -1 || v > 1 {
				return 0, inputOutOfRange()
			}
			if math.IsNaN(v) {
				return v, nil
			}
			x := exact(v)
			return float(f(x, c.sqrt(c.sub(number(1), c.mul(x, x))))), nil
		}
	}
	return codes{
		"dsin": one(signedZero(ofAngle(func(sin, _ *apd.Decimal) *apd.Decimal { return sin }))),
		"dcos": one(ofAngle(func(_, cos *apd.Decimal) *apd.Decimal { return cos })),
		"dtan": one(tan),
		"dcot": one(func(v float64) (float64, error) {
			t, err := tan(v)
			return 1 / t, err
		}),
		"dasin": one(signedZero(ofRatio(angle))),
		"dacos": one(ofRatio(func(x, rest *apd.Decimal) *apd.Decimal { return angle(rest, x) })),
		"datan": one(signedZero(func(v float64) (float64, error) { return float(angle(exactOr(v), number(1))), nil })),
		"datan2": two(func(y, x float64) (float64, error) {
			if v := math.Atan2(y, x); math.IsNaN(v) || v == 0 || y == 0 || math.IsInf(x, 0) || math.IsInf(y, 0) {
				return v, nil
			}
			return float(angle(exact(y), exact(x))), nil
		}),
	}
}

// exactOr is exact, with a very large number for an infinity.
func exactOr(v float64) *apd.Decimal {
	if math.IsInf(v, 0) {
		return exact(math.Copysign(math.MaxFloat64, v))
	}
	return exact(v)
}

// signedZero leaves NaN and both zeros as they are.
func signedZero(f func(v float64) (float64, error)) func(v float64) (float64, error) {
	return func(v float64) (float64, error) {
		if v == 0 || math.IsNaN(v) {
			return v, nil
		}
		return f(v)
	}
}

// angle is that of the point x, y, between -π and π.
func angle(y, x *apd.Decimal) *apd.Decimal {
	c := precise(digits)
	up, right := new(apd.Decimal).Abs(y), new(apd.Decimal).Abs(x)
	var out *apd.Decimal
	switch {
	case right.Cmp(up) >= 0 && right.Sign() != 0:
		out = c.arctan(c.quo(up, right))
	case up.Sign() != 0:
		out = c.sub(c.quo(pi(), number(2)), c.arctan(c.quo(right, up)))
	default:
		return number(0)
	}
	if x.Sign() < 0 {
		out = c.sub(pi(), out)
	}
	if y.Sign() < 0 {
		out = new(apd.Decimal).Neg(out)
	}
	return out
}
