package types

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"
	"unsafe"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/xml"
)

// MaxRowBytes bounds the values of a stored row. A row can't be cut into parts, so every other
// commit waits while it is copied: some ten milliseconds at this size.
const MaxRowBytes = 64 << 20

// sharedBytes is the size from which a decoded text or bytea aliases its row form. Otherwise
// each node would hold a second copy of it.
const sharedBytes = 2 << 10

var errShortRow = errors.New("types: encoded row ends early")

// EncodeRow gives the row form of commit records: a NULL bitmap, then each value
// that is not NULL; integers as varints, strings with their length. Equal rows give
// equal bytes; the scale of a numeric is kept. A datum that does not fit its OID is
// a defect of the caller and panics.
func EncodeRow(row Row, oids []OID) []byte {
	return AppendRow(make([]byte, 0, 16+8*len(oids)), row, oids)
}

// AppendRow appends what EncodeRow gives.
func AppendRow(buf []byte, row Row, oids []OID) []byte {
	start := len(buf)
	buf = append(buf, make([]byte, (len(oids)+7)/8)...)
	for i, d := range row {
		if d == nil {
			buf[start+i/8] |= 1 << (i % 8)
		}
	}
	for i, d := range row {
		switch {
		case d == nil:
		case hasRowForm(oids[i]):
			buf = appendValue(buf, oids[i], d)
		default:
			buf = appendTagged(buf, d)
		}
	}
	return buf
}

// CheckRow tells whether a row will come back from its row form. Functions make values that
// clients can't send, and what reads a row refuses those; in the log it would be too late.
// A row above MaxRowBytes is 54000.
func CheckRow(row Row, oids []OID) error { return CheckChangedRow(row, nil, oids) }

// CheckChangedRow is CheckRow for a row that replaces old, which has passed the check. old may be nil.
func CheckChangedRow(row, old Row, oids []OID) error {
	size := 0
	for i, d := range row {
		switch v := d.(type) {
		case string:
			size += len(v)
		case []byte:
			size += len(v)
		}
		switch v := d.(type) {
		case nil:
			continue
		case Value, *Array, *Record:
		case *apd.Decimal:
			if oids[i] == Numeric && v.Exponent <= 0 && v.Exponent >= -MaxNumericScale {
				continue
			}
		default:
			if form := TypeOf(d); form == oids[i] || form == Text && isText(oids[i]) || !hasRowForm(oids[i]) {
				continue
			}
		}
		encoded := EncodeRow(row[i:i+1], oids[i:i+1])
		if size += len(encoded); size > MaxRowBytes {
			break
		}
		if old != nil && Identical(d, old[i]) {
			continue
		}
		if _, err := DecodeRow(encoded, oids[i:i+1]); err != nil {
			return err
		}
	}
	if size > MaxRowBytes {
		return sqlerr.New("54000", "row is too big: size %d, maximum size %d", size, MaxRowBytes)
	}
	return nil
}

// Identical reports whether b is a copy of the datum a, as is a column that an UPDATE doesn't set. Datums that are
// merely equal may not be identical.
func Identical(a, b Datum) bool {
	switch a.(type) {
	case nil, bool, int16, int32, int64, uint32, string, time.Time, Timestamp, Date, [16]byte:
		return a == b
	}
	return reflect.TypeOf(a).Kind() == reflect.Pointer && a == b
}

func isText(oid OID) bool {
	switch oid {
	case Text, Varchar, Bpchar, Name, Unknown, CharOID:
		return true
	}
	return false
}

