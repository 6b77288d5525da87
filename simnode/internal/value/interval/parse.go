package interval

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// What can be wrong with the text of an interval.
var (
	errSyntax = errors.New("syntax")
	errTooBig = errors.New("field out of range")
)

// builder adds up the parts of an interval.
type builder struct{ years, months, days, micros int64 }

// ParseInterval reads what interval_in does: PostgreSQL's own form, that of the SQL
// standard and that of ISO 8601. typmod says what a number without a unit means; the
// result is fitted to it.
func ParseInterval(s string, typmod int32) (Interval, error) {
	b, err := parseFields(s, typmod)
	if errors.Is(err, errSyntax) {
		b, err = parseISO(s)
	}
	switch {
	case errors.Is(err, errSyntax):
		return Interval{}, sqlerr.New("22007", "invalid input syntax for type interval: \"%s\"", s)
	case err != nil:
		return Interval{}, sqlerr.New("22015", "interval field value out of range: \"%s\"", s)
	}
	v, err := made(b.years*12+b.months, b.days, b.micros, true)
	if err != nil {
		return Interval{}, err
	}
	return v.Fit(typmod), nil
}

// add adds n times a unit to a part that must stay within a number of bits.
func add(part *int64, n, unit int64, bits int) error {
	if bits == 32 && !fits32(n) {
		return errTooBig
	}
	product, ok := mulInt(n, unit)
	if !ok {
		return errTooBig
	}
	sum, ok := AddInt(*part, product)
	if !ok || bits == 32 && !fits32(sum) {
		return errTooBig
	}
	*part = sum
	return nil
}

// fraction adds a part of a unit of time.
func (b *builder) fraction(f float64, unit int64) error {
	f *= float64(unit)
	whole := int64(f)
	switch f -= float64(whole); {
	case f > 0.5:
		whole++
	case f < -0.5:
		whole--
	}
	return add(&b.micros, whole, 1, 64)
}

// fractionOfDays adds a part of a unit that has a number of days.
func (b *builder) fractionOfDays(f float64, days int64) error {
	f *= float64(days)
	whole := int64(f)
	if err := add(&b.days, whole, 1, 32); err != nil {
		return err
	}
	return b.fraction(f-float64(whole), Day)
}

// Unit is a unit of an interval's parts.
type Unit uint8

// The units.
const (
	NoUnit Unit = iota
	Microseconds
	Milliseconds
	Seconds
	Minutes
	Hours
	Days
	Weeks
	Months
	Quarters
	Years
	Decades
	Centuries
	Millennia
	Zone // of a time: the offset in seconds, hours and minutes
	ZoneHours
	ZoneMinutes
	ago
)

var units = sync.OnceValue(func() map[string]Unit {
	out := map[string]Unit{}
	for u, names := range map[Unit]string{
		Microseconds: "microsecon us usec usecond useconds usecs", Milliseconds: "millisecon ms msec msecond mseconds msecs",
		Seconds: "s sec second seconds secs", Minutes: "m min mins minute minutes", Hours: "h hour hours hr hrs",
		Days: "d day days", Weeks: "w week weeks", Months: "mon mons month months", Quarters: "qtr quarter",
		Years: "y year years yr yrs", Decades: "dec decade decades decs", Centuries: "c cent centuries century",
		Millennia: "mil millennia millennium mils", Zone: "timezone", ZoneHours: "timezone_h", ZoneMinutes: "timezone_m", ago: "ago",
	} {
		for name := range strings.FieldsSeq(names) {
			out[name] = u
		}
	}
	return out
})

