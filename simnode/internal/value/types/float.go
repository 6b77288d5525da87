package types

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// parseFloat reads what PostgreSQL's float8in does: C's strtod (decimal and
// hexadecimal) and the words NaN, inf, infinity in any case.
func parseFloat(s string) (Datum, error) {
	f, err := parseFloatOf(s, Float8, 64)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// parseFloat4 reads a real.
func parseFloat4(s string) (Datum, error) {
	f, err := parseFloatOf(s, Float4, 32)
	if err != nil {
		return nil, err
	}
	return float32(f), nil
}

func parseFloatOf(s string, oid OID, bits int) (float64, error) {
	t := trimSpace(s)
	body := strings.TrimLeft(t, "+-")
	if len(t)-len(body) > 1 || strings.ContainsRune(body, '_') {
		return 0, invalidSyntax(oid, s)
	}
	if body == "" || !floatStart(body) {
		return 0, invalidSyntax(oid, s)
	}
	number := t
	if isHexFloat(body) && !strings.ContainsAny(body, "pP") {
		number += "p0" // strtod lets the exponent of a hexadecimal float out
	}
	if strings.EqualFold(body, "nan") {
		return nan(t[0] == '-'), nil
	}
	f, err := strconv.ParseFloat(number, bits)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, valueOutOfFloat(t, oid)
	case err != nil:
		return 0, invalidSyntax(oid, s)
	case f == 0 && hasNonZeroDigit(body):
		return 0, valueOutOfFloat(t, oid)
	}
	return f, nil
}

// nan makes the NaN that C's strtod does, whose bits differ from math.NaN's: they
// show in the binary format.
func nan(negative bool) float64 {
	bits := uint64(0x7FF8) << 48
	if negative {
		bits |= 1 << 63
	}
	return math.Float64frombits(bits)
}

func floatStart(body string) bool {
	c := body[0]
	if c >= '0' && c <= '9' || c == '.' {
		return true
	}
	switch strings.ToLower(body) {
	case "nan", "inf", "infinity":
		return true
	}
	return false
}

func isHexFloat(body string) bool {
	return len(body) > 1 && body[0] == '0' && (body[1] == 'x' || body[1] == 'X')
}

// hasNonZeroDigit finds an underflow: a mantissa that is not zero but reads as 0.
func hasNonZeroDigit(body string) bool {
	if isHexFloat(body) {
		return strings.ContainsAny(strings.TrimRight(body[2:], "pP+-0123456789"), "123456789abcdefABCDEF")
	}
	if i := strings.IndexAny(body, "eE"); i >= 0 {
		body = body[:i]
	}
	return strings.ContainsAny(body, "123456789")
}

// appendFloat writes the shortest text that reads back as f, in the notation that
// PostgreSQL chooses: exponents below -4 and from 15 on in scientific form.
func appendFloat(buf []byte, f float64) []byte { return appendShortest(buf, f, 64, 15) }

func appendFloat4(buf []byte, f float32) []byte { return appendShortest(buf, float64(f), 32, 6) }

// appendShortest writes the fewest digits that read back as the same value, with an
// exponent from 10^digits on.
func appendShortest(buf []byte, f float64, bits, digits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(buf, "NaN"...)
	case math.IsInf(f, 1):
		return append(buf, "Infinity"...)
	case math.IsInf(f, -1):
		return append(buf, "-Infinity"...)
	}
	var scratch [32]byte
	sci := strconv.AppendFloat(scratch[:0], f, 'e', -1, bits)
	e := strings.IndexByte(string(sci), 'e')
	exp, err := strconv.Atoi(string(sci[e+1:]))
	if f == 0 || err == nil && exp >= -4 && exp < digits {
		return strconv.AppendFloat(buf, f, 'f', -1, bits)
	}
	return append(buf, sci...)
}

// compareFloat orders as btree: NaN equals itself and is greater than everything.
func compareFloat(a, b float64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	case a == b:
		return 0
	case math.IsNaN(a) && math.IsNaN(b):
		return 0
	case math.IsNaN(a):
		return 1
	}
	return -1
}

// narrowFloat makes a real of a double, unless it would become infinite or 0.
func narrowFloat(v float64) (Datum, error) {
	out := float32(v)
	switch {
	case math.IsInf(float64(out), 0) && !math.IsInf(v, 0):
		return nil, sqlerr.New("22003", "value out of range: overflow")
	case out == 0 && v != 0:
		return nil, sqlerr.New("22003", "value out of range: underflow")
	}
	return out, nil
}

// PointOID is the type point.
const PointOID OID = 600

// Point is the value of a point.
type Point struct{ X, Y float64 }

// Type implements Value.
func (p Point) Type() uint32 { return PointOID }

// AppendText implements Value.
func (p Point) AppendText(buf []byte, _ *time.Location) []byte {
	buf = appendFloat(append(buf, '('), p.X)
	return append(appendFloat(append(buf, ','), p.Y), ')')
}

// AppendBinary implements Value.
func (p Point) AppendBinary(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint64(buf, math.Float64bits(p.X))
	return binary.BigEndian.AppendUint64(buf, math.Float64bits(p.Y))
}

// Compare implements Value. The type has no order; this one is by bytes.
func (p Point) Compare(other any) int {
	return bytes.Compare(p.AppendKey(nil), other.(Point).AppendKey(nil))
}

// AppendKey implements Value.
func (p Point) AppendKey(buf []byte) []byte { return p.AppendBinary(buf) }

// Coordinates gives what subscripts see of a point: an array that counts from 0.
func (p Point) Coordinates() *Array { return NewVector(Float8, []Datum{p.X, p.Y}) }

func parsePoint(s string) (Point, error) {
	inside, opens := strings.CutPrefix(trimSpace(s), "(")
	inside, closes := strings.CutSuffix(inside, ")")
	first, second, _ := strings.Cut(inside, ",")
	x, errX := parseFloat(first)
	y, errY := parseFloat(second)
	var e *sqlerr.Error
	if errors.As(cmp.Or(errX, errY), &e) && e.Code == "22003" {
		return Point{}, e
	}
	if e != nil || opens != closes {
		return Point{}, invalidSyntax(PointOID, s)
	}
	return Point{x.(float64), y.(float64)}, nil
}

func decodePoint(b []byte) (Point, error) {
	if len(b) != 16 {
		return Point{}, sqlerr.New("22P03", "incorrect binary data format")
	}
	return Point{math.Float64frombits(binary.BigEndian.Uint64(b)), math.Float64frombits(binary.BigEndian.Uint64(b[8:]))}, nil
}
