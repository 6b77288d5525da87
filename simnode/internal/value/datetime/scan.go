package datetime

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// field takes in one field and returns what it says. rest are those that follow.
func (r *clockReading) field(f interval.Field, rest []interval.Field) (given, error) {
	switch f.Kind {
	case interval.FieldDate:
		return r.dateOrZone(f)
	case interval.FieldTime:
		if r.label != "" && r.label != "t" {
			return 0, r.invalid()
		}
		r.label = ""
		return givenTime, r.clock(f.Text)
	case interval.FieldZone:
		return givenZone, r.zoneOffset(f.Text)
	case interval.FieldNumber:
		return r.numberField(f.Text)
	case interval.FieldWord:
		return r.word(f, rest)
	default:
		return 0, r.invalid()
	}
}

// dateOrZone reads a field with signs in it: a date, or once there is one, a zone's name or
// a time with a zone, such as 040506-08.
func (r *clockReading) dateOrZone(f interval.Field) (given, error) {
	if r.label == "j" {
		r.label = ""
		digits := interval.Run(f.Text, isDigit)
		if err := r.julianDay(f.Text[:digits]); err != nil {
			return 0, err
		}
		return givenDate | givenTime | givenZone, r.zoneOffset(f.Text[digits:])
	}
	if r.label == "" && !r.timeOnly && r.given&(givenMonth|givenDay) != givenMonth|givenDay {
		return r.joinedDate(f.Text)
	}
	if !isDigit(f.Text[0]) && r.label == "" {
		return givenZone, r.namedZone(f.Raw)
	}
	sign := strings.IndexByte(f.Text, '-')
	if r.label != "" && r.label != "t" || r.given&givenTime == givenTime || sign < 0 {
		return 0, r.invalid()
	}
	r.label = ""
	if err := r.zoneOffset(f.Text[sign:]); err != nil {
		return 0, err
	}
	said, err := r.together(f.Text[:sign], r.given)
	return said | givenZone, err
}

// joinedDate reads a date whose parts are joined. A month's name is looked for first,
// because it decides what the numbers are.
func (r *clockReading) joinedDate(s string) (said given, err error) {
	var numbers []string
	name := false
	for s != "" {
		s = s[interval.Run(s, func(c byte) bool { return !isDigit(c) && !interval.IsLetter(c) }):]
		if s == "" {
			return 0, r.invalid()
		}
		n := interval.Run(s, isDigit)
		if n > 0 {
			numbers = append(numbers, s[:n])
		} else {
			n = interval.Run(s, interval.IsLetter)
			word := interval.WordNamed(s[:n])
			if word.Kind != interval.WordMonth || (r.given|said)&givenMonth != 0 {
				return 0, r.invalid()
			}
			r.month, name, said = word.Value, true, said|givenMonth
		}
		s = s[min(n+1, len(s)):] // whatever sign comes next
	}
	for _, number := range numbers {
		more, err := r.number(number, name, r.given|said)
		if err != nil {
			return 0, err
		}
		if (r.given|said)&more != 0 {
			return 0, r.invalid()
		}
		said |= more
	}
	if (r.given|said)&^(givenYearDay|givenZone) != givenDate {
		return 0, r.invalid()
	}
	return said, nil
}

// numberField reads a number that stands alone.
func (r *clockReading) numberField(s string) (given, error) {
	if r.label != "" {
		return r.labelled(s)
	}
	dot := strings.IndexByte(s, '.')
	switch {
	case r.timeOnly:
		return r.together(s, r.given|givenDate)
	case dot >= 0 && r.given&givenDate == 0:
		return r.joinedDate(s)
	case dot > 2, dot < 0 && len(s) >= 6 && (r.given&givenDate == 0 || r.given&givenTime == 0):
		return r.together(s, r.given)
	default:
		return r.number(s, r.monthToo, r.given)
	}
}

