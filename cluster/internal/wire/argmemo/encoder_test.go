package argmemo_test

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/wire/argmemo"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// counter counts the calls of the methods of the types that embed it.
type counter struct{ calls *int }

func (c counter) count() {
	if c.calls != nil {
		*c.calls++
	}
}

// GoString keeps the address out of pgx's errors.
func (counter) GoString() string { return "counter" }

type valuer struct {
	counter
	value driver.Value
	err   error
}

func (v valuer) Value() (driver.Value, error) { v.count(); return v.value, v.err }

// decimal is 1.5, and has an interface for each kind of number.
type decimal struct{ counter }

func (d decimal) Value() (driver.Value, error) { d.count(); return "1.50", nil }
func (d decimal) MarshalJSON() ([]byte, error) { d.count(); return []byte("1.500"), nil }

func (d decimal) Int64Value() (pgtype.Int8, error) {
	d.count()
	return pgtype.Int8{Int64: 1, Valid: true}, nil
}

func (d decimal) Float64Value() (pgtype.Float8, error) {
	d.count()
	return pgtype.Float8{Float64: 1.5, Valid: true}, nil
}

func (d decimal) NumericValue() (pgtype.Numeric, error) {
	d.count()
	return pgtype.Numeric{Int: big.NewInt(15), Exp: -1, Valid: true}, nil
}

type document struct{ counter }

func (d *document) MarshalJSON() ([]byte, error) { d.count(); return []byte(`{"a": 1}`), nil }
func (d *document) String() string               { d.count(); return "12" }

type (
	level      int32
	levels     []level
	nilValuer  struct{}
	valuerList []valuer
)

func (level) String() string                    { return "level" }
func (levels) String() string                   { return "{9}" }
func (*nilValuer) Value() (driver.Value, error) { return "5", nil }

// sharedBuffer returns the same memory for all its values.
type sharedBuffer struct {
	buffer []byte
	value  byte
}

func (s sharedBuffer) Value() (driver.Value, error) {
	s.buffer[0] = s.value
	return s.buffer, nil
}

func arguments(c counter) []any {
	number, buffer := valuer{c, int64(7), nil}, make([]byte, 1)
	return []any{
		number, &number, (*valuer)(nil), (*nilValuer)(nil), (*document)(nil), valuerList(nil),
		valuer{c, "12", nil},
		valuer{c, "", nil},
		valuer{c, []byte{}, nil},
		valuer{c, []byte(nil), nil},
		valuer{c, nil, nil},
		valuer{c, time.Unix(1, 0).UTC(), nil},
		valuer{c, "{1,2}", nil},
		valuer{c, nil, errors.New("no value")},
		decimal{c},
		&document{c}, level(3), new(level),
		levels{1, 2},
		[]level{1},
		[]valuer{number},
		[]valuer{},
		valuerList{number},
		[1]valuer{number},
		[]*valuer{nil, &number},
		[]*nilValuer{nil},
		[][]valuer{{number}, {number}},
		[][]valuer{{number}, {}},
		[]any{1, nil, decimal{c}},
		[]*document{{c}},
		[]sharedBuffer{{buffer, 1}, {buffer, 2}},
		map[string]any{"d": &document{c}},
		struct{ D *document }{&document{c}},
		sql.Null[valuer]{V: number, Valid: true},
		pgtype.FlatArray[decimal]{{c}},
		pgtype.Array[valuer]{Elements: []valuer{number}, Dims: []pgtype.ArrayDimension{{Length: 1, LowerBound: 5}}, Valid: true},
		pgtype.Array[valuer]{},
		pgtype.Range[decimal]{Lower: decimal{c}, LowerType: pgtype.Inclusive, UpperType: pgtype.Unbounded, Valid: true},
	}
}

// unknownOID is that of a type that isn't registered, such as an enum.
const unknownOID = 99999

var paramOIDs = []uint32{
	pgtype.Int4OID, pgtype.Int8OID, pgtype.Float4OID, pgtype.Float8OID, pgtype.NumericOID, pgtype.TextOID, pgtype.VarcharOID,
	pgtype.ByteaOID, pgtype.JSONOID, pgtype.JSONBOID, pgtype.DateOID, pgtype.TimestamptzOID, pgtype.Int4ArrayOID, pgtype.Int8ArrayOID,
	pgtype.TextArrayOID, pgtype.ByteaArrayOID, pgtype.JSONArrayOID, pgtype.JSONBArrayOID, pgtype.Int4rangeOID, pgtype.NumrangeOID, unknownOID,
}

func described(oids ...uint32) *pgconn.StatementDescription {
	return &pgconn.StatementDescription{ParamOIDs: oids}
}

// sent describes the result of an encoding.
func sent(b *pgx.ExtendedQueryBuilder, err error) string {
	if err != nil {
		return "an error"
	}
	return fmt.Sprintf("%#v in %v", b.ParamValues, b.ParamFormats)
}

