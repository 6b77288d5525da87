package netaddr

import (
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Map makes an address of each byte of a and, if it has one, of b.
func Map(a, b Inet, f func(x, y byte) byte) Inet {
	x, y := a.Addr.AsSlice(), b.Addr.AsSlice()
	for i := range x {
		other := byte(0)
		if i < len(y) {
			other = y[i]
		}
		x[i] = f(x[i], other)
	}
	addr, _ := netip.AddrFromSlice(x)
	return Inet{Addr: addr, Bits: max(a.Bits, b.Bits)}
}

// Mask gives the network's mask, or the mask of its hosts.
func (v Inet) Mask(hosts bool) Inet {
	b := make([]byte, v.Addr.BitLen()/8)
	for i := range v.Addr.BitLen() {
		if (i < v.Bits) != hosts {
			b[i/8] |= 1 << (7 - i%8)
		}
	}
	addr, _ := netip.AddrFromSlice(b)
	return Inet{Addr: addr, Bits: v.Addr.BitLen()}
}

// Add moves an address by a number: 22003 past the last address.
func (v Inet) Add(n int64) (Inet, error) {
	high, low := v.number()
	sum, carry := bits.Add64(low, uint64(n), 0)
	sign := uint64(n >> 63) // extends n to 128 bits
	top, over := bits.Add64(high, sign, carry)
	out := Inet{Bits: v.Bits}
	if v.Addr.Is4() {
		if top != 0 || sum > math.MaxUint32 {
			return v, errResult()
		}
		out.Addr = netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, uint32(sum))))
		return out, nil
	}
	if (n < 0) != (over == 1) {
		return v, errResult()
	}
	out.Addr = netip.AddrFrom16([16]byte(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, top), sum)))
	return out, nil
}

func errResult() error { return sqlerr.New("22003", "result is out of range") }

// Sub is how far apart two addresses of one family are.
func (v Inet) Sub(w Inet) (int64, error) {
	if v.Addr.BitLen() != w.Addr.BitLen() {
		return 0, sqlerr.New("22023", "cannot subtract inet values of different sizes")
	}
	high, low := v.number()
	otherHigh, otherLow := w.number()
	diff, borrow := bits.Sub64(low, otherLow, 0)
	top, _ := bits.Sub64(high, otherHigh, borrow)
	if top != uint64(int64(diff)>>63) {
		return 0, errResult()
	}
	return int64(diff), nil
}

// Contains reports whether w is in the network of v; equal says that it may be v's own.
func (v Inet) Contains(w Inet, equal bool) bool {
	if v.Addr.BitLen() != w.Addr.BitLen() || v.Bits > w.Bits || !equal && v.Bits == w.Bits {
		return false
	}
	return v.Prefix().Contains(w.Addr)
}

// Merge gives the smallest network that has both.
func Merge(v, w Inet) (Inet, error) {
	if v.Addr.BitLen() != w.Addr.BitLen() {
		return v, sqlerr.New("22023", "cannot merge addresses from different families")
	}
	n := min(v.Bits, w.Bits)
	for n > 0 && !netip.PrefixFrom(v.Addr, n).Masked().Contains(w.Addr) {
		n--
	}
	return Inet{Addr: netip.PrefixFrom(v.Addr, n).Masked().Addr(), Bits: n, CIDR: true}, nil
}

// First gives the lowest value, by Compare, that the network of v contains or equals.
func (v Inet) First() Inet { return Inet{Addr: v.Prefix().Addr(), Bits: v.Bits} }

// Last gives the highest such value.
func (v Inet) Last() Inet {
	broadcast := Map(v, v.Mask(true), func(x, y byte) byte { return x | y })
	return Inet{Addr: broadcast.Addr, Bits: v.Addr.BitLen()}
}
