package native

import (
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// Source is the rows of one statement.
type Source interface {
	Fields() []pgconn.FieldDescription
	Next() bool
	Values() [][]byte
	Close() error
	Tag() pgconn.CommandTag
}

// Host is the checkout on whose connection a Reader reads.
type Host interface {
	// Finish reads a batch to its end and returns its final error.
	Finish() error
	// CallerError returns what the application gets for the error of a Source, which may be nil.
	CallerError(err error) error
	// RowsLost returns the error for rows of a batch that was committed without a response.
	RowsLost() error
	// Ended is called with the result's final error, which may be that of a scan.
	Ended(err error)
	// Closed is called when the application has closed the result.
	Closed()
}

// Reader has at most one open result. Host must be set before use.
type Reader struct {
	Host Host
	// Lent, if not nil, is set when the application asks rows for their connection.
	Lent *bool

	rows  *Rows
	batch *Batch
	plans []plan // plans has one plan for each column of rows.
}

// plan is how a column is scanned into one Go type.
type plan struct {
	target reflect.Type
	pgtype.ScanPlan
}

// Busy reports whether a result is open.
func (d *Reader) Busy() bool { return d.rows != nil || d.batch != nil }

// Abandon ends the open result with an error, without reading it or calling Closed.
func (d *Reader) Abandon(err error) {
	if d.Busy() {
		d.ended(err)
	}
	if r := d.rows; r != nil {
		r.err = err
		r.detach()
	}
	if b := d.batch; b != nil {
		b.err, b.reader, d.batch = err, nil, nil
	}
}

// ended calls Host.Ended for the open result, unless nothing was sent for it.
func (d *Reader) ended(err error) {
	if d.batch == nil || d.batch.sent.Exchange != nil {
		d.Host.Ended(err)
	}
}

// Rows opens a result. Its FieldDescriptions stay valid after it is closed.
func (d *Reader) Rows(source Source, conn *pgx.Conn) *Rows {
	// Rows and columns take one allocation, unless the columns are many.
	var storage []pgconn.FieldDescription
	fields := source.Fields()
	if len(fields) <= 2 {
		both := new(rowsWith[[2]pgconn.FieldDescription])
		d.rows, storage = &both.rows, both.fields[:0]
	} else {
		both := new(rowsWith[[8]pgconn.FieldDescription])
		d.rows, storage = &both.rows, both.fields[:0]
	}
	*d.rows = Rows{Rows: fallbackRows, reader: d, source: source, conn: conn, lent: d.Lent, fields: append(storage, fields...)}
	return d.rows
}

type rowsWith[A any] struct {
	rows   Rows
	fields A
}

// Row opens a result of which only the first row is read.
func (d *Reader) Row(source Source, conn *pgx.Conn) *Row {
	row := &Row{Row: fallbackRow, rows: Rows{Rows: fallbackRows, reader: d, source: source, conn: conn, lent: d.Lent, fields: source.Fields()}}
	d.rows = &row.rows
	return row
}
