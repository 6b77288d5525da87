package types

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// varHeader is the size of PostgreSQL's length word; typmods of variable-length
// types count it in.
const varHeader = 4

// VarcharTypmod gives the type modifier of varchar(n); n must be 1 … 10485760
// (22023 otherwise).
func VarcharTypmod(n int32) (int32, error) { return CharTypmod(n, Varchar) }

// CharTypmod is VarcharTypmod for varchar(n) and character(n).
func CharTypmod(n int32, oid OID) (int32, error) {
	name := "varchar"
	if oid == Bpchar {
		name = "char"
	}
	if n < 1 {
		return 0, sqlerr.New("22023", "length for type %s must be at least 1", name)
	}
	if n > 10485760 {
		return 0, sqlerr.New("22023", "length for type %s cannot exceed 10485760", name)
	}
	return n + varHeader, nil
}

// IntervalTypmod gives the type modifier of an interval with the fields and the
// precision that the grammar gives.
func IntervalTypmod(mods []int32) (int32, error) {
	const fullPrecision = 0xFFFF
	precision := int32(fullPrecision)
	if len(mods) > 1 {
		if precision = min(mods[1], 6); precision < 0 {
			return 0, sqlerr.New("22023", "INTERVAL(%d) precision must not be negative", precision)
		}
	}
	return mods[0]<<16 | precision, nil
}

// NumericTypmod gives the type modifier of numeric(precision, scale), with the
// ranges of PostgreSQL 15: precision 1 … 1000, scale -1000 … 1000 (22023
// otherwise).
func NumericTypmod(precision, scale int32) (int32, error) {
	if precision < 1 || precision > 1000 {
		return 0, sqlerr.New("22023", "NUMERIC precision %d must be between 1 and 1000", precision)
	}
	if scale < -1000 || scale > 1000 {
		return 0, sqlerr.New("22023", "NUMERIC scale %d must be between -1000 and 1000", scale)
	}
	return (precision<<16 | scale&0x7ff) + varHeader, nil
}

// numericTypmod is the inverse of NumericTypmod; the scale is an 11-bit signed
// number.
func numericTypmod(typmod int32) (precision, scale int32) {
	typmod -= varHeader
	return typmod >> 16 & 0xffff, (typmod&0x7ff ^ 1024) - 1024
}

// TypmodKeepsValues reports whether PostgreSQL knows that each value with one type modifier fits another.
func TypmodKeepsValues(oid OID, from, to int32) bool {
	const maxPrecision = 6 // of a time
	if to < 0 || from == to {
		return true
	}
	switch oid {
	case Varchar, Varbit:
		return from >= 0 && to >= from
	case Numeric:
		precision, scale := numericTypmod(from)
		newPrecision, newScale := numericTypmod(to)
		return from >= 0 && newScale == scale && newPrecision >= precision
	case Time, Timetz, TimestampOID, Timestamptz:
		return to == maxPrecision || from >= 0 && to >= from
	case IntervalOID:
		return interval.Resolution(to) <= interval.Resolution(from)
	}
	return false
}

// ApplyTypmod fits a value of type oid to a type modifier: varchar(n) (22001 when
// it is too long; only trailing spaces are cut, or anything if explicit),
// numeric(p,s) (rounded; 22003 when it does not fit), timestamp(n) and
// timestamptz(n) (rounded).
// A NULL and a typmod below 0 leave the value as it is.
func ApplyTypmod(d Datum, oid OID, typmod int32, explicit bool) (Datum, error) {
	if d == nil || typmod < 0 {
		return d, nil
	}
	if typmod < varHeader && (oid == Bpchar || oid == Numeric) {
		return d, nil
	}
	switch oid {
	case Varchar:
		return fitVarchar(d.(string), typmod-varHeader, explicit)
	case Bpchar:
		return fitChar(d.(string), typmod-varHeader, explicit)
	case Numeric:
		return fitNumeric(asDecimal(d), typmod)
	case Timestamptz:
		return datetime.FromMicros(datetime.FitMicros(datetime.Micros(d.(time.Time)), typmod)), nil
	case TimestampOID:
		return Timestamp(datetime.FitMicros(int64(d.(Timestamp)), typmod)), nil
	}
	if r, ok := readerOf(oid); ok && r.typmod != nil {
		return r.typmod(d, typmod, explicit)
	}
	if a, ok := d.(*Array); ok {
		return a.fit(typmod, explicit)
	}
	return d, nil
}

// fit applies a modifier to every element.
func (a *Array) fit(typmod int32, explicit bool) (Datum, error) {
	out := &Array{Elem: a.Elem, Dims: a.Dims, Items: make([]Datum, len(a.Items))}
	for i, d := range a.Items {
		var err error
		if out.Items[i], err = ApplyTypmod(d, a.Elem, typmod, explicit); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// fitChar makes a character(n): padded with spaces, of which those at the end mean
// nothing.
func fitChar(s string, n int32, explicit bool) (Datum, error) {
	d, err := fitString(s, n, explicit, "character")
	if err != nil {
		return nil, err
	}
	s = d.(string)
	return s + strings.Repeat(" ", int(n)-utf8.RuneCountInString(s)), nil
}

func fitVarchar(s string, n int32, explicit bool) (Datum, error) {
	return fitString(s, n, explicit, "character varying")
}

func fitString(s string, n int32, explicit bool, name string) (Datum, error) {
	if n < 0 || len(s) <= int(n) || utf8.RuneCountInString(s) <= int(n) {
		return s, nil
	}
	end, runes := len(s), int32(0)
	for i := range s {
		if runes == n {
			end = i
			break
		}
		runes++
	}
	for i := end; i < len(s) && !explicit; i++ {
		if s[i] != ' ' {
			return nil, sqlerr.New("22001", "value too long for type %s(%d)", name, n)
		}
	}
	return s[:end], nil
}
