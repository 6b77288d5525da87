package interval

import (
	"strings"
	"sync"
)

// How PostgreSQL divides the text of a date or time into fields (ParseDateTime in
// src/backend/utils/adt/datetime.c).

// FieldKind says what a field looks like.
type FieldKind uint8

// The kinds of fields.
const (
	FieldUnknown FieldKind = iota
	FieldNumber            // digits, with a fraction
	FieldDate              // parts joined by "-", "/" or ".", or a name with such signs in it
	FieldTime              // it begins with digits and a colon
	FieldZone              // a sign and digits
	FieldWord              // letters, after a sign or not
)

// Field is one field. Letters are small; Raw has them as they came.
type Field struct {
	Kind      FieldKind
	Text, Raw string
}

// maxTimeFields is how many fields a text may have.
const maxTimeFields = 25

// IsLetter reports whether c is a letter of ASCII.
func IsLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

func isPunctuation(c byte) bool {
	return c > ' ' && c < 0x7f && !IsLetter(c) && !IsDigit(c)
}

// Fields divides a text. ok is false if it has characters that no field has.
func Fields(s string) (fields []Field, ok bool) {
	for i := 0; i < len(s); {
		c := s[i]
		if IsSpace(c) {
			i++
			continue
		}
		var kind FieldKind
		start, blanks, n := i, 0, 0
		switch {
		case IsDigit(c):
			kind, n = digitField(s[i:])
		case c == '.':
			kind, n = FieldNumber, 1+Run(s[i+1:], IsDigit)
		case IsLetter(c):
			kind, n = letterField(s[i:])
		case c == '+' || c == '-':
			blanks = Run(s[i+1:], IsSpace)
			rest := s[i+1+blanks:]
			switch {
			case rest != "" && IsDigit(rest[0]):
				kind, n = FieldZone, Run(rest, func(c byte) bool { return IsDigit(c) || c == ':' || c == '.' || c == '-' })
			case rest != "" && IsLetter(rest[0]):
				kind, n = FieldWord, Run(rest, IsLetter)
			default:
				return nil, false
			}
			n += 1 + blanks
		case isPunctuation(c):
			i++
			continue
		default:
			return nil, false
		}
		if len(fields) == maxTimeFields {
			return nil, false
		}
		i += n
		raw := s[start:i]
		if blanks > 0 {
			raw = raw[:1] + raw[1+blanks:]
		}
		fields = append(fields, Field{kind, strings.ToLower(raw), raw})
	}
	return fields, true
}

// Run counts the bytes at the beginning of s that belong.
func Run(s string, belongs func(byte) bool) int {
	n := 0
	for n < len(s) && belongs(s[n]) {
		n++
	}
	return n
}

// digitField measures a field that begins with a digit.
func digitField(s string) (kind FieldKind, n int) {
	n = Run(s, IsDigit)
	if n == len(s) {
		return FieldNumber, n
	}
	separator := s[n]
	switch {
	case separator == ':':
		return FieldTime, n + Run(s[n:], func(c byte) bool { return IsDigit(c) || c == ':' || c == '.' })
	case separator != '-' && separator != '/' && separator != '.':
		return FieldNumber, n
	}
	n++
	if n == len(s) || !IsDigit(s[n]) { // a month's name may follow
		return FieldDate, n + Run(s[n:], func(c byte) bool { return IsDigit(c) || IsLetter(c) || c == separator })
	}
	n += Run(s[n:], IsDigit)
	if n < len(s) && s[n] == separator {
		return FieldDate, n + Run(s[n:], func(c byte) bool { return IsDigit(c) || c == separator })
	}
	if separator == '.' {
		return FieldNumber, n
	}
	return FieldDate, n
}

// letterField measures a field that begins with a letter: a word, or if certain signs
// follow it, a date or the name of a zone.
func letterField(s string) (kind FieldKind, n int) {
	n = Run(s, IsLetter)
	if n == len(s) {
		return FieldWord, n
	}
	joined := s[n] == '-' || s[n] == '/' || s[n] == '.'
	if s[n] == '+' || IsDigit(s[n]) {
		known := WordNamed(strings.ToLower(s[:n])).Kind != WordUnknown
		joined = !known
	}
	if !joined {
		return FieldWord, n
	}
	return FieldDate, n + Run(s[n:], func(c byte) bool {
		return IsDigit(c) || IsLetter(c) || strings.IndexByte("+-/_.:", c) >= 0
	})
}

// WordKind says what a word does in a date or time.
type WordKind uint8

// The kinds of words.
const (
	WordUnknown  WordKind = iota
	WordIgnored           // "at", "on"
	WordMonth             // value is its number
	WordWeekday           // it is read and not checked
	WordMeridiem          // value is 0 for AM, 12 for PM
	WordEra               // value is 1 for BC
	WordSpecial           // "now", "infinity" and their like
	WordLabel             // the next number's meaning: "y2001m02d04", "J2451187"
	WordThen              // "T" between date and time
	WordShift             // "DST" after a zone
)

// Word is a word with its meaning.
type Word struct {
	Kind  WordKind
	Value int
}

// WordNamed finds a word, in small letters, among those that PostgreSQL knows apart from
// zones. Only its first ten letters count. An unknown one has the kind WordUnknown.
func WordNamed(s string) Word { return words()[s[:min(len(s), tokenLength)]] }

// tokenLength is how many letters of a word PostgreSQL looks at.
const tokenLength = 10

var words = sync.OnceValue(func() map[string]Word {
	out := map[string]Word{
		"ad": {WordEra, 0}, "bc": {WordEra, 1}, "am": {WordMeridiem, 0}, "pm": {WordMeridiem, 12},
		"at": {WordIgnored, 0}, "on": {WordIgnored, 0}, "t": {WordThen, 0}, "dst": {WordShift, 3600},
		"sept": {WordMonth, 9}, "tues": {WordWeekday, 2}, "weds": {WordWeekday, 3}, "thur": {WordWeekday, 4}, "thurs": {WordWeekday, 4},
	}
	for w := range strings.FieldsSeq("now today tomorrow yesterday epoch infinity +infinity -infinity allballs") {
		out[w] = Word{WordSpecial, 0}
	}
	for w := range strings.FieldsSeq("y m d h mm s j jd julian dow doy isodow isoyear") {
		out[w] = Word{WordLabel, 0}
	}
	for i, name := range strings.Fields("january february march april may june july august september october november december") {
		out[name], out[name[:3]] = Word{WordMonth, i + 1}, Word{WordMonth, i + 1}
	}
	for i, name := range strings.Fields("sunday monday tuesday wednesday thursday friday saturday") {
		out[name], out[name[:3]] = Word{WordWeekday, i}, Word{WordWeekday, i}
	}
	return out
})

// IsDigit reports whether c is a decimal digit.
func IsDigit(c byte) bool { return c >= '0' && c <= '9' }

// IsSpace reports whether c is white space in C's sense.
func IsSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }
