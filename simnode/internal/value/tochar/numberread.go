package tochar

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// numberReader picks the digits of a number from a text.
type numberReader struct {
	*Number
	rest          string
	sign          byte // ' ' until there is one
	digits        []byte
	before, after int // how many digits stand before the point and after it
	pointSeen     bool
}

// Read is to_number: it gives the number as a text with its sign, which may be malformed,
// and how many digits it has after the point.
func (f *Number) Read(text string) (number string, scale int, err error) {
	if f.Scientific {
		return "", 0, sqlerr.New("0A000", `"EEEE" not supported for input`)
	}
	if f.Roman {
		return "", 0, sqlerr.New("0A000", `"RN" not supported for input`)
	}
	r := &numberReader{Number: f, rest: text, sign: ' '}
	for _, it := range f.items {
		if r.rest == "" {
			break
		}
		r.item(it)
	}
	return string(r.sign) + strings.TrimSuffix(string(r.digits), "."), r.after, nil
}

func (r *numberReader) skip() {
	_, size := utf8.DecodeRuneInString(r.rest)
	r.rest = r.rest[size:]
}

func (r *numberReader) item(it item) {
	if it.kind != isField {
		r.skip()
		return
	}
	switch it.field {
	case "9", "0", ".", "D":
		r.digit(it.field == "9" || it.field == "0")
		if r.rest != "" {
			r.rest = r.rest[1:]
		}
	case ",", "G":
		if r.rest[0] == ',' && !r.fill {
			r.rest = r.rest[1:]
		}
	case "L":
		r.skipOther(len(currency))
	case "TH":
		r.skipOther(2)
	case "MI", "PL", "SG":
		if c := r.rest[0]; c == '-' && it.field != "PL" || c == '+' && it.field != "MI" {
			r.sign, r.rest = c, r.rest[1:]
			return
		}
		r.skipOther(1)
	}
}

// skipOther skips up to n characters that can't belong to a number.
func (r *numberReader) skipOther(n int) {
	for ; n > 0 && r.rest != "" && strings.IndexByte("0123456789.,+-", r.rest[0]) < 0; n-- {
		r.skip()
	}
}

// digit reads one place. It leaves the last character that it looks at to its caller, which
// passes over it whatever it is.
func (r *numberReader) digit(place bool) {
	if r.rest[0] == ' ' {
		r.rest = r.rest[1:]
	}
	if r.rest != "" && r.sign == ' ' && place && r.before+r.after == 0 {
		r.signBefore()
	}
	if r.rest == "" {
		return
	}
	read := false
	switch c := r.rest[0]; {
	case interval.IsDigit(c):
		if r.pointSeen && r.after == r.Fraction {
			return
		}
		r.digits, read = append(r.digits, c), true
		if r.pointSeen {
			r.after++
		} else {
			r.before++
		}
	case c == '.' && r.point && !r.pointSeen:
		r.digits, r.pointSeen, read = append(r.digits, c), true, true
	}
	if r.sign != ' ' || r.before+r.after == 0 {
		return
	}
	switch {
	case r.Number.sign != noSign && read && len(r.rest) > 1 && !interval.IsDigit(r.rest[1]):
		if c := r.rest[1]; c == '-' || c == '+' {
			r.sign, r.rest = c, r.rest[1:]
		}
	case !read && r.Number.sign == noSign:
		if c := r.rest[0]; c == '-' || c == '+' {
			r.sign = c
		}
	}
}

func (r *numberReader) signBefore() {
	c := r.rest[0]
	switch {
	case c == '-', c == '<' && r.brackets:
		r.sign = '-'
	case c == '+':
		r.sign = '+'
	default:
		return
	}
	r.rest = r.rest[1:]
}
