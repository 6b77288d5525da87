package argmemo_test

import (
	"database/sql/driver"
	"encoding/xml"
	"errors"
	"math/big"
	"net/netip"

	"github.com/jackc/pgx/v5/pgtype"
)

// This file has the types of the arguments that differential_test.go tries.

// behavior says what the methods of an argument return.
type behavior uint8

const (
	succeeds behavior = iota
	returnsNull
	fails
)

// probe is the state of an argument's methods. Its pointer makes the argument stateful.
type probe struct {
	calls    *int
	behavior behavior
}

func answerWith[T any](p probe, value T) (T, error) {
	*p.calls++
	var null T
	switch p.behavior {
	case returnsNull:
		return null, nil
	case fails:
		return null, errors.New("no value")
	default:
		return value, nil
	}
}

// must serves the methods that can't return an error.
func must[T any](value T, _ error) T { return value }

// Each of these types has one interface that pgx knows. Their results differ, so the bytes show which was used.
type (
	hasValue       struct{ probe probe }
	hasText        struct{ probe probe }
	hasInt64       struct{ probe probe }
	hasFloat64     struct{ probe probe }
	hasNumeric     struct{ probe probe }
	hasUint32      struct{ probe probe }
	hasUint64      struct{ probe probe }
	hasBits        struct{ probe probe }
	hasPrefix      struct{ probe probe }
	hasBytes       struct{ probe probe }
	hasJSON        struct{ probe probe }
	hasMarshalText struct{ probe probe }
	hasBool        struct{ probe probe }
	hasBox         struct{ probe probe }
	hasCircle      struct{ probe probe }
	hasDate        struct{ probe probe }
	hasInterval    struct{ probe probe }
	hasLine        struct{ probe probe }
	hasLseg        struct{ probe probe }
	hasPath        struct{ probe probe }
	hasPoint       struct{ probe probe }
	hasPolygon     struct{ probe probe }
	hasTID         struct{ probe probe }
	hasTime        struct{ probe probe }
	hasTimestamp   struct{ probe probe }
	hasTimestamptz struct{ probe probe }
	hasTSVector    struct{ probe probe }
	hasUUID        struct{ probe probe }
	hasHstore      struct{ probe probe }
	hasString      struct{ probe probe }
	hasXML         struct{ probe probe }
	hasArray       struct{ probe probe }
	hasRange       struct{ probe probe }
	hasMultirange  struct{ probe probe }
	hasComposite   struct{ probe probe }
	hasSkip        struct{ probe probe }
)

func (m hasValue) Value() (driver.Value, error) { return answerWith[driver.Value](m.probe, "1") }

func (m hasText) TextValue() (pgtype.Text, error) {
	return answerWith(m.probe, pgtype.Text{String: "2", Valid: true})
}

func (m hasInt64) Int64Value() (pgtype.Int8, error) {
	return answerWith(m.probe, pgtype.Int8{Int64: 1 << 20, Valid: true})
}

func (m hasFloat64) Float64Value() (pgtype.Float8, error) {
	return answerWith(m.probe, pgtype.Float8{Float64: 4.5, Valid: true})
}

func (m hasNumeric) NumericValue() (pgtype.Numeric, error) {
	return answerWith(m.probe, pgtype.Numeric{Int: big.NewInt(5), Valid: true})
}

func (m hasUint32) Uint32Value() (pgtype.Uint32, error) {
	return answerWith(m.probe, pgtype.Uint32{Uint32: 6, Valid: true})
}

func (m hasUint64) Uint64Value() (pgtype.Uint64, error) {
	return answerWith(m.probe, pgtype.Uint64{Uint64: 7, Valid: true})
}

func (m hasBits) BitsValue() (pgtype.Bits, error) {
	return answerWith(m.probe, pgtype.Bits{Bytes: []byte{8}, Len: 8, Valid: true})
}

func (m hasPrefix) NetipPrefixValue() (netip.Prefix, error) {
	return answerWith(m.probe, netip.MustParsePrefix("127.0.0.0/9"))
}

func (m hasBytes) BytesValue() ([]byte, error) { return answerWith(m.probe, []byte("10")) }

func (m hasJSON) MarshalJSON() ([]byte, error) { return answerWith(m.probe, []byte("11")) }

func (m hasMarshalText) MarshalText() ([]byte, error) { return answerWith(m.probe, []byte("12")) }

func (m hasBool) BoolValue() (pgtype.Bool, error) {
	return answerWith(m.probe, pgtype.Bool{Valid: true})
}

func (m hasBox) BoxValue() (pgtype.Box, error) { return answerWith(m.probe, pgtype.Box{Valid: true}) }

func (m hasCircle) CircleValue() (pgtype.Circle, error) {
	return answerWith(m.probe, pgtype.Circle{Valid: true})
}

func (m hasDate) DateValue() (pgtype.Date, error) {
	return answerWith(m.probe, pgtype.Date{Valid: true})
}

func (m hasInterval) IntervalValue() (pgtype.Interval, error) {
	return answerWith(m.probe, pgtype.Interval{Valid: true})
}

func (m hasLine) LineValue() (pgtype.Line, error) {
	return answerWith(m.probe, pgtype.Line{Valid: true})
}

func (m hasLseg) LsegValue() (pgtype.Lseg, error) {
	return answerWith(m.probe, pgtype.Lseg{Valid: true})
}

func (m hasPath) PathValue() (pgtype.Path, error) {
	return answerWith(m.probe, pgtype.Path{Valid: true})
}

func (m hasPoint) PointValue() (pgtype.Point, error) {
	return answerWith(m.probe, pgtype.Point{Valid: true})
}

func (m hasPolygon) PolygonValue() (pgtype.Polygon, error) {
	return answerWith(m.probe, pgtype.Polygon{Valid: true})
}

func (m hasTID) TIDValue() (pgtype.TID, error) { return answerWith(m.probe, pgtype.TID{Valid: true}) }

func (m hasTime) TimeValue() (pgtype.Time, error) {
	return answerWith(m.probe, pgtype.Time{Valid: true})
}

func (m hasTimestamp) TimestampValue() (pgtype.Timestamp, error) {
	return answerWith(m.probe, pgtype.Timestamp{Valid: true})
}

func (m hasTimestamptz) TimestamptzValue() (pgtype.Timestamptz, error) {
	return answerWith(m.probe, pgtype.Timestamptz{Valid: true})
}

func (m hasTSVector) TSVectorValue() (pgtype.TSVector, error) {
	return answerWith(m.probe, pgtype.TSVector{Valid: true})
}

func (m hasUUID) UUIDValue() (pgtype.UUID, error) {
	return answerWith(m.probe, pgtype.UUID{Valid: true})
}

func (m hasHstore) HstoreValue() (pgtype.Hstore, error) {
	return answerWith(m.probe, pgtype.Hstore{"a": nil})
}

func (m hasString) String() string { return must(answerWith(m.probe, "13")) }

func (m hasXML) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	n, err := answerWith(m.probe, 14)
	return errors.Join(err, e.EncodeElement(n, start))
}

func (m hasArray) Dimensions() []pgtype.ArrayDimension {
	return must(answerWith(m.probe, []pgtype.ArrayDimension{{Length: 1, LowerBound: 2}}))
}
func (m hasArray) Index(int) any { return must(answerWith[any](m.probe, 15)) }
func (hasArray) IndexType() any  { return 0 }

func (m hasRange) IsNull() bool                      { return !must(answerWith(m.probe, true)) }
func (hasRange) BoundTypes() (_, _ pgtype.BoundType) { return pgtype.Inclusive, pgtype.Exclusive }
func (hasRange) Bounds() (_, _ any)                  { return 16, 17 }

func (m hasMultirange) IsNull() bool   { return !must(answerWith(m.probe, true)) }
func (hasMultirange) Len() int         { return 1 }
func (m hasMultirange) Index(int) any  { return hasRange(m) }
func (m hasMultirange) IndexType() any { return hasRange(m) }

func (m hasComposite) IsNull() bool { return !must(answerWith(m.probe, true)) }
func (hasComposite) Index(int) any  { return 18 }

func (hasSkip) SkipUnderlyingTypePlan() {}

