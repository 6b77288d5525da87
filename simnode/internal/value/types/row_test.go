package types

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
)

func drawValue(t *rapid.T, oid OID) Datum {
	switch oid {
	case Int2:
		return rapid.Int16().Draw(t, "int2")
	case Int4:
		return rapid.Int32().Draw(t, "int4")
	case Int8:
		return rapid.Int64().Draw(t, "int8")
	case OidOID:
		return rapid.Uint32().Draw(t, "oid")
	case Float8:
		return rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{math.Inf(1), math.Copysign(0, -1)})).Draw(t, "float8")
	case Numeric:
		text := rapid.OneOf(rapid.StringMatching(`-?[0-9]{1,30}(\.[0-9]{0,30})?`), rapid.SampledFrom([]string{"NaN", "-Infinity", "1e300", "0e-9"}))
		d, err := ParseText(Numeric, NoTypmod, text.Draw(t, "numeric"))
		require.NoError(t, err)
		return d
	case Text, Varchar, Name, Unknown:
		return rapid.String().Draw(t, "text")
	case Bytea:
		return rapid.SliceOf(rapid.Byte()).Draw(t, "bytea")
	case Bool:
		return rapid.Bool().Draw(t, "bool")
	case DateOID:
		return Date(rapid.Int32().Draw(t, "date"))
	case Timestamptz:
		return datetime.FromMicros(rapid.OneOf(rapid.Int64Range(datetime.MinMicros, datetime.EndMicros-1), rapid.SampledFrom([]int64{math.MaxInt64, math.MinInt64})).Draw(t, "time"))
	case VoidOID:
		return Void{}
	}
	return [16]byte(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "uuid"))
}

// stored is every type that a row can hold.
func stored() []OID {
	return []OID{
		Bool, Bytea, Name, Int8, Int2, Int4, Text, OidOID, Float8, Unknown, Varchar, DateOID, Timestamptz, Numeric, UUID, VoidOID,
	}
}

func drawTyped(t *rapid.T) (Row, []OID) {
	oids := rapid.SliceOfN(rapid.SampledFrom(stored()), 0, 12).Draw(t, "types")
	row := make(Row, len(oids))
	for i, oid := range oids {
		if rapid.IntRange(0, 4).Draw(t, "null") > 0 {
			row[i] = drawValue(t, oid)
		}
	}
	return row, oids
}

func TestRowsComeBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		row, oids := drawTyped(t)
		b := EncodeRow(row, oids)
		back, err := DecodeRow(b, oids)
		require.NoError(t, err)
		require.Equal(t, b, EncodeRow(back, oids), "one row, one form")
		for i, oid := range oids {
			require.Zero(t, Compare(row[i], back[i], oid))
			require.Equal(t, FormatText(oid, row[i], nil), FormatText(oid, back[i], nil), "the scale of a numeric is kept too")
		}
		if len(b) > 0 {
			_, err = DecodeRow(b[:len(b)-1], oids)
			require.Error(t, err)
		}
		_, err = DecodeRow(append(b, 0), oids)
		require.Error(t, err)
	})
}

func TestTextAndBinaryComeBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		oid := rapid.SampledFrom([]OID{Bool, Bytea, Int8, Int2, Int4, OidOID, Float8, DateOID, Timestamptz, Numeric, UUID}).Draw(t, "type")
		d := drawValue(t, oid)
		if day, ok := d.(Date); ok && !day.IsInfinite() && !datetime.DateFits(int64(day)) {
			t.Skip("not a date")
		}
		text := FormatText(oid, d, nil)
		back, err := ParseText(oid, NoTypmod, text)
		require.NoError(t, err, text)
		require.Zero(t, Compare(d, back, oid), text)
		b, err := AppendBinary(nil, oid, d)
		require.NoError(t, err)
		back, err = DecodeBinary(oid, b)
		require.NoError(t, err)
		require.Equal(t, text, FormatText(oid, back, nil))
	})
}

func FuzzDecodeRow(f *testing.F) {
	f.Add([]byte{0, 0, 1, 2, 3})
	f.Fuzz(func(t *testing.T, b []byte) {
		oids := stored()
		row, err := DecodeRow(b, oids)
		if err != nil {
			return
		}
		if _, err := DecodeRow(EncodeRow(row, oids), oids); err != nil {
			t.Fatal(err)
		}
	})
}

