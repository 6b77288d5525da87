package numbers

import (
	"math"
	"strconv"
	"sync"

	"github.com/cockroachdb/apd/v3"
)

// digits is how many the inner results have, far more than a float's 17.
const digits = 50

// calc computes with digits digits. Its methods give new values.
type calc struct{ ctx *apd.Context }

func precise(digits uint32) calc {
	c := apd.BaseContext.WithPrecision(digits)
	c.Traps = 0
	return calc{c}
}

func (c calc) do(f func(z, x, y *apd.Decimal) (apd.Condition, error), x, y *apd.Decimal) *apd.Decimal {
	z := new(apd.Decimal)
	_, _ = f(z, x, y) // nothing traps; a result that doesn't exist is NaN
	return z
}

func (c calc) add(x, y *apd.Decimal) *apd.Decimal { return c.do(c.ctx.Add, x, y) }
func (c calc) sub(x, y *apd.Decimal) *apd.Decimal { return c.do(c.ctx.Sub, x, y) }
func (c calc) mul(x, y *apd.Decimal) *apd.Decimal { return c.do(c.ctx.Mul, x, y) }
func (c calc) quo(x, y *apd.Decimal) *apd.Decimal { return c.do(c.ctx.Quo, x, y) }

func (c calc) call(f func(z, x *apd.Decimal) (apd.Condition, error), x *apd.Decimal) *apd.Decimal {
	z := new(apd.Decimal)
	_, _ = f(z, x)
	return z
}

func (c calc) sqrt(x *apd.Decimal) *apd.Decimal { return c.call(c.ctx.Sqrt, x) }
func (c calc) exp(x *apd.Decimal) *apd.Decimal  { return c.call(c.ctx.Exp, x) }
func (c calc) ln(x *apd.Decimal) *apd.Decimal   { return c.call(c.ctx.Ln, x) }

func number(n int64) *apd.Decimal { return apd.New(n, 0) }

// exact is the number that a float is, not the shortest decimal that reads back as it.
func exact(v float64) *apd.Decimal {
	_, bits := math.Frexp(v) // every digit of a large angle counts
	d, _, _ := apd.NewFromString(strconv.FormatFloat(v, 'e', max(60, bits/3), 64))
	return d
}

// float gives the nearest float64.
func float(d *apd.Decimal) float64 {
	if d.Form != apd.Finite {
		return math.NaN()
	}
	v, _ := strconv.ParseFloat(d.String(), 64)
	return v
}

// series adds up terms until they no longer count. next makes a term of the one before.
func (c calc) series(first *apd.Decimal, next func(term *apd.Decimal, n int64) *apd.Decimal) *apd.Decimal {
	sum, term := first, first
	for n := int64(1); term.Sign() != 0; n++ {
		term = next(term, n)
		if sum.Sign() != 0 && term.NumDigits()+int64(term.Exponent) < sum.NumDigits()+int64(sum.Exponent)-int64(c.ctx.Precision) {
			break
		}
		sum = c.add(sum, term)
	}
	return sum
}

// arctan is the angle of a tangent between 0 and 1.
func (c calc) arctan(x *apd.Decimal) *apd.Decimal {
	halvings := int64(1)
	for ; x.Cmp(apd.New(1, -1)) > 0; halvings *= 2 { // atan x = 2 atan (x / (1 + √(1 + x²)))
		x = c.quo(x, c.add(number(1), c.sqrt(c.add(number(1), c.mul(x, x)))))
	}
	square := c.mul(x, x)
	power := x
	sum := c.series(x, func(_ *apd.Decimal, n int64) *apd.Decimal {
		power = c.mul(power, square)
		term := c.quo(power, number(2*n+1))
		term.Negative = n%2 == 1
		return term
	})
	return c.mul(sum, number(halvings))
}

// pi has enough digits to take any float into the first turn.
var pi = sync.OnceValue(func() *apd.Decimal {
	c := precise(400)
	return c.mul(number(4), c.sub(c.mul(number(4), c.arctan(c.quo(number(1), number(5)))), c.arctan(c.quo(number(1), number(239)))))
})

// sinCos gives both of an angle in radians.
func sinCos(x *apd.Decimal) (sin, cos *apd.Decimal) {
	wide := precise(400)
	turn := wide.mul(number(2), pi())
	turns := new(apd.Decimal)
	_, _ = wide.ctx.QuoInteger(turns, x, turn)
	rest := wide.sub(x, wide.mul(turns, turn))
	c := precise(digits)
	rest = c.add(rest, number(0))
	square := c.mul(rest, rest)
	term := func(odd int64) func(*apd.Decimal, int64) *apd.Decimal {
		return func(t *apd.Decimal, n int64) *apd.Decimal {
			t = c.quo(c.mul(t, square), number((2*n-1+odd)*(2*n+odd)))
			t.Negative = !t.Negative
			return t
		}
	}
	return c.series(rest, term(1)), c.series(number(1), term(0))
}
