package wire

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// outputBytes is when the buffer is written although the client hasn't asked for it, as
// PostgreSQL's 8 KiB send buffer, but larger: rows in bulk cost fewer writes.
const outputBytes = 32 << 10

// output buffers answers and writes them when the protocol asks for it, or when
// much has gathered. It implements session.Output and session.Client.
type output struct {
	w      io.Writer
	buf    []byte
	err    error // sticky: the client cannot be reached
	result session.Result
	tag    string // of the last command
	rows   int    // how many were sent since the seam has last looked
	muted  *muted // nil unless the connection will be cut
	// managed is set behind a Gateway: no PostgreSQL server can replace such a node.
	managed bool
	// call is the message that is being answered; nil while the seam has no set.
	call *seam.Call
	// responseStart is the offset in buf of the response to the last Query or Execute.
	responseStart int
	// receive gives the client's next message while a COPY reads its data.
	receive func() (kind byte, data []byte, err error)
	// beforeWrite is asked before a write that the protocol did not ask for.
	beforeWrite func() error
}

// send buffers one message.
func (o *output) send(m pgproto3.BackendMessage) {
	buf, err := m.Encode(o.buf)
	if err != nil {
		o.fatal(err)
		return
	}
	o.buf = buf
}

func (o *output) fatal(err error) {
	if o.err == nil {
		o.err = err
	}
}

// flush writes what is buffered.
func (o *output) flush() error {
	if o.err != nil {
		return o.err
	}
	if o.muted != nil {
		o.dropHidden()
		o.muted.keep = 0
	}
	if len(o.buf) == 0 {
		return nil
	}
	if _, err := o.w.Write(o.buf); err != nil {
		o.fatal(err)
	}
	if cap(o.buf) > 4*outputBytes {
		o.buf = nil
	}
	o.buf, o.responseStart = o.buf[:0], 0
	return o.err
}

// Begin implements session.Output.
func (o *output) Begin(r session.Result) {
	o.result = r
	if r.Describe {
		o.describe(r.Columns, r.Formats)
	}
	if o.call.WantsRow() {
		o.sampleColumns()
	}
	o.announced()
}

func (o *output) describe(columns []session.Column, formats []session.Format) {
	m := pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, len(columns))}
	for i, c := range columns {
		size := int16(-1)
		if info, ok := types.Lookup(c.Type); ok {
			size = info.Length
		}
		m.Fields[i] = pgproto3.FieldDescription{
			Name:                 []byte(c.Name),
			TableOID:             c.TableOID,
			TableAttributeNumber: uint16(c.Attr),
			DataTypeOID:          c.Type,
			DataTypeSize:         size,
			TypeModifier:         c.TypMod,
			Format:               int16(formatOf(formats, i)),
		}
	}
	o.send(&m)
}

func formatOf(formats []session.Format, i int) session.Format {
	if formats == nil {
		return session.FormatText
	}
	return formats[i]
}

// Row implements session.Output.
func (o *output) Row(row types.Row) error {
	if o.err != nil {
		return o.err
	}
	start := len(o.buf)
	buf, err := appendDataRow(o.buf, row, &o.result)
	if err != nil {
		o.buf = o.buf[:start]
		return err
	}
	o.buf = buf
	if o.call.WantsRow() {
		o.sampleRow(row)
	}
	o.counted()
	return o.full()
}

// full writes the buffer if much has gathered.
func (o *output) full() error {
	if len(o.buf) < outputBytes {
		return nil
	}
	if err := o.beforeWrite(); err != nil {
		return err
	}
	return o.flush()
}

// appendDataRow writes a DataRow message.
func appendDataRow(buf []byte, row types.Row, r *session.Result) ([]byte, error) {
	start := len(buf)
	buf = append(buf, 'D', 0, 0, 0, 0)
	buf = binary.BigEndian.AppendUint16(buf, uint16(len(row)))
	for i, d := range row {
		if d == nil {
			buf = append(buf, 0xff, 0xff, 0xff, 0xff)
			continue
		}
		at := len(buf)
		buf = append(buf, 0, 0, 0, 0)
		var err error
		if formatOf(r.Formats, i) == session.FormatBinary {
			buf, err = types.AppendBinary(buf, r.Columns[i].Type, d)
		} else {
			buf, err = r.Style.AppendText(buf, r.Columns[i].Type, d)
		}
		if err != nil {
			return nil, err
		}
		binary.BigEndian.PutUint32(buf[at:], uint32(len(buf)-at-4))
	}
	if len(buf)-start > 1<<30 {
		return nil, sqlerr.New("54000", "a row of %d bytes is too long: the limit is 1 GiB", len(buf)-start)
	}
	binary.BigEndian.PutUint32(buf[start+1:], uint32(len(buf)-start-1))
	return buf, nil
}

// Complete implements session.Output.
func (o *output) Complete(tag string) {
	o.buf, _ = (&pgproto3.CommandComplete{CommandTag: []byte(tag)}).Encode(o.buf) // a tag is never too long
	o.completed(tag)
}

// Suspended implements session.Output.
func (o *output) Suspended() { o.send(&pgproto3.PortalSuspended{}) }

// Empty implements session.Output.
func (o *output) Empty() { o.send(&pgproto3.EmptyQueryResponse{}) }

// Notice implements session.Client.
func (o *output) Notice(e *sqlerr.Error) {
	o.send((*pgproto3.NoticeResponse)(o.response(e)))
}

func (o *output) error(e *sqlerr.Error) { o.send(o.response(e)) }

// response returns an error or a notice with only the advice that the client can follow.
func (o *output) response(e *sqlerr.Error) *pgproto3.ErrorResponse {
	r := e.Response()
	if o.managed {
		for _, text := range []*string{&r.Message, &r.Detail, &r.Hint} {
			*text = sqlerr.WithoutAdvice(*text)
		}
	}
	return r
}

// asError gives any error the form that a client sees. What is not a SQL error is
// a defect of the server or a broken connection, and becomes XX000 with its text.
func asError(err error) *sqlerr.Error {
	if e, ok := errors.AsType[*sqlerr.Error](err); ok {
		return e
	}
	return sqlerr.New("XX000", "internal error: %v", err)
}
