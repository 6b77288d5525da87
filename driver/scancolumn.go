package driver

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/anywriter/anywriter/cluster"
)

// database/sql calls NextRow and ScanColumn instead of Next, unless a wrapper hides them.
var _ driver.RowsColumnScanner = (*rows)(nil)

var (
	errNoRow          = errors.New("anywriter: there is no current row")
	errNilDestination = errors.New("destination pointer is nil")
)

// NextRow advances to the next row, like Next.
func (r *rows) NextRow() error { return r.advance() }

// ScanColumn stores a value of the current row in dest, with the results of pgx's stdlib. A panic
// of dest's code becomes an error, because database/sql would block forever when it closes the rows.
func (r *rows) ScanColumn(ctx driver.ScanContext, index int, dest any) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &cluster.PanicError{While: "scanning a column", Value: v}
		}
	}()
	if r.values == nil {
		return errNoRow
	}
	if to := reflect.ValueOf(dest); !to.IsValid() || to.Kind() == reflect.Pointer && to.IsNil() {
		return errNilDestination
	}
	if scannedByPgx(dest) {
		field := &r.fields[index]
		return r.rows.TypeMap().Scan(field.DataTypeOID, field.Format, r.values[index], dest)
	}
	value, err := r.columns[index].value(r.scratch, r.values[index])
	if err != nil {
		return err
	}
	return sql.ConvertAssign(ctx, dest, value)
}

// maxPointerDepth ends the search through a pointer type that points to itself.
const maxPointerDepth = 8

// scannedByPgx reports whether dest is for pgx's codecs, as a slice, a map or a range is. The
// destinations that database/sql knows get its conversions. The type alone decides,
// because a second try after an error would call the application's code twice.
func scannedByPgx(dest any) bool {
	for range maxPointerDepth {
		switch dest.(type) {
		case sql.Scanner:
			return false
		case pgtype.ArraySetter, pgtype.BytesScanner: // their kind may be that of []byte
			return true
		}
		t := reflect.TypeOf(dest)
		if t.Kind() != reflect.Pointer {
			return !convertedBySQL(t)
		}
		if t.Elem().Kind() != reflect.Pointer {
			return !convertedBySQL(t.Elem())
		}
		dest = reflect.Zero(t.Elem()).Interface()
	}
	return true
}

// convertedBySQL reports whether database/sql can store a driver.Value in a variable of type t.
func convertedBySQL(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Slice:
		return t.Elem().Kind() == reflect.Uint8
	case reflect.Struct:
		return t.ConvertibleTo(reflect.TypeFor[time.Time]())
	case reflect.Array:
		return t == reflect.TypeFor[uuid.UUID]()
	case reflect.Map, reflect.Func:
		return false
	default:
		return true
	}
}
