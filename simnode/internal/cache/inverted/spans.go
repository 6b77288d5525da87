package inverted

import (
	"encoding/binary"
	"math"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/value/netaddr"
	"github.com/anywriter/anywriter/simnode/internal/value/ranges"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// spans is the form of ranges, multiranges and networks. Each is mapped to a span of 64-bit numbers,
// in a way that keeps the order. The numbers are divided into cells of several sizes. A span has one
// term: its first cell, of the smallest size of which it touches two at most. So the spans that meet
// another one are, for each size, in the cells that it touches or in the one before.
type spans struct{}

// sizeStep is by how many bits the sizes differ. At 2 a search looks at 33 sizes, and a cell is at
// most four times as large as it has to be.
const sizeStep = 2

func isNetwork(t types.OID) bool { return t == types.Inet || t == types.CIDR }

// span gives the numbers at both ends of a value; ok is false if it is empty.
func span(d types.Datum) (low, high uint64, ok bool) {
	switch v := d.(type) {
	case *ranges.Multi:
		return span(v.Span())
	case *ranges.Range:
		if high = math.MaxUint64; v.Upper.Value != nil {
			high = number(v.Upper.Value)
		}
		if v.Lower.Value != nil {
			low = number(v.Lower.Value)
		}
		return low, high, !v.Empty
	case netaddr.Inet:
		return leading(v.First().Addr.AsSlice()), leading(v.Last().Addr.AsSlice()), true
	}
	return number(d), number(d), true
}

func number(d types.Datum) uint64 { return leading(index.AppendDatum(nil, types.Unknown, d)[1:]) }

func leading(b []byte) uint64 {
	var eight [8]byte
	copy(eight[:], b)
	return binary.BigEndian.Uint64(eight[:])
}

// cell is the term of cell number n of those with a size of so many bits.
func (k key) cell(bits int, n uint64) string {
	return k.plain(string(binary.BigEndian.AppendUint64([]byte{byte(bits)}, n)))
}

func (spans) terms(k key, to []string, d types.Datum) []string {
	low, high, ok := span(d)
	if !ok {
		return append(to, k.empty())
	}
	bits := 0
	for high>>bits-low>>bits > 1 {
		bits += sizeStep
	}
	return append(to, k.cell(bits, low>>bits))
}

func (spans) serves(op string, key, value types.OID) bool {
	if isNetwork(key) {
		return isNetwork(value) && (op == "&&" || op == "=" || op == "<<" || op == "<<=" || op == ">>" || op == ">>=")
	}
	kind := types.RangeKind(key)
	if value == kind.Elem {
		return op == "@>"
	}
	return (value == kind.OID || value == kind.Multi) && (op == "&&" || op == "=" || op == "@>" || op == "<@" || op == "-|-")
}

func (spans) search(k key, op string, value types.Datum, _ Settings) Search {
	low, high, ok := span(value)
	if !ok && op == "@>" {
		return Search{}
	}
	var parts []Search
	if op == "<@" || op == "=" && !ok {
		parts = append(parts, exactly(k.empty()))
	}
	for bits := 0; ok && bits <= 64; bits += sizeStep {
		parts = append(parts, between(k.cell(bits, max(low>>bits, 1)-1), k.cell(bits, high>>bits)))
	}
	return anyOf(parts...)
}