func appendValue(buf []byte, oid OID, d Datum) []byte {
	switch v := d.(type) {
	case float32:
		return binary.BigEndian.AppendUint32(buf, math.Float32bits(v))
	case Regclass:
		return binary.AppendVarint(buf, int64(v.OID))
	case xml.Text: // its binary form may lack the declaration
		return appendString(buf, string(v))
	case Value:
		body := v.AppendBinary(nil)
		buf = binary.AppendUvarint(buf, uint64(len(body)))
		return append(buf, body...)
	case int16, int32, int64, uint32:
		return binary.AppendVarint(buf, toInt64(d))
	case string:
		buf = binary.AppendUvarint(buf, uint64(len(v)))
		return append(buf, v...)
	case []byte:
		buf = binary.AppendUvarint(buf, uint64(len(v)))
		return append(buf, v...)
	case float64:
		return binary.BigEndian.AppendUint64(buf, math.Float64bits(v))
	case *apd.Decimal:
		number := appendNumericBinary(nil, v)
		buf = binary.AppendUvarint(buf, uint64(len(number)))
		return append(buf, number...)
	case bool:
		if v {
			return append(buf, 1)
		}
		return append(buf, 0)
	case time.Time:
		return binary.AppendVarint(buf, datetime.Micros(v))
	case Timestamp:
		return binary.AppendVarint(buf, int64(v))
	case Date:
		return binary.AppendVarint(buf, int64(v))
	case [16]byte:
		return append(buf, v[:]...)
	case Void:
		return buf
	}
	panic(fmt.Sprintf("types: cannot encode %T as type %d", d, oid))
}

// DecodeRow is the inverse of EncodeRow for the same types. It never keeps b. An
// error means that the bytes are not a row of these types.
func DecodeRow(b []byte, oids []OID) (Row, error) {
	return DecodeColumns(make(Row, len(oids)), b, oids, nil)
}

// DecodeColumns is DecodeRow into a row of the right length. Columns that aren't wanted may be
// left NULL; nil wants all.
func DecodeColumns(row Row, b []byte, oids []OID, wanted []bool) (Row, error) {
	if err := DecodeLeading(row, b, len(oids), oids, wanted); err != nil {
		return nil, err
	}
	return row, nil
}

// DecodeLeading is DecodeColumns for the first len(oids) values of a row that has width values.
func DecodeLeading(row Row, b []byte, width int, oids []OID, wanted []bool) error {
	size := (width + 7) / 8
	if len(b) < size {
		return errShortRow
	}
	nulls, rest := b[:size], b[size:]
	clear(row)
	var err error
	for i, oid := range oids {
		if nulls[i/8]&(1<<(i%8)) != 0 {
			continue
		}
		if wanted != nil && !wanted[i] {
			if n := valueSize(rest, oid); n > 0 {
				rest = rest[n:]
				continue
			}
		}
		if !hasRowForm(oid) {
			r := taggedReader{rest: rest}
			if row[i], rest, err = r.value(), r.rest, r.err; err != nil {
				return err
			}
			continue
		}
		if row[i], rest, err = readValue(rest, oid); err != nil {
			return err
		}
	}
	if len(rest) > 0 && width == len(oids) {
		return fmt.Errorf("types: %d bytes left after a row of %d columns", len(rest), len(oids))
	}
	return nil
}

// DiffColumns compares two encoded rows of the same types, and sets changed for each column whose bytes differ.
// A long value always counts as changed, because its datum may keep its row's bytes alive. No value is decoded, so the
// result is false if a row is damaged or has a value whose size only decoding tells.
func DiffColumns(changed []bool, a, b []byte, oids []OID) bool {
	size := (len(oids) + 7) / 8
	if len(a) < size || len(b) < size {
		return false
	}
	nullsA, nullsB, a, b := a[:size], b[:size], a[size:], b[size:]
	for i, oid := range oids {
		sizeA, okA := columnSize(nullsA, i, a, oid)
		sizeB, okB := columnSize(nullsB, i, b, oid)
		if !okA || !okB {
			return false
		}
		changed[i] = sizeA >= sharedBytes || !bytes.Equal(a[:sizeA], b[:sizeB])
		a, b = a[sizeA:], b[sizeB:]
	}
	return len(a) == 0 && len(b) == 0
}