// withOneInterface returns a value for each interface.
func withOneInterface(p probe) []any {
	return []any{
		hasValue{p},
		hasText{p},
		hasInt64{p},
		hasFloat64{p},
		hasNumeric{p},
		hasUint32{p},
		hasUint64{p},
		hasBits{p},
		hasPrefix{p},
		hasBytes{p},
		hasJSON{p},
		hasMarshalText{p},
		hasBool{p},
		hasBox{p},
		hasCircle{p},
		hasDate{p},
		hasInterval{p},
		hasLine{p},
		hasLseg{p},
		hasPath{p},
		hasPoint{p},
		hasPolygon{p},
		hasTID{p},
		hasTime{p},
		hasTimestamp{p},
		hasTimestamptz{p},
		hasTSVector{p},
		hasUUID{p},
		hasHstore{p},
		hasString{p},
		hasXML{p},
		hasArray{p},
		hasRange{p},
		hasMultirange{p},
		hasComposite{p},
		hasSkip{p},
	}
}

// Each of these types has two interfaces: pairs that compete for a codec, or for its two formats.
type (
	hasValueAndText struct {
		hasValue
		hasText
	}
	hasValueAndString struct {
		hasValue
		hasString
	}
	hasValueAndInt64 struct {
		hasValue
		hasInt64
	}
	hasValueAndFloat64 struct {
		hasValue
		hasFloat64
	}
	hasValueAndNumeric struct {
		hasValue
		hasNumeric
	}
	hasValueAndJSON struct {
		hasValue
		hasJSON
	}
	hasTextAndString struct {
		hasText
		hasString
	}
	hasTextAndInt64 struct {
		hasText
		hasInt64
	}
	hasTextAndFloat64 struct {
		hasText
		hasFloat64
	}
	hasTextAndNumeric struct {
		hasText
		hasNumeric
	}
	hasTextAndJSON struct {
		hasText
		hasJSON
	}
	hasStringAndInt64 struct {
		hasString
		hasInt64
	}
	hasStringAndFloat64 struct {
		hasString
		hasFloat64
	}
	hasStringAndNumeric struct {
		hasString
		hasNumeric
	}
	hasStringAndJSON struct {
		hasString
		hasJSON
	}
	hasInt64AndFloat64 struct {
		hasInt64
		hasFloat64
	}
	hasInt64AndNumeric struct {
		hasInt64
		hasNumeric
	}
	hasInt64AndJSON struct {
		hasInt64
		hasJSON
	}
	hasFloat64AndNumeric struct {
		hasFloat64
		hasNumeric
	}
	hasFloat64AndJSON struct {
		hasFloat64
		hasJSON
	}
	hasNumericAndJSON struct {
		hasNumeric
		hasJSON
	}
	hasValueAndUint32 struct {
		hasValue
		hasUint32
	}
	hasValueAndBits struct {
		hasValue
		hasBits
	}
	hasValueAndPrefix struct {
		hasValue
		hasPrefix
	}
	hasValueAndBytes struct {
		hasValue
		hasBytes
	}
	hasValueAndXML struct {
		hasValue
		hasXML
	}
	hasValueAndUUID struct {
		hasValue
		hasUUID
	}
	hasValueAndTimestamptz struct {
		hasValue
		hasTimestamptz
	}
	hasValueAndArray struct {
		hasValue
		hasArray
	}
	hasValueAndRange struct {
		hasValue
		hasRange
	}
	hasValueAndComposite struct {
		hasValue
		hasComposite
	}
	hasTextAndUint32 struct {
		hasText
		hasUint32
	}
	hasTextAndBits struct {
		hasText
		hasBits
	}
	hasTextAndPrefix struct {
		hasText
		hasPrefix
	}
	hasTextAndBytes struct {
		hasText
		hasBytes
	}
	hasTextAndXML struct {
		hasText
		hasXML
	}
	hasTextAndUUID struct {
		hasText
		hasUUID
	}
	hasTextAndTimestamptz struct {
		hasText
		hasTimestamptz
	}
	hasTextAndArray struct {
		hasText
		hasArray
	}
	hasTextAndRange struct {
		hasText
		hasRange
	}
	hasTextAndComposite struct {
		hasText
		hasComposite
	}
	hasStringAndUint32 struct {
		hasString
		hasUint32
	}
	hasStringAndBits struct {
		hasString
		hasBits
	}
	hasStringAndPrefix struct {
		hasString
		hasPrefix
	}
	hasStringAndBytes struct {
		hasString
		hasBytes
	}
	hasStringAndXML struct {
		hasString
		hasXML
	}
	hasStringAndUUID struct {
		hasString
		hasUUID
	}
	hasStringAndTimestamptz struct {
		hasString
		hasTimestamptz
	}
	hasStringAndArray struct {
		hasString
		hasArray
	}
	hasStringAndRange struct {
		hasString
		hasRange
	}
	hasStringAndComposite struct {
		hasString
		hasComposite
	}
	hasJSONAndMarshalText struct {
		hasJSON
		hasMarshalText
	}
	hasInt64AndUint32 struct {
		hasInt64
		hasUint32
	}
	hasInt64AndUint64 struct {
		hasInt64
		hasUint64
	}
)