func FuzzParseText(f *testing.F) {
	for _, s := range []string{"1", "1e5", "2024-01-02 03:04:05.6+07", "Jan-08-1999", `\x00`, "NaN", "-0.0", "0x1p-2", "{a0}"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, oid := range stored() {
			d, err := ParseText(oid, NoTypmod, s)
			if err != nil || oid == VoidOID {
				continue
			}
			text := FormatText(oid, d, time.UTC)
			again, err := ParseText(oid, NoTypmod, text)
			if err != nil || Compare(d, again, oid) != 0 {
				t.Fatalf("type %d: %q gives %v, its text %q gives %v (%v)", oid, s, d, text, again, err)
			}
		}
	})
}

func FuzzDecodeBinary(f *testing.F) {
	f.Add([]byte{0, 1, 0, 0, 0, 0, 0, 2, 0, 9})
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, oid := range stored() {
			d, err := DecodeBinary(oid, b)
			if err != nil || oid == VoidOID {
				continue
			}
			out, err := AppendBinary(nil, oid, d)
			if err != nil {
				t.Fatal(err)
			}
			again, err := DecodeBinary(oid, out)
			if err != nil || Compare(d, again, oid) != 0 {
				t.Fatalf("type %d: %x gives %v, written %x gives %v (%v)", oid, b, d, out, again, err)
			}
		}
	})
}

// A value in the form of another type is refused if it would not come back.
func TestCheckRow(t *testing.T) {
	require.NoError(t, CheckRow(Row{int16(5), nil, "a", Date(3)}, []OID{Int4, Int4, Bpchar, DateOID}))
	require.Error(t, CheckRow(Row{int64(5)}, []OID{Float8}))
	require.Error(t, CheckRow(Row{"no number"}, []OID{Int4}))
	require.Error(t, CheckRow(Row{int32(1)}, []OID{Text}))
}

// An unchanged value counts for the size of a row, but isn't decoded again. A changed one is.
func TestCheckChangedRow(t *testing.T) {
	oids := []OID{Int4, Text}
	require.Error(t, CheckChangedRow(Row{int32(1), int32(2)}, Row{int32(1), "a"}, oids))

	half := strings.Repeat("a", MaxRowBytes/2+1)
	array := &Array{Elem: Text, Dims: []Dim{{Length: 1, Lower: 1}}, Items: []Datum{half}}
	oids = []OID{TypeOf(array), Text}
	require.NoError(t, CheckChangedRow(Row{array, "b"}, Row{array, "a"}, oids))
	require.ErrorContains(t, CheckChangedRow(Row{array, half}, Row{array, "a"}, oids), "row is too big")
}

// drawNested is drawTyped with values that have a reader or a tag, at any position.
func drawNested(t *rapid.T) (Row, []OID) {
	row, oids := drawTyped(t)
	document, err := ParseText(JSONB, NoTypmod, `{"a": [1, "b"]}`)
	require.NoError(t, err)
	array := &Array{Elem: Text, Dims: []Dim{{Length: 2, Lower: 1}}, Items: []Datum{drawValue(t, Text), nil}}
	for _, d := range []Datum{document, array, float32(1)} {
		at := rapid.IntRange(0, len(row)).Draw(t, "position")
		row, oids = slices.Insert(row, at, d), slices.Insert(oids, at, TypeOf(d))
	}
	return row, oids
}

func TestUnwantedColumnsAreSkipped(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		row, oids := drawNested(t)
		wanted := rapid.SliceOfN(rapid.Bool(), len(row), len(row)).Draw(t, "wanted")
		back, err := DecodeColumns(make(Row, len(row)), EncodeRow(row, oids), oids, wanted)
		require.NoError(t, err)
		for i, oid := range oids {
			if wanted[i] {
				require.Zero(t, Compare(row[i], back[i], oid))
			} else if oid != VoidOID {
				require.Nil(t, back[i])
			}
		}
	})
}

func TestDiffColumnsFindsTheChangedOne(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		row, oids := drawNested(t)
		if slices.Contains(oids, VoidOID) {
			t.Skip("void has no size")
		}
		next, at := slices.Clone(row), rapid.IntRange(0, len(row)-1).Draw(t, "column")
		next[at] = nil
		a, b := EncodeRow(row, oids), EncodeRow(next, oids)
		changed, want := make([]bool, len(row)), make([]bool, len(row))
		want[at] = row[at] != nil
		require.True(t, DiffColumns(changed, a, b, oids))
		require.Equal(t, want, changed)
		require.False(t, DiffColumns(changed, a, a[:len(a)-1], oids), "a damaged row")
	})
}

func TestALongValueCountsAsChanged(t *testing.T) {
	oids, changed := []OID{Text}, []bool{false}
	b := EncodeRow(Row{strings.Repeat("a", sharedBytes)}, oids)
	require.True(t, DiffColumns(changed, b, b, oids))
	require.True(t, changed[0])
}
