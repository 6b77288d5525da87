package numbers

import (
	"fmt"
	"math"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/tochar"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// formats has to_char for numbers, and to_number.
func formats() codes {
	write := func(f func(n *tochar.Number, d types.Datum) (string, error)) core.Code {
		return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			if r.(string) == "" {
				return "", nil
			}
			n, err := tochar.ParseNumber(r.(string))
			if err != nil {
				return nil, err
			}
			return result(f(n, l))
		}}
	}
	return codes{
		"int4_to_char": write(func(n *tochar.Number, d types.Datum) (string, error) {
			return writeInteger(n, int64(d.(int32)), types.Int4)
		}),
		"int8_to_char": write(func(n *tochar.Number, d types.Datum) (string, error) {
			return writeInteger(n, d.(int64), types.Int8)
		}),
		"numeric_to_char": write(func(n *tochar.Number, d types.Datum) (string, error) { return writeDecimal(n, d.(*apd.Decimal)) }),
		"float4_to_char": write(func(n *tochar.Number, d types.Datum) (string, error) {
			return writeFloat(n, float64(d.(float32)), 6)
		}),
		"float8_to_char": write(func(n *tochar.Number, d types.Datum) (string, error) { return writeFloat(n, d.(float64), 15) }),
		"numeric_to_number": two(func(text, template string) (types.Datum, error) {
			if template == "" {
				return nil, nil
			}
			return readNumber(text, template)
		}),
	}
}

// spaced puts a space where a minus would stand.
func spaced(s string) string {
	if strings.HasPrefix(s, "-") {
		return s
	}
	return " " + strings.TrimPrefix(s, "+")
}

// overflowing fills a scientific template with signs: the value has no digits.
func overflowing(n *tochar.Number) string {
	return " " + strings.Repeat("#", n.Whole) + "." + strings.Repeat("#", n.Fraction+4)
}

func writeInteger(n *tochar.Number, v int64, oid types.OID) (string, error) {
	switch {
	case n.Roman:
		return n.Write(tochar.Roman(v), false)
	case n.Scientific:
		return writeDecimal(n, types.DecimalFromInt(v))
	}
	digits := strings.TrimPrefix(fmt.Sprint(v), "-")
	if n.Shift > 0 && v != 0 {
		digits += strings.Repeat("0", n.Shift)
		if _, err := types.ParseText(oid, types.NoTypmod, digits); err != nil {
			return "", types.OutOfRange(oid)
		}
	}
	if n.Fraction > 0 {
		digits += "." + strings.Repeat("0", n.Fraction)
	}
	return n.Write(digits, v < 0)
}

func writeDecimal(n *tochar.Number, d *apd.Decimal) (string, error) {
	switch {
	case n.Roman:
		whole, err := types.Cast(d, types.Numeric, types.Int4, types.NoTypmod, types.Explicit, types.Env{})
		if err != nil {
			return "", err
		}
		return n.Write(tochar.Roman(int64(whole.(int32))), false)
	case n.Scientific && d.Form != apd.Finite:
		return overflowing(n), nil
	case n.Scientific:
		return scientific(d, n.Fraction), nil
	}
	if d.Form == apd.Finite {
		scaled := new(apd.Decimal).Set(d)
		scaled.Exponent += int32(n.Shift)
		whole, err := types.NormalizeDecimal(scaled)
		if err != nil {
			return "", err
		}
		d = types.RoundDecimal(whole, int32(n.Fraction))
	}
	text := types.FormatText(types.Numeric, d, nil)
	return n.Write(strings.TrimPrefix(text, "-"), strings.HasPrefix(text, "-"))
}

// scientific writes a number with one digit before the point.
func scientific(d *apd.Decimal, fraction int) string {
	if d.Coeff.Sign() == 0 {
		return spaced(fmt.Sprintf("%.*e", fraction, 0.0))
	}
	exponent := int(d.NumDigits()) - 1 + int(d.Exponent)
	mantissa := new(apd.Decimal).Set(d)
	mantissa.Exponent -= int32(exponent)
	rounded := types.RoundDecimal(mantissa, int32(fraction)) // 9.99 may become 10.0, as in PostgreSQL 15
	return spaced(fmt.Sprintf("%se%+03d", types.FormatText(types.Numeric, rounded, nil), exponent))
}

// writeFloat writes a float, of whose digits only so many are exact.
func writeFloat(n *tochar.Number, v float64, exact int) (string, error) {
	special := math.IsNaN(v) || math.IsInf(v, 0)
	switch {
	case n.Roman:
		return n.Write(tochar.Roman(int64(math.RoundToEven(v))), false)
	case n.Scientific && special:
		return overflowing(n), nil
	case n.Scientific:
		return spaced(fmt.Sprintf("%+.*e", n.Fraction, v)), nil
	}
	v *= math.Pow10(n.Shift)
	sure := *n
	sure.Fraction = max(min(n.Fraction, exact-len(fixed(math.Abs(v), 0))), 0)
	text := fixed(v, sure.Fraction)
	return sure.Write(strings.TrimPrefix(text, "-"), strings.HasPrefix(text, "-"))
}

// fixed writes a float with so many digits after the point.
func fixed(v float64, digits int) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return types.FormatText(types.Float8, v, nil)
	}
	return fmt.Sprintf("%.*f", digits, v)
}

func readNumber(text, template string) (types.Datum, error) {
	n, err := tochar.ParseNumber(template)
	if err != nil {
		return nil, err
	}
	number, scale, err := n.Read(text)
	if err != nil {
		return nil, err
	}
	d, err := types.ParseText(types.Numeric, types.NoTypmod, number)
	if err != nil {
		return nil, err
	}
	out := types.RoundDecimal(d.(*apd.Decimal), int32(scale))
	if n.Shift > 0 {
		shifted := new(apd.Decimal).Set(out)
		shifted.Exponent -= int32(n.Shift)
		return types.RoundDecimal(shifted, 16), nil // PostgreSQL multiplies by 10^-n, of 16 digits
	}
	return out, nil
}
