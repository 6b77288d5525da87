package copydata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Field is a field of a row: a text, or in binary data the binary form of a value.
type Field struct {
	Value string
	Null  bool
}

// Reader cuts data into rows. It belongs to one goroutine.
type Reader struct {
	// Column and Value say which field the caller is at, for Context; Value is nil for NULL.
	Column string
	Value  *string

	o       *Options
	columns []string
	source  func() ([]byte, error)
	buf     []byte // from pos on not read yet
	pos     int
	limit   int  // of what one row may need in buf
	drained bool // source has ended
	marked  bool // an end-of-copy marker was found
	begun   bool
	newline string // the kind of line ends, "" before the first one
	line    int
	text    []byte // of the present line; nil if a context must not show it
	fields  []Field
	// notNull and null are the columns of FORCE_NOT_NULL and FORCE_NULL.
	notNull, null []bool
}

// maxBuffer is how far PostgreSQL's buffer for a line grows.
const maxBuffer = 1<<30 - 1

// NewReader reads rows with these columns. source gives the data piece by piece, then
// io.EOF; a piece may be used up to the next call.
func NewReader(source func() ([]byte, error), o *Options, columns []string) *Reader {
	r := &Reader{source: source, o: o, columns: columns, limit: maxBuffer}
	for _, name := range columns {
		r.notNull = append(r.notNull, slices.Contains(o.ForceNotNull, name))
		r.null = append(r.null, slices.Contains(o.ForceNull, name))
	}
	return r
}

// Next gives the fields of the next row, which are valid up to the next call, or io.EOF.
// Other errors are *sqlerr.Error, or those of the source.
func (r *Reader) Next() ([]Field, error) {
	r.Column, r.Value, r.text = "", nil, nil
	if r.o.Format == Binary {
		return r.tuple()
	}
	if !r.begun {
		r.begun = true
		if err := r.header(); err != nil {
			return nil, err
		}
	}
	line, err := r.readLine()
	if err != nil {
		return nil, err
	}
	if err := r.split(line); err != nil {
		return nil, err
	}
	switch {
	case len(r.columns) == 0 && len(line) == 0:
		return nil, nil
	case len(r.fields) > len(r.columns):
		return nil, sqlerr.New("22P04", "extra data after last expected column")
	case len(r.fields) < len(r.columns):
		return nil, sqlerr.New("22P04", "missing data for column \"%s\"", r.columns[len(r.fields)])
	}
	return r.fields, nil
}

// Hide makes Context name the line only, as PostgreSQL does for what it finds when it
// writes several rows at once.
func (r *Reader) Hide() { r.text, r.Column = nil, "" }

// maxShown is how many bytes of a line or a value PostgreSQL shows.
const maxShown = 100

func shown(s string) string {
	if len(s) <= maxShown {
		return s
	}
	end := maxShown
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "..."
}

// Context says where the reader is, as the CONTEXT of an error.
func (r *Reader) Context(table string) string {
	at := fmt.Sprintf("COPY %s, line %d", table, r.line)
	switch {
	case r.o.Format == Binary && r.Column != "":
		return at + ", column " + r.Column
	case r.o.Format == Binary:
		return at
	case r.Column != "" && r.Value != nil:
		return fmt.Sprintf("%s, column %s: \"%s\"", at, r.Column, shown(*r.Value))
	case r.Column != "":
		return fmt.Sprintf("%s, column %s: null input", at, r.Column)
	case r.text != nil:
		return fmt.Sprintf("%s: \"%s\"", at, shown(string(r.text)))
	}
	return at
}

func (r *Reader) header() error {
	if r.o.Header == NoHeader {
		return nil
	}
	line, err := r.readLine()
	if err != nil || r.o.Header != MatchHeader {
		return err
	}
	if err := r.split(line); err != nil {
		return err
	}
	if len(r.fields) != len(r.columns) {
		return sqlerr.New("22P04", "wrong number of fields in header line: got %d, expected %d", len(r.fields), len(r.columns))
	}
	for i, f := range r.fields {
		switch {
		case f.Null:
			return sqlerr.New("22P04", "column name mismatch in header line field %d: got null value (\"%s\"), expected \"%s\"",
				i+1, r.o.Null, r.columns[i])
		case f.Value != r.columns[i]:
			return sqlerr.New("22P04", "column name mismatch in header line field %d: got \"%s\", expected \"%s\"",
				i+1, f.Value, r.columns[i])
		}
	}
	return nil
}

// fill gets more data; false means that there are none.
func (r *Reader) fill() (bool, error) {
	if r.drained {
		return false, nil
	}
	piece, err := r.source()
	if errors.Is(err, io.EOF) {
		r.drained = true
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if have := len(r.buf) - r.pos; have+len(piece) > r.limit {
		return false, sqlerr.New("54000", "out of memory").
			WithDetail("Cannot enlarge string buffer containing %d bytes by %d more bytes.", have, len(piece))
	}
	r.buf = append(r.buf[:copy(r.buf, r.buf[r.pos:])], piece...)
	r.pos = 0
	return true, nil
}

// at gives the byte at an offset from the place where the reader stands; false at the end.
func (r *Reader) at(offset int) (byte, bool, error) {
	for r.pos+offset >= len(r.buf) {
		if more, err := r.fill(); err != nil || !more {
			return 0, false, err
		}
	}
	return r.buf[r.pos+offset], true, nil
}

// take gives the next n bytes and skips some behind them.
func (r *Reader) take(n, skip int) []byte {
	out := r.buf[r.pos : r.pos+n]
	r.pos += n + skip
	return out
}

// readLine gives the next line without its end, or io.EOF.
func (r *Reader) readLine() ([]byte, error) {
	r.line++
	if r.marked {
		return nil, r.discard()
	}
	line, err := r.scanLine()
	if err != nil {
		return nil, err
	}
	// The marks of lines and fields are the same bytes in all encodings.
	if line, err = r.o.Encoding.Decode(line); err != nil {
		return nil, err
	}
	r.text = line
	if !utf8.Valid(line) {
		_, err := types.ParseText(types.Text, types.NoTypmod, string(line))
		return nil, err
	}
	return line, nil
}

// discard reads what stands behind the end-of-copy marker.
func (r *Reader) discard() error {
	for {
		r.pos = len(r.buf)
		if more, err := r.fill(); err != nil {
			return err
		} else if !more {
			return io.EOF
		}
	}
}

// plainLine gives the length of the next line if it is all there and has no byte with a special
// meaning, and -1 otherwise.
func (r *Reader) plainLine() int {
	if r.newline != "\n" {
		return -1
	}
	line, _, whole := bytes.Cut(r.buf[r.pos:], []byte{'\n'})
	if !whole || bytes.IndexByte(line, '\\') >= 0 || bytes.IndexByte(line, '\r') >= 0 ||
		r.o.Format == CSV && bytes.IndexByte(line, r.o.Quote) >= 0 {
		return -1
	}
	return len(line)
}

func (r *Reader) scanLine() ([]byte, error) {
	if n := r.plainLine(); n >= 0 {
		return r.take(n, 1), nil
	}
	csv := r.o.Format == CSV
	// An escape that is the quote itself needs no care: a pair of them changes nothing.
	escapes := csv && r.o.Escape != r.o.Quote
	quoted, escaped := false, false
	for n := 0; ; n++ {
		c, ok, err := r.at(n)
		if err != nil {
			return nil, err
		}
		if !ok {
			if n == 0 {
				return nil, io.EOF
			}
			return r.take(min(n, len(r.buf)-r.pos), 0), nil // n is past a backslash at the end
		}
		if csv {
			if c == r.o.Quote && !escaped {
				quoted = !quoted
			}
			escaped = escapes && quoted && c == r.o.Escape && !escaped
			if quoted && (c == '\n' && r.newline == "\n" || c == '\r' && r.newline != "\n") {
				r.line++
			}
		}
		switch {
		case quoted:
		case c == '\r' || c == '\n':
			if end, err := r.lineEnd(n, c); err != nil || end > 0 {
				return r.took(n, end, err)
			}
		case c == '\\' && (!csv || n == 0 && !r.o.StrictMarker):
			end, err := r.marker(n)
			if err != nil || end > 0 {
				r.marked = true
				if n == 0 && err == nil {
					return nil, r.discard()
				}
				return r.took(n, end, err)
			}
			if !csv {
				n++ // whatever stands behind a backslash ends nothing
			}
		}
	}
}

func (r *Reader) took(n, end int, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return r.take(n, end), nil
}

// lineEnd gives the length of the line end at offset n. All must be alike.
func (r *Reader) lineEnd(n int, c byte) (int, error) {
	found := "\n"
	if c == '\r' {
		found = "\r"
	}
	if c == '\r' && (r.newline == "" || r.newline == "\r\n") {
		next, ok, err := r.at(n + 1)
		if err != nil {
			return 0, err
		}
		if ok && next == '\n' {
			found = "\r\n"
		}
	}
	if r.newline == "" {
		r.newline = found
	}
	if r.newline == found {
		return len(found), nil
	}
	what, sign := "newline", `\n`
	if c == '\r' {
		what, sign = "carriage return", `\r`
	}
	if r.o.Format == CSV {
		return 0, sqlerr.New("22P04", "unquoted %s found in data", what).WithHint("Use quoted CSV field to represent %s.", what)
	}
	return 0, sqlerr.New("22P04", "literal %s found in data", what).WithHint("Use \"%s\" to represent %s.", sign, what)
}

// marker gives the length of the end-of-copy marker, a line of its own, at offset n; 0 if
// there is none.
func (r *Reader) marker(n int) (int, error) {
	dot, ok, err := r.at(n + 1)
	if err != nil || !ok || dot != '.' {
		return 0, err
	}
	if n > 0 && r.o.StrictMarker {
		return 0, sqlerr.New("22P04", "end-of-copy marker is not alone on its line")
	}
	corrupt := func(message string) (int, error) {
		if r.o.Format == CSV {
			return 0, nil
		}
		return 0, sqlerr.New("22P04", "%s", message)
	}
	c, ok, err := r.at(n + 2)
	switch {
	case err != nil:
		return 0, err
	case !ok:
		return 2, nil
	case c != '\r' && c != '\n':
		return corrupt("end-of-copy marker corrupt")
	case r.newline != "" && c != r.newline[0]:
		return corrupt("end-of-copy marker does not match previous newline style")
	}
	return 3, nil
}
