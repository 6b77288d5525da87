package relay

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// column describes a column of a result.
type column struct {
	name   string
	oid    uint32
	format int16
}

// sampler passes the first rows of each result to the seam. It belongs to the goroutine that answers.
type sampler struct {
	// call is the statement that columns belong to.
	call *seam.Call
	// columns is nil if the server hasn't described the result.
	columns []column
}

// observe takes a response of the server to the client's message it.
func (s *sampler) observe(it item, m *message) {
	if m.kind == 'T' && it.columns != nil {
		columns := decodeColumns(m)
		it.columns.Store(&columns)
	}
	if !it.call.WantsRow() {
		return
	}
	switch {
	case it.kind == 'Q' && m.kind == 'T':
		s.begin(it.call, decodeColumns(m))
	case it.kind == 'E' && s.call != it.call && it.portal != nil:
		s.begin(it.call, it.portal.resultColumns())
	}
	if m.kind == 'D' && s.call == it.call {
		it.call.SampleRow(s.decodeRow(m, it))
	}
}

func (s *sampler) begin(call *seam.Call, columns []column) {
	s.call, s.columns = call, columns
	var names []string
	for _, c := range columns {
		names = append(names, c.name)
	}
	call.SampleColumns(names)
}

// decodeRow returns the values of a DataRow as text. Of a row that is longer than the buffer, the
// values that are missing or incomplete end with seam.Ellipsis.
func (s *sampler) decodeRow(m *message, it item) []hook.Value {
	body := m.body()
	if len(body) < 2 {
		return nil
	}
	values := make([]hook.Value, binary.BigEndian.Uint16(body))
	body = body[2:]
	for i := range values {
		if len(body) < 4 {
			values[i].Text = seam.Ellipsis
			continue
		}
		size := int(int32(binary.BigEndian.Uint32(body)))
		if body = body[4:]; size < 0 {
			values[i].Null = true
			continue
		}
		raw := body[:min(size, len(body))]
		body = body[len(raw):]
		var c column
		if i < len(s.columns) {
			c = s.columns[i]
		}
		if it.portal != nil {
			c.format = formatAt(it.portal.resultFormats, i)
		}
		switch whole := len(raw) == size; {
		case c.format == pgproto3.TextFormat && whole:
			values[i].Text = string(raw)
		case c.format == pgproto3.TextFormat:
			values[i].Text = strings.ToValidUTF8(string(raw), "") + seam.Ellipsis
		case whole:
			values[i].Text = binaryAsText(c.oid, bytes.Clone(raw))
		default:
			values[i].Text = seam.Ellipsis
		}
	}
	return values
}

// resultColumns returns the columns of the portal's statement, or nil if the client hasn't had it described.
func (p *portal) resultColumns() []column {
	if p.columns == nil {
		return nil
	}
	if columns := p.columns.Load(); columns != nil {
		return *columns
	}
	return nil
}

// decodeColumns reads a RowDescription. It returns nil for one that is longer than the buffer.
func decodeColumns(m *message) []column {
	var description pgproto3.RowDescription
	if m.more > 0 || description.Decode(m.body()) != nil {
		return nil
	}
	columns := make([]column, len(description.Fields))
	for i, f := range description.Fields {
		columns[i] = column{name: string(f.Name), oid: f.DataTypeOID, format: f.Format}
	}
	return columns
}

// resultFormatsOf reads the result formats of a Bind. ok is false if the message is too long.
func resultFormatsOf(m *message) (formats []int16, ok bool) {
	var bind pgproto3.Bind
	if m.more > 0 || bind.Decode(m.body()) != nil {
		return nil, false
	}
	return bind.ResultFormatCodes, true
}

// formatAt returns the format of the ith value under a Bind's list of format codes.
func formatAt(formats []int16, i int) int16 {
	if len(formats) == 0 {
		return pgproto3.TextFormat
	}
	return formats[min(i, len(formats)-1)]
}
