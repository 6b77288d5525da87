package driver

import (
	"database/sql/driver"
	"fmt"
	"io"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/anywriter/anywriter/cluster"
)

// rows gives a cluster's rows to database/sql, which never touches them again
// after Close.
type rows struct {
	rows    cluster.Rows
	fields  []pgconn.FieldDescription
	names   []string
	columns []column // columns describes the current result, once a row of it has been read.
	values  [][]byte // values is the current row as the server has sent it, or nil.
	scratch *scratch
	inUse   bool // inUse is set until Close.
	// refusesTimestamps is set if GORM reads the rows, and would get a timestamp in the wrong zone.
	refusesTimestamps bool
}

var (
	_ driver.Rows              = (*rows)(nil)
	_ driver.RowsNextResultSet = (*rows)(nil)
)

// Columns returns the names of the columns.
func (r *rows) Columns() []string {
	if r.names == nil {
		r.names = make([]string, len(r.fields))
		for i := range r.fields {
			r.names[i] = r.fields[i].Name
		}
	}
	return r.names
}

// Close reads through to the end of the exchange and returns its error.
func (r *rows) Close() error {
	if !r.inUse {
		return nil
	}
	err := r.rows.Close()
	*r = rows{} // the handle keeps nothing of the result
	return internals.CallerError(err)
}

// Next puts the next row into dest.
func (r *rows) Next(dest []driver.Value) error {
	if err := r.advance(); err != nil {
		return err
	}
	for i, src := range r.values {
		v, err := r.columns[i].value(r.scratch, src)
		if err != nil {
			return fmt.Errorf("column %d (%s): %w", i, r.fields[i].Name, err)
		}
		dest[i] = v
	}
	return nil
}

// advance moves to the next row. It returns io.EOF only after the server has said that the
// statement is complete.
func (r *rows) advance() error {
	if !r.rows.Next() {
		r.values = nil
		if err := r.rows.Err(); err != nil {
			return internals.CallerError(err)
		}
		return io.EOF
	}
	if r.columns == nil {
		r.columns = r.scratch.plan(r.rows.TypeMap(), r.fields)
	}
	r.values = r.rows.Values()
	for i := 0; r.refusesTimestamps && i < len(r.values); i++ {
		if r.values[i] != nil && isTimestamp(r.fields[i]) {
			return errZonedTimestamp
		}
	}
	return nil
}

// HasNextResultSet reports whether the text had a further command that returns
// rows.
func (r *rows) HasNextResultSet() bool { return r.rows.HasNextResult() }

// NextResultSet advances to it, or returns io.EOF or the error of a command
// before it.
func (r *rows) NextResultSet() error {
	r.values = nil
	if !r.rows.NextResult() {
		if err := r.rows.Err(); err != nil {
			return internals.CallerError(err)
		}
		return io.EOF
	}
	r.fields, r.names, r.columns = r.rows.Fields(), nil, nil
	return nil
}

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
