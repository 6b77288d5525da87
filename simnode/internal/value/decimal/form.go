package decimal

import (
	"encoding/binary"
	"strings"

	"github.com/cockroachdb/apd/v3"
)

// AppendText writes numeric_out's form.
func AppendText(buf []byte, d *apd.Decimal) []byte {
	switch d.Form {
	case apd.Infinite:
		if d.Negative {
			return append(buf, "-Infinity"...)
		}
		return append(buf, "Infinity"...)
	case apd.Finite:
	default:
		return append(buf, "NaN"...)
	}
	if d.Negative {
		buf = append(buf, '-')
	}
	start := len(buf)
	buf = d.Coeff.Append(buf, 10)
	scale := int(-d.Exponent)
	if scale == 0 {
		return buf
	}
	if missing := scale + 1 - (len(buf) - start); missing > 0 {
		digits := string(buf[start:])
		buf = append(buf[:start], strings.Repeat("0", missing)...)
		buf = append(buf, digits...)
	}
	buf = append(buf, 0)
	point := len(buf) - 1 - scale
	copy(buf[point+1:], buf[point:])
	buf[point] = '.'
	return buf
}

// The first byte of a key is the number's class. A number is then 0.d1d2d3… × 10^e
// with d1 not 0: e as four bytes, the digits in pairs, each pair plus one as a
// byte, and a zero byte as the end. A negative number's bytes after the class are
// complemented.
const (
	KeyNegInf   = 0x10
	KeyNegative = 0x20
	KeyZero     = 0x30
	KeyPositive = 0x40
	KeyInf      = 0x50
	KeyNaN      = 0x60
)

// AppendKey appends bytes in the order of Compare; none is a prefix of another.
func AppendKey(buf []byte, d *apd.Decimal) []byte {
	switch {
	case d.Form == apd.Infinite && d.Negative:
		return append(buf, KeyNegInf)
	case d.Form == apd.Infinite:
		return append(buf, KeyInf)
	case d.Form != apd.Finite:
		return append(buf, KeyNaN)
	case d.Coeff.Sign() == 0:
		return append(buf, KeyZero)
	}
	var scratch [40]byte
	digits := d.Coeff.Append(scratch[:0], 10)
	exp := int32(len(digits)) + d.Exponent
	for digits[len(digits)-1] == '0' {
		digits = digits[:len(digits)-1]
	}
	if len(digits)%2 == 1 {
		digits = append(digits, '0')
	}
	class := byte(KeyPositive)
	if d.Negative {
		class = KeyNegative
	}
	buf = append(buf, class)
	start := len(buf)
	buf = binary.BigEndian.AppendUint32(buf, uint32(exp)^1<<31)
	for i := 0; i < len(digits); i += 2 {
		buf = append(buf, (digits[i]-'0')*10+(digits[i+1]-'0')+1)
	}
	buf = append(buf, 0)
	if d.Negative {
		for i := start; i < len(buf); i++ {
			buf[i] = ^buf[i]
		}
	}
	return buf
}
