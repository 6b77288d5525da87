package bitstring

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The OIDs of the types.
const (
	bitOID    = 1560
	varbitOID = 1562
)

// Bits is a string of Len bits, the first one the highest of Bytes[0]. The bits after the
// last are zero. It is never changed once made.
type Bits struct {
	Len   int
	Bytes []byte
	// number is set after the cast of an integer, until Fit says how many bits are wanted.
	number *int64
}

// New makes a string of n zeros, to be filled.
func New(n int) Bits { return Bits{Len: n, Bytes: make([]byte, (n+7)/8)} }

// At gives a bit, 0 or 1.
func (v Bits) At(i int) byte { return v.Bytes[i/8] >> (7 - i%8) & 1 }

// set changes a bit of a string that isn't a value yet.
func (v Bits) set(i int, bit byte) {
	mask := byte(1) << (7 - i%8)
	if v.Bytes[i/8] &^= mask; bit != 0 {
		v.Bytes[i/8] |= mask
	}
}

// Type implements types.Value. Both types have the same values.
func (v Bits) Type() uint32 { return varbitOID }

// AppendText implements types.Value.
func (v Bits) AppendText(buf []byte, _ *time.Location) []byte {
	for i := range v.Len {
		buf = append(buf, '0'+v.At(i))
	}
	return buf
}

// AppendBinary implements types.Value.
func (v Bits) AppendBinary(buf []byte) []byte {
	return append(binary.BigEndian.AppendUint32(buf, uint32(v.Len)), v.Bytes...)
}

// Decode reads the binary form.
func Decode(b []byte) (Bits, error) {
	if len(b) < 4 {
		return Bits{}, sqlerr.New("08P01", "insufficient data left in message")
	}
	n := int64(int32(binary.BigEndian.Uint32(b)))
	if n < 0 || int64(len(b)-4) != (n+7)/8 {
		return Bits{}, sqlerr.New("22P03", "invalid length in external bit string")
	}
	v := Bits{Len: int(n), Bytes: bytes.Clone(b[4:])}
	if extra := len(v.Bytes)*8 - v.Len; extra > 0 {
		v.Bytes[len(v.Bytes)-1] &= 0xff << extra
	}
	return v, nil
}

// Compare implements types.Value.
func (v Bits) Compare(other any) int {
	w := other.(Bits)
	return cmp.Or(bytes.Compare(v.Bytes, w.Bytes), cmp.Compare(v.Len, w.Len))
}

// AppendKey implements types.Value.
func (v Bits) AppendKey(buf []byte) []byte {
	for _, b := range v.Bytes {
		buf = append(buf, 1, b)
	}
	return binary.BigEndian.AppendUint32(append(buf, 0), uint32(v.Len))
}

// Parse reads binary digits, or hexadecimal ones after an x.
func Parse(s string) (Bits, error) {
	digits, width := s, 1
	if s != "" && (s[0] == 'x' || s[0] == 'X') {
		digits, width = s[1:], 4
	} else if s != "" && (s[0] == 'b' || s[0] == 'B') {
		digits = s[1:]
	}
	out := New(len(digits) * width)
	for i, c := range []byte(digits) {
		d, ok := digit(c)
		switch {
		case width == 1 && (!ok || d > 1):
			return out, sqlerr.New("22P02", "\"%s\" is not a valid binary digit", string(rune(c)))
		case !ok:
			return out, sqlerr.New("22P02", "\"%s\" is not a valid hexadecimal digit", string(rune(c)))
		}
		for b := range width {
			out.set(i*width+b, d>>(width-1-b)&1)
		}
	}
	return out, nil
}

func digit(c byte) (byte, bool) {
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

// FromInt casts an integer: one bit, unless Fit makes it more.
func FromInt(x int64) Bits {
	out := lowest(x, 1)
	out.number = &x
	return out
}

// lowest gives the lowest n bits of an integer.
func lowest(x int64, n int) Bits {
	out := New(n)
	for i := range n {
		shift := n - 1 - i
		out.set(i, byte(x>>min(shift, 63)&1))
	}
	return out
}

// Int reads the bits as an integer of at most size bits: 22003 if there are more.
func (v Bits) Int(size int) (int64, error) {
	if v.Len > size {
		name := "integer"
		if size == 64 {
			name = "bigint"
		}
		return 0, sqlerr.New("22003", "%s out of range", name)
	}
	var x uint64
	for i := range v.Len {
		x = x<<1 | uint64(v.At(i))
	}
	if size == 32 {
		return int64(int32(uint32(x))), nil
	}
	return int64(x), nil
}

// Fit cuts or fills to n bits, or refuses what has another length.
func (v Bits) Fit(n int, varying, explicit bool) (Bits, error) {
	switch {
	case v.number != nil && !varying:
		return lowest(*v.number, n), nil
	case v.Len == n || varying && v.Len <= n:
		return v, nil
	case explicit:
		return v.Slice(0, n), nil
	case varying:
		return v, sqlerr.New("22001", "bit string too long for type bit varying(%d)", n)
	}
	return v, sqlerr.New("22026", "bit string length %d does not match type bit(%d)", v.Len, n)
}

// Slice gives n bits from the one at start on, with zeros where v has none.
func (v Bits) Slice(start, n int) Bits {
	out := New(n)
	for i := range n {
		if at := start + i; at >= 0 && at < v.Len {
			out.set(i, v.At(at))
		}
	}
	return out
}

// Concat joins two strings.
func Concat(v, w Bits) Bits {
	out := New(v.Len + w.Len)
	copy(out.Bytes, v.Bytes)
	for i := range w.Len {
		out.set(v.Len+i, w.At(i))
	}
	return out
}

// Map combines two strings of the same length bit by bit; what names it in the error.
func Map(what string, v, w Bits, f func(x, y byte) byte) (Bits, error) {
	if v.Len != w.Len {
		return v, sqlerr.New("22026", "cannot %s bit strings of different sizes", what)
	}
	out := New(v.Len)
	for i := range v.Len {
		out.set(i, f(v.At(i), w.At(i))&1)
	}
	return out, nil
}

// Count counts the bits that are set.
func (v Bits) Count() int64 {
	n := 0
	for _, b := range v.Bytes {
		n += bits.OnesCount8(b)
	}
	return int64(n)
}

// Index finds w in v, from 1; 0 if it isn't there.
func (v Bits) Index(w Bits) int {
	if w.Len == 0 {
		if v.Len == 0 {
			return 0
		}
		return 1
	}
	for at := 0; at+w.Len <= v.Len; at++ {
		i := 0
		for i < w.Len && v.At(at+i) == w.At(i) {
			i++
		}
		if i == w.Len {
			return at + 1
		}
	}
	return 0
}

// With gives v with another bit at i: 2202E outside, 22023 for anything but 0 and 1.
func (v Bits) With(i, bit int) (Bits, error) {
	if i < 0 || i >= v.Len {
		return v, errIndex(i, v.Len)
	}
	if bit != 0 && bit != 1 {
		return v, sqlerr.New("22023", "new bit must be 0 or 1")
	}
	out := Bits{Len: v.Len, Bytes: bytes.Clone(v.Bytes)}
	out.set(i, byte(bit))
	return out, nil
}

// Get gives the bit at i: 2202E outside.
func (v Bits) Get(i int) (int32, error) {
	if i < 0 || i >= v.Len {
		return 0, errIndex(i, v.Len)
	}
	return int32(v.At(i)), nil
}

func errIndex(i, n int) error {
	return sqlerr.New("2202E", "bit index %d out of valid range (0..%d)", i, n-1)
}
