package types

import (
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/bitstring"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/money"
	"github.com/anywriter/anywriter/simnode/internal/value/netaddr"
	"github.com/anywriter/anywriter/simnode/internal/value/ranges"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
)

// Value is a Datum that knows its own forms. The types that have no plain Go type of
// their own implement it; a Value is never changed once made.
type Value interface {
	// Type gives the OID of the value's type.
	Type() OID
	// AppendText appends what the type's output function writes; loc is the session's
	// time zone, never nil.
	AppendText(buf []byte, loc *time.Location) []byte
	// AppendBinary appends what its send function writes.
	AppendBinary(buf []byte) []byte
	// Compare orders the value against another one of its type as its btree does.
	Compare(other Datum) int
	// AppendKey appends bytes in the order of Compare; none is a prefix of another.
	AppendKey(buf []byte) []byte
}

// reader reads the values of a type that has a Value.
type reader struct {
	text   func(s string, env Env) (Datum, error)
	binary func(b []byte) (Datum, error)
	// typmod fits a value to a modifier; nil for a type without modifiers.
	typmod func(d Datum, typmod int32, explicit bool) (Datum, error)
}

// castFunc converts a value that isn't NULL.
type castFunc func(d Datum, env Env) (Datum, error)

type castPair struct{ from, to OID }

// tables are filled when first needed: the functions in them need the tables, too.
var tables struct {
	once    sync.Once
	readers map[OID]reader
	casts   map[castPair]castFunc
	ranges  map[OID]*ranges.Kind
}

func fillTables() {
	tables.readers = map[OID]reader{}
	tables.casts = map[castPair]castFunc{
		{Float4, Float8}:  func(d Datum, _ Env) (Datum, error) { return float64(d.(float32)), nil },
		{Float8, Float4}:  func(d Datum, _ Env) (Datum, error) { return narrowFloat(d.(float64)) },
		{Float4, Numeric}: func(d Datum, _ Env) (Datum, error) { return floatToNumeric(d.(float32)) },
		{Bpchar, Text}:    trimmed,
		{Bpchar, Varchar}: trimmed,
		{Bpchar, Name}:    func(d Datum, _ Env) (Datum, error) { return strings.TrimRight(TruncateName(d.(string)), " "), nil },
	}
	for _, add := range []func(){addJSON, addXML, addTimes, addRanges, addNetworks, addSearch, addObjects, addExtensions, addPgvector, addIntegerBytes} {
		add()
	}
}

// floatToNumeric keeps the six digits that a real surely has.
func floatToNumeric(f float32) (Datum, error) {
	if v := float64(f); math.IsNaN(v) || math.IsInf(v, 0) {
		return FloatToDecimal(v), nil
	}
	return parseNumeric(strconv.FormatFloat(float64(f), 'g', 6, 32))
}

// addNetworks adds inet and cidr, bit strings, identifiers of the system and other small
// types.
func addNetworks() {
	for _, oid := range []OID{Inet, CIDR} {
		addReader(oid, func(s string) (netaddr.Inet, error) { return netaddr.ParseInet(s, oid == CIDR) },
			func(b []byte) (netaddr.Inet, error) { return netaddr.DecodeInet(b, oid == CIDR) })
	}
	for _, oid := range []OID{Macaddr, Macaddr8} {
		addReader(oid, func(s string) (netaddr.Mac, error) { return netaddr.ParseMac(s, oid == Macaddr8) },
			func(b []byte) (netaddr.Mac, error) { return netaddr.DecodeMac(b, oid == Macaddr8) })
	}
	for _, oid := range []OID{TID, XID, CID, XID8, sysid.LSNOID} {
		addReader(oid, func(s string) (sysid.ID, error) { return sysid.Parse(s, oid, sqlName(oid)) },
			func(b []byte) (sysid.ID, error) { return sysid.Decode(b, oid) })
	}
	for _, oid := range []OID{sysid.SnapshotOID, sysid.TxidSnapshotOID} {
		addReader(oid, func(s string) (sysid.Snapshot, error) { return sysid.ParseSnapshot(s, oid) },
			func(b []byte) (sysid.Snapshot, error) { return sysid.DecodeSnapshot(b, oid) })
	}
	addReader(PointOID, parsePoint, decodePoint)
	addReader(Refcursor, parseCursorName, decodeCursorName)
	addReader(Money, money.Parse, money.Decode)
	for _, oid := range []OID{Bit, Varbit} {
		addReader(oid, bitstring.Parse, bitstring.Decode)
		r := tables.readers[oid]
		r.typmod = func(d Datum, typmod int32, explicit bool) (Datum, error) {
			return checked(d.(bitstring.Bits).Fit(int(typmod), oid == Varbit, explicit))
		}
		tables.readers[oid] = r
	}
	addNetworkCasts()
}