// withTwoInterfaces gives p to the first interface of each pair, and q to the second.
func withTwoInterfaces(p, q probe) []any {
	return []any{
		hasValueAndText{hasValue{p}, hasText{q}},
		hasValueAndString{hasValue{p}, hasString{q}},
		hasValueAndInt64{hasValue{p}, hasInt64{q}},
		hasValueAndFloat64{hasValue{p}, hasFloat64{q}},
		hasValueAndNumeric{hasValue{p}, hasNumeric{q}},
		hasValueAndJSON{hasValue{p}, hasJSON{q}},
		hasTextAndString{hasText{p}, hasString{q}},
		hasTextAndInt64{hasText{p}, hasInt64{q}},
		hasTextAndFloat64{hasText{p}, hasFloat64{q}},
		hasTextAndNumeric{hasText{p}, hasNumeric{q}},
		hasTextAndJSON{hasText{p}, hasJSON{q}},
		hasStringAndInt64{hasString{p}, hasInt64{q}},
		hasStringAndFloat64{hasString{p}, hasFloat64{q}},
		hasStringAndNumeric{hasString{p}, hasNumeric{q}},
		hasStringAndJSON{hasString{p}, hasJSON{q}},
		hasInt64AndFloat64{hasInt64{p}, hasFloat64{q}},
		hasInt64AndNumeric{hasInt64{p}, hasNumeric{q}},
		hasInt64AndJSON{hasInt64{p}, hasJSON{q}},
		hasFloat64AndNumeric{hasFloat64{p}, hasNumeric{q}},
		hasFloat64AndJSON{hasFloat64{p}, hasJSON{q}},
		hasNumericAndJSON{hasNumeric{p}, hasJSON{q}},
		hasValueAndUint32{hasValue{p}, hasUint32{q}},
		hasValueAndBits{hasValue{p}, hasBits{q}},
		hasValueAndPrefix{hasValue{p}, hasPrefix{q}},
		hasValueAndBytes{hasValue{p}, hasBytes{q}},
		hasValueAndXML{hasValue{p}, hasXML{q}},
		hasValueAndUUID{hasValue{p}, hasUUID{q}},
		hasValueAndTimestamptz{hasValue{p}, hasTimestamptz{q}},
		hasValueAndArray{hasValue{p}, hasArray{q}},
		hasValueAndRange{hasValue{p}, hasRange{q}},
		hasValueAndComposite{hasValue{p}, hasComposite{q}},
		hasTextAndUint32{hasText{p}, hasUint32{q}},
		hasTextAndBits{hasText{p}, hasBits{q}},
		hasTextAndPrefix{hasText{p}, hasPrefix{q}},
		hasTextAndBytes{hasText{p}, hasBytes{q}},
		hasTextAndXML{hasText{p}, hasXML{q}},
		hasTextAndUUID{hasText{p}, hasUUID{q}},
		hasTextAndTimestamptz{hasText{p}, hasTimestamptz{q}},
		hasTextAndArray{hasText{p}, hasArray{q}},
		hasTextAndRange{hasText{p}, hasRange{q}},
		hasTextAndComposite{hasText{p}, hasComposite{q}},
		hasStringAndUint32{hasString{p}, hasUint32{q}},
		hasStringAndBits{hasString{p}, hasBits{q}},
		hasStringAndPrefix{hasString{p}, hasPrefix{q}},
		hasStringAndBytes{hasString{p}, hasBytes{q}},
		hasStringAndXML{hasString{p}, hasXML{q}},
		hasStringAndUUID{hasString{p}, hasUUID{q}},
		hasStringAndTimestamptz{hasString{p}, hasTimestamptz{q}},
		hasStringAndArray{hasString{p}, hasArray{q}},
		hasStringAndRange{hasString{p}, hasRange{q}},
		hasStringAndComposite{hasString{p}, hasComposite{q}},
		hasJSONAndMarshalText{hasJSON{p}, hasMarshalText{q}},
		hasInt64AndUint32{hasInt64{p}, hasUint32{q}},
		hasInt64AndUint64{hasInt64{p}, hasUint64{q}},
	}
}

