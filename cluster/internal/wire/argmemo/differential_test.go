package argmemo_test

import (
	"bytes"
	"database/sql/driver"
	"encoding/xml"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/anywriter/anywriter/cluster/internal/wire/argmemo"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// catchAllCodec is a program's codec that has one plan for all values.
type catchAllCodec struct{ pgtype.TextCodec }

func (c catchAllCodec) PlanEncode(*pgtype.Map, uint32, int16, any) pgtype.EncodePlan { return c }

func (catchAllCodec) Encode(value any, buf []byte) ([]byte, error) {
	return fmt.Appendf(buf, "%T", value), nil
}

// stringerCodec is a program's codec that has one plan for all Stringers, and reads more than String.
type stringerCodec struct{ pgtype.TextCodec }

func (stringerCodec) PlanEncode(_ *pgtype.Map, _ uint32, _ int16, value any) pgtype.EncodePlan {
	if _, ok := value.(fmt.Stringer); ok {
		return catchAllCodec{}
	}
	return nil
}

// allTypes returns pgx's default types with some of a program, and their OIDs with one that isn't registered.
func allTypes() (*pgtype.Map, []uint32) {
	const firstUserOID = 16384
	types := pgtype.NewMap()
	int4, _ := types.TypeForOID(pgtype.Int4OID)
	next := uint32(firstUserOID)
	for _, codec := range []pgtype.Codec{
		catchAllCodec{},
		stringerCodec{},
		&pgtype.TextFormatOnlyCodec{Codec: catchAllCodec{}},
		&pgtype.TextFormatOnlyCodec{Codec: &pgtype.XMLCodec{Marshal: xml.Marshal}},
		&pgtype.EnumCodec{},
		pgtype.HstoreCodec{},
		pgtype.LtreeCodec{},
		&pgtype.CompositeCodec{Fields: []pgtype.CompositeCodecField{{Name: "id", Type: int4}}},
	} {
		element := &pgtype.Type{Name: fmt.Sprint("own", next), OID: next, Codec: codec}
		types.RegisterTypes([]*pgtype.Type{element, {Name: "_" + element.Name, OID: next + 1, Codec: &pgtype.ArrayCodec{ElementType: element}}})
		next += 2
	}
	oids := []uint32{0, unknownOID}
	for oid := range next {
		if _, ok := types.TypeForOID(oid); ok {
			oids = append(oids, oid)
		}
	}
	return types, oids
}

type order struct{ ID int }

func (order) String() string { return "order" }

// nilable has methods that accept a nil receiver.
type nilable struct{ ID int }

func (*nilable) Value() (driver.Value, error)    { return "31", nil }
func (*nilable) TextValue() (pgtype.Text, error) { return pgtype.Text{String: "32", Valid: true}, nil }

func pointerTo(v reflect.Value) reflect.Value {
	p := reflect.New(v.Type())
	p.Elem().Set(v)
	return p
}

func sliceOf(t reflect.Type, elements ...reflect.Value) reflect.Value {
	return reflect.Append(reflect.MakeSlice(reflect.SliceOf(t), 0, len(elements)), elements...)
}

// commonShapes returns a value as itself and in a slice.
func commonShapes(value any) []any {
	v := reflect.ValueOf(value)
	return []any{value, sliceOf(v.Type(), v).Interface()}
}

// rareShapes returns a value behind pointers and in other containers, and its type's nil and empty forms.
func rareShapes(value any) []any {
	v := reflect.ValueOf(value)
	p := pointerTo(v)
	null, slice := reflect.Zero(p.Type()), sliceOf(v.Type(), v)
	shapes := []any{&value, []any{nil, value}}
	for _, shape := range []reflect.Value{
		p, pointerTo(p), null, pointerTo(null), sliceOf(p.Type(), null, p), sliceOf(v.Type()), sliceOf(slice.Type(), slice),
	} {
		shapes = append(shapes, shape.Interface())
	}
	return shapes
}

// allArguments returns arguments whose stateful methods count their calls.
func allArguments(calls *int) (args []any) {
	good, null, bad := probe{calls, succeeds}, probe{calls, returnsNull}, probe{calls, fails}
	inAllShapes := slices.Concat(withOneInterface(good), namedBasicValues(), []any{
		order{1},
		nilable{1},
		hasValueAndText{hasValue{good}, hasText{good}},
		hasTextAndInt64{hasText{good}, hasInt64{good}},
		valuer{counter{calls}, hasTextAndJSON{hasText{good}, hasJSON{good}}, nil},
	})
	for _, value := range inAllShapes {
		args = slices.Concat(args, commonShapes(value), rareShapes(value))
	}
	for _, value := range slices.Concat(withOneInterface(null), withOneInterface(bad), withTwoInterfaces(good, good)) {
		args = append(args, commonShapes(value)...)
	}
	return slices.Concat(args, withTwoInterfaces(bad, good), withTwoInterfaces(good, bad), arguments(counter{calls}))
}

// outcome is what an attempt sends for one argument.
type outcome struct {
	value          []byte
	format         int16
	failed, panics bool
}

func (o outcome) equals(other outcome) bool {
	sameValue := bytes.Equal(o.value, other.value) && (o.value == nil) == (other.value == nil)
	return sameValue && o.format == other.format && o.failed == other.failed && o.panics == other.panics
}

func (o outcome) String() string {
	return fmt.Sprintf("%q (NULL %t, format %d, error %t, panic %t)", o.value, o.value == nil, o.format, o.failed, o.panics)
}

func outcomeOf(b *pgx.ExtendedQueryBuilder, build func() error) (o outcome) {
	defer func() { o.panics = recover() != nil }()
	if build() != nil {
		return outcome{failed: true}
	}
	return outcome{value: bytes.Clone(b.ParamValues[0]), format: b.ParamFormats[0]}
}

// For each type and argument, the first attempt sends what pgx sends, and the second sends that again
// without calling a method.
func TestEveryTypeGetsWhatPgxSends(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const maxReports = 30
	types, oids := allTypes()
	var (
		b                     pgx.ExtendedQueryBuilder
		e                     argmemo.Encoder
		calls, cases, reports int
	)
	for i, arg := range allArguments(&calls) {
		args := []any{arg}
		compare := func(target any, want outcome, attempt func(*argmemo.Memo) error) {
			var memo argmemo.Memo
			cases++
			for n := 1; n <= 2; n++ {
				calls = 0
				got := outcomeOf(&e.ExtendedQueryBuilder, func() error { return attempt(&memo) })
				if !got.equals(want) || n == 2 && calls > 0 {
					if reports++; reports <= maxReports {
						t.Errorf("argument %d, a %T, for %v: attempt %d sends %v after %d calls; pgx sends %v", i, arg, target, n, got, calls, want)
					}
					return
				}
				if got.panics {
					return
				}
			}
		}
		for _, oid := range oids {
			desc := described(oid)
			want := outcomeOf(&b, func() error { return b.Build(types, desc, args) })
			compare(oid, want, func(memo *argmemo.Memo) error { return e.Encode(memo, types, desc, args) })
		}
		// pgx encodes the arguments of the simple protocol as those of a statement without a description.
		want := outcomeOf(&b, func() error { return b.Build(types, nil, args) })
		compare("no description", want, func(memo *argmemo.Memo) error { return e.Encode(memo, types, nil, args) })
		compare("the simple protocol", want, func(memo *argmemo.Memo) error {
			return e.Build(types, nil, e.AppendTextArgs(nil, memo, types, args))
		})
	}
	t.Logf("%d of %d cases differ", reports, cases)
}
