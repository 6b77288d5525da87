package wire

import (
	"context"
	"encoding/binary"
	"io"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// copyFormats gives each column of a COPY the same format.
func copyFormats(binary bool, columns int) (byte, []uint16) {
	formats := make([]uint16, columns)
	if !binary {
		return 0, formats
	}
	for i := range formats {
		formats[i] = 1
	}
	return 1, formats
}

// CopyIn implements session.Output.
func (o *output) CopyIn(binary bool, columns int) (func(context.Context) ([]byte, error), error) {
	overall, formats := copyFormats(binary, columns)
	o.dropHidden()
	o.send(&pgproto3.CopyInResponse{OverallFormat: overall, ColumnFormatCodes: formats})
	if o.muted != nil {
		o.muted.keep = len(o.buf)
	}
	done := false
	return func(ctx context.Context) ([]byte, error) {
		if done {
			return nil, io.EOF
		}
		data, err := o.copyPiece(ctx)
		done = err != nil
		return data, err
	}, o.flush()
}

// copyPiece waits for the next CopyData. As in PostgreSQL, a cancel is noticed when the
// client's next message is there.
func (o *output) copyPiece(ctx context.Context) ([]byte, error) {
	for {
		kind, data, err := o.receive()
		if err != nil {
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		switch kind {
		case 'd':
			return data, nil
		case 'c':
			return nil, io.EOF
		case 'f':
			b := body{name: "CopyFail", rest: data}
			reason := b.cstring("reason")
			return nil, sqlerr.New("57014", "COPY from stdin failed: %s", reason)
		case 'H', 'S':
			// Client libraries may send them with the Execute, before they know of the COPY.
		default:
			return nil, sqlerr.Fatal("08P01", "unexpected message type 0x%02X during COPY from stdin", kind)
		}
	}
}

// receiveCopy gives the next message to a command that runs.
func (c *conn) receiveCopy() (byte, []byte, error) {
	kind, data, err := c.in.message()
	if err != nil {
		if f := c.intr.terminated(); f != nil {
			err = f
		}
		if _, ok := err.(*sqlerr.Error); !ok { //nolint:errorlint // made by the reader a moment ago
			err = sqlerr.Fatal("08006", "unexpected EOF on client connection with an open transaction")
		}
		return 0, nil, err
	}
	c.ahead.watch()
	return kind, data, nil
}

// CopyOut implements session.Output.
func (o *output) CopyOut(binary bool, columns int) {
	overall, formats := copyFormats(binary, columns)
	o.send(&pgproto3.CopyOutResponse{OverallFormat: overall, ColumnFormatCodes: formats})
	o.announced()
}

// CopyData implements session.Output.
func (o *output) CopyData(data []byte) error {
	if o.err != nil {
		return o.err
	}
	o.buf = append(o.buf, 'd')
	o.buf = binary.BigEndian.AppendUint32(o.buf, uint32(len(data)+4))
	o.buf = append(o.buf, data...)
	if !seam.EndsCopy(data) {
		o.counted()
	}
	return o.full()
}

// CopyDone implements session.Output.
func (o *output) CopyDone() { o.send(&pgproto3.CopyDone{}) }
