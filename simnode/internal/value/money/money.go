package money

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

const moneyOID = 790

// Money is an amount in cents.
type Money int64

// Type implements types.Value.
func (Money) Type() uint32 { return moneyOID }

// AppendText implements types.Value.
func (m Money) AppendText(buf []byte, _ *time.Location) []byte {
	cents := uint64(m)
	if m < 0 {
		buf, cents = append(buf, '-'), -cents
	}
	whole := strconv.FormatUint(cents/100, 10)
	buf = append(buf, '$')
	for i, c := range []byte(whole) {
		if i > 0 && (len(whole)-i)%3 == 0 {
			buf = append(buf, ',')
		}
		buf = append(buf, c)
	}
	return fmt.Appendf(buf, ".%02d", cents%100)
}

// AppendBinary implements types.Value.
func (m Money) AppendBinary(buf []byte) []byte { return binary.BigEndian.AppendUint64(buf, uint64(m)) }

// AppendKey implements types.Value.
func (m Money) AppendKey(buf []byte) []byte {
	return binary.BigEndian.AppendUint64(buf, uint64(m)^1<<63)
}

// Compare implements types.Value.
func (m Money) Compare(other any) int { return cmp.Compare(m, other.(Money)) }

// Decode reads the binary form.
func Decode(b []byte) (Money, error) {
	if len(b) != 8 {
		return 0, sqlerr.New("08P01", "insufficient data left in message")
	}
	return Money(binary.BigEndian.Uint64(b)), nil
}

// Parse reads an amount with or without the signs of the currency and of groups. A third
// digit after the point rounds.
func Parse(s string) (Money, error) {
	bad := sqlerr.New("22P02", "invalid input syntax for type money: \"%s\"", s)
	text := strings.TrimSpace(s)
	negative := false
	text = strings.TrimPrefix(text, "$")
	switch {
	case strings.HasPrefix(text, "-"):
		negative, text = true, text[1:]
	case strings.HasPrefix(text, "("):
		negative, text = true, text[1:]
	case strings.HasPrefix(text, "+"):
		text = text[1:]
	}
	text = strings.TrimPrefix(strings.TrimSpace(text), "$")
	var value float64
	var cents int64
	decimals, seen, i := -1, false, 0
loop:
	for ; i < len(text); i++ {
		c := text[i]
		switch {
		case c >= '0' && c <= '9' && decimals < 2:
			cents, value, seen = cents*10-int64(c-'0'), value*10-float64(c-'0'), true
			if decimals >= 0 {
				decimals++
			}
		case c == '.' && decimals < 0:
			decimals = 0
		case c == ',' && decimals < 0:
		default:
			break loop
		}
	}
	for n := max(decimals, 0); n < 2; n++ {
		cents, value = cents*10, value*10
	}
	if i < len(text) && text[i] >= '5' && text[i] <= '9' {
		cents, value = cents-1, value-1
	}
	for i < len(text) && text[i] >= '0' && text[i] <= '9' {
		i++
	}
	for _, c := range text[i:] {
		switch c {
		case ' ', ')', '$':
		case '-':
			negative = true
		default:
			return 0, bad
		}
	}
	if !seen {
		return 0, bad
	}
	// Near the limit value is too coarse, but cents has changed its sign.
	if value < 1.5*math.MinInt64 || cents > 0 || !negative && cents == math.MinInt64 {
		return 0, sqlerr.New("22003", "value \"%s\" is out of range for type money", s)
	}
	if !negative {
		cents = -cents
	}
	return Money(cents), nil
}