// number reads a number whose meaning depends on what is known: before says what, and name
// whether the month was a name.
func (r *clockReading) number(s string, name bool, before given) (given, error) {
	digits := interval.Run(s, isDigit)
	if digits == 0 {
		return 0, r.invalid()
	}
	value, err := r.integer(s[:digits])
	if err != nil {
		return 0, err
	}
	if digits < len(s) { // a fraction
		if digits > 2 {
			return r.together(s, before|givenDate)
		}
		if r.micros, err = r.fraction(s[digits:]); err != nil {
			return 0, err
		}
	}
	date := before & givenDate
	if len(s) == 3 && date == givenYear && value >= 1 && value <= 366 {
		r.yearDay = value
		return givenYearDay | givenMonth | givenDay, nil
	}
	yearFirst := len(s) >= 3 || r.env.Order == YearMonthDay
	switch {
	case date == givenDate:
		return r.together(s, before)
	case date == 0 && yearFirst, date == givenMonth && name && yearFirst, date == givenMonth|givenDay:
		r.year, r.shortYear = value, len(s) <= 2
		return givenYear, nil
	case date == givenYear, date == givenDay, date == 0 && r.env.Order == MonthDayYear:
		r.month = value
		return givenMonth, nil
	case date == givenYear|givenMonth && name && len(s) >= 3 && r.shortYear: // the first number was the day
		r.day, r.year, r.shortYear = r.year, value, false
		return givenDay, nil
	case date == 0, date == givenMonth, date == givenYear|givenMonth:
		r.day = value
		return givenDay, nil
	default:
		return 0, r.invalid()
	}
}

// together reads yyyymmdd, yymmdd, hhmmss or hhmm.
func (r *clockReading) together(s string, before given) (given, error) {
	dot := strings.IndexByte(s, '.')
	if dot >= 0 {
		micros, err := r.fraction(s[dot:])
		if err != nil {
			return 0, err
		}
		r.micros, s = micros, s[:dot]
	} else if before&givenDate != givenDate && len(s) >= 6 {
		r.year, r.shortYear = atoi(s[:len(s)-4]), len(s) == 6
		r.month, r.day = atoi(s[len(s)-4:len(s)-2]), atoi(s[len(s)-2:])
		return givenDate, nil
	}
	if before&givenTime == givenTime || len(s) != 6 && len(s) != 4 {
		return 0, r.invalid()
	}
	r.hour, r.minute = atoi(s[:2]), atoi(s[2:4])
	if len(s) == 6 {
		r.second = atoi(s[4:])
	}
	return givenTime, nil
}

// atoi is C's: no digits are 0, and of a number that is too large the last 32 bits remain.
func atoi(digits string) int {
	n, _ := strconv.ParseInt(digits, 10, 64)
	return int(int32(n))
}

// integer is the value of digits.
func (r *clockReading) integer(digits string) (int, error) {
	n, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return 0, r.fieldRange()
	}
	return int(n), nil
}

// fraction reads ".ffffff" in microseconds.
func (r *clockReading) fraction(s string) (int, error) {
	if s == "." {
		return 0, nil
	}
	f, err := strconv.ParseFloat("0"+s, 64)
	if err != nil {
		return 0, r.invalid()
	}
	return int(math.RoundToEven(f * 1e6)), nil
}