// add adds a number of a unit: its whole part and its fraction.
func (b *builder) add(u Unit, n int64, f float64) error {
	var first, second error
	switch u {
	case Microseconds:
		first, second = add(&b.micros, n, 1, 64), b.fraction(f, 1)
	case Milliseconds:
		first, second = add(&b.micros, n, 1000, 64), b.fraction(f, 1000)
	case Seconds:
		first, second = add(&b.micros, n, Second, 64), b.fraction(f, Second)
	case Minutes:
		first, second = add(&b.micros, n, Minute, 64), b.fraction(f, Minute)
	case Hours:
		first, second = add(&b.micros, n, Hour, 64), b.fraction(f, Hour)
	case Days:
		first, second = add(&b.days, n, 1, 32), b.fraction(f, Day)
	case Weeks:
		first, second = add(&b.days, n, 7, 32), b.fractionOfDays(f, 7)
	case Months:
		first, second = add(&b.months, n, 1, 32), b.fractionOfDays(f, DaysPerMonth)
	case Years, Decades, Centuries, Millennia:
		years := map[Unit]int64{Years: 1, Decades: 10, Centuries: 100, Millennia: 1000}[u]
		first = add(&b.years, n, years, 32)
		second = add(&b.months, int64(math.RoundToEven(f*float64(years)*12)), 1, 32)
	default:
		return errSyntax
	}
	return cmp.Or(first, second)
}

// lastUnit is what the last number means that has no unit.
func lastUnit(typmod int32) Unit {
	if typmod < 0 {
		return Seconds
	}
	switch fields := typmod >> 16 & rangeAll; {
	case fields == rangeAll || fields&rangeSecond != 0:
		return Seconds
	case fields&rangeMinute != 0:
		return Minutes
	case fields&rangeHour != 0:
		return Hours
	case fields&rangeDay != 0:
		return Days
	case fields&rangeMonth != 0:
		return Months
	default:
		return Years
	}
}

// The bits of what a text has said; nothing may be said twice.
const (
	saidTime    = 1<<Hours | 1<<Minutes | saidSeconds
	saidSeconds = 1<<Seconds | 1<<Milliseconds | 1<<Microseconds
)

// parseFields reads the fields from the end, so that units come before their numbers.
func parseFields(s string, typmod int32) (b builder, err error) {
	fields, ok := Fields(s)
	if !ok {
		return b, errSyntax
	}
	said, current, negate := 0, NoUnit, false
	open := true // no unit and no number has come yet
	for _, f := range slices.Backward(fields) {
		now := 0
		if f.Kind == FieldWord {
			next, known := UnitNamed(f.Text)
			switch {
			case !known:
				return b, errSyntax
			case next == ago:
				negate, current = true, NoUnit
			default:
				current = next
			}
			open = false
			continue
		}
		if open {
			current, open = lastUnit(typmod), false
		}
		if now, current, err = b.field(f, current, typmod); err != nil {
			return b, err
		}
		if said&now != 0 {
			return b, errSyntax
		}
		said |= now
	}
	if said == 0 {
		return b, errSyntax
	}
	if negate {
		if b.micros == math.MinInt64 || b.days == math.MinInt32 || b.months == math.MinInt32 || b.years == math.MinInt32 {
			return b, errTooBig
		}
		b = builder{-b.years, -b.months, -b.days, -b.micros}
	}
	return b, nil
}

// field takes in a time or a number. next is the unit of the number before it.
func (b *builder) field(f Field, u Unit, typmod int32) (said int, next Unit, err error) {
	text := f.Text
	if f.Kind == FieldTime {
		micros, err := clockTime(text, typmod)
		b.micros = micros
		return saidTime, Days, err
	}
	if f.Kind == FieldZone && strings.Contains(text, ":") {
		if micros, err := clockTime(text[1:], typmod); err == nil {
			if b.micros = micros; text[0] == '-' {
				b.micros = -micros
			}
			return saidTime, Days, nil
		}
	}
	if f.Kind == FieldUnknown {
		return 0, 0, errSyntax
	}
	n, rest, err := leadingInt(text, 64)
	if err != nil {
		return 0, 0, err
	}
	fraction := 0.0
	switch {
	case strings.HasPrefix(rest, "-"): // years and months
		months, rest, err := leadingInt(rest[1:], 32)
		if err != nil || months < 0 || months >= 12 {
			return 0, 0, errTooBig
		}
		if rest != "" {
			return 0, 0, errSyntax
		}
		if text[0] == '-' {
			months = -months
		}
		u = Months
		if n, err = n*12+months, nil; n/12 > math.MaxInt32*2 || n/12 < math.MinInt32*2 {
			return 0, 0, errTooBig
		}
	case strings.HasPrefix(rest, "."):
		if fraction, err = parseFraction(rest); err != nil {
			return 0, 0, err
		}
		if text[0] == '-' {
			fraction = -fraction
		}
	case rest != "":
		return 0, 0, errSyntax
	}
	if err := b.add(u, n, fraction); err != nil {
		if errors.Is(err, errSyntax) {
			return 0, 0, errSyntax
		}
		return 0, 0, errTooBig
	}
	said, next = 1<<u, u
	switch {
	case u == Seconds && fraction != 0:
		said = saidSeconds
	case u == Hours:
		next = Days
	}
	return said, next, nil
}

