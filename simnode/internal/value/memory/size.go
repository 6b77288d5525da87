package memory

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/bitstring"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/ltree"
	"github.com/anywriter/anywriter/simnode/internal/value/ranges"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
	"github.com/anywriter/anywriter/simnode/internal/value/vector"
	"github.com/anywriter/anywriter/simnode/internal/value/xml"
)

// Sizes in bytes of what Go makes of values.
const (
	// DatumBytes is a place in a row or an array.
	DatumBytes = 16
	// SliceBytes is the head of a row.
	SliceBytes = 24
	// EntryBytes is an entry of a map by strings, with its share of free places.
	EntryBytes = 64
	// JSONBytes is one item of a jsonb, with its place in the item around it.
	JSONBytes = 128
)

// most ends the measuring of values whose parts are shared so often that it would take for ever.
const most = 1 << 34

// Row estimates the bytes of a row or of the elements of an array, with all that they refer to.
func Row(row []types.Datum) int64 {
	n := DatumBytes * int64(len(row))
	for _, d := range row {
		switch v := d.(type) {
		case nil, bool:
		case int32, int64, float64:
			n += 8
		case string:
			n += DatumBytes + int64(len(v))
		default:
			if n += Value(d); n > most {
				return n
			}
		}
	}
	return n
}

// Value estimates the bytes of a value, with all that it refers to.
func Value(d types.Datum) int64 {
	switch v := d.(type) {
	case *types.Array:
		return 80 + Row(v.Items)
	case *types.Record:
		return 2*SliceBytes + Row(v.Values)
	case *jsonb.Value:
		return document(v)
	case *apd.Decimal:
		return 48 + int64(v.Coeff.BitLen()/8)
	case *hstore.Map:
		n := Shallow(d)
		for _, p := range v.Pairs {
			n += int64(len(p.Key)) + Shallow(p.Value)
		}
		return n
	case *ranges.Range:
		return 128
	case nil, bool:
		return 0
	case int16, int32, int64, float64:
		return 8
	}
	return SliceBytes + Shallow(d)
}

// Shallow estimates in constant time what a copy of a value takes that shares the value's
// parts. It is 0 for types of a fixed size.
func Shallow(d types.Datum) int64 {
	switch v := d.(type) {
	case string:
		return int64(len(v))
	case []byte:
		return int64(len(v))
	case jsonb.Text:
		return int64(len(v))
	case xml.Text:
		return int64(len(v))
	case citext.Text:
		return int64(len(v))
	case ltree.Path:
		return int64(len(v))
	case bitstring.Bits:
		return int64(len(v.Bytes))
	case *vector.Dense:
		return 4 * int64(v.Dims())
	case *vector.Sparse:
		return 8 * int64(v.NonZero())
	case *types.Array:
		return DatumBytes * int64(len(v.Items))
	case *jsonb.Value:
		return int64(8*len(v.Items) + len(v.Str))
	case *hstore.Map:
		return 48 * int64(len(v.Pairs))
	case *textsearch.Vector:
		return 64 * int64(len(v.Lexemes))
	case *ranges.Multi:
		return 128 * int64(len(v.Ranges))
	}
	return 0
}

func document(v *jsonb.Value) int64 {
	n := JSONBytes + int64(len(v.Str))
	if v.Num != nil {
		n += Value(v.Num)
	}
	for _, key := range v.Keys {
		n += DatumBytes + int64(len(key))
	}
	for i := 0; i < len(v.Items) && n <= most; i++ {
		n += document(v.Items[i])
	}
	return n
}
