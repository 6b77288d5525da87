package tochar

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// calendar is which kind of date a template has.
type calendar uint8

const (
	noCalendar calendar = iota
	gregorian
	isoWeeks
)

// reader goes through a text along a template. What it has found stands in said, by the
// pattern's family; 0 is as good as nothing.
type reader struct {
	rest     string
	before   byte // the character before rest
	exact    bool // FX: every character counts
	standard bool // as exact, and the characters between patterns must be those of the template
	skipped  int  // characters skipped beyond those that the template has
	calendar calendar
	said     map[string]int
	twelve   bool // hours of a 12-hour clock
	digits   int  // of the year's pattern
	fraction int  // digits that an FF pattern has
	zoneSign int
}

// family names what several patterns set.
var family = map[string]string{
	"HH12": "HH", "HH24": "HH", "SSSSS": "SSSS", "IDDD": "DDD", "ID": "D", "DAY": "D", "DY": "D", "IW": "WW",
	"MON": "MM", "MONTH": "MM", "RM": "MM", "P.M.": "PM", "A.M.": "PM", "AM": "PM", "A.D.": "BC", "B.C.": "BC", "AD": "BC",
	"Y,YYY": "Y", "YYYY": "Y", "YYY": "Y", "YY": "Y", "IYYY": "Y", "IYY": "Y", "IY": "Y", "I": "Y",
	"FF1": "US", "FF2": "US", "FF3": "US", "FF4": "US", "FF5": "US", "FF6": "US",
}

func (it item) family() string { return cmp.Or(family[it.field], it.field) }

func (r *reader) skip(n int) {
	for ; n > 0 && r.rest != ""; n-- {
		_, size := utf8.DecodeRuneInString(r.rest)
		r.before, r.rest = r.rest[size-1], r.rest[size:]
	}
}

// spaces skips white space and counts it.
func (r *reader) spaces() {
	n := interval.Run(r.rest, interval.IsSpace)
	r.skip(n)
	r.skipped += n
}

func (r *reader) read(items []item) error {
	for i, it := range items {
		if r.rest == "" && r.standard {
			return sqlerr.New("22007", "input string is too short for datetime format")
		}
		if r.rest == "" {
			return nil
		}
		if r.standard && it.kind != isField && !strings.HasPrefix(r.rest, it.name) {
			return unmatched(it)
		}
		if !r.exact && it.field != "FX" && (it.kind == isField || i == 0) {
			r.spaces()
		}
		if it.kind != isField {
			r.character(it)
			continue
		}
		if err := r.setCalendar(it); err != nil {
			return err
		}
		if err := r.field(it, items[i+1:]); err != nil {
			return err
		}
		if !r.exact {
			r.skipped = 0
			r.spaces()
		}
	}
	return nil
}

// character passes over what stands between patterns. Unless the template is exact, a
// separator may be missing, and a letter may have been skipped as a space.
func (r *reader) character(it item) {
	switch {
	case r.exact:
		r.skip(1)
	case it.kind == isText:
		if r.skipped > 0 {
			r.skipped--
		} else {
			r.skip(1)
		}
	case r.rest != "" && (interval.IsSpace(r.rest[0]) || separates(r.rest[0])):
		r.skip(1)
	default:
		r.skipped--
	}
}

func (r *reader) setCalendar(it item) error {
	mode := noCalendar
	switch it.field {
	case "IDDD", "ID", "IW", "IYYY", "IYY", "IY", "I":
		mode = isoWeeks
	case "DDD", "DD", "MM", "MONTH", "MON", "RM", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y":
		mode = gregorian
	}
	if mode == noCalendar || r.calendar == mode {
		return nil
	}
	if r.calendar != noCalendar {
		return sqlerr.New("22007", "invalid combination of date conventions").
			WithHint("Do not mix Gregorian and ISO week date conventions in a formatting template.")
	}
	r.calendar = mode
	return nil
}

