package argmemo

import (
	"encoding/binary"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"
)

// encoding is an argument as pgx has encoded it for one type, or the error of that.
type encoding struct {
	// paramType is nil if the connection doesn't know the parameter's type.
	paramType *pgtype.Type
	format    int16
	// value is nil for NULL.
	value []byte
	err   error
}

// moveTo reports whether a type is the encoding's own, and if so, gives the value that type's OIDs.
// Servers that aren't physical copies each give a type their own OID.
func (e *encoding) moveTo(t *pgtype.Type) bool {
	if !isSameType(e.paramType, t) {
		return false
	}
	if e.format == pgtype.BinaryFormatCode && t != e.paramType {
		setOIDs(e.value, t)
	}
	e.paramType = t
	return true
}

// isSameType reports whether two types differ at most in their OIDs. pgx encodes a value in the same way
// for all types that it doesn't know.
func isSameType(a, b *pgtype.Type) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Name == b.Name && reflect.TypeOf(a.Codec) == reflect.TypeOf(b.Codec) && slices.EqualFunc(partsOf(a), partsOf(b), isSameType)
}

func partsOf(t *pgtype.Type) (parts []*pgtype.Type) {
	switch codec := t.Codec.(type) {
	case *pgtype.ArrayCodec:
		parts = append(parts, codec.ElementType)
	case *pgtype.RangeCodec:
		parts = append(parts, codec.ElementType)
	case *pgtype.MultirangeCodec:
		parts = append(parts, codec.ElementType)
	case *pgtype.CompositeCodec:
		for _, field := range codec.Fields {
			parts = append(parts, field.Type)
		}
	}
	return parts
}

// setOIDs writes the OIDs of a type's parts into a value in binary format. The formats are those of
// array_send, record_send, range_send and multirange_send in PostgreSQL. The server checks the OIDs.
func setOIDs(value []byte, t *pgtype.Type) {
	rest := value
	take := func(n int) []byte {
		taken := rest[:min(max(n, 0), len(rest))]
		rest = rest[len(taken):]
		return taken
	}
	takeInt := func() int {
		if word := take(4); len(word) == 4 {
			return int(int32(binary.BigEndian.Uint32(word)))
		}
		return 0
	}
	setOID := func(part *pgtype.Type) {
		if word := take(4); len(word) == 4 {
			binary.BigEndian.PutUint32(word, part.OID)
		}
	}
	setElements := func(part *pgtype.Type) {
		for len(rest) > 0 {
			setOIDs(take(takeInt()), part)
		}
	}
	switch codec := t.Codec.(type) {
	case *pgtype.ArrayCodec:
		dimensions := takeInt()
		take(4) // the flag for NULLs
		setOID(codec.ElementType)
		take(8 * dimensions)
		setElements(codec.ElementType)
	case *pgtype.RangeCodec:
		take(1) // the flags
		setElements(codec.ElementType)
	case *pgtype.MultirangeCodec:
		take(4) // the number of ranges
		setElements(codec.ElementType)
	case *pgtype.CompositeCodec:
		take(4) // the number of fields
		for _, field := range codec.Fields {
			setOID(field.Type)
			setOIDs(take(takeInt()), field.Type)
		}
	}
}
