package decimal

import (
	"cmp"
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// PostgreSQL's limits of numeric: digits before and after the decimal point.
const (
	MaxWeight = 131072
	MaxScale  = 16383
)

func overflow() error { return sqlerr.New("22003", "value overflows numeric format") }

// Normalize brings the result of arithmetic into the form of a stored numeric: no positive
// exponent, no negative zero, within PostgreSQL's limits (22003 "value overflows numeric
// format" otherwise). It may change d.
func Normalize(d *apd.Decimal) (*apd.Decimal, error) {
	if d.Form != apd.Finite {
		if d.Form != apd.Infinite {
			return &apd.Decimal{Form: apd.NaN}, nil
		}
		return d, nil
	}
	if d.Coeff.Sign() == 0 {
		d.Negative = false
		if d.Exponent > 0 {
			d.Exponent = 0
		}
	}
	if d.Exponent > 0 {
		if int64(d.Exponent)+d.NumDigits() > MaxWeight {
			return nil, overflow()
		}
		d.Coeff.Mul(&d.Coeff, PowerOfTen(d.Exponent))
		d.Exponent = 0
	}
	if d.Exponent < -MaxScale {
		d = Round(d, MaxScale)
	}
	if !d.Coeff.IsUint64() && d.NumDigits()+int64(d.Exponent) > MaxWeight {
		return nil, overflow()
	}
	return d, nil
}

// smallPowers are the powers of ten that fit an int64.
var smallPowers = func() (powers [19]apd.BigInt) {
	for i, power := 0, int64(1); i < len(powers); i, power = i+1, power*10 {
		powers[i].SetInt64(power)
	}
	return powers
}()

// PowerOfTen returns 10ⁿ, which must not be changed.
func PowerOfTen(n int32) *apd.BigInt {
	if n >= 0 && int(n) < len(smallPowers) {
		return &smallPowers[n]
	}
	return new(apd.BigInt).Exp(apd.NewBigInt(10), apd.NewBigInt(int64(n)), nil)
}

// Scale is the display scale: the digits after the decimal point.
func Scale(d *apd.Decimal) int32 {
	if d.Form != apd.Finite {
		return 0
	}
	return -d.Exponent
}

// Round gives d with exactly scale digits after the point, half away from zero. A negative
// scale rounds before the point and displays none after it. NaN and the infinities stay.
func Round(d *apd.Decimal, scale int32) *apd.Decimal { return rescale(d, scale, true) }

// Trunc is Round towards zero.
func Trunc(d *apd.Decimal, scale int32) *apd.Decimal { return rescale(d, scale, false) }

func rescale(d *apd.Decimal, scale int32, round bool) *apd.Decimal {
	drop := -d.Exponent - scale
	if d.Form != apd.Finite || drop == 0 {
		return d
	}
	r := &apd.Decimal{Negative: d.Negative, Exponent: -scale}
	switch {
	case drop < 0:
		r.Coeff.Mul(&d.Coeff, PowerOfTen(-drop))
	case int64(drop) > d.NumDigits():
	default:
		p := PowerOfTen(drop)
		var rest apd.BigInt
		r.Coeff.QuoRem(&d.Coeff, p, &rest)
		if round && rest.Mul(&rest, apd.NewBigInt(2)).Cmp(p) >= 0 {
			r.Coeff.Add(&r.Coeff, apd.NewBigInt(1))
		}
	}
	if r.Coeff.Sign() == 0 {
		r.Negative = false
	}
	if scale < 0 {
		r.Coeff.Mul(&r.Coeff, PowerOfTen(-scale))
		r.Exponent = 0
	}
	return r
}

// Compare orders as numeric's btree: -Infinity, numbers, Infinity, NaN; the scale does not
// count.
func Compare(a, b *apd.Decimal) int {
	ra, rb := rank(a), rank(b)
	if ra != rb || ra != 0 {
		return ra - rb
	}
	sign := a.Sign()
	if other := b.Sign(); sign != other {
		return cmp.Compare(sign, other)
	}
	return sign * compareMagnitudes(a, b)
}

// compareMagnitudes compares the absolute values of two finite numbers with the same sign. apd's own comparison
// counts the digits of both first, which takes most of a scan's time.
func compareMagnitudes(a, b *apd.Decimal) int {
	if a.Exponent < b.Exponent {
		return -compareMagnitudes(b, a)
	}
	shift := a.Exponent - b.Exponent
	if int(shift) < len(smallPowers) && a.Coeff.IsUint64() && b.Coeff.IsUint64() {
		high, low := bits.Mul64(a.Coeff.Uint64(), smallPowers[shift].Uint64())
		return cmp.Or(cmp.Compare(high, 0), cmp.Compare(low, b.Coeff.Uint64()))
	}
	return a.Sign() * a.Cmp(b)
}

func rank(d *apd.Decimal) int {
	switch d.Form {
	case apd.Finite:
		return 0
	case apd.Infinite:
		if d.Negative {
			return -1
		}
		return 1
	default:
		return 2
	}
}

// Parse reads [±]digits[.digits][e[±]digits]. ok is false for anything else; an error is
// 22003 for a number beyond the limits.
func Parse(s string) (d *apd.Decimal, ok bool, err error) {
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	digits, scale, exp, ok := split(s)
	if !ok {
		return nil, false, nil
	}
	const limit = math.MaxInt32 / 2
	if exp >= limit || exp <= -limit {
		return nil, true, overflow()
	}
	d = &apd.Decimal{Negative: negative}
	d.Coeff.SetString(digits, 10)
	e := exp - int64(scale)
	if d.Coeff.Sign() != 0 && e > MaxWeight || e < -MaxScale {
		return nil, true, overflow()
	}
	d.Exponent = int32(e)
	if d.Coeff.Sign() == 0 {
		d.Exponent = int32(min(e, 0))
	}
	d, err = Normalize(d)
	return d, true, err
}

// split takes digits[.digits][e[±]digits] apart.
func split(s string) (digits string, scale int, exp int64, ok bool) {
	i := countDigits(s)
	digits = s[:i]
	if i < len(s) && s[i] == '.' {
		scale = countDigits(s[i+1:])
		digits += s[i+1 : i+1+scale]
		i += 1 + scale
	}
	if digits == "" {
		return "", 0, 0, false
	}
	if i == len(s) {
		return digits, scale, 0, true
	}
	power := strings.TrimLeft(s[i+1:], " \t\n\v\f\r") // strtol skips spaces
	if s[i] != 'e' && s[i] != 'E' || countDigits(strings.TrimLeft(power, "+-")) == 0 {
		return "", 0, 0, false
	}
	exp, err := strconv.ParseInt(power, 10, 32)
	if err != nil {
		if rest := strings.TrimLeft(power, "+-"); countDigits(rest) < len(rest) || len(power)-len(rest) > 1 {
			return "", 0, 0, false
		}
		exp = math.MaxInt32
	}
	return digits, scale, exp, true
}

func countDigits(s string) int {
	i := 0
	for i < len(s) && s[i] >= '0' && s[i] <= '9' {
		i++
	}
	return i
}
