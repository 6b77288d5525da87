package netaddr

import (
	"bytes"
	"encoding/hex"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Mac is a value of macaddr, of six bytes, or of macaddr8, of eight.
type Mac struct {
	Bytes [8]byte
	Long  bool
}

func (m Mac) slice() []byte {
	if m.Long {
		return m.Bytes[:]
	}
	return m.Bytes[:6]
}

// Type implements types.Value.
func (m Mac) Type() uint32 {
	if m.Long {
		return macaddr8OID
	}
	return macaddrOID
}

// AppendText implements types.Value.
func (m Mac) AppendText(buf []byte, _ *time.Location) []byte {
	for i, b := range m.slice() {
		if i > 0 {
			buf = append(buf, ':')
		}
		buf = hex.AppendEncode(buf, []byte{b})
	}
	return buf
}

// AppendBinary implements types.Value.
func (m Mac) AppendBinary(buf []byte) []byte { return append(buf, m.slice()...) }

// AppendKey implements types.Value.
func (m Mac) AppendKey(buf []byte) []byte { return m.AppendBinary(buf) }

// Compare implements types.Value.
func (m Mac) Compare(other any) int {
	w := other.(Mac)
	return bytes.Compare(m.slice(), w.slice())
}

// Map makes an address of each byte of m and n.
func (m Mac) Map(n Mac, f func(x, y byte) byte) Mac {
	for i := range m.slice() {
		m.Bytes[i] = f(m.Bytes[i], n.Bytes[i])
	}
	return m
}

// DecodeMac reads the binary form; eight bytes are taken for macaddr8 only.
func DecodeMac(b []byte, long bool) (Mac, error) {
	m := Mac{Long: long}
	switch {
	case long && len(b) == 8, !long && len(b) == 6:
		copy(m.Bytes[:], b)
		return m, nil
	case long && len(b) == 6:
		return Mac{Bytes: m.from(b)}.Lengthen(), nil
	case len(b) < 6:
		return m, sqlerr.New("08P01", "insufficient data left in message")
	}
	return m, sqlerr.New("22P03", "incorrect binary data format")
}

func (Mac) from(b []byte) (out [8]byte) {
	copy(out[:], b)
	return out
}

// Lengthen makes a macaddr8 of a macaddr, with ff:fe in the middle.
func (m Mac) Lengthen() Mac {
	b := m.Bytes
	return Mac{Long: true, Bytes: [8]byte{b[0], b[1], b[2], 0xff, 0xfe, b[3], b[4], b[5]}}
}

// Shorten is the inverse of Lengthen: 22003 if the middle is something else.
func (m Mac) Shorten() (Mac, error) {
	b := m.Bytes
	if b[3] != 0xff || b[4] != 0xfe {
		return m, sqlerr.New("22003", "macaddr8 data out of range to convert to macaddr").
			WithHint("Only addresses that have FF and FE as values in the 4th and 5th bytes from the left, for example xx:xx:xx:ff:fe:xx:xx:xx, are eligible to be converted from macaddr8 to macaddr.")
	}
	return Mac{Bytes: [8]byte{b[0], b[1], b[2], b[5], b[6], b[7]}}, nil
}

// ParseMac reads hexadecimal digits in groups of equal length, with one kind of separator.
func ParseMac(s string, long bool) (Mac, error) {
	name := "macaddr"
	if long {
		name = "macaddr8"
	}
	bad := sqlerr.New("22P02", "invalid input syntax for type %s: \"%s\"", name, s)
	text := strings.TrimSpace(s)
	m := Mac{Long: long}
	digits, ok := joinGroups(text, long)
	if !ok {
		return m, bad
	}
	b, err := hex.DecodeString(digits)
	if err != nil {
		return m, bad
	}
	copy(m.Bytes[:], b)
	switch {
	case len(b) == 6 && long:
		return Mac{Bytes: m.Bytes}.Lengthen(), nil
	case len(b) == 6, len(b) == 8 && long:
		return m, nil
	}
	return m, bad
}

// joinGroups takes the separators out: all the same, after every 2, 4 or 6 digits.
func joinGroups(s string, long bool) (digits string, ok bool) {
	i := strings.IndexAny(s, ":-.")
	if i < 0 {
		return s, len(s) == 12 || long && len(s) == 16
	}
	groups := strings.Split(s, s[i:i+1])
	for j, g := range groups {
		if len(g) == 1 && !long && len(groups) == 6 {
			g = "0" + g
		}
		if len(g) != len(groups[0]) && len(g) != 2 {
			return "", false
		}
		groups[j] = g
	}
	size := len(groups[0])
	if size != 2 && size != 4 && size != 6 || s[i] == '.' && size != 4 && !long {
		return "", false
	}
	return strings.Join(groups, ""), true
}
