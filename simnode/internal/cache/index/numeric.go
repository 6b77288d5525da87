package index

import (
	"encoding/binary"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// readNumeric is the inverse of decimal.AppendKey.
func readNumeric(b []byte) (types.Datum, []byte, error) {
	if len(b) == 0 {
		return nil, nil, errBadTuple
	}
	class, b := b[0], b[1:]
	switch class {
	case decimal.KeyNegInf, decimal.KeyInf:
		return types.NumericInf(class == decimal.KeyNegInf), b, nil
	case decimal.KeyNaN:
		return types.NumericNaN(), b, nil
	case decimal.KeyZero:
		return types.DecimalFromInt(0), b, nil
	case decimal.KeyNegative, decimal.KeyPositive:
	default:
		return nil, nil, errBadTuple
	}
	mask := byte(0)
	if class == decimal.KeyNegative {
		mask = 0xFF
	}
	if len(b) < 5 {
		return nil, nil, errBadTuple
	}
	exp := int32(binary.BigEndian.Uint32([]byte{b[0] ^ mask, b[1] ^ mask, b[2] ^ mask, b[3] ^ mask}) ^ 1<<31)
	digits := make([]byte, 0, 32)
	i := 4
	for ; i < len(b) && b[i] != mask; i++ {
		pair := (b[i] ^ mask) - 1
		if pair > 99 {
			return nil, nil, errBadTuple
		}
		digits = append(digits, '0'+pair/10, '0'+pair%10)
	}
	if i == len(b) || len(digits) == 0 {
		return nil, nil, errBadTuple
	}
	if digits[len(digits)-1] == '0' {
		digits = digits[:len(digits)-1]
	}
	d := &apd.Decimal{Negative: mask != 0, Exponent: exp - int32(len(digits))}
	d.Coeff.SetString(string(digits), 10)
	n, err := types.NormalizeDecimal(d)
	if err != nil {
		return nil, nil, errBadTuple
	}
	return n, b[i+1:], nil
}
