package driver

import (
	"database/sql/driver"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

var (
	_ driver.RowsColumnTypeDatabaseTypeName = (*rows)(nil)
	_ driver.RowsColumnTypeLength           = (*rows)(nil)
	_ driver.RowsColumnTypePrecisionScale   = (*rows)(nil)
	_ driver.RowsColumnTypeScanType         = (*rows)(nil)
)

// typeModifierHeader is what PostgreSQL adds to the length, precision and
// scale that it keeps in a type modifier.
const typeModifierHeader = 4

// noTypeModifier is the modifier of a type that was named without a length or precision.
const noTypeModifier = -1

// ColumnTypeDatabaseTypeName returns the type's name in capitals, or its OID
// in digits if the name isn't known.
func (r *rows) ColumnTypeDatabaseTypeName(index int) string {
	oid := r.fields[index].DataTypeOID
	if t, ok := r.rows.TypeMap().TypeForOID(oid); ok {
		return strings.ToUpper(t.Name)
	}
	return strconv.FormatUint(uint64(oid), 10)
}

// ColumnTypeLength returns the length limit of a type of variable length, which is
// math.MaxInt64 if there is none.
func (r *rows) ColumnTypeLength(index int) (int64, bool) {
	f, header := &r.fields[index], int32(typeModifierHeader)
	switch f.DataTypeOID {
	case pgtype.TextOID, pgtype.ByteaOID:
		return math.MaxInt64, true
	case pgtype.VarcharOID, pgtype.BPCharOID:
	case pgtype.VarbitOID:
		header = 0
	default:
		return 0, false
	}
	if f.TypeModifier == noTypeModifier {
		return math.MaxInt64, true
	}
	return int64(f.TypeModifier - header), true
}

// ColumnTypePrecisionScale returns the precision and scale of a numeric that has them.
// For times and intervals the scale is the number of fractional digits of a second.
func (r *rows) ColumnTypePrecisionScale(index int) (precision, scale int64, ok bool) {
	const low, mostDigits = 0xffff, 6
	switch f := &r.fields[index]; f.DataTypeOID {
	case pgtype.NumericOID:
		if mod := f.TypeModifier - typeModifierHeader; f.TypeModifier != noTypeModifier {
			return int64(mod >> 16 & low), int64(mod & low), true
		}
	case pgtype.TimestampOID, pgtype.TimestamptzOID, pgtype.TimeOID, pgtype.TimetzOID, pgtype.IntervalOID:
		// An interval has its fields in the high bits. Without a precision all low bits are set.
		return 0, min(int64(f.TypeModifier&low), mostDigits), true
	}
	return 0, 0, false
}

// ColumnTypeScanType returns a Go type into which the column can be scanned.
func (r *rows) ColumnTypeScanType(index int) reflect.Type {
	switch r.fields[index].DataTypeOID {
	case pgtype.Float8OID, pgtype.NumericOID:
		return reflect.TypeFor[float64]()
	case pgtype.Float4OID:
		return reflect.TypeFor[float32]()
	case pgtype.Int8OID:
		return reflect.TypeFor[int64]()
	case pgtype.Int4OID:
		return reflect.TypeFor[int32]()
	case pgtype.Int2OID:
		return reflect.TypeFor[int16]()
	case pgtype.BoolOID:
		return reflect.TypeFor[bool]()
	case pgtype.DateOID, pgtype.TimestampOID, pgtype.TimestamptzOID:
		return reflect.TypeFor[time.Time]()
	case pgtype.ByteaOID:
		return reflect.TypeFor[[]byte]()
	default:
		return reflect.TypeFor[string]()
	}
}
