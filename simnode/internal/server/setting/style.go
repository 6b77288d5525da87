package setting

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Style is how the session's settings want values to be written as text.
type Style struct {
	// Version is the server's, which decides how numbers may be written.
	Version pgdata.Version

	Location    *time.Location  // TimeZone
	ByteaEscape bool            // bytea_output = escape
	FloatDigits int             // extra_float_digits
	DateOrder   types.DateOrder // the second part of DateStyle
	Times       types.TimeStyle // DateStyle and IntervalStyle
	Now         time.Time       // what 'now' means in a parameter
	Types       types.UserTypes // those of the last statement
	Memory      *memory.Budget  // of the statement; may be nil
}

// AppendText writes a value as text, in the style that the session's settings ask for.
func (style Style) AppendText(buf []byte, oid types.OID, d types.Datum) ([]byte, error) {
	switch v := d.(type) {
	case []byte:
		if style.ByteaEscape {
			return appendEscaped(buf, v), nil
		}
	case float64:
		if style.FloatDigits < 1 {
			return appendRounded(buf, v, style.FloatDigits), nil
		}
	case *types.Record, *types.Array:
		if err := style.Memory.TextFits(d); err != nil {
			return buf, err
		}
	}
	return types.AppendStyled(buf, oid, d, style.Location, style.Times)
}

// appendEscaped is bytea_output = escape.
func appendEscaped(buf, value []byte) []byte {
	for _, c := range value {
		switch {
		case c == '\\':
			buf = append(buf, '\\', '\\')
		case c < 0x20 || c > 0x7e:
			buf = append(buf, '\\', '0'+c>>6, '0'+c>>3&7, '0'+c&7)
		default:
			buf = append(buf, c)
		}
	}
	return buf
}

// appendRounded is a float8 under extra_float_digits < 1: C's %.*g with 15 digits
// and fewer.
func appendRounded(buf []byte, v float64, extra int) []byte {
	switch {
	case math.IsNaN(v):
		return append(buf, "NaN"...)
	case math.IsInf(v, 1):
		return append(buf, "Infinity"...)
	case math.IsInf(v, -1):
		return append(buf, "-Infinity"...)
	}
	digits := max(15+extra, 1)
	exponent := 0
	scientific := strconv.FormatFloat(v, 'e', digits-1, 64)
	mantissa, exp, _ := strings.Cut(scientific, "e")
	exponent, _ = strconv.Atoi(exp)
	if exponent >= -4 && exponent < digits {
		fixed := strconv.FormatFloat(v, 'f', digits-1-exponent, 64)
		return append(buf, trimFraction(fixed)...)
	}
	buf = append(buf, trimFraction(mantissa)...)
	return fmt.Appendf(buf, "e%+03d", exponent)
}

func trimFraction(s string) string {
	if !strings.Contains(s, ".") {
		return s
	}
	return strings.TrimSuffix(strings.TrimRight(s, "0"), ".")
}
