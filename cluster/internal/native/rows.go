package native

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

var (
	errNoRow       = errors.New("anywriter: there is no current row: Next wasn't called, or the rows are closed")
	errDriverBytes = errors.New("anywriter: QueryRow can't scan into *pgtype.DriverBytes: its bytes don't outlive the row")
)

// Rows implements pgx.Rows.
type Rows struct {
	pgx.Rows // is fallbackRows

	reader *Reader // reader is nil once closed.
	source Source
	conn   *pgx.Conn
	lent   *bool // lent is Reader.Lent.
	fields []pgconn.FieldDescription
	tag    pgconn.CommandTag
	err    error
	onRow  bool
}

// FailedRows returns closed rows with an error.
func FailedRows(err error) *Rows { return &Rows{Rows: fallbackRows, err: err} }

// Close reads what is left. If a scan and the statement have both failed, Err has both
// errors, so that the outcome isn't lost.
func (r *Rows) Close() {
	d := r.reader
	if d == nil {
		return
	}
	if d.batch == nil {
		defer d.Host.Closed()
	}
	source := r.source
	r.detach()
	r.err, r.tag = join(r.err, d.Host.CallerError(source.Close())), source.Tag()
	if d.batch != nil {
		d.batch.err = r.err
		d.batch.cursor.trace(r.err)
	} else {
		d.ended(r.err)
	}
}

// join returns both errors, or the only one unwrapped.
func join(first, second error) error {
	if first == nil || second == nil || errors.Is(first, second) {
		return cmp.Or(first, second)
	}
	return fmt.Errorf("%w; %w", first, second)
}

func (r *Rows) detach() {
	clear(r.reader.plans)
	r.reader.rows, r.reader.plans = nil, r.reader.plans[:0]
	r.reader, r.source, r.onRow = nil, nil, false
}

// fail closes the rows because of err, and returns it.
func (r *Rows) fail(err error) error {
	r.err = cmp.Or(r.err, err)
	r.Close()
	return err
}

// Err returns the error that has ended the rows.
func (r *Rows) Err() error { return r.err }

// CommandTag returns the tag once the rows are closed.
func (r *Rows) CommandTag() pgconn.CommandTag { return r.tag }

// FieldDescriptions describes the columns.
func (r *Rows) FieldDescriptions() []pgconn.FieldDescription { return r.fields }

// Conn returns the connection on which the statement ran, or nil if it failed at once.
func (r *Rows) Conn() *pgx.Conn {
	if r.lent != nil {
		*r.lent = true
	}
	return r.conn
}

// TypeMap returns the types of Conn, or nil.
func (r *Rows) TypeMap() *pgtype.Map {
	if r.conn == nil {
		return nil
	}
	return r.conn.TypeMap()
}

// Next advances to the next row, or closes the rows.
func (r *Rows) Next() bool {
	r.onRow = r.reader != nil && r.source.Next()
	if !r.onRow {
		r.Close()
	}
	return r.onRow
}

// RawValues returns the bytes of the current row, valid until Next or Close.
func (r *Rows) RawValues() [][]byte {
	if !r.onRow {
		return nil
	}
	return r.source.Values()
}

// Scan reads the current row into dest. A nil destination skips its column.
func (r *Rows) Scan(dest ...any) error {
	if !r.onRow {
		return r.fail(cmp.Or(r.err, errNoRow))
	}
	if err := r.scan(dest); err != nil {
		return r.fail(err)
	}
	return nil
}

func (r *Rows) scan(dest []any) error {
	if len(dest) == 1 {
		if whole, ok := dest[0].(pgx.RowScanner); ok {
			return whole.ScanRow(r)
		}
	}
	d, values := r.reader, r.source.Values()
	if len(dest) != len(r.fields) || len(values) != len(r.fields) {
		return pgx.ScanRow(r.TypeMap(), r.fields, values, dest...) // for pgx's own error
	}
	for len(d.plans) < len(dest) {
		d.plans = append(d.plans, plan{})
	}
	for i, to := range dest {
		if to == nil {
			continue
		}
		p, field := &d.plans[i], &r.fields[i]
		if target := reflect.TypeOf(to); p.target != target {
			*p = plan{target, r.conn.TypeMap().PlanScan(field.DataTypeOID, field.Format, to)}
		}
		if err := p.Scan(values[i], to); err != nil {
			return pgx.ScanArgError{ColumnIndex: i, FieldName: field.Name, Err: err}
		}
	}
	return nil
}

// Values decodes the current row.
func (r *Rows) Values() ([]any, error) {
	if !r.onRow {
		return nil, cmp.Or(r.err, errNoRow)
	}
	types, out := r.TypeMap(), make([]any, len(r.fields))
	for i, raw := range r.source.Values() {
		var err error
		field := &r.fields[i]
		switch known, ok := types.TypeForOID(field.DataTypeOID); {
		case raw == nil:
		case ok:
			out[i], err = known.Codec.DecodeValue(types, field.DataTypeOID, field.Format, raw)
		case field.Format == pgx.TextFormatCode:
			out[i] = string(raw)
		default:
			out[i] = bytes.Clone(raw)
		}
		if err != nil {
			return nil, r.fail(err)
		}
	}
	return out, nil
}

// Row implements pgx.Row.
type Row struct {
	pgx.Row // is fallbackRow

	rows Rows
}

// FailedRow returns a row whose Scan fails.
func FailedRow(err error) *Row {
	return &Row{Row: fallbackRow, rows: Rows{Rows: fallbackRows, err: err}}
}

// Scan reads the first row and closes the result, also if a scanner panics. Without a row it
// returns pgx.ErrNoRows.
func (row *Row) Scan(dest ...any) error {
	r := &row.rows
	defer r.Close()
	if !r.Next() {
		return cmp.Or(r.err, pgx.ErrNoRows)
	}
	for _, to := range dest {
		if _, borrows := to.(*pgtype.DriverBytes); borrows {
			return r.fail(errDriverBytes)
		}
	}
	_ = r.Scan(dest...) // r.err keeps it
	r.Close()
	return r.err
}