func sentByPgx(types *pgtype.Map, desc *pgconn.StatementDescription, args ...any) string {
	var b pgx.ExtendedQueryBuilder
	return sent(&b, b.Build(types, desc, args))
}

// The first attempt sends what pgx sends. A second sends what pgx would send for its type, or else says
// that the type has changed.
func TestAttemptsSendWhatPgxSends(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	types, calls := pgtype.NewMap(), 0
	var e argmemo.Encoder
	for i, arg := range arguments(counter{&calls}) {
		for _, first := range paramOIDs {
			for _, second := range paramOIDs {
				name := fmt.Sprintf("argument %d, a %T, for OID %d and then %d", i, arg, first, second)
				calls = 0
				wantFirst := sentByPgx(types, described(first), arg)
				callsOfPgx := calls
				wantSecond := sentByPgx(types, described(second), arg)

				var memo argmemo.Memo
				calls = 0
				require.Equal(t, wantFirst, sent(&e.ExtendedQueryBuilder, e.Encode(&memo, types, described(first), []any{arg})), name)
				if wantFirst != "an error" { // pgx doesn't ask the elements after a wrong one
					require.LessOrEqual(t, calls, callsOfPgx, name)
				}
				callsOfFirst := calls
				err := e.Encode(&memo, types, described(second), []any{arg})
				if callsOfFirst > 0 && err == nil {
					require.Equal(t, callsOfFirst, calls, name)
				}
				if err != nil && wantSecond != "an error" && first != second {
					require.ErrorContains(t, err, "type has changed", name)
					continue
				}
				require.Equal(t, wantSecond, sent(&e.ExtendedQueryBuilder, err), name)
			}
		}
		var memo argmemo.Memo
		want := sentByPgx(types, nil, 1, arg)
		for range 2 {
			calls = 0
			require.Equal(t, want, sent(&e.ExtendedQueryBuilder, e.Encode(&memo, types, nil, []any{1, arg})), "argument %d", i)
		}
		require.Zero(t, calls, "argument %d", i)
	}
}

func TestErrorsHaveTheTextOfPgx(t *testing.T) {
	types := pgtype.NewMap()
	failing := valuer{err: errors.New("no value")}
	for _, desc := range []*pgconn.StatementDescription{nil, described(pgtype.Int4OID, pgtype.Int4OID), described(pgtype.Int4OID, pgtype.Int4rangeOID)} {
		for _, arg := range []any{failing, pgtype.Range[valuer]{Lower: failing, LowerType: pgtype.Inclusive, UpperType: pgtype.Unbounded, Valid: true}} {
			want := new(pgx.ExtendedQueryBuilder).Build(types, desc, []any{1, arg})
			require.EqualError(t, new(argmemo.Encoder).Encode(new(argmemo.Memo), types, desc, []any{1, arg}), want.Error())
		}
	}
}

// registerPair registers an enum, a composite that has it, and their arrays, from an OID on.
func registerPair(oid uint32, number string) *pgtype.Map {
	types := pgtype.NewMap()
	n, _ := types.TypeForName(number)
	mood := &pgtype.Type{Name: "mood", OID: oid, Codec: &pgtype.EnumCodec{}}
	moods := &pgtype.Type{Name: "_mood", OID: oid + 1, Codec: &pgtype.ArrayCodec{ElementType: mood}}
	fields := []pgtype.CompositeCodecField{{Name: "n", Type: n}, {Name: "m", Type: moods}}
	pair := &pgtype.Type{Name: "pair", OID: oid + 2, Codec: &pgtype.CompositeCodec{Fields: fields}}
	types.RegisterTypes([]*pgtype.Type{mood, moods, pair, {Name: "_pair", OID: oid + 3, Codec: &pgtype.ArrayCodec{ElementType: pair}}})
	return types
}

func TestAnotherOIDForTheSameType(t *testing.T) {
	const here, there = 20000, 30000
	type pair struct {
		N valuer
		M []valuer
	}
	calls := 0
	mood := valuer{counter{&calls}, "happy", nil}
	both := pair{valuer{counter{&calls}, int64(7), nil}, []valuer{mood, {}}}
	for offset, arg := range []any{mood, []valuer{mood}, both, []*pair{&both, nil, &both}} {
		var e argmemo.Encoder
		var memo argmemo.Memo
		offset, other := uint32(offset), registerPair(there, "int4")
		want := sentByPgx(other, described(there+offset), arg)
		require.NoError(t, e.Encode(&memo, registerPair(here, "int4"), described(here+offset), []any{arg}))
		calls = 0
		require.NoError(t, e.Encode(&memo, other, described(there+offset), []any{arg}))
		assert.Equal(t, want, sent(&e.ExtendedQueryBuilder, nil), "%T", arg)
		assert.Zero(t, calls, "%T", arg)

		err := e.Encode(&memo, registerPair(there, "int8"), described(there+offset), []any{arg})
		assert.Equal(t, offset >= 2, err != nil, "a field of the composite has another type: %T", arg)
	}
}