// clock reads hh:mm[:ss[.ffffff]], or mm:ss.ffffff.
func (r *clockReading) clock(s string) error {
	var parts [3]int
	n, rest := 0, s
	for ; n < len(parts); n++ {
		digits := interval.Run(rest, isDigit)
		if digits == 0 && n == 0 {
			return r.invalid()
		}
		if digits > 0 {
			value, err := r.integer(rest[:digits])
			if err != nil {
				return err
			}
			parts[n] = value
		}
		rest = rest[digits:]
		if rest == "" || rest[0] != ':' || n == len(parts)-1 {
			break
		}
		rest = rest[1:]
	}
	switch {
	case rest != "" && rest[0] == '.':
		micros, err := r.fraction(rest)
		if err != nil {
			return err
		}
		r.micros = micros
		if n == 1 {
			parts = [3]int{0, parts[0], parts[1]}
		}
	case rest != "" || n == 0:
		return r.invalid()
	}
	r.hour, r.minute, r.second = parts[0], parts[1], parts[2]
	if r.minute > 59 || r.second > 60 || r.hour > 24 || int64(r.hour*3600+r.minute*60+r.second)*interval.Second+int64(r.micros) > interval.Day {
		return r.fieldRange()
	}
	return nil
}

// zoneOffset reads ±hh, ±hhmm or ±hh:mm[:ss].
func (r *clockReading) zoneOffset(s string) error {
	if s == "" || s[0] != '+' && s[0] != '-' {
		return r.invalid()
	}
	digits := 1 + interval.Run(s[1:], isDigit)
	parts, rest := [3]int{atoi(s[1:digits])}, s[digits:]
	if rest == "" && len(s) > 3 {
		parts = [3]int{parts[0] / 100, parts[0] % 100}
	}
	for i := 1; i < len(parts) && strings.HasPrefix(rest, ":"); i++ {
		digits := 1 + interval.Run(rest[1:], isDigit)
		parts[i], rest = atoi(rest[1:digits]), rest[digits:]
	}
	if digits > 10 || parts[0] < 0 || parts[0] > 15 || parts[1] > 59 || parts[2] > 59 {
		return sqlerr.New("22009", "time zone displacement out of range: \"%s\"", r.text)
	}
	if rest != "" {
		return r.invalid()
	}
	r.offset = parts[0]*3600 + parts[1]*60 + parts[2]
	if s[0] == '-' {
		r.offset = -r.offset
	}
	return nil
}

// labelled reads a number whose meaning a label before it has said.
func (r *clockReading) labelled(s string) (given, error) {
	label := r.label
	r.label = ""
	digits := interval.Run(s, isDigit)
	if digits < len(s) && label != "j" && label != "t" && label != "s" {
		return 0, r.invalid()
	}
	value, err := r.integer(s[:digits])
	if err != nil {
		return 0, err
	}
	if label == "m" && r.given&givenMonth != 0 && r.given&givenHour != 0 {
		label = "mm"
	}
	switch label {
	case "y":
		r.year = value
		return givenYear, nil
	case "m":
		r.month = value
		return givenMonth, nil
	case "d":
		r.day = value
		return givenDay, nil
	case "h":
		r.hour = value
		return givenHour, nil
	case "mm":
		r.minute = value
		return givenMinute, nil
	case "s":
		r.second = value
		r.micros, err = r.fraction("." + strings.TrimPrefix(s[digits:], "."))
		return givenSecond, err
	case "t":
		return r.together(s, r.given|givenDate)
	case "j":
		said := givenDate
		if digits < len(s) {
			part, err := strconv.ParseFloat("0"+s[digits:], 64) // of a day
			if err != nil {
				return 0, r.invalid()
			}
			micros := int64(part * float64(interval.Day))
			seconds := int(micros / interval.Second)
			r.micros = int(micros % interval.Second)
			r.hour, r.minute, r.second = seconds/3600, seconds/60%60, seconds%60
			said |= givenTime
		}
		return said, r.julianDay(s[:digits])
	default:
		return 0, r.invalid()
	}
}

// julianDay sets the date to a day of the Julian period.
func (r *clockReading) julianDay(digits string) error {
	value, err := r.integer(digits)
	if err != nil {
		return err
	}
	const unixEpoch = 2440588
	day := time.Unix(0, 0).UTC().AddDate(0, 0, value-unixEpoch)
	r.year, r.month, r.day, r.julian = day.Year(), int(day.Month()), day.Day(), true
	return nil
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
