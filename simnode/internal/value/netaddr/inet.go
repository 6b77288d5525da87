package netaddr

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The OIDs of the types.
const (
	cidrOID     = 650
	inetOID     = 869
	macaddrOID  = 829
	macaddr8OID = 774
)

// Inet is a value of inet, or of cidr: an address with the length of its network's prefix.
type Inet struct {
	Addr netip.Addr // without a zone, never IPv4 in IPv6
	Bits int
	CIDR bool
}

// Prefix is the network that v is in.
func (v Inet) Prefix() netip.Prefix { return netip.PrefixFrom(v.Addr, v.Bits).Masked() }

// Type implements types.Value.
func (v Inet) Type() uint32 {
	if v.CIDR {
		return cidrOID
	}
	return inetOID
}

// AppendText implements types.Value: an inet of one address has no length.
func (v Inet) AppendText(buf []byte, _ *time.Location) []byte {
	buf = append(buf, Host(v.Addr)...)
	if v.CIDR || v.Bits != v.Addr.BitLen() {
		buf = strconv.AppendInt(append(buf, '/'), int64(v.Bits), 10)
	}
	return buf
}

// Host writes an address as PostgreSQL does, which shows the last four bytes of ::a.b.c.d in
// decimal.
func Host(a netip.Addr) string {
	if a.Is6() {
		b := a.As16()
		mapped := b[10] == 0xff && b[11] == 0xff
		if bytes.Equal(b[:10], make([]byte, 10)) && (mapped || b[10] == 0 && b[11] == 0 && (b[12] != 0 || b[13] != 0)) {
			last := netip.AddrFrom4([4]byte(b[12:])).String()
			if mapped {
				return "::ffff:" + last
			}
			return "::" + last
		}
	}
	return a.String()
}

// The families of addresses in the binary form.
const (
	familyInet  = 2
	familyInet6 = 3
)

// AppendBinary implements types.Value.
func (v Inet) AppendBinary(buf []byte) []byte {
	family, cidr := byte(familyInet), byte(0)
	if v.Addr.Is6() {
		family = familyInet6
	}
	if v.CIDR {
		cidr = 1
	}
	addr := v.Addr.AsSlice()
	return append(append(buf, family, byte(v.Bits), cidr, byte(len(addr))), addr...)
}

// DecodeInet reads the binary form of inet or cidr.
func DecodeInet(b []byte, cidr bool) (Inet, error) {
	name := typeName(cidr)
	if len(b) < 4 {
		return Inet{}, sqlerr.New("08P01", "insufficient data left in message")
	}
	want := 4
	switch b[0] {
	case familyInet:
	case familyInet6:
		want = 16
	default:
		return Inet{}, sqlerr.New("22P03", "invalid address family in external \"%s\" value", name)
	}
	switch {
	case int(b[1]) > want*8:
		return Inet{}, sqlerr.New("22P03", "invalid bits in external \"%s\" value", name)
	case int(b[3]) != want || len(b) != 4+want:
		return Inet{}, sqlerr.New("22P03", "invalid length in external \"%s\" value", name)
	}
	addr, _ := netip.AddrFromSlice(b[4:])
	v := Inet{Addr: addr, Bits: int(b[1]), CIDR: cidr}
	if cidr && v.Prefix().Addr() != addr {
		return v, sqlerr.New("22P03", "invalid external \"cidr\" value").WithDetail("Value has bits set to right of mask.")
	}
	return v, nil
}

func typeName(cidr bool) string {
	if cidr {
		return "cidr"
	}
	return "inet"
}

// Compare implements types.Value: by network, its length and the whole address.
func (v Inet) Compare(other any) int {
	w := other.(Inet)
	if n := cmp.Compare(v.Addr.BitLen(), w.Addr.BitLen()); n != 0 {
		return n
	}
	bits := min(v.Bits, w.Bits)
	return cmp.Or(
		netip.PrefixFrom(v.Addr, bits).Masked().Addr().Compare(netip.PrefixFrom(w.Addr, bits).Masked().Addr()),
		cmp.Compare(v.Bits, w.Bits), v.Addr.Compare(w.Addr),
	)
}

// AppendKey implements types.Value. A bit in front of each of the network's puts a shorter
// prefix before all that begin with it.
func (v Inet) AppendKey(buf []byte) []byte {
	addr := v.Addr.AsSlice()
	buf = append(buf, byte(len(addr)))
	bit := func(i int) byte { return addr[i/8] >> (7 - i%8) & 1 }
	for i := range v.Bits {
		buf = append(buf, 1+bit(i))
	}
	return append(append(buf, 0), addr...)
}

// ParseInet reads an inet, or a cidr, whose missing parts are guessed.
func ParseInet(s string, cidr bool) (Inet, error) {
	bad := sqlerr.New("22P02", "invalid input syntax for type %s: \"%s\"", typeName(cidr), s)
	host, length, hasLength := strings.Cut(s, "/")
	v := Inet{Bits: -1, CIDR: cidr}
	if hasLength {
		n, err := strconv.ParseUint(length, 10, 8)
		if err != nil || len(length) > 1 && length[0] == '0' {
			return v, bad
		}
		v.Bits = int(n)
	}
	if strings.Contains(host, ":") {
		addr, err := netip.ParseAddr(host)
		if err != nil || addr.Zone() != "" {
			return v, bad
		}
		v.Addr = addr
		if v.Bits < 0 {
			v.Bits = 128
		}
	} else if !v.parse4(host) {
		return v, bad
	}
	if v.Bits > v.Addr.BitLen() {
		return v, bad
	}
	if cidr && v.Prefix().Addr() != v.Addr {
		return v, sqlerr.New("22P02", "invalid cidr value: \"%s\"", s).WithDetail("Value has bits set to right of mask.")
	}
	return v, nil
}

// parse4 reads up to four numbers.
func (v *Inet) parse4(s string) bool {
	var b [4]byte
	parts := strings.Split(s, ".")
	if len(parts) > 4 {
		return false
	}
	for i, p := range parts {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n > 255 {
			return false
		}
		b[i] = byte(n)
	}
	v.Addr = netip.AddrFrom4(b)
	given := len(parts) * 8
	switch {
	case v.Bits >= 0:
		return v.CIDR || v.Bits <= given
	case given == 32:
		v.Bits = 32
	case !v.CIDR:
		return false
	default: // the classes that networks once had
		v.Bits = max(classOf(b[0]), given)
		if b[0] == 224 && v.Bits == 8 {
			v.Bits = 4
		}
	}
	return true
}

func classOf(first byte) int {
	switch {
	case first >= 240:
		return 32
	case first >= 224:
		return 8
	case first >= 192:
		return 24
	case first >= 128:
		return 16
	}
	return 8
}

// Number gives the address as a number of 128 bits, in two halves.
func (v Inet) number() (high, low uint64) {
	b := v.Addr.As16()
	if v.Addr.Is4() {
		four := v.Addr.As4()
		return 0, uint64(binary.BigEndian.Uint32(four[:]))
	}
	return binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])
}