// addReader adds a type that has its forms in a package of its own.
func addReader[T any](oid OID, text func(s string) (T, error), binary func(b []byte) (T, error)) {
	tables.readers[oid] = reader{
		text: func(s string, _ Env) (Datum, error) {
			if _, err := checkString(s); err != nil {
				return nil, err
			}
			return checked(text(s))
		},
		binary: func(b []byte) (Datum, error) { return checked(binary(b)) },
	}
}

// checked keeps a failed conversion from returning a value beside the error.
func checked[T any](v T, err error) (Datum, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}

func addNetworkCasts() {
	cast := func(from, to OID, f func(d Datum) (Datum, error)) {
		tables.casts[castPair{from, to}] = func(d Datum, _ Env) (Datum, error) { return f(d) }
	}
	cast(CIDR, Inet, func(d Datum) (Datum, error) {
		v := d.(netaddr.Inet)
		v.CIDR = false
		return v, nil
	})
	cast(Inet, CIDR, func(d Datum) (Datum, error) {
		v := d.(netaddr.Inet)
		return netaddr.Inet{Addr: v.Prefix().Addr(), Bits: v.Bits, CIDR: true}, nil
	})
	for _, from := range []OID{Inet, CIDR} { // always with the length
		for _, to := range []OID{Text, Varchar, Bpchar} {
			cast(from, to, func(d Datum) (Datum, error) {
				v := d.(netaddr.Inet)
				v.CIDR = true
				return string(v.AppendText(nil, nil)), nil
			})
		}
	}
	cast(Macaddr, Macaddr8, func(d Datum) (Datum, error) { return d.(netaddr.Mac).Lengthen(), nil })
	cast(Macaddr8, Macaddr, func(d Datum) (Datum, error) { return checked(d.(netaddr.Mac).Shorten()) })
	cast(XID8, XID, func(d Datum) (Datum, error) {
		return sysid.ID{OID: XID, Number: uint64(uint32(d.(sysid.ID).Number))}, nil
	})
	same := func(d Datum) (Datum, error) { return d, nil }
	cast(Bit, Varbit, same)
	cast(Varbit, Bit, same)
	for size, to := range map[int]OID{32: Int4, 64: Int8} {
		cast(Bit, to, func(d Datum) (Datum, error) {
			n, err := d.(bitstring.Bits).Int(size)
			if err != nil {
				return nil, err
			}
			return narrow(n, to)
		})
		cast(to, Bit, func(d Datum) (Datum, error) { return bitstring.FromInt(toInt64(d)), nil })
		cast(to, Money, func(d Datum) (Datum, error) { return toMoney(DecimalFromInt(toInt64(d))) })
	}
	cast(Numeric, Money, func(d Datum) (Datum, error) { return toMoney(d.(*apd.Decimal)) })
	cast(Money, Numeric, func(d Datum) (Datum, error) {
		return parseNumeric(strings.NewReplacer("$", "", ",", "").Replace(FormatText(Money, d, nil)))
	})
}

// toMoney rounds to whole cents.
func toMoney(d *apd.Decimal) (Datum, error) {
	n, err := decimalToInt(RoundDecimal(&apd.Decimal{Form: d.Form, Negative: d.Negative, Exponent: d.Exponent + 2, Coeff: d.Coeff}, 0), Int8)
	if err != nil {
		return nil, err
	}
	return money.Money(n.(int64)), nil
}

