package scalars

import (
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/netaddr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

type inet = netaddr.Inet

func networks() map[string]core.Code {
	out := map[string]core.Code{
		"inet_client_addr": nothing(), // clients come by the simulated network
		"inet_server_addr": nothing(),
		"inet_client_port": nothing(),
		"inet_server_port": nothing(),
		"inet_same_family": two(func(a, b inet) (types.Datum, error) { return a.Addr.BitLen() == b.Addr.BitLen(), nil }),
		"inet_merge":       two(func(a, b inet) (types.Datum, error) { return datum(netaddr.Merge(a, b)) }),
		"inetpl":           two(func(a inet, n int64) (types.Datum, error) { return datum(a.Add(n)) }),
		"inetmi_int8":      two(func(a inet, n int64) (types.Datum, error) { return datum(a.Add(-n)) }),
		"inetmi":           two(func(a, b inet) (types.Datum, error) { return datum(a.Sub(b)) }),
		"inetnot":          one(func(a inet) (types.Datum, error) { return netaddr.Map(a, inet{}, not), nil }),
		"network_sub":      two(func(a, b inet) (types.Datum, error) { return b.Contains(a, false), nil }),
		"network_subeq":    two(func(a, b inet) (types.Datum, error) { return b.Contains(a, true), nil }),
		"network_sup":      two(func(a, b inet) (types.Datum, error) { return a.Contains(b, false), nil }),
		"network_supeq":    two(func(a, b inet) (types.Datum, error) { return a.Contains(b, true), nil }),
		"network_overlap":  two(func(a, b inet) (types.Datum, error) { return a.Contains(b, true) || b.Contains(a, true), nil }),
		"inet_abbrev":      one(func(a inet) (types.Datum, error) { return string(a.AppendText(nil, nil)), nil }),
		"cidr_abbrev":      one(func(a inet) (types.Datum, error) { return abbreviated(a), nil }),
		"network_host":     one(func(a inet) (types.Datum, error) { return netaddr.Host(a.Addr), nil }),
		"network_masklen":  one(func(a inet) (types.Datum, error) { return int32(a.Bits), nil }),
		"network_netmask":  one(func(a inet) (types.Datum, error) { return a.Mask(false), nil }),
		"network_hostmask": one(func(a inet) (types.Datum, error) { return a.Mask(true), nil }),
		"network_network": one(func(a inet) (types.Datum, error) {
			return inet{Addr: a.Prefix().Addr(), Bits: a.Bits, CIDR: true}, nil
		}),
		"network_broadcast": one(func(a inet) (types.Datum, error) {
			all := netaddr.Map(a, a.Mask(true), or)
			all.Bits = a.Bits
			return all, nil
		}),
		"network_show": one(func(a inet) (types.Datum, error) { // always with the length
			a.CIDR = true
			return string(a.AppendText(nil, nil)), nil
		}),
		"network_family": one(func(a inet) (types.Datum, error) {
			if a.Addr.Is4() {
				return int32(4), nil
			}
			return int32(6), nil
		}),
		"inet_set_masklen": two(func(a inet, n int32) (types.Datum, error) { return setLength(a, n) }),
		"cidr_set_masklen": two(func(a inet, n int32) (types.Datum, error) { return setLength(a, n) }),
	}
	for name, c := range map[string]struct {
		what string
		f    func(x, y byte) byte
	}{"inetand": {"AND", and}, "inetor": {"OR", or}} {
		out[name] = two(func(a, b inet) (types.Datum, error) {
			if a.Addr.BitLen() != b.Addr.BitLen() {
				return nil, sqlerr.New("22023", "cannot %s inet values of different sizes", c.what)
			}
			return netaddr.Map(a, b, c.f), nil
		})
	}
	return out
}

func nothing() core.Code {
	return core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) { return nil, nil }}
}

// setLength changes the length of the prefix; -1 means one address. A cidr loses the bits
// behind it.
func setLength(a inet, n int32) (types.Datum, error) {
	if n == -1 {
		n = int32(a.Addr.BitLen())
	}
	if n < 0 || int(n) > a.Addr.BitLen() {
		return nil, sqlerr.New("22023", "invalid mask length: %d", n)
	}
	if a.Bits = int(n); a.CIDR {
		a.Addr = a.Prefix().Addr()
	}
	return a, nil
}

// abbreviated leaves out the zeros that the length of a network tells of.
func abbreviated(a inet) string {
	host, length, _ := strings.Cut(string(a.AppendText(nil, nil)), "/")
	switch parts, bytes := strings.Split(host, "."), (int(a.Bits)+7)/8; {
	case a.Addr.Is4():
		host = strings.Join(parts[:max(bytes, 1)], ".")
	case len(parts) > 1 && bytes > 12: // it ends in an IPv4 address
		host = strings.Join(parts[:max(bytes-12, 2)], ".")
	default:
		host = leadingGroups(a.Addr.As16(), max((bytes+1)/2, 2))
	}
	return host + "/" + length
}

// leadingGroups writes the first n groups of an IPv6 address, with :: for the longest run of zeros.
func leadingGroups(address [16]byte, n int) string {
	groups := make([]string, n)
	run, longest, end := 0, 0, 0
	for i := range groups {
		groups[i] = strconv.FormatInt(int64(address[2*i])<<8|int64(address[2*i+1]), 16)
		if run++; groups[i] != "0" {
			run = 0
		} else if run > longest {
			longest, end = run, i+1
		}
	}
	if longest == 0 {
		return strings.Join(groups, ":")
	}
	return strings.Join(groups[:end-longest], ":") + "::" + strings.Join(groups[end:], ":")
}

func macs() map[string]core.Code {
	type mac = netaddr.Mac
	out := map[string]core.Code{
		"macaddr_trunc": one(func(a mac) (types.Datum, error) {
			clear(a.Bytes[3:])
			return a, nil
		}),
		"macaddr8_set7bit": one(func(a mac) (types.Datum, error) {
			a.Bytes[0] |= 2
			return a, nil
		}),
	}
	out["macaddr8_trunc"] = out["macaddr_trunc"]
	for _, name := range []string{"macaddr", "macaddr8"} {
		out[name+"_and"] = two(func(a, b mac) (types.Datum, error) { return a.Map(b, and), nil })
		out[name+"_or"] = two(func(a, b mac) (types.Datum, error) { return a.Map(b, or), nil })
		out[name+"_not"] = one(func(a mac) (types.Datum, error) { return a.Map(a, not), nil })
	}
	return out
}