// These named types have a method, and a value that pgx can encode without it.
type (
	intWithString    int32
	intWithValue     int32
	intWithJSON      int32
	intWithText      int32
	intWithXML       int32
	stringWithString string
	stringWithValue  string
	stringWithJSON   string
	stringWithText   string
	stringWithXML    string
	bytesWithString  []byte
	bytesWithValue   []byte
	bytesWithJSON    []byte
	bytesWithText    []byte
	bytesWithXML     []byte
	sliceWithString  []int32
	sliceWithValue   []int32
	sliceWithJSON    []int32
	sliceWithText    []int32
	sliceWithXML     []int32
	arrayWithString  [16]byte
	arrayWithValue   [16]byte
	arrayWithJSON    [16]byte
	arrayWithText    [16]byte
	arrayWithXML     [16]byte
)

func (intWithString) String() string                                   { return "21" }
func (stringWithString) String() string                                { return "21" }
func (bytesWithString) String() string                                 { return "21" }
func (sliceWithString) String() string                                 { return "21" }
func (arrayWithString) String() string                                 { return "21" }
func (intWithValue) Value() (driver.Value, error)                      { return "22", nil }
func (stringWithValue) Value() (driver.Value, error)                   { return "22", nil }
func (bytesWithValue) Value() (driver.Value, error)                    { return "22", nil }
func (sliceWithValue) Value() (driver.Value, error)                    { return "22", nil }
func (arrayWithValue) Value() (driver.Value, error)                    { return "22", nil }
func (intWithJSON) MarshalJSON() ([]byte, error)                       { return []byte("23"), nil }
func (stringWithJSON) MarshalJSON() ([]byte, error)                    { return []byte("23"), nil }
func (bytesWithJSON) MarshalJSON() ([]byte, error)                     { return []byte("23"), nil }
func (sliceWithJSON) MarshalJSON() ([]byte, error)                     { return []byte("23"), nil }
func (arrayWithJSON) MarshalJSON() ([]byte, error)                     { return []byte("23"), nil }
func (intWithText) MarshalText() ([]byte, error)                       { return []byte("24"), nil }
func (stringWithText) MarshalText() ([]byte, error)                    { return []byte("24"), nil }
func (bytesWithText) MarshalText() ([]byte, error)                     { return []byte("24"), nil }
func (sliceWithText) MarshalText() ([]byte, error)                     { return []byte("24"), nil }
func (arrayWithText) MarshalText() ([]byte, error)                     { return []byte("24"), nil }
func (intWithXML) MarshalXML(e *xml.Encoder, s xml.StartElement) error { return e.EncodeElement(25, s) }

func (stringWithXML) MarshalXML(e *xml.Encoder, s xml.StartElement) error {
	return e.EncodeElement(25, s)
}

func (bytesWithXML) MarshalXML(e *xml.Encoder, s xml.StartElement) error {
	return e.EncodeElement(25, s)
}

func (sliceWithXML) MarshalXML(e *xml.Encoder, s xml.StartElement) error {
	return e.EncodeElement(25, s)
}

func (arrayWithXML) MarshalXML(e *xml.Encoder, s xml.StartElement) error {
	return e.EncodeElement(25, s)
}

func namedBasicValues() []any {
	return []any{
		intWithString(3), intWithValue(3), intWithJSON(3), intWithText(3), intWithXML(3),
		stringWithString("4"), stringWithValue("4"), stringWithJSON("4"), stringWithText("4"), stringWithXML("4"),
		bytesWithString("5"), bytesWithValue("5"), bytesWithJSON("5"), bytesWithText("5"), bytesWithXML("5"),
		sliceWithString{6},
		sliceWithValue{6},
		sliceWithJSON{6},
		sliceWithText{6},
		sliceWithXML{6},
		arrayWithString{6},
		arrayWithValue{6},
		arrayWithJSON{6},
		arrayWithText{6},
		arrayWithXML{6},
	}
}
