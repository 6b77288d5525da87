package datetime

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// DateOrder is the order of numbers in a date that doesn't tell it, the second part of the
// setting DateStyle. The zero value is PostgreSQL's default.
type DateOrder uint8

// The orders.
const (
	MonthDayYear DateOrder = iota
	DayMonthYear
	YearMonthDay
)

// DateStyle is the form of dates and timestamps, the first part of the setting DateStyle.
// The zero value is ISO.
type DateStyle uint8

// The styles.
const (
	ISODates DateStyle = iota
	SQLDates
	PostgresDates
	GermanDates
)

// TimeStyle is how a session reads and writes dates, times and intervals. The zero value is
// PostgreSQL's default.
type TimeStyle struct {
	Order     DateOrder
	Dates     DateStyle
	Intervals interval.Style
}

// AppendOtherStyle writes dates, timestamps and intervals in the styles that aren't the
// default. ok is false for other values, and for infinite ones.
func AppendOtherStyle(buf []byte, d any, loc *time.Location, style TimeStyle) (out []byte, ok bool) {
	if v, is := d.(interval.Interval); is {
		return v.AppendStyled(buf, style.Intervals), true
	}
	if style.Dates == ISODates {
		return buf, false
	}
	switch v := d.(type) {
	case Date:
		if v.IsInfinite() {
			return buf, false
		}
		year, month, day := v.civil()
		return appendEra(appendStyledDate(buf, style, year, month, day), year), true
	case Timestamp:
		if v.IsInfinite() {
			return buf, false
		}
		return appendStyledTime(buf, v.Wall(), style, false), true
	case time.Time:
		if IsInfinite(v) != 0 {
			return buf, false
		}
		if loc == nil {
			loc = time.UTC
		}
		return appendStyledTime(buf, v.In(loc), style, true), true
	}
	return buf, false
}

func appendEra(buf []byte, year int) []byte {
	if year <= 0 {
		buf = append(buf, " BC"...)
	}
	return buf
}

// appendStyledDate writes the parts in the order that the style has.
func appendStyledDate(buf []byte, style TimeStyle, year int, month time.Month, day int) []byte {
	first, second := int(month), day
	if style.Dates == GermanDates || style.Order == DayMonthYear {
		first, second = day, int(month)
	}
	separator := map[DateStyle]byte{SQLDates: '/', PostgresDates: '-', GermanDates: '.'}[style.Dates]
	buf = append(appendPadded(buf, first, 2), separator)
	buf = append(appendPadded(buf, second, 2), separator)
	if year <= 0 {
		year = 1 - year
	}
	return appendPadded(buf, year, 4)
}

// appendStyledTime writes a timestamp with the name of its zone, or its offset if the zone
// has no name.
func appendStyledTime(buf []byte, t time.Time, style TimeStyle, zoned bool) []byte {
	year, month, day := t.Date()
	clock := t.Format("15:04:05.999999")
	if style.Dates == PostgresDates {
		layout := "Mon Jan 02 "
		if style.Order == DayMonthYear {
			layout = "Mon 02 Jan "
		}
		buf = append(t.AppendFormat(buf, layout), clock...)
		if year <= 0 {
			year = 1 - year
		}
		buf = appendPadded(append(buf, ' '), year, 4)
	} else {
		buf = append(appendStyledDate(buf, style, year, month, day), ' ')
		buf = append(buf, clock...)
	}
	if name, offset := t.Zone(); zoned && name != "" {
		buf = append(append(buf, ' '), name...)
	} else if zoned {
		buf = appendOffset(append(buf, ' '), offset)
	}
	return appendEra(buf, t.Year())
}