// set keeps a value; a pattern may come again with the same one.
func (r *reader) set(it item, value int) error {
	name := it.family()
	if old := r.said[name]; old != 0 && old != value {
		return sqlerr.New("22007", "conflicting values for \"%s\" field in formatting string", it.name).
			WithDetail("This value contradicts a previous setting for the same field type.")
	}
	r.said[name] = value
	return nil
}

func (r *reader) field(it item, next []item) error {
	switch it.field {
	case "FX":
		r.exact = true
		return nil
	case "TZ", "OF":
		return sqlerr.New("0A000", "formatting field \"%s\" is only supported in to_char", it.name)
	case "TZH":
		sign := r.before // a minus that was skipped as a separator counts, too
		if r.skipped <= 0 {
			sign = 0
		}
		if r.rest != "" && strings.IndexByte("+- ", r.rest[0]) >= 0 {
			sign = r.rest[0]
			r.skip(1)
		}
		if r.zoneSign = 1; sign == '-' {
			r.zoneSign = -1
		}
	case "TZM":
		if r.zoneSign == 0 {
			r.zoneSign = 1
		}
	case "Y,YYY":
		return r.thousands(it)
	case "A.M.", "P.M.", "AM", "PM", "A.D.", "B.C.", "AD", "BC", "MONTH", "MON", "DAY", "DY", "RM":
		return r.word(it)
	}
	width := len(it.field)
	switch it.field {
	case "HH12", "HH24", "TZH", "TZM":
		width = 2
	case "IDDD", "MS":
		width = 3
	case "ID":
		width = 1
	case "US":
		width = 6
	case "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		width = int(it.field[2] - '0')
		r.fraction = width
	}
	value, length, err := r.number(it, width, next)
	if err != nil {
		return err
	}
	return r.take(it, value, length)
}

// take keeps a number, with what its length says.
func (r *reader) take(it item, value, length int) error {
	if it.ordinal != "" && it.field != "TZH" && it.field != "TZM" {
		r.skip(2)
	}
	if it.field == "Q" {
		return nil
	}
	if err := r.set(it, value); err != nil {
		return err
	}
	scale := func(name string, digits int) {
		for ; length > 0 && length < digits; length++ {
			r.said[name] *= 10
		}
	}
	switch it.field {
	case "HH", "HH12":
		r.twelve = true
	case "MS":
		scale("MS", 3)
	case "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		scale("US", 6)
	case "ID": // Sunday is 1
		r.said["D"] = value%7 + 1
	case "YYYY", "IYYY":
		r.digits = 4
	case "YYY", "IYY", "YY", "IY", "Y", "I":
		if r.digits = len(strings.TrimPrefix(it.field, "I")); it.field[0] == 'I' {
			r.digits = len(it.field)
		}
		if length < 4 {
			r.said["Y"] = near2020(r.said["Y"])
		}
	}
	return nil
}

// near2020 completes a year of less than four digits.
func near2020(year int) int {
	switch {
	case year < 70:
		return year + 2000
	case year < 100:
		return year + 1900
	case year < 520:
		return year + 2000
	case year < 1000:
		return year + 1000
	}
	return year
}

// endsNumber reports whether a number ends by itself, because no digit can follow.
func endsNumber(it item, next []item) bool {
	switch {
	case it.ordinal != "" || len(next) == 0:
		return true
	case next[0].kind == isField:
		return !isNumeric(next[0].field)
	}
	return !interval.IsDigit(next[0].name[0])
}

// isNumeric reports whether a pattern begins with a digit.
func isNumeric(field string) bool {
	return !strings.Contains(" A.D. A.M. AD AM B.C. BC DAY DY FF1 FF2 FF3 FF4 FF5 FF6 FX MONTH MON OF P.M. PM RM TZH TZ ", " "+field+" ")
}

