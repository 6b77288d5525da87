package interval

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The OIDs of the types in this package.
const (
	timeOID     = 1083
	intervalOID = 1186
	timetzOID   = 1266
)

// Units of time in microseconds.
const (
	Second int64 = 1e6
	Minute       = 60 * Second
	Hour         = 60 * Minute
	Day          = 24 * Hour
)

// DaysPerMonth is what PostgreSQL takes for the length of a month where it must compare or
// divide months.
const DaysPerMonth = 30

// Interval is a value of type interval. Its parts have signs of their own. The zero value
// is no time at all.
type Interval struct {
	Months, Days int32
	Micros       int64
}

// Type gives the OID of interval.
func (Interval) Type() uint32 { return intervalOID }

// length is the interval in days and the rest of a day, with months of 30 days.
func (v Interval) length() (days, micros int64) {
	days, micros = v.Micros/Day, v.Micros%Day
	if micros < 0 {
		days, micros = days-1, micros+Day
	}
	return days + int64(v.Months)*DaysPerMonth + int64(v.Days), micros
}

// Compare orders two intervals by their length.
func (v Interval) Compare(other any) int {
	days, micros := v.length()
	otherDays, otherMicros := other.(Interval).length()
	return cmp.Or(cmp.Compare(days, otherDays), cmp.Compare(micros, otherMicros))
}

// AppendKey appends 16 bytes in the order of Compare.
func (v Interval) AppendKey(buf []byte) []byte {
	days, micros := v.length()
	buf = binary.BigEndian.AppendUint64(buf, uint64(days)^1<<63)
	return binary.BigEndian.AppendUint64(buf, uint64(micros))
}

// AppendBinary appends what interval_send writes.
func (v Interval) AppendBinary(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint64(buf, uint64(v.Micros))
	buf = binary.BigEndian.AppendUint32(buf, uint32(v.Days))
	return binary.BigEndian.AppendUint32(buf, uint32(v.Months))
}

// DecodeInterval reads what AppendBinary writes.
func DecodeInterval(b []byte) (Interval, error) {
	if err := checkLength(b, 16); err != nil {
		return Interval{}, err
	}
	return Interval{
		Micros: int64(binary.BigEndian.Uint64(b)),
		Days:   int32(binary.BigEndian.Uint32(b[8:])),
		Months: int32(binary.BigEndian.Uint32(b[12:])),
	}, nil
}

func checkLength(b []byte, size int) error {
	switch {
	case len(b) < size:
		return sqlerr.New("08P01", "insufficient data left in message")
	case len(b) > size:
		return sqlerr.New("22P03", "incorrect binary data format")
	}
	return nil
}

// AppendText appends the interval in the IntervalStyle postgres.
func (v Interval) AppendText(buf []byte, _ *time.Location) []byte {
	start, signed := len(buf), false
	part := func(n int32, unit string) {
		if n == 0 {
			return
		}
		if len(buf) > start {
			buf = append(buf, ' ')
		}
		if signed && n > 0 {
			buf = append(buf, '+')
		}
		buf = appendNumber(buf, int64(n), 1)
		buf = append(append(buf, ' '), unit...)
		if n != 1 {
			buf = append(buf, 's')
		}
		signed = n < 0 // a positive part after a negative one shows its sign
	}
	part(v.Months/12, "year")
	part(v.Months%12, "mon")
	part(v.Days, "day")
	if v.Micros == 0 && len(buf) > start {
		return buf
	}
	if len(buf) > start {
		buf = append(buf, ' ')
	}
	size := uint64(v.Micros)
	switch {
	case v.Micros < 0:
		buf, size = append(buf, '-'), -size
	case signed:
		buf = append(buf, '+')
	}
	return appendClock(buf, size)
}

