package copydata

import (
	"bytes"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// split cuts a line into fields.
func (r *Reader) split(line []byte) error {
	r.fields = r.fields[:0]
	if len(r.columns) == 0 && len(line) == 0 {
		return nil
	}
	if r.o.Format == CSV {
		return r.splitCSV(line)
	}
	text := string(line) // one allocation for all fields
	for more := true; more; {
		end := fieldEnd(line, r.o.Delimiter)
		raw, value := line[:end], text[:end]
		if more = end < len(line); more {
			line, text = line[end+1:], text[end+1:]
		}
		switch {
		case value == r.o.Null:
			r.fields = append(r.fields, Field{Null: true})
		case bytes.IndexByte(raw, '\\') < 0:
			r.fields = append(r.fields, Field{Value: value})
		default:
			r.fields = append(r.fields, Field{Value: unescape(raw)})
		}
	}
	return nil
}

// fieldEnd finds the next delimiter that no backslash stands before.
func fieldEnd(line []byte, delimiter byte) int {
	for i := 0; i < len(line); i++ {
		switch line[i] {
		case delimiter:
			return i
		case '\\':
			i++
		}
	}
	return len(line)
}

// unescape reads the backslash sequences of the text format.
func unescape(raw []byte) string {
	out := make([]byte, 0, len(raw))
	for i := 0; i < len(raw); i++ {
		c := raw[i]
		if c != '\\' {
			out = append(out, c)
			continue
		}
		if i++; i == len(raw) {
			break // the data ends here; PostgreSQL drops it too
		}
		switch c = raw[i]; c {
		case 'b':
			c = '\b'
		case 'f':
			c = '\f'
		case 'n':
			c = '\n'
		case 'r':
			c = '\r'
		case 't':
			c = '\t'
		case 'v':
			c = '\v'
		case 'x':
			if code, n := digits(raw[i+1:], 16, 2); n > 0 {
				c, i = code, i+n
			}
		case '0', '1', '2', '3', '4', '5', '6', '7':
			code, n := digits(raw[i:], 8, 3)
			c, i = code, i+n-1
		}
		out = append(out, c)
	}
	return string(out)
}

// digits reads up to limit digits and tells how many there were.
func digits(b []byte, base, limit int) (byte, int) {
	value, n := 0, 0
	for n < limit && n < len(b) {
		c := b[n]
		if c >= 'A' && c <= 'F' {
			c += 'a' - 'A'
		}
		d := strings.IndexByte("0123456789abcdef", c)
		if d < 0 || d >= base {
			break
		}
		value, n = value*base+d, n+1
	}
	return byte(value), n
}

func (r *Reader) splitCSV(line []byte) error {
	for more := true; more; {
		var out []byte
		quoted, saw, i := false, false, 0
		for ; i < len(line); i++ {
			c := line[i]
			switch {
			case !quoted && c == r.o.Delimiter:
			case !quoted && c == r.o.Quote:
				quoted, saw = true, true
				continue
			case quoted && c == r.o.Escape && i+1 < len(line) && (line[i+1] == r.o.Quote || line[i+1] == r.o.Escape):
				i++
				out = append(out, line[i])
				continue
			case quoted && c == r.o.Quote:
				quoted = false
				continue
			default:
				out = append(out, c)
				continue
			}
			break
		}
		if quoted {
			return sqlerr.New("22P04", "unterminated CSV quoted field")
		}
		r.fields = append(r.fields, r.fieldCSV(string(out), saw))
		if more = i < len(line); more {
			line = line[i+1:]
		}
	}
	return nil
}

// fieldCSV decides whether a value stands for NULL.
func (r *Reader) fieldCSV(value string, quoted bool) Field {
	if value != r.o.Null {
		return Field{Value: value}
	}
	null := !quoted
	if i := len(r.fields); i < len(r.columns) {
		null = null && !r.notNull[i] || quoted && r.null[i]
	}
	if null {
		return Field{Null: true}
	}
	return Field{Value: value}
}
