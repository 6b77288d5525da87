package types

import (
	"math"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
)

// PostgreSQL's limits of numeric: digits before and after the decimal point.
const (
	MaxNumericWeight = decimal.MaxWeight
	MaxNumericScale  = decimal.MaxScale
)

func asDecimal(d Datum) *apd.Decimal { return d.(*apd.Decimal) }

// NewDecimal makes a finite numeric of coefficient × 10^-scale; scale ≥ 0.
func NewDecimal(coefficient int64, scale int32) *apd.Decimal {
	return apd.New(coefficient, -scale)
}

// DecimalFromInt makes a numeric of scale 0.
func DecimalFromInt(v int64) *apd.Decimal { return apd.New(v, 0) }

// NumericNaN and NumericInf make numeric's special values.
func NumericNaN() *apd.Decimal { return &apd.Decimal{Form: apd.NaN} }

// NumericInf gives Infinity, or -Infinity if negative.
func NumericInf(negative bool) *apd.Decimal {
	return &apd.Decimal{Form: apd.Infinite, Negative: negative}
}

// NormalizeDecimal brings the result of arithmetic into the form of a stored numeric; see
// decimal.Normalize.
func NormalizeDecimal(d *apd.Decimal) (*apd.Decimal, error) { return decimal.Normalize(d) }

// Scale is numeric's display scale: the digits after the decimal point.
func Scale(d *apd.Decimal) int32 { return decimal.Scale(d) }

// RoundDecimal gives d with exactly scale digits after the point, half away from
// zero. A negative scale rounds before the point and displays none after it.
// NaN and the infinities stay.
func RoundDecimal(d *apd.Decimal, scale int32) *apd.Decimal { return decimal.Round(d, scale) }

// TruncDecimal is RoundDecimal towards zero.
func TruncDecimal(d *apd.Decimal, scale int32) *apd.Decimal { return decimal.Trunc(d, scale) }

// CompareNumeric orders as numeric's btree: -Infinity, numbers, Infinity, NaN;
// the scale does not count.
func CompareNumeric(a, b *apd.Decimal) int { return decimal.Compare(a, b) }

// PowerOfTen returns 10ⁿ, which must not be changed.
func PowerOfTen(n int32) *apd.BigInt { return decimal.PowerOfTen(n) }

func appendNumeric(buf []byte, d *apd.Decimal) []byte { return decimal.AppendText(buf, d) }

// parseNumeric reads numeric_in's syntax.
func parseNumeric(s string) (Datum, error) {
	t := trimSpace(s)
	neg := strings.HasPrefix(t, "-")
	body := t
	if neg || strings.HasPrefix(t, "+") {
		body = t[1:]
	}
	switch strings.ToLower(body) {
	case "nan":
		if body == t {
			return NumericNaN(), nil
		}
	case "inf", "infinity":
		return NumericInf(neg), nil
	}
	d, ok, err := decimal.Parse(t)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, invalidSyntax(Numeric, s)
	}
	return d, nil
}

func normal(d *apd.Decimal) (Datum, error) {
	n, err := NormalizeDecimal(d)
	if err != nil {
		return nil, err
	}
	return n, nil
}

// fitNumeric rounds to the modifier's scale and checks its precision.
func fitNumeric(d *apd.Decimal, typmod int32) (Datum, error) {
	precision, scale := numericTypmod(typmod)
	if d.Form == apd.Infinite {
		return nil, sqlerr.New("22003", "numeric field overflow").WithDetail(
			"A field with precision %d, scale %d cannot hold an infinite value.", precision, scale)
	}
	if d.Form != apd.Finite {
		return d, nil
	}
	r := RoundDecimal(d, scale)
	if r.Coeff.Sign() != 0 && r.NumDigits()+int64(r.Exponent) > int64(precision-scale) {
		limit := "1"
		if precision != scale {
			limit = "10^" + strconv.Itoa(int(precision-scale))
		}
		return nil, sqlerr.New("22003", "numeric field overflow").WithDetail(
			"A field with precision %d, scale %d must round to an absolute value less than %s.", precision, scale, limit)
	}
	return r, nil
}

// FloatToDecimal converts as float8_numeric does: 15 significant digits.
func FloatToDecimal(f float64) *apd.Decimal {
	switch {
	case math.IsNaN(f):
		return NumericNaN()
	case math.IsInf(f, 0):
		return NumericInf(f < 0)
	}
	text := strconv.FormatFloat(f, 'e', 14, 64)
	mantissa, exp, _ := strings.Cut(text, "e")
	mantissa = strings.TrimRight(mantissa, "0")
	d, err := parseNumeric(strings.TrimSuffix(mantissa, ".") + "e" + exp)
	if err != nil {
		return NumericNaN() // cannot happen: a float64's exponent is within numeric's limits
	}
	return asDecimal(d)
}

// DecimalToFloat converts as numeric_float8 does, with 22003 on overflow.
func DecimalToFloat(d *apd.Decimal) (float64, error) {
	switch d.Form {
	case apd.Infinite:
		if d.Negative {
			return math.Inf(-1), nil
		}
		return math.Inf(1), nil
	case apd.Finite:
	default:
		return math.NaN(), nil
	}
	text := string(appendNumeric(nil, d))
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || f == 0 && d.Coeff.Sign() != 0 {
		return 0, valueOutOfFloat(text, Float8)
	}
	return f, nil
}

// decimalToInt rounds half away from zero, as numeric's casts to integers do.
func decimalToInt(d *apd.Decimal, to OID) (Datum, error) {
	if d.Form != apd.Finite {
		what := "infinity"
		if d.Form != apd.Infinite {
			what = "NaN"
		}
		return nil, sqlerr.New("0A000", "cannot convert %s to %s", what, sqlName(to))
	}
	r := RoundDecimal(d, 0)
	v := r.Coeff
	if r.Negative {
		v.Neg(&v)
	}
	if !v.IsInt64() {
		return nil, OutOfRange(to)
	}
	return narrow(v.Int64(), to)
}
