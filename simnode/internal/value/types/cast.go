package types

import (
	"math"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
)

// Coercion says where a cast from one type to another may happen, as
// pg_cast.castcontext; each kind includes the ones before it.
type Coercion uint8

// The kinds of coercion.
const (
	// None: there is no such cast.
	None Coercion = iota
	// Explicit: only where CAST or :: asks for it.
	Explicit
	// Assignment: also when a value is stored into a column.
	Assignment
	// Implicit: anywhere in an expression.
	Implicit
)

// CastContext says what asks for a cast; it decides whether a value too long for
// varchar(n) is cut or refused.
type CastContext = Coercion

// CastKind gives the strongest context in which PostgreSQL 15 casts from one type
// to another. A type casts to itself implicitly, and a literal of type unknown to
// anything.
func CastKind(from, to OID) Coercion {
	if from == to {
		return Implicit
	}
	if to == VoidOID || to == Unknown {
		return None
	}
	if from == Unknown {
		return Implicit
	}
	if k := castTable(from, to); k != None {
		return k
	}
	f, ok1 := Lookup(from)
	t, ok2 := Lookup(to)
	switch {
	case !ok1 || !ok2:
		return None
	case f.Elem != 0 && t.Elem != 0 && to != Int2Vector && to != OIDVector:
		return CastKind(f.Elem, t.Elem)
	case t.Category == CategoryString: // through the output function
		return Assignment
	case f.Category == CategoryString: // through the input function
		return Explicit
	}
	return None
}

// castTable is pg_cast.
func castTable(from, to OID) Coercion {
	c := pgdata.FindCast(from, to)
	if c == nil {
		return None
	}
	switch c.Context {
	case 'i':
		return Implicit
	case 'a':
		return Assignment
	default:
		return Explicit
	}
}

// Cast converts a value from one type to another and fits it to the modifier. NULL
// stays NULL. ctx is what the caller is doing, not what the cast allows: analyze
// has checked that with CastKind. Errors are *sqlerr.Error, as from ParseText, and
// 42846 for a cast that does not exist.
func Cast(d Datum, from, to OID, typmod int32, ctx CastContext, env Env) (Datum, error) {
	return Conversion{from: from, to: to, typmod: typmod, ctx: ctx}.Apply(d, env)
}

// Conversion is Cast for many values.
type Conversion struct {
	from, to OID
	typmod   int32
	ctx      CastContext
	// exists is set if the cast is known to exist in every Env, which saves a lookup for each value.
	exists bool
}

// NewConversion prepares the casts with these arguments of Cast.
func NewConversion(from, to OID, typmod int32, ctx CastContext) Conversion {
	return Conversion{from, to, typmod, ctx, !isUsers(from) && !isUsers(to) && CastKind(from, to) != None}
}

// Apply casts one value.
func (c Conversion) Apply(d Datum, env Env) (Datum, error) {
	if d == nil {
		return nil, env.checkNull(c.to)
	}
	if !c.exists && env.CastKind(c.from, c.to) == None {
		return nil, sqlerr.New("42846", "cannot cast type %s to %s", env.Format(c.from, NoTypmod), env.Format(c.to, NoTypmod))
	}
	v, err := convert(d, c.from, c.to, env)
	if err != nil || c.typmod < 0 {
		return v, err
	}
	return ApplyTypmod(v, c.to, c.typmod, c.ctx == Explicit)
}

func convert(d Datum, from, to OID, env Env) (Datum, error) {
	if from == to {
		return d, nil
	}
	if isUsers(from) || isUsers(to) {
		return convertUser(d, from, to, env)
	}
	if from == citext.OID || to == citext.OID {
		return convertCitext(d, from, to, env)
	}
	if to == RegclassOID {
		return toRegclass(d, from, env)
	}
	if f := castOf(from, to); f != nil {
		return f(d, env)
	}
	switch v := d.(type) {
	case *Array:
		if info, ok := Lookup(to); ok && info.Elem != 0 {
			return v.convert(to, info.Elem, env)
		}
	case float32:
		if isStringType(to) || to == Bpchar {
			return throughText(d, from, to, env) // a double has more digits
		}
		return convertFloat(float64(v), to)
	case Regclass:
		return fromRegclass(v, to, env)
	case string:
		switch {
		case from == CharOID && to == Int4:
			return charToInt(v), nil
		case from == CharOID:
			return throughText(d, from, to, env)
		case isStringType(to) && to != Name:
			return d, nil
		}
		return parseText(to, v, env)
	case int16, int32, int64, uint32:
		return convertInt(toInt64(d), from, to)
	case float64:
		return convertFloat(v, to)
	case *apd.Decimal:
		return convertNumeric(v, to)
	case bool:
		if to == Int4 {
			if v {
				return int32(1), nil
			}
			return int32(0), nil
		}
		switch {
		case to == Name: // through the output function, unlike text
		case v:
			return "true", nil
		default:
			return "false", nil
		}
	case Date, Timestamp, time.Time:
		if t, ok, err := convertTime(d, to, env.location()); ok {
			return t, err
		}
	}
	return throughText(d, from, to, env)
}

// convertCitext converts from or to citext as from or to text.
func convertCitext(d Datum, from, to OID, env Env) (Datum, error) {
	if from == citext.OID {
		return convert(string(d.(citext.Text)), Text, to, env)
	}
	s, err := convert(d, from, Text, env)
	if err != nil {
		return nil, err
	}
	return citext.Text(s.(string)), nil
}

