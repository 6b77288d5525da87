package copydata

import (
	"encoding/binary"
	"slices"
	"strings"
)

// Writer writes rows.
type Writer struct {
	o       *Options
	columns []string
	force   []bool
}

// NewWriter writes rows with these columns.
func NewWriter(o *Options, columns []string) *Writer {
	w := &Writer{o: o, columns: columns}
	for _, name := range columns {
		w.force = append(w.force, o.ForceQuoteAll || slices.Contains(o.ForceQuote, name))
	}
	return w
}

// AppendHead appends what stands before the first row.
func (w *Writer) AppendHead(buf []byte) []byte {
	switch {
	case w.o.Format == Binary:
		return append(append(buf, signature...), 0, 0, 0, 0, 0, 0, 0, 0)
	case w.o.Header == NoHeader:
		return buf
	}
	for i, name := range w.columns {
		if i > 0 {
			buf = append(buf, w.o.Delimiter)
		}
		if w.o.Format == CSV {
			buf = w.appendCSV(buf, name, false)
		} else {
			buf = w.appendEscaped(buf, name)
		}
	}
	return append(buf, '\n')
}

// AppendRow appends a row.
func (w *Writer) AppendRow(buf []byte, row []Field) []byte {
	if w.o.Format == Binary {
		return appendTuple(buf, row)
	}
	for i, f := range row {
		if i > 0 {
			buf = append(buf, w.o.Delimiter)
		}
		switch {
		case f.Null:
			buf = append(buf, w.o.Null...)
		case w.o.Format == CSV:
			buf = w.appendCSV(buf, f.Value, w.force[i])
		default:
			buf = w.appendEscaped(buf, f.Value)
		}
	}
	return append(buf, '\n')
}

// AppendTail appends what stands behind the last row.
func (w *Writer) AppendTail(buf []byte) []byte {
	if w.o.Format == Binary {
		return append(buf, 0xff, 0xff)
	}
	return buf
}

func appendTuple(buf []byte, row []Field) []byte {
	buf = binary.BigEndian.AppendUint16(buf, uint16(len(row)))
	for _, f := range row {
		if f.Null {
			buf = append(buf, 0xff, 0xff, 0xff, 0xff)
			continue
		}
		buf = append(binary.BigEndian.AppendUint32(buf, uint32(len(f.Value))), f.Value...)
	}
	return buf
}

// appendEscaped writes a value in the text format.
func (w *Writer) appendEscaped(buf []byte, value string) []byte {
	for i := range len(value) {
		c := value[i]
		if letter := strings.IndexByte("\b\f\n\r\t\v", c); letter >= 0 {
			buf = append(buf, '\\', "bfnrtv"[letter])
			continue
		}
		if c == '\\' || c == w.o.Delimiter {
			buf = append(buf, '\\')
		}
		buf = append(buf, c)
	}
	return buf
}

// appendCSV writes a value in the csv format, in quotes where it needs them.
func (w *Writer) appendCSV(buf []byte, value string, force bool) []byte {
	special := string([]byte{w.o.Delimiter, w.o.Quote}) + "\r\n"
	// A line of nothing but \. would end the data.
	alone := len(w.columns) == 1 && value == `\.`
	if !force && !alone && value != w.o.Null && !strings.ContainsAny(value, special) {
		return append(buf, value...)
	}
	buf = append(buf, w.o.Quote)
	for i := range len(value) {
		if c := value[i]; c == w.o.Quote || c == w.o.Escape {
			buf = append(buf, w.o.Escape)
		}
		buf = append(buf, value[i])
	}
	return append(buf, w.o.Quote)
}
