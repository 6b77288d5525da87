package tochar

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// currency is what L writes.
const currency = "$"

// numberWriter puts the digits of a number into the places of a template.
type numberWriter struct {
	Number
	out      strings.Builder
	digits   string // with a point if the number has one
	next     int    // the digit that comes next
	negative bool
	signDone bool // the sign stands, or isn't wanted beside the number
	blanks   int  // places before the first digit
	place    int  // places passed
	places   int
	last     int  // the last digit that counts under FM, -1 if all do
	within   bool // the last place had a digit
}

// Write is to_char: digits are those of the number without its sign, with as many after
// the point as Fraction says. What isn't a number has no ordinal: 22P02.
func (f *Number) Write(digits string, negative bool) (string, error) {
	w := &numberWriter{Number: *f, digits: digits, negative: negative, last: -1}
	w.Whole += w.Shift
	if f.Roman {
		w.sign, w.plus, w.minus, w.brackets, w.point, w.zeroStart = noSign, false, false, false, false, 0
	} else {
		whole := strings.IndexByte(digits, '.')
		if whole < 0 {
			whole = len(digits)
		}
		if whole > w.Whole { // it doesn't fit
			w.digits = strings.Repeat("#", w.Whole) + "." + strings.Repeat("#", w.Fraction)
		}
		w.blanks = max(w.Whole-whole, 0)
		w.begin()
	}
	for _, it := range f.items {
		if it.field == "TH" && digits == "NaN" && !w.point {
			return "", sqlerr.New("22P02", "\"NaN\" is not a number")
		}
		w.item(it)
	}
	out, _, _ := strings.Cut(w.out.String(), "\x00")
	return out, nil
}

// begin decides how the sign is written and which digits count.
func (w *numberWriter) begin() {
	switch {
	case w.plus || w.minus:
		w.signDone = !w.plus || w.minus
	default:
		if !w.negative && w.fill {
			w.brackets = false
			w.signDone = w.sign == noSign
		}
		if w.sign == signBefore && w.Whole == w.signAt {
			w.sign = signAfter
		}
	}
	w.places = w.Whole + w.Fraction - 1
	if w.fill && w.point {
		w.last = lastRelevant(w.digits)
		if w.last >= 0 && w.zeroEnd > w.blanks { // zeros that the template asks for stay
			w.last = max(w.last, min(len(w.digits)-1, w.zeroEnd-w.blanks))
		}
	}
	if !w.signDone && w.blanks == 0 {
		w.places++
	}
}

// lastRelevant finds the last digit after the point that isn't 0, or the point; -1 without
// one.
func lastRelevant(digits string) int {
	point := strings.IndexByte(digits, '.')
	if point < 0 {
		return -1
	}
	return point + len(strings.TrimRight(digits[point:], "0")) - 1
}

func (w *numberWriter) item(it item) {
	if it.kind != isField {
		w.out.WriteString(it.name)
		return
	}
	switch it.field {
	case "9", "0", ".", "D":
		if !w.Roman {
			w.digit(it.field == "0")
		}
	case ",", "G":
		switch {
		case w.within:
			w.out.WriteByte(',')
		case !w.fill:
			w.out.WriteByte(' ')
		}
	case "L":
		w.out.WriteString(currency)
	case "RN":
		width := 15
		if w.fill {
			width = 0
		}
		fmt.Fprintf(&w.out, "%*s", width, likeName(it.name, w.digits))
	case "TH":
		if !w.Roman && w.digits[0] != '#' && !w.negative && !w.point {
			w.out.WriteString(likeName(it.name, ordinal(w.digits)))
		}
	case "MI":
		w.signItem(w.negative, '-')
	case "PL":
		w.signItem(!w.negative, '+')
	case "SG":
		w.writeSign()
	}
}

func (w *numberWriter) signItem(shown bool, sign byte) {
	switch {
	case shown:
		w.out.WriteByte(sign)
	case !w.fill:
		w.out.WriteByte(' ')
	}
}

func (w *numberWriter) writeSign() {
	if w.negative {
		w.out.WriteByte('-')
	} else {
		w.out.WriteByte('+')
	}
}

// pointOnly reports whether no digit after the point counts.
func (w *numberWriter) pointOnly() bool { return w.last >= 0 && w.digits[w.last] == '.' }

// bareZero reports whether the next digit is a 0 before the point that "9.9" leaves out.
func (w *numberWriter) bareZero() bool {
	return w.zeroStart == 0 && w.next == 0 && w.digits[0] == '0' && w.Fraction != 0
}

// digit fills one place. zero says that the template has a 0 there.
func (w *numberWriter) digit(zero bool) {
	w.within = false
	filled := w.zeroStart > 0 && w.place >= w.zeroStart-1 // by zeros, where there is no digit
	if !w.signDone && (w.place >= w.blanks || filled && w.place == w.zeroStart-1) && (!w.bareZero() || w.pointOnly()) {
		w.signBeforeDigit()
	}
	switch {
	case w.place < w.blanks && filled:
		w.out.WriteByte('0')
		w.within = true
	case w.place < w.blanks:
		if !w.fill {
			w.out.WriteByte(' ')
		}
	default:
		w.nextDigit(zero)
	}
	end := w.places
	if w.blanks > 0 {
		end++
	}
	if w.point {
		end++
	}
	if w.last >= 0 && w.last == w.next {
		end = w.place
	}
	if w.place+1 == end {
		w.signAfterDigits()
	}
	w.place++
}

func (w *numberWriter) nextDigit(zero bool) {
	if w.next >= len(w.digits) { // a double has fewer digits than the template: the text ends
		w.out.WriteByte(0)
		return
	}
	c := w.digits[w.next]
	switch {
	case c == '.':
		w.out.WriteByte('.')
	case w.last >= 0 && w.next > w.last && !zero:
	case w.bareZero():
		if !w.fill {
			w.out.WriteByte(' ')
		} else if w.pointOnly() {
			w.out.WriteByte('0')
		}
	default:
		w.out.WriteByte(c)
		w.within = true
	}
	w.next++
}

func (w *numberWriter) signBeforeDigit() {
	switch {
	case w.sign == signAfter:
		return
	case w.sign == signBefore:
		w.writeSign()
	case w.brackets && w.negative:
		w.out.WriteByte('<')
	case w.negative:
		w.out.WriteByte('-')
	case w.brackets || !w.fill:
		w.out.WriteByte(' ')
	}
	w.signDone = true
}

func (w *numberWriter) signAfterDigits() {
	switch {
	case w.signDone && w.brackets && w.negative:
		w.out.WriteByte('>')
	case w.signDone && w.brackets:
		w.out.WriteByte(' ')
	case w.sign == signAfter:
		w.writeSign()
	}
}

// Roman writes a number in Roman numerals, as signs that it doesn't fit if it isn't between
// 1 and 3999.
func Roman(n int64) string {
	if n < 1 || n > 3999 {
		return strings.Repeat("#", 15)
	}
	var out strings.Builder
	for _, r := range []struct {
		value int64
		text  string
	}{
		{1000, "M"},
		{900, "CM"},
		{500, "D"},
		{400, "CD"},
		{100, "C"},
		{90, "XC"},
		{50, "L"},
		{40, "XL"},
		{10, "X"},
		{9, "IX"},
		{5, "V"},
		{4, "IV"},
		{1, "I"},
	} {
		for ; n >= r.value; n -= r.value {
			out.WriteString(r.text)
		}
	}
	return out.String()
}