// number reads an integer: width characters, or all digits if the number ends by itself.
func (r *reader) number(it item, width int, next []item) (value, length int, err error) {
	begin := len(r.rest)
	r.skip(interval.Run(r.rest, interval.IsSpace))
	text := r.rest
	shown := text[:min(len(text), width)]
	hint := "If your source string is not fixed-width, try using the \"FM\" modifier."
	if !it.fill && !endsNumber(it, next) {
		if len(text) < width {
			return 0, 0, sqlerr.New("22007", "source string too short for \"%s\" formatting field", it.name).
				WithDetail("Field requires %d characters, but only %d remain.", width, len(text)).WithHint("%s", hint)
		}
		text = shown
	}
	used := integerLength(text)
	if len(text) == width && used > 0 && used < width && !it.fill && !endsNumber(it, next) {
		return 0, 0, sqlerr.New("22007", "invalid value \"%s\" for \"%s\"", shown, it.name).
			WithDetail("Field requires %d characters, but only %d could be parsed.", width, used).WithHint("%s", hint)
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text[:used]), 10, 64)
	r.skip(used)
	if length = begin - len(r.rest); length == 0 {
		return 0, 0, sqlerr.New("22007", "invalid value \"%s\" for \"%s\"", shown, it.name).WithDetail("Value must be an integer.")
	}
	if used > 0 && err != nil || n < math.MinInt32 || n > math.MaxInt32 {
		return 0, 0, sqlerr.New("22008", "value for \"%s\" in source string is out of range", it.name).
			WithDetail("Value must be in the range %d to %d.", math.MinInt32, math.MaxInt32)
	}
	return int(n), length, nil
}

// integerLength measures white space, a sign and digits; 0 without digits.
func integerLength(s string) int {
	n := interval.Run(s, interval.IsSpace)
	if n < len(s) && (s[n] == '-' || s[n] == '+') {
		n++
	}
	digits := interval.Run(s[n:], interval.IsDigit)
	if digits == 0 {
		return 0
	}
	return n + digits
}

// thousands reads a year such as 2,024.
func (r *reader) thousands(it item) error {
	n := integerLength(r.rest)
	if n > 0 && n < len(r.rest) && r.rest[n] == ',' {
		low := r.rest[n+1:]
		low = low[:min(len(low), 3)]
		if m := integerLength(low); m > 0 {
			high, _ := strconv.Atoi(strings.TrimSpace(r.rest[:n]))
			year, _ := strconv.Atoi(strings.TrimSpace(low[:m]))
			r.skip(n + 1 + m)
			r.digits = 4
			return r.set(it, year+high*1000)
		}
	}
	return sqlerr.New("22007", "invalid input string for \"Y,YYY\"")
}

// word reads one of a few names.
func (r *reader) word(it item) error {
	var names []string
	switch it.field {
	case "AM", "PM":
		names = []string{"am", "pm"}
	case "A.M.", "P.M.":
		names = []string{"a.m.", "p.m."}
	case "AD", "BC":
		names = []string{"ad", "bc"}
	case "A.D.", "B.C.":
		names = []string{"a.d.", "b.c."}
	case "RM":
		names = roman
	case "MONTH", "MON":
		for m := time.January; m <= time.December; m++ {
			names = append(names, m.String())
		}
	case "DAY", "DY":
		for d := time.Sunday; d <= time.Saturday; d++ {
			names = append(names, d.String())
		}
	}
	found, length := -1, 0
	for i, name := range names {
		if it.field == "MON" || it.field == "DY" {
			name = name[:3]
		}
		if len(name) > length && len(r.rest) >= len(name) && strings.EqualFold(r.rest[:len(name)], name) {
			found, length = i, len(name)
		}
	}
	if found < 0 {
		shown := r.rest[:interval.Run(r.rest, func(c byte) bool { return !interval.IsSpace(c) })]
		return sqlerr.New("22007", "invalid value \"%s\" for \"%s\"", shown, it.name).
			WithDetail("The given value did not match any of the allowed values for this field.")
	}
	r.skip(length)
	switch it.field {
	case "AM", "PM", "A.M.", "P.M.":
		r.twelve = true
	case "MONTH", "MON", "RM", "DAY", "DY":
		found++
	}
	return r.set(it, found)
}
