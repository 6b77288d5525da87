package decimal

import (
	"math"
	"testing"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Compare multiplies in 128 bits where it can, so the coefficients lie around the limits of 64.
func TestCompareAgreesWithTheLibrary(t *testing.T) {
	number := rapid.Custom(func(t *rapid.T) *apd.Decimal {
		d := &apd.Decimal{Negative: rapid.Bool().Draw(t, "negative"), Exponent: rapid.Int32Range(-22, 2).Draw(t, "exponent")}
		d.Coeff.SetUint64(rapid.OneOf(rapid.Uint64(), rapid.SampledFrom([]uint64{0, 1, 10, 1e19, math.MaxUint64})).Draw(t, "digits"))
		d.Coeff.Mul(&d.Coeff, PowerOfTen(rapid.Int32Range(0, 2).Draw(t, "zeros")))
		return d
	})
	rapid.Check(t, func(t *rapid.T) {
		numbers := rapid.SliceOfN(number, 8, 8).Draw(t, "numbers")
		for _, a := range numbers {
			for _, b := range numbers {
				require.Equal(t, a.Cmp(b), Compare(a, b), "%v and %v", a, b)
			}
		}
	})
}