func plainArguments() []any {
	n := int64(7)
	return []any{
		nil, 1, int16(1), "a",
		[]byte{1},
		time.Now(), &n,
		[]int64{1},
		[]string{"a"},
		[]any{1, "a"},
		map[string]any{"a": []any{1}},
		&sql.NullInt64{},
		sql.Null[int]{},
		pgtype.Numeric{Int: big.NewInt(1), Valid: true},
		json.RawMessage("1"), netip.MustParseAddr("::1"),
		struct{ A []string }{},
	}
}

func TestPlainArgumentsCostNoAllocation(t *testing.T) {
	types, args := pgtype.NewMap(), plainArguments()
	desc := described(slices.Repeat([]uint32{pgtype.JSONOID}, len(args))...)
	var e argmemo.Encoder
	var dst []any
	require.Zero(t, testing.AllocsPerRun(10, func() {
		var memo argmemo.Memo
		dst = e.AppendTextArgs(dst[:0], &memo, types, args)
	}))
	require.NoError(t, e.Encode(new(argmemo.Memo), types, desc, args))
}

// key has the underlying type of a UUID.
type key [16]byte

func (key) String() string { return "key" }

// largeArray is an argument whose elements have a method that pgx doesn't call for the parameter's type.
type largeArray struct {
	name string
	oid  uint32
	arg  any
}

func largeArrays(n int) []largeArray {
	const rows = 10
	one := level(1000)
	return []largeArray{
		{"integers", pgtype.Int8ArrayOID, slices.Repeat([]level{one}, n)},
		{"pointers", pgtype.Int4ArrayOID, slices.Repeat([]*level{&one, nil}, n/2)},
		{"two dimensions", pgtype.Int4ArrayOID, slices.Repeat([][]level{slices.Repeat([]level{one}, n/rows)}, rows)},
		{"UUIDs", pgtype.UUIDArrayOID, slices.Repeat([]key{{1}}, n)},
		{"FlatArray", pgtype.Int4ArrayOID, slices.Repeat(pgtype.FlatArray[level]{one}, n)},
		{"Array", pgtype.Int4ArrayOID, &pgtype.Array[level]{
			Elements: slices.Repeat([]level{one}, n), Dims: []pgtype.ArrayDimension{{Length: int32(n), LowerBound: 1}}, Valid: true,
		}},
	}
}

func TestArrayThatPgxOnlyReadsCostsNothingForEachElement(t *testing.T) {
	const elements, forTheArgument = 1000, 100 // allocations for the plans and a buffer that grows
	for _, c := range largeArrays(elements) {
		types, desc, args := pgtype.NewMap(), described(c.oid), []any{c.arg}
		var e argmemo.Encoder
		ofPgx := testing.AllocsPerRun(3, func() { require.NoError(t, e.Build(types, desc, args)) })
		ours := testing.AllocsPerRun(3, func() { require.NoError(t, e.Encode(new(argmemo.Memo), types, desc, args)) })
		assert.Less(t, ours, ofPgx+forTheArgument, c.name)
		assert.Equal(t, sentByPgx(types, desc, c.arg), sent(&e.ExtendedQueryBuilder, nil), c.name)
	}
}

// pgx calls String for text, and reads the number for an integer.
func TestArrayFollowsAChangeOfItsType(t *testing.T) {
	types, args := pgtype.NewMap(), []any{[]level{1, 2}}
	var e argmemo.Encoder
	var memo argmemo.Memo
	for _, oid := range []uint32{pgtype.Int4ArrayOID, pgtype.TextArrayOID, pgtype.Int8ArrayOID} {
		err := e.Encode(&memo, types, described(oid), args)
		assert.Equal(t, sentByPgx(types, described(oid), args...), sent(&e.ExtendedQueryBuilder, err), oid)
	}
}

func BenchmarkLargeArray(b *testing.B) {
	for _, c := range largeArrays(100_000) {
		benchmarkBesidePgx(b, c.name, c.oid, c.arg)
	}
}

func BenchmarkEncode(b *testing.B) {
	for _, c := range []struct {
		name string
		oid  uint32
		arg  any
	}{
		{"int64", pgtype.Int8OID, int64(1000)},
		{"NullInt64", pgtype.Int8OID, sql.NullInt64{Int64: 1, Valid: true}},
		{"Valuer", pgtype.Int8OID, valuer{value: int64(7)}},
		{"100 Valuers", pgtype.Int8ArrayOID, slices.Repeat([]valuer{{value: int64(7)}}, 100)},
	} {
		benchmarkBesidePgx(b, c.name, c.oid, c.arg)
	}
}

func benchmarkBesidePgx(b *testing.B, name string, oid uint32, arg any) {
	types, desc, args := pgtype.NewMap(), described(oid), []any{arg}
	var e argmemo.Encoder
	b.Run(name+"/pgx", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_ = e.Build(types, desc, args)
		}
	})
	b.Run(name+"/anywriter", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			var memo argmemo.Memo
			_ = e.Encode(&memo, types, desc, args)
		}
	})
}
