package core

import (
	"math/big"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// guard is how many digits more than wanted a root has before it is rounded.
const guard = 6

// root is the square root of a number that isn't negative, rounded to scale digits.
func root(v *apd.Decimal, scale int32) *apd.Decimal {
	exponent := 2*(scale+guard) + v.Exponent // of ten, which makes the root an integer of the digits wanted
	n := new(big.Int).Set(v.Coeff.MathBigInt())
	n.Mul(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil))
	out := &apd.Decimal{Exponent: -(scale + guard)}
	out.Coeff.SetMathBigInt(n.Sqrt(n))
	return types.RoundDecimal(out, scale)
}
