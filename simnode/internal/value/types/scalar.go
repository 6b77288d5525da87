package types

import (
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// parseBool reads PostgreSQL's spellings: any unambiguous prefix of true, false,
// yes, no, on, off, and 1 or 0, in any case.
func parseBool(s string) (Datum, error) {
	t := strings.ToLower(trimSpace(s))
	switch t {
	case "1", "on":
		return true, nil
	case "0", "of", "off":
		return false, nil
	case "":
		return nil, invalidSyntax(Bool, s)
	}
	switch {
	case strings.HasPrefix("true", t), strings.HasPrefix("yes", t):
		return true, nil
	case strings.HasPrefix("false", t), strings.HasPrefix("no", t):
		return false, nil
	}
	return nil, invalidSyntax(Bool, s)
}

// parseUUID reads PostgreSQL's forms: 32 hex digits, a hyphen allowed after any
// group of four, braces around it all.
func parseUUID(s string) (Datum, error) {
	var u [16]byte
	t := s
	braces := t != "" && t[0] == '{'
	if braces {
		t = t[1:]
	}
	for i := range u {
		if len(t) < 2 {
			return nil, invalidSyntax(UUID, s)
		}
		hi, ok1 := hexDigit(t[0])
		lo, ok2 := hexDigit(t[1])
		if !ok1 || !ok2 {
			return nil, invalidSyntax(UUID, s)
		}
		u[i] = hi<<4 | lo
		t = t[2:]
		if t != "" && t[0] == '-' && i%2 == 1 && i < 15 {
			t = t[1:]
		}
	}
	if braces {
		if t == "" || t[0] != '}' {
			return nil, invalidSyntax(UUID, s)
		}
		t = t[1:]
	}
	if t != "" {
		return nil, invalidSyntax(UUID, s)
	}
	return u, nil
}

func appendUUID(buf []byte, u [16]byte) []byte {
	buf = hex.AppendEncode(buf, u[:4])
	for _, part := range [][]byte{u[4:6], u[6:8], u[8:10], u[10:]} {
		buf = append(buf, '-')
		buf = hex.AppendEncode(buf, part)
	}
	return buf
}

// charByte is the byte that a "char" holds.
func charByte(s string) byte {
	if s == "" {
		return 0
	}
	return s[0]
}

// charOf makes a "char" of a byte.
func charOf(b byte) string {
	if b == 0 {
		return ""
	}
	return string([]byte{b})
}

// parseChar reads the text form: a byte, or one above 127 as \ooo (of which the low
// eight bits count). What follows the first byte of anything else is ignored.
func parseChar(s string) string {
	if len(s) == 4 && s[0] == '\\' {
		if n, err := strconv.ParseUint(s[1:], 8, 16); err == nil {
			return charOf(byte(n))
		}
	}
	return s[:min(len(s), 1)]
}

func appendChar(buf []byte, s string) []byte {
	if b := charByte(s); b >= utf8.RuneSelf {
		return fmt.Appendf(buf, "\\%03o", b)
	}
	return append(buf, s...)
}

// charToInt is the cast of "char" to integer: the byte with its sign.
func charToInt(s string) int32 { return int32(int8(charByte(s))) }

// intToChar is the inverse of charToInt.
func intToChar(v int64) (Datum, error) {
	if v < math.MinInt8 || v > math.MaxInt8 {
		return nil, OutOfRange(CharOID)
	}
	return charOf(byte(v)), nil
}

// parseBytea reads both input forms: hex ("\x" and digit pairs, with white space
// between pairs) and escape (backslash and three octal digits, or two
// backslashes).
func parseBytea(s string) (Datum, error) {
	if strings.HasPrefix(s, "\\x") {
		return parseHex(s[2:])
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] != '\\':
			out = append(out, s[i])
		case i+3 < len(s) && s[i+1] >= '0' && s[i+1] <= '3' && isOctal(s[i+2]) && isOctal(s[i+3]):
			out = append(out, (s[i+1]-'0')<<6|(s[i+2]-'0')<<3|(s[i+3]-'0'))
			i += 3
		case i+1 < len(s) && s[i+1] == '\\':
			out = append(out, '\\')
			i++
		default:
			return nil, sqlerr.New("22P02", "invalid input syntax for type bytea")
		}
	}
	return out, nil
}

func isOctal(c byte) bool { return c >= '0' && c <= '7' }

func parseHex(s string) (Datum, error) {
	out := make([]byte, 0, len(s)/2)
	for i := 0; i < len(s); {
		if c := s[i]; c == ' ' || c == '\n' || c == '\t' || c == '\r' {
			i++
			continue
		}
		hi, ok := hexDigit(s[i])
		if !ok {
			return nil, badHex(s[i:])
		}
		if i+1 >= len(s) {
			return nil, sqlerr.New("22023", "invalid hexadecimal data: odd number of digits")
		}
		lo, ok := hexDigit(s[i+1])
		if !ok {
			return nil, badHex(s[i+1:])
		}
		out = append(out, hi<<4|lo)
		i += 2
	}
	return out, nil
}

func badHex(rest string) error {
	r := []rune(rest)[0]
	return sqlerr.New("22023", "invalid hexadecimal digit: \"%c\"", r)
}

func hexDigit(c byte) (byte, bool) {
	switch {
	case c >= '0' && c <= '9':
		return c - '0', true
	case c >= 'a' && c <= 'f':
		return c - 'a' + 10, true
	case c >= 'A' && c <= 'F':
		return c - 'A' + 10, true
	}
	return 0, false
}

func appendBytea(buf, b []byte) []byte {
	buf = append(buf, '\\', 'x')
	return hex.AppendEncode(buf, b)
}