// appendClock writes hours, minutes and seconds with as many digits of a fraction as it has.
func appendClock(buf []byte, micros uint64) []byte {
	buf = append(appendNumber(buf, int64(micros/uint64(Hour)), 2), ':')
	buf = append(appendNumber(buf, int64(micros/uint64(Minute)%60), 2), ':')
	buf = appendNumber(buf, int64(micros/uint64(Second)%60), 2)
	fraction := int64(micros % uint64(Second))
	if fraction == 0 {
		return buf
	}
	buf = appendNumber(append(buf, '.'), fraction, 6)
	for buf[len(buf)-1] == '0' {
		buf = buf[:len(buf)-1]
	}
	return buf
}

// appendNumber writes n with zeros before it, up to a width.
func appendNumber(buf []byte, n int64, width int) []byte {
	if n < 0 {
		buf, n = append(buf, '-'), -n
	}
	var digits [20]byte
	at := len(digits)
	for ; n > 0 || width > 0; width-- {
		at--
		digits[at] = byte('0' + n%10)
		n /= 10
	}
	return append(buf, digits[at:]...)
}

// The bits of a modifier that say which fields an interval has, as the grammar gives them.
const (
	rangeMonth  = 1 << 1
	rangeYear   = 1 << 2
	rangeDay    = 1 << 3
	rangeHour   = 1 << 10
	rangeMinute = 1 << 11
	rangeSecond = 1 << 12
	rangeAll    = 0x7FFF

	anyPrecision = 0xFFFF
)

// Fit cuts an interval to the fields of a type modifier and rounds it to its precision.
func (v Interval) Fit(typmod int32) Interval {
	if typmod < 0 {
		return v
	}
	switch typmod >> 16 & rangeAll {
	case rangeYear:
		v = Interval{Months: v.Months / 12 * 12}
	case rangeMonth, rangeYear | rangeMonth:
		v = Interval{Months: v.Months}
	case rangeDay:
		v.Micros = 0
	case rangeHour, rangeDay | rangeHour:
		v.Micros -= v.Micros % Hour
	case rangeMinute, rangeHour | rangeMinute, rangeDay | rangeHour | rangeMinute:
		v.Micros -= v.Micros % Minute
	}
	if precision := typmod & anyPrecision; precision != anyPrecision {
		v.Micros = Round(v.Micros, precision)
	}
	return v
}

// Resolution returns the smallest step that Fit leaves with a type modifier, in microseconds. A month has 30 days.
func Resolution(typmod int32) int64 {
	const day = 24 * Hour
	switch fields := typmod >> 16 & rangeAll; {
	case typmod < 0:
		return 1
	case fields&rangeSecond != 0:
		step := int64(1)
		for digits := typmod & anyPrecision; digits < 6; digits++ {
			step *= 10
		}
		return step
	case fields&rangeMinute != 0:
		return Minute
	case fields&rangeHour != 0:
		return Hour
	case fields&rangeDay != 0:
		return day
	case fields&rangeMonth != 0:
		return 30 * day
	}
	return 12 * 30 * day
}

// Round rounds microseconds to a number of digits of a second, halves away from zero.
func Round(micros int64, digits int32) int64 {
	if digits < 0 || digits > 5 {
		return micros
	}
	unit := int64(math.Pow10(int(6 - digits)))
	if micros >= 0 {
		return (micros + unit/2) / unit * unit
	}
	return -((-micros + unit/2) / unit * unit)
}

// FieldsOf names the fields and the precision of a modifier as format_type does: " year to
// month", " second(3)", "(3)".
func FieldsOf(typmod int32) string {
	names := []struct {
		bit  int32
		name string
	}{{rangeYear, "year"}, {rangeMonth, "month"}, {rangeDay, "day"}, {rangeHour, "hour"}, {rangeMinute, "minute"}, {rangeSecond, "second"}}
	first, last, out := "", "", ""
	for _, n := range names {
		if typmod>>16&n.bit != 0 && typmod>>16&rangeAll != rangeAll {
			if first == "" {
				first = n.name
			}
			last = n.name
		}
	}
	if first != "" {
		out = " " + first
	}
	if last != first {
		out += " to " + last
	}
	if precision := typmod & anyPrecision; precision != anyPrecision {
		out += "(" + string(appendNumber(nil, int64(precision), 1)) + ")"
	}
	return out
}