// convertTime converts dates and times among each other. ok is false for other types.
func convertTime(d Datum, to OID, loc *time.Location) (t Datum, ok bool, err error) {
	switch v := d.(type) {
	case Date:
		switch to {
		case TimestampOID:
			t, err = v.Timestamp()
		case Timestamptz:
			t, err = v.Time(loc)
		}
	case Timestamp:
		switch to {
		case DateOID:
			t = datetime.DateOf(v.Wall(), time.UTC)
		case Timestamptz:
			t, err = v.Time(loc)
		}
	case time.Time:
		switch to {
		case DateOID:
			t = datetime.DateOf(v, loc)
		case TimestampOID:
			t, err = datetime.TimestampOf(v, loc)
		}
	}
	if err != nil {
		return nil, true, err
	}
	return t, t != nil, nil
}

func isStringType(oid OID) bool {
	return oid == Text || oid == Varchar || oid == Name || oid == Unknown
}

func throughText(d Datum, from, to OID, env Env) (Datum, error) {
	return parseText(to, FormatTextIn(from, d, env), env)
}

func convertInt(v int64, from, to OID) (Datum, error) {
	switch to {
	case Int2, Int4, Int8:
		if from == OidOID && to == Int4 { // binary coercible
			return int32(uint32(v)), nil
		}
		return narrow(v, to)
	case OidOID:
		if from != Int8 { // int4 and int2 are reinterpreted, as in PostgreSQL
			return uint32(v), nil
		}
		return narrow(v, to)
	case Float8:
		return float64(v), nil
	case Numeric:
		return DecimalFromInt(v), nil
	case Bool:
		return v != 0, nil
	case CharOID:
		return intToChar(v)
	}
	return throughText(v, Int8, to, Env{})
}

func convertFloat(f float64, to OID) (Datum, error) {
	switch to {
	case Numeric:
		return FloatToDecimal(f), nil
	case Int2, Int4, Int8:
		r := math.RoundToEven(f)
		// 2^63 itself is out of range, but is what MaxInt64 rounds to.
		if math.IsNaN(r) || r < math.MinInt64 || r >= math.MaxInt64 {
			return nil, OutOfRange(to)
		}
		return narrow(int64(r), to)
	}
	return throughText(f, Float8, to, Env{})
}

func convertNumeric(d *apd.Decimal, to OID) (Datum, error) {
	switch to {
	case Int2, Int4, Int8:
		return decimalToInt(d, to)
	case Float8:
		f, err := DecimalToFloat(d)
		if err != nil {
			return nil, err
		}
		return f, nil
	}
	return throughText(d, Numeric, to, Env{})
}

// CastKind is the function CastKind for users' types too: domains cast as what they are
// made of, enums through their text, and composites from and to record.
func (e Env) CastKind(from, to OID) Coercion {
	if from == to {
		return Implicit
	}
	if !isUsers(from) && !isUsers(to) {
		kind := CastKind(from, to)
		if kind != None {
			return kind
		}
		if since := CastSince(from, to); since != 0 && e.Version >= since {
			return Explicit
		}
		return None
	}
	if from == Unknown {
		return Implicit
	}
	if f, t := e.BaseType(from), e.BaseType(to); f != from || t != to {
		return e.CastKind(f, t)
	}
	f, t := e.Info(from), e.Info(to)
	switch {
	case f.Elem != 0 && t.Elem != 0 && to != Int2Vector && to != OIDVector:
		return e.CastKind(f.Elem, t.Elem)
	case f.Kind == 'c' && to == RecordOID, from == RecordOID && t.Kind == 'c':
		return Implicit
	case t.Category == CategoryString && t.Kind == 'b':
		return Assignment
	case f.Category == CategoryString && f.Kind == 'b':
		return Explicit
	}
	return None
}

// convertUser converts from or to a type that a user made.
func convertUser(d Datum, from, to OID, env Env) (Datum, error) {
	if base := env.BaseType(from); base != from {
		return convertTo(d, base, to, env)
	}
	if t := env.userType(to); t != nil && t.Kind == 'd' {
		v, err := Cast(d, from, t.Base, t.TypMod, Assignment, env)
		if err != nil || t.Check == nil {
			return v, err
		}
		return v, t.Check(v)
	}
	elem := env.Elem(to)
	switch v := d.(type) {
	case *Array:
		if elem != 0 {
			return v.convert(to, elem, env)
		}
	case *Record:
		if t := env.userType(to); t != nil && t.Kind == 'c' {
			return v.convert(t, env)
		}
		if to == RecordOID {
			return v, nil
		}
	}
	return parseText(to, FormatTextIn(from, d, env), env)
}

func convertTo(d Datum, from, to OID, env Env) (Datum, error) {
	if from == to {
		return d, nil
	}
	return Cast(d, from, to, NoTypmod, Explicit, env)
}

// convert makes a value of a composite type of another row.
func (r *Record) convert(t *UserType, env Env) (Datum, error) {
	out := &Record{Fields: t.Fields, Values: make([]Datum, len(t.Fields))}
	for i := range min(len(t.Fields), len(r.Values)) {
		var err error
		if out.Values[i], err = Cast(r.Values[i], r.Fields[i].Type, t.Fields[i].Type, t.Fields[i].TypMod, Assignment, env); err != nil {
			return nil, err
		}
	}
	return out, nil
}
