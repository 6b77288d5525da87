package types

import (
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// Datum is one SQL value. nil is NULL; otherwise the type's OID decides the Go
// type:
//
//	int2 int16 · int4 int32 · int8 int64 · oid uint32 · float8 float64
//	numeric *apd.Decimal (Exponent ≤ 0 is minus the display scale; NaN and ±Inf
//	as Form; never a negative zero; never changed once made)
//	text, varchar, name, unknown string · "char" string (one byte, none for the
//	zero byte) · bool bool ·
//	bytea []byte (never changed once made) · timestamptz time.Time (UTC, whole
//	microseconds) · timestamp Timestamp · date Date · uuid [16]byte · regclass Regclass · void Void
//	float4 float32 · character(n) string, padded · int2vector, oidvector and all arrays *Array
//	composites and record *Record · enums Enum · domains as the type below
//
// Of pg_node_tree there are only NULLs.
type Datum = any

// Row is the values of one row in the order of the table's columns. A stored Row
// is immutable: make a new one to change it.
type Row []Datum

// Void is the value of functions that return nothing, such as pg_sleep.
type Void struct{}

// Env is what a value's meaning depends on beside its text: the session's time
// zone, the transaction's time ('now', 'today'), and what relations there are. A nil
// Location is UTC; a zero Now makes 'now' the Unix epoch; without Classes a regclass
// stays open. It is a plain value.
type Env struct {
	Location *time.Location
	Now      time.Time
	Order    DateOrder // of dates that are read
	Times    TimeStyle
	Classes  Classes
	// Types finds the types that users made. Nil: there are none.
	Types UserTypes
}

func (e Env) location() *time.Location {
	if e.Location == nil {
		return time.UTC
	}
	return e.Location
}

// Shift moves a value by an offset of RANGE frames, forwards or (sign -1) backwards.
// Numbers go by numbers, times by intervals; a date gives a timestamp. The result isn't cut
// to the range of the type.
func Shift(d, offset Datum, sign int, oid OID, env Env) (Datum, error) {
	if by, ok := offset.(interval.Interval); ok {
		return shiftRange(d, by, sign, env.location())
	}
	by, err := decimalOf(offset)
	if err != nil {
		return nil, err
	}
	if by.Negative && by.Coeff.Sign() != 0 {
		return nil, badOffset()
	}
	value, err := decimalOf(d)
	if err != nil {
		return nil, err
	}
	out := new(apd.Decimal)
	context := apd.BaseContext.WithPrecision(1000)
	if sign < 0 {
		_, err = context.Sub(out, value, by)
	} else {
		_, err = context.Add(out, value, by)
	}
	if err != nil {
		return nil, err
	}
	shifted, err := Cast(out, Numeric, oid, NoTypmod, Explicit, env)
	if err == nil {
		return shifted, nil
	}
	// Past the type's end: nothing is there.
	limit := int64(1)<<62 - 1
	if sign < 0 {
		limit = -limit
	}
	switch oid {
	case Int2:
		return int16(limit >> 47), nil
	case Int4:
		return int32(limit >> 31), nil
	}
	return limit, nil
}

func decimalOf(d Datum) (*apd.Decimal, error) {
	v, err := convert(d, TypeOf(d), Numeric, Env{})
	if n, ok := v.(*apd.Decimal); ok && err == nil {
		return n, nil
	}
	return nil, sqlerr.Unsupported("RANGE with an offset for this type")
}
