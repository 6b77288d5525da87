package types

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/ranges"
)

// Values of arrays, composites and types that users made are stored with what they are
// made of, so that a row can be read without a catalog.
const (
	tagNull byte = iota
	tagPlain
	tagArray
	tagRecord
	tagEnum
	tagUserRange
	tagCollatedRecord // a record whose fields each have a collation after their type modifier
)

// hasRowForm reports whether readValue knows the type by its OID alone.
func hasRowForm(oid OID) bool {
	switch oid {
	case Int2, Int4, Int8, OidOID, DateOID, TimestampOID, Timestamptz, Text, Varchar, Bpchar, Name, Unknown, CharOID,
		Bytea, Numeric, Float4, Float8, Bool, UUID, VoidOID, RegclassOID:
		return true
	}
	_, ok := readerOf(oid)
	return ok
}

func appendString(buf []byte, s string) []byte {
	return append(binary.AppendUvarint(buf, uint64(len(s))), s...)
}

func appendTagged(buf []byte, d Datum) []byte {
	if r, ok := d.(*ranges.Range); ok && isUsers(r.Kind.OID) {
		buf = binary.AppendUvarint(binary.AppendUvarint(append(buf, tagUserRange), uint64(r.Kind.OID)), uint64(r.Kind.Elem))
		return appendValue(buf, r.Kind.OID, r)
	}
	switch v := d.(type) {
	case nil:
		return append(buf, tagNull)
	case *Array:
		buf = binary.AppendUvarint(append(buf, tagArray), uint64(v.Elem))
		buf = append(buf, byte(len(v.Dims)))
		for _, dim := range v.Dims {
			buf = binary.AppendVarint(binary.AppendVarint(buf, int64(dim.Length)), int64(dim.Lower))
		}
		for _, item := range v.Items {
			buf = appendTagged(buf, item)
		}
		return buf
	case *Record:
		return appendTaggedRecord(buf, v)
	case Enum:
		buf = binary.BigEndian.AppendUint32(append(buf, tagEnum), math.Float32bits(v.Order))
		return appendString(buf, v.Label)
	}
	oid := TypeOf(d)
	return appendValue(binary.AppendUvarint(append(buf, tagPlain), uint64(oid)), oid, d)
}

func appendTaggedRecord(buf []byte, r *Record) []byte {
	tag := tagRecord
	if slices.ContainsFunc(r.Fields, func(f Field) bool { return f.Collation != collation.Collation{} }) {
		tag = tagCollatedRecord
	}
	buf = binary.AppendUvarint(append(buf, tag), uint64(len(r.Fields)))
	for i, f := range r.Fields {
		buf = binary.AppendUvarint(appendString(buf, f.Name), uint64(f.Type))
		buf = binary.AppendVarint(buf, int64(f.TypMod))
		if tag == tagCollatedRecord {
			buf = appendString(buf, f.Collation.Stored())
		}
		buf = appendTagged(buf, r.Values[i])
	}
	return buf
}

// TypeOf gives a type whose values look like d. Text stands for all string types, and
// record for all composites.
func TypeOf(d Datum) OID {
	switch v := d.(type) {
	case int16:
		return Int2
	case int32:
		return Int4
	case int64:
		return Int8
	case uint32:
		return OidOID
	case float32:
		return Float4
	case float64:
		return Float8
	case bool:
		return Bool
	case []byte:
		return Bytea
	case time.Time:
		return Timestamptz
	case Timestamp:
		return TimestampOID
	case Date:
		return DateOID
	case [16]byte:
		return UUID
	case Regclass:
		return RegclassOID
	case Void:
		return VoidOID
	case *apd.Decimal:
		return Numeric
	case *Record:
		return RecordOID
	case *Array:
		info, _ := Lookup(v.Elem)
		return info.Array
	case Value:
		return v.Type()
	default:
		return Text
	}
}

// taggedReader reads what appendTagged has written.
type taggedReader struct {
	rest []byte
	err  error
}

func (r *taggedReader) take(n int) []byte {
	if r.err != nil || n < 0 || n > len(r.rest) {
		r.err = errShortRow
		return make([]byte, max(min(n, 8), 0))
	}
	out := r.rest[:n]
	r.rest = r.rest[n:]
	return out
}

func (r *taggedReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	r.take(max(n, 0))
	if n <= 0 {
		r.err = errShortRow
	}
	return v
}

func (r *taggedReader) varint() int64 {
	v, n := binary.Varint(r.rest)
	r.take(max(n, 0))
	if n <= 0 {
		r.err = errShortRow
	}
	return v
}

func (r *taggedReader) string() string { return string(r.take(int(r.uvarint()))) }

func (r *taggedReader) value() Datum {
	if r.err != nil {
		return nil
	}
	switch tag := r.take(1)[0]; tag {
	case tagNull:
		return nil
	case tagPlain:
		oid := OID(r.uvarint())
		d, rest, err := readValue(r.rest, oid)
		if err != nil {
			r.err = err
			return nil
		}
		r.rest = rest
		return d
	case tagArray:
		return r.array()
	case tagRecord, tagCollatedRecord:
		out := &Record{}
		for n := r.uvarint(); n > 0 && r.err == nil; n-- {
			f := Field{Name: r.string(), Type: OID(r.uvarint()), TypMod: int32(r.varint())}
			if tag == tagCollatedRecord {
				f.Collation = collation.FromStored(r.string())
			}
			out.Fields, out.Values = append(out.Fields, f), append(out.Values, r.value())
		}
		return out
	case tagUserRange:
		d, err := NewRangeKind(OID(r.uvarint()), OID(r.uvarint())).DecodeRange([]byte(r.string()))
		r.err = cmp.Or(r.err, err)
		return d
	case tagEnum:
		order := math.Float32frombits(binary.BigEndian.Uint32(r.take(4)))
		return Enum{Order: order, Label: r.string()}
	default:
		r.err = fmt.Errorf("types: unknown tag %d in a row", tag)
		return nil
	}
}

func (r *taggedReader) array() Datum {
	out := &Array{Elem: OID(r.uvarint())}
	var count int64
	for out.Dims, count = r.dims(nil); count > 0 && r.err == nil; count-- {
		out.Items = append(out.Items, r.value())
	}
	return out
}

// dims appends the dimensions of an array to an empty slice, and returns its number of items.
func (r *taggedReader) dims(dims []Dim) (_ []Dim, count int64) {
	n := int(r.take(1)[0])
	count = int64(min(n, 1))
	for range n {
		dims = append(dims, Dim{Length: int32(r.varint()), Lower: int32(r.varint())})
		count *= int64(dims[len(dims)-1].Length)
	}
	return dims, count
}

// taggedSize is valueSize for what appendTagged has written.
func taggedSize(b []byte) int {
	r := taggedReader{rest: b}
	if !r.skip() {
		return 0
	}
	return len(b) - len(r.rest)
}

// skip passes over a value. It returns false for records and for ranges that users made, which have to be read.
func (r *taggedReader) skip() bool {
	switch r.take(1)[0] {
	case tagNull:
	case tagPlain:
		oid := OID(r.uvarint())
		size := valueSize(r.rest, oid)
		if size <= 0 {
			return false
		}
		r.take(size)
	case tagArray:
		r.uvarint()
		for _, count := r.dims(make([]Dim, 0, 2)); count > 0; count-- {
			if !r.skip() {
				return false
			}
		}
	case tagEnum:
		r.take(4)
		r.take(int(r.uvarint()))
	default:
		return false
	}
	return r.err == nil
}