// columnSize is valueSize for column i of a row, which takes no bytes if it is NULL.
func columnSize(nulls []byte, i int, b []byte, oid OID) (size int, ok bool) {
	if nulls[i/8]&(1<<(i%8)) != 0 {
		return 0, true
	}
	size = valueSize(b, oid)
	return size, size > 0
}

// valueSize gives the length of the value that b begins with. It is not positive if the value has
// to be read for that, or is damaged.
func valueSize(b []byte, oid OID) (size int) {
	switch oid {
	case Int2, Int4, Int8, OidOID, DateOID, TimestampOID, Timestamptz, RegclassOID:
		_, size = binary.Uvarint(b)
	case Text, Varchar, Bpchar, Name, Unknown, CharOID, Bytea, Numeric:
		size = prefixedSize(b)
	case Bool:
		size = 1
	case Float4:
		size = 4
	case Float8:
		size = 8
	case UUID:
		size = 16
	case VoidOID:
	default:
		if _, ok := readerOf(oid); ok {
			return prefixedSize(b)
		}
		return taggedSize(b)
	}
	if size > len(b) {
		return 0
	}
	return size
}

// prefixedSize is valueSize for a value that begins with its length.
func prefixedSize(b []byte) int {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return 0
	}
	return size + int(n)
}

func readValue(b []byte, oid OID) (Datum, []byte, error) {
	if r, ok := readerOf(oid); ok {
		n, k := binary.Uvarint(b)
		if k <= 0 || n > uint64(len(b)-k) {
			return nil, nil, errShortRow
		}
		d, err := r.binary(b[k : k+int(n)])
		return d, b[k+int(n):], err
	}
	switch oid {
	case Int2, Int4, Int8, OidOID, DateOID, TimestampOID, Timestamptz, RegclassOID:
		v, n := binary.Varint(b)
		if n <= 0 {
			return nil, nil, errShortRow
		}
		return integerValue(v, oid), b[n:], nil
	case Text, Varchar, Bpchar, Name, Unknown, CharOID, Bytea, Numeric:
		n, k := binary.Uvarint(b)
		if k <= 0 || n > uint64(len(b)-k) {
			return nil, nil, errShortRow
		}
		value, rest := b[k:k+int(n)], b[k+int(n):]
		switch {
		case oid == Numeric:
			d, err := decodeNumericBinary(value)
			return d, rest, err
		case oid == Bytea && n >= sharedBytes:
			return value[:n:n], rest, nil
		case oid == Bytea:
			return append([]byte{}, value...), rest, nil
		case n >= sharedBytes:
			return unsafe.String(&value[0], n), rest, nil
		}
		return string(value), rest, nil
	case Float4:
		if len(b) < 4 {
			return nil, nil, errShortRow
		}
		return math.Float32frombits(binary.BigEndian.Uint32(b)), b[4:], nil
	case Float8:
		if len(b) < 8 {
			return nil, nil, errShortRow
		}
		return math.Float64frombits(binary.BigEndian.Uint64(b)), b[8:], nil
	case Bool:
		if len(b) < 1 {
			return nil, nil, errShortRow
		}
		return b[0] != 0, b[1:], nil
	case UUID:
		if len(b) < 16 {
			return nil, nil, errShortRow
		}
		return [16]byte(b), b[16:], nil
	case VoidOID:
		return Void{}, b, nil
	}
	return nil, nil, fmt.Errorf("types: no row form for type %d", oid)
}

func integerValue(v int64, oid OID) Datum {
	switch oid {
	case Int2:
		return int16(v)
	case Int4:
		return int32(v)
	case OidOID:
		return uint32(v)
	case DateOID:
		return Date(v)
	case TimestampOID:
		return Timestamp(v)
	case Timestamptz:
		return datetime.FromMicros(v)
	case RegclassOID:
		return Regclass{OID: uint32(v), Open: true}
	}
	return v
}