// addSearch adds the types of full text search.
func addSearch() {
	addReader(textsearch.VectorOID, textsearch.ParseVector, textsearch.DecodeVector)
	addReader(textsearch.QueryOID, textsearch.ParseQuery, textsearch.DecodeQuery)
}

// readerOf finds how values of a type are read.
func readerOf(oid OID) (reader, bool) {
	if oid == Int4 || oid == Int8 || oid == Text || oid == Varchar { // most values of most rows
		return reader{}, false
	}
	tables.once.Do(fillTables)
	r, ok := tables.readers[oid]
	return r, ok
}

// castOf finds the function of a cast that has one of its own beside those among
// numbers, texts and times; nil if there is none.
func castOf(from, to OID) castFunc {
	tables.once.Do(fillTables)
	return tables.casts[castPair{from, to}]
}

// trimmed casts character(n) to a type in which spaces at the end count.
func trimmed(d Datum, _ Env) (Datum, error) { return strings.TrimRight(d.(string), " "), nil }

// rangeKinds are PostgreSQL's range types, by their OIDs and those of their multiranges.
func rangeKinds() map[OID]*ranges.Kind {
	out := map[OID]*ranges.Kind{}
	for _, t := range pgdata.Types() {
		if t.Kind != 'r' {
			continue
		}
		k := NewRangeKind(t.OID, t.Subtype)
		k.Multi, k.Next = MultirangeOf(t.OID), successor(t.Subtype)
		out[k.OID], out[k.Multi] = k, k
	}
	return out
}

// RangeKind gives what is known of a range type, or of that behind a multirange type; nil
// for any other.
func RangeKind(oid OID) *ranges.Kind {
	tables.once.Do(fillTables)
	return tables.ranges[oid]
}

// successor gives the next value of types that have one, nil for the others.
func successor(elem OID) func(v any) (any, error) {
	switch elem {
	case Int4:
		return func(v any) (any, error) { return narrow(int64(v.(int32))+1, Int4) }
	case Int8:
		return func(v any) (any, error) {
			if v.(int64) == math.MaxInt64 {
				return nil, OutOfRange(Int8)
			}
			return v.(int64) + 1, nil
		}
	case DateOID:
		return func(v any) (any, error) {
			d := v.(Date)
			if d.IsInfinite() {
				return nil, nil
			}
			if !datetime.DateFits(int64(d) + 1) {
				return nil, OutOfRange(DateOID)
			}
			return d + 1, nil
		}
	}
	return nil
}

// addRanges adds ranges and multiranges.
func addRanges() {
	tables.ranges = rangeKinds()
	for oid, k := range tables.ranges {
		if oid == k.OID {
			tables.readers[oid] = reader{
				text:   func(s string, env Env) (Datum, error) { return checked(k.Read(s, env)) },
				binary: func(b []byte) (Datum, error) { return checked(k.DecodeRange(b)) },
			}
			tables.casts[castPair{oid, k.Multi}] = func(d Datum, _ Env) (Datum, error) { return ranges.SetOf(d.(*ranges.Range)), nil }
			continue
		}
		tables.readers[oid] = reader{
			text:   func(s string, env Env) (Datum, error) { return checked(k.ReadMulti(s, env)) },
			binary: func(b []byte) (Datum, error) { return checked(k.DecodeMulti(b)) },
		}
	}
}

// NewRangeKind describes a continuous range type over one of PostgreSQL's own types.
func NewRangeKind(oid, elem OID) *ranges.Kind {
	return &ranges.Kind{
		OID: oid, Elem: elem,
		Compare: func(a, b any) int { return Compare(a, b, elem) },
		Parse:   func(s string, env any) (any, error) { return parseText(elem, s, env.(Env)) },
		Text:    func(v any, loc *time.Location) string { return FormatText(elem, v, loc) },
		Decode:  func(b []byte) (any, error) { return DecodeBinary(elem, b) },
		Binary: func(v any) []byte {
			b, _ := AppendBinary(nil, elem, v) // elem is the type of v
			return b
		},
	}
}
