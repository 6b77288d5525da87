package core

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The exact arithmetic of numerics. It is done on the coefficients here because
// apd's own stops at exponents of ±100,000, below numeric's 131,072 digits. The
// operands are as they are stored: an exponent of at most 0; NaN was handled.

// plus is a+b, with the scale of the finer one.
func plus(a, b *apd.Decimal) *apd.Decimal {
	switch {
	case a.Form == apd.Infinite && b.Form == apd.Infinite && a.Negative != b.Negative:
		return types.NumericNaN()
	case a.Form == apd.Infinite:
		return a
	case b.Form == apd.Infinite:
		return b
	}
	z := new(apd.Decimal)
	setSum(z, a, b)
	return z
}

// setSum sets z to the sum of two finite numbers. z may be one of them.
func setSum(z, a, b *apd.Decimal) {
	scale := max(types.Scale(a), types.Scale(b))
	var scaledA, scaledB apd.BigInt
	x, y := coefficient(&scaledA, a, scale), coefficient(&scaledB, b, scale)
	negative := a.Negative
	if a.Negative == b.Negative {
		z.Coeff.Add(x, y)
	} else {
		z.Coeff.Sub(x, y)
	}
	sign := z.Coeff.Sign()
	if sign < 0 {
		z.Coeff.Neg(&z.Coeff)
		negative = !negative
	}
	z.Exponent, z.Negative = -scale, negative && sign != 0
}

// coefficient returns the digits of a finite number at a scale that is at least its own. They may be in room.
func coefficient(room *apd.BigInt, d *apd.Decimal, scale int32) *apd.BigInt {
	if zeros := scale + d.Exponent; zeros > 0 {
		return room.Mul(&d.Coeff, types.PowerOfTen(zeros))
	}
	return &d.Coeff
}

// times is a·b, with the scales of both added; NormalizeDecimal rounds it to
// what a numeric can hold.
func times(a, b *apd.Decimal) *apd.Decimal {
	if a.Form == apd.Infinite || b.Form == apd.Infinite {
		if a.Sign() == 0 || b.Sign() == 0 {
			return types.NumericNaN()
		}
		return types.NumericInf(a.Negative != b.Negative)
	}
	z := &apd.Decimal{Exponent: a.Exponent + b.Exponent, Negative: a.Negative != b.Negative}
	z.Coeff.Mul(&a.Coeff, &b.Coeff)
	return z
}