// leadingInt reads a number with a sign and gives what follows. No digits are 0.
func leadingInt(s string, bits int) (n int64, rest string, err error) {
	end := 0
	if s != "" && (s[0] == '-' || s[0] == '+') {
		end = 1
	}
	digits := Run(s[end:], IsDigit)
	if digits == 0 {
		return 0, s[min(end, len(s)):], nil
	}
	end += digits
	n, err = strconv.ParseInt(s[:end], 10, bits)
	if err != nil {
		return 0, "", errTooBig
	}
	return n, s[end:], nil
}

// parseFraction reads ".ddd".
func parseFraction(s string) (float64, error) {
	switch {
	case s == ".":
		return 0, nil
	case Run(s[1:], IsDigit) != len(s)-1:
		return 0, errSyntax
	}
	f, _ := strconv.ParseFloat("0"+s, 64)
	return f, nil
}

// clockTime reads h:mm[:ss[.ffffff]] or mm:ss.ffffff, of any number of hours.
func clockTime(s string, typmod int32) (int64, error) {
	parts, n := [3]int64{}, 0
	rest, err := s, error(nil)
	for {
		bits := 32
		if n == 0 {
			bits = 64
		}
		if parts[n], rest, err = leadingInt(rest, bits); err != nil {
			return 0, err
		}
		if n++; n == 3 || !strings.HasPrefix(rest, ":") {
			break
		}
		rest = rest[1:]
	}
	fraction := 0.0
	if n > 1 && strings.HasPrefix(rest, ".") {
		if fraction, err = parseFraction(rest); err != nil {
			return 0, err
		}
		rest = ""
		if n == 2 {
			parts = [3]int64{0, parts[0], parts[1]}
		}
	} else if n == 2 && typmod >= 0 && typmod>>16&rangeAll == rangeMinute|rangeSecond {
		parts = [3]int64{0, parts[0], parts[1]}
	}
	if rest != "" || n < 2 {
		return 0, errSyntax
	}
	if parts[0] < 0 || parts[1] < 0 || parts[1] > 59 || parts[2] < 0 || parts[2] > 60 {
		return 0, errTooBig
	}
	out := int64(math.RoundToEven(fraction * 1e6))
	for i, u := range []int64{Hour, Minute, Second} {
		if err := add(&out, parts[i], u, 64); err != nil {
			return 0, err
		}
	}
	return out, nil
}

// HasStrayWord reports whether a text that ParseInterval takes has a unit without a number, or "ago" before its
// end. PostgreSQL refuses those since version 17.
func HasStrayWord(s string) bool {
	if _, err := parseFields(s, -1); err != nil { // it has the form of ISO 8601
		return false
	}
	fields, _ := Fields(s)
	for i, f := range fields {
		if f.Kind != FieldWord {
			continue
		}
		isStray := i == 0 || fields[i-1].Kind == FieldWord
		if unit, _ := UnitNamed(f.Text); unit == ago {
			isStray = i < len(fields)-1
		}
		if isStray {
			return true
		}
	}
	return false
}
