package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

func inputOutOfRange() error { return sqlerr.New("22003", "input is out of range") }

// floats are roots, exponentials and logarithms.
func floats() codes {
	c := precise(digits)
	return codes{
		"dround": one(func(v float64) (float64, error) { return math.RoundToEven(v), nil }),
		"dtrunc": one(func(v float64) (float64, error) { return math.Trunc(v), nil }),
		"dsqrt": one(func(v float64) (float64, error) {
			if v < 0 {
				return 0, sqlerr.New("2201F", "cannot take square root of a negative number")
			}
			return math.Sqrt(v), nil
		}),
		"dcbrt": one(func(v float64) (float64, error) {
			root := math.Cbrt(v)
			if root == 0 || math.IsNaN(v) || math.IsInf(v, 0) {
				return root, nil
			}
			y := exact(root) // one step of Newton's method gives the last digit
			square := c.mul(y, y)
			return float(c.sub(y, c.quo(c.sub(c.mul(square, y), exact(v)), c.mul(number(3), square)))), nil
		}),
		"dexp": one(func(v float64) (float64, error) {
			const most = 800 // beyond it the result is infinite or zero
			switch {
			case math.IsNaN(v) || math.IsInf(v, 0):
				return math.Exp(v), nil
			case v > most:
				return 0, sqlerr.New("22003", "value out of range: overflow")
			case v < -most:
				return 0, sqlerr.New("22003", "value out of range: underflow")
			}
			return finite(float(c.exp(exact(v))))
		}),
		"dlog1": one(func(v float64) (float64, error) { return logarithm(v, c.ln) }),
		"dlog10": one(func(v float64) (float64, error) {
			if !(v > 0) || math.IsInf(v, 0) {
				return logarithm(v, c.ln)
			}
			return decimalLogarithm(v), nil
		}),
		"dsinh":  one(sinh),
		"dcosh":  one(cosh),
		"dtanh":  one(func(v float64) (float64, error) { return tanh(v), nil }),
		"dasinh": one(func(v float64) (float64, error) { return math.Asinh(v), nil }),
		"dacosh": one(func(v float64) (float64, error) {
			if v < 1 {
				return 0, inputOutOfRange()
			}
			return math.Acosh(v), nil
		}),
		"datanh": one(func(v float64) (float64, error) {
			if v < -1 || v > 1 {
				return 0, inputOutOfRange()
			}
			return math.Atanh(v), nil
		}),
	}
}

func finite(v float64) (float64, error) {
	if math.IsInf(v, 0) {
		return 0, sqlerr.New("22003", "value out of range: overflow")
	}
	if v == 0 {
		return 0, sqlerr.New("22003", "value out of range: underflow")
	}
	return v, nil
}

func logarithm(v float64, f func(x *apd.Decimal) *apd.Decimal) (float64, error) {
	switch {
	case v == 0:
		return 0, sqlerr.New("2201E", "cannot take logarithm of zero")
	case v < 0:
		return 0, sqlerr.New("2201E", "cannot take logarithm of a negative number")
	case math.IsInf(v, 0) || math.IsNaN(v):
		return v, nil
	}
	return float(f(exact(v))), nil
}

// decimalLogarithm takes the power of two apart, as C libraries do, whose roundings show in
// the last digit. The logarithm of 2 is a sum; the product with its first part is exact.
func decimalLogarithm(v float64) float64 {
	c := precise(digits)
	mantissa, exponent := math.Frexp(v)
	if exponent > 0 {
		mantissa, exponent = 2*mantissa, exponent-1
	}
	high := math.Float64frombits(math.Float64bits(math.Log10(2)) &^ 0x1fff)
	low := float(c.sub(c.quo(c.ln(number(2)), c.ln(number(10))), exact(high)))
	rest := float(c.ln(exact(mantissa)))
	return float64(float64(float64(exponent)*low)+float64(math.Log10E*rest)) + float64(float64(exponent)*high)
}

// sinh goes by eˣ-1, which is exact for small numbers.
func sinh(v float64) (float64, error) {
	if math.Abs(v) >= 22 || v != v {
		return math.Copysign(half(v), v), nil
	}
	t := math.Expm1(math.Abs(v))
	if math.Abs(v) < 1 {
		return math.Copysign(0.5, v) * (2*t - t*t/(t+1)), nil
	}
	return math.Copysign(0.5, v) * (t + t/(t+1)), nil
}

// tanh goes the same way.
func tanh(v float64) float64 {
	size := math.Abs(v)
	switch {
	case size < 1e-9 || size > 22 || v != v:
		return math.Tanh(v)
	case size >= 1:
		return math.Copysign(1-2/(math.Expm1(2*size)+2), v)
	}
	t := math.Expm1(-2 * size)
	return math.Copysign(-t/(t+2), v)
}

// half is e^|v| / 2.
func half(v float64) float64 {
	if math.Abs(v) > 700 || v != v {
		return math.Cosh(v)
	}
	return float(precise(digits).exp(exact(math.Abs(v)))) / 2
}

func cosh(v float64) (float64, error) {
	v = math.Abs(v)
	if v >= 22 || v != v {
		return half(v), nil
	}
	if v < math.Ln2/2 {
		t := math.Expm1(v)
		return 1 + t*t/(2*(1+t)), nil
	}
	t := math.Exp(v)
	return 0.5*t + 0.5/t, nil
}
