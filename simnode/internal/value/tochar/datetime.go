package tochar

import (
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// dateNames are the patterns of dates and times. One that begins with another stands before
// it.
var dateNames = sync.OnceValue(func() []string {
	return withSmall(`Month Mon Day Dy A.D. A.M. AD AM B.C. BC CC DAY DDD DD DY D FF1 FF2 FF3 FF4 FF5 FF6 FX
		HH24 HH12 HH IDDD ID IW IYYY IYY IY I J MI MM MONTH MON MS OF P.M. PM Q RM SSSSS SSSS SS
		TZH TZM TZ US WW W Y,YYY YYYY YYY YY Y`)
})

// dateItems takes a template apart. The result must not be changed.
func dateItems(template string) []item {
	if len(template) > maxKeptTemplateBytes {
		return divide(template, dateNames(), true)
	}
	slot := &keptTemplates[crc32.ChecksumIEEE([]byte(template))%uint32(len(keptTemplates))]
	kept := slot.Load()
	if kept == nil || kept.text != template {
		text := strings.Clone(template)
		kept = &keptTemplate{text, divide(text, dateNames(), true)}
		slot.Store(kept)
	}
	return kept.items
}

// keptTemplates has recent templates by their checksums, because a query formats each of its rows with the
// same few. PostgreSQL keeps 20.
var keptTemplates [64]atomic.Pointer[keptTemplate]

const maxKeptTemplateBytes = 128

type keptTemplate struct {
	text  string
	items []item
}

// Moment is what a calendar and a clock show, or the parts of an interval.
type Moment struct {
	Interval                    bool // the parts have signs of their own, and there is no day of the week
	Year, Month, Day            int  // years count from 0 as 1 BC
	Hour                        int64
	Minute, Second, Microsecond int
	Zone                        string // abbreviation, "" if there is none
	Offset                      int    // seconds east of UTC
}

func (m *Moment) date() time.Time {
	return time.Date(m.Year, time.Month(m.Month), m.Day, 0, 0, 0, 0, time.UTC)
}

// yearDay counts from 1; for intervals it is about the days that the date part has.
func (m *Moment) yearDay() int {
	if m.Interval {
		return (m.Year*12+m.Month)*30 + m.Day
	}
	return m.date().YearDay()
}

// shown is a year without a sign for BC.
func (m *Moment) shown(year int) int {
	if !m.Interval && year <= 0 {
		return 1 - year
	}
	return year
}

// Write is to_char for dates, times and intervals.
func Write(template string, m Moment) (string, error) {
	var out strings.Builder
	for _, it := range dateItems(template) {
		if it.kind != isField {
			out.WriteString(it.name)
			continue
		}
		text, number := m.clock(it)
		if text == "" {
			if m.Interval && strings.Contains(onlyDates, " "+it.field+" ") {
				return "", sqlerr.New("22007", "invalid format specification for an interval value").
					WithHint("Intervals are not tied to specific calendar dates.")
			}
			text, number = m.calendar(it)
		}
		if number && it.ordinal != "" {
			end := ordinal(text)
			if it.ordinal == "TH" {
				end = strings.ToUpper(end)
			}
			text += end
		}
		out.WriteString(text)
	}
	return out.String(), nil
}

// onlyDates are the patterns that an interval has no answer to.
const onlyDates = " TZ TZH TZM OF A.D. B.C. AD BC MONTH MON DAY DY D ID "

// padded writes a number with zeros before it; a negative one is a place wider.
func padded(it item, n int64, width int) string {
	switch {
	case it.fill:
		width = 0
	case n < 0:
		width++
	}
	return fmt.Sprintf("%0*d", width, n)
}

// clock writes the patterns of the time of day, "" for any other.
func (m *Moment) clock(it item) (text string, number bool) {
	switch it.field {
	case "A.M.", "P.M.", "AM", "PM":
		half := "AM"
		if m.Hour%24 >= 12 {
			half = "PM"
		}
		if len(it.field) == 4 {
			half = half[:1] + "." + half[1:] + "."
		}
		return likeName(it.name, half), false
	case "HH", "HH12":
		hour := m.Hour % 12
		if hour == 0 {
			hour = 12
		}
		if m.Hour < 0 && hour > 0 && !it.fill { // the width goes by the hour itself
			return fmt.Sprintf("%03d", hour), true
		}
		return padded(it, hour, 2), true
	case "HH24":
		return padded(it, m.Hour, 2), true
	case "MI":
		return padded(it, int64(m.Minute), 2), true
	case "SS":
		return padded(it, int64(m.Second), 2), true
	case "SSSS", "SSSSS":
		return fmt.Sprint(m.Hour*3600 + int64(m.Minute)*60 + int64(m.Second)), true
	case "MS":
		return fmt.Sprintf("%03d", m.Microsecond/1000), true
	case "US":
		return fmt.Sprintf("%06d", m.Microsecond), true
	case "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		digits := int(it.field[2] - '0')
		value := m.Microsecond
		for range 6 - digits {
			value /= 10
		}
		return fmt.Sprintf("%0*d", digits, value), true
	}
	return "", false
}

// likeName writes a word as its pattern is written: in capitals, small letters or with
// one capital.
func likeName(name, word string) string {
	switch {
	case name == strings.ToLower(name):
		return strings.ToLower(word)
	case name == strings.ToUpper(name):
		return strings.ToUpper(word)
	}
	return word
}

// calendar writes the patterns of dates and zones.
func (m *Moment) calendar(it item) (text string, number bool) {
	if strings.HasPrefix(it.field, "Y") || strings.HasPrefix(it.field, "IY") || it.field == "I" {
		return m.year(it), true
	}
	plain := func(n int) (string, bool) { return fmt.Sprint(n), true }
	switch it.field {
	case "TZ", "TZH", "TZM", "OF":
		return m.zone(it), false
	case "A.D.", "B.C.", "AD", "BC", "MONTH", "MON", "DAY", "DY", "RM":
		return m.word(it), false
	case "MM":
		return padded(it, int64(m.Month), 2), true
	case "DD":
		return dayPadded(it, m.Day, 2), true
	case "DDD":
		return dayPadded(it, m.yearDay(), 3), true
	case "IDDD":
		year, _ := m.date().ISOWeek()
		return dayPadded(it, int(m.date().Sub(isoWeekStart(year, 1)).Hours()/24)+1, 3), true
	case "D":
		return plain(int(m.date().Weekday()) + 1)
	case "ID":
		return plain((int(m.date().Weekday())+6)%7 + 1)
	case "WW":
		return dayPadded(it, (m.yearDay()-1)/7+1, 2), true
	case "IW":
		_, week := m.date().ISOWeek()
		return dayPadded(it, week, 2), true
	case "Q":
		if m.Month == 0 {
			return "", false
		}
		return plain((m.Month-1)/3 + 1)
	case "W":
		return plain((m.Day-1)/7 + 1)
	case "J":
		return plain(julian(m.date()))
	case "CC":
		return m.century(it), true
	}
	return "", false // FX
}

// dayPadded has no place for a sign.
func dayPadded(it item, n, width int) string {
	if it.fill {
		width = 0
	}
	return fmt.Sprintf("%0*d", width, n)
}

func (m *Moment) century(it item) string {
	n := m.Year / 100
	switch {
	case m.Interval:
	case m.Year > 0:
		n = (m.Year-1)/100 + 1
	default:
		n--
	}
	if n > 99 || n < -99 {
		return fmt.Sprint(n)
	}
	return padded(it, int64(n), 2)
}

func (m *Moment) year(it item) string {
	year := m.shown(m.Year)
	wide := year < 0 // the width goes by the calendar's year
	if it.field[0] == 'I' {
		iso, _ := m.date().ISOWeek()
		year = m.shown(iso)
	}
	if it.field == "Y,YYY" {
		return fmt.Sprintf("%d,%03d", year/1000, year%1000)
	}
	width := len(it.field)
	if width < 4 {
		year %= [...]int{1, 10, 100, 1000}[width]
	}
	switch {
	case width == 1:
		return fmt.Sprint(year)
	case it.fill:
		width = 0
	case wide:
		width++
	}
	return fmt.Sprintf("%0*d", width, year)
}

func (m *Moment) zone(it item) string {
	sign, size := "+", m.Offset
	if size < 0 {
		sign, size = "-", -size
	}
	switch it.field {
	case "TZ":
		return likeName(it.name, m.Zone)
	case "TZH":
		return fmt.Sprintf("%s%02d", sign, size/3600)
	case "TZM":
		return fmt.Sprintf("%02d", size%3600/60)
	}
	out := sign + dayPadded(it, size/3600, 2)
	if size%3600 != 0 {
		out += fmt.Sprintf(":%02d", size%3600/60)
	}
	return out
}

// roman has the months from January.
var roman = []string{"I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"}

func (m *Moment) word(it item) string {
	word, width := "", 0
	switch it.field {
	case "A.D.", "B.C.", "AD", "BC":
		if word = "AD"; m.Year <= 0 {
			word = "BC"
		}
		if len(it.field) == 4 {
			word = word[:1] + "." + word[1:] + "."
		}
		return likeName(it.name, word)
	case "RM":
		if m.Month == 0 && m.Year == 0 {
			return ""
		}
		month := m.Month
		switch { // of an interval
		case month < 0:
			month += 13
		case month == 0 && m.Year > 0:
			month = 12
		case month == 0:
			month = 1
		}
		word, width = roman[month-1], 4
	case "MONTH":
		word, width = time.Month(m.Month).String(), 9
	case "MON":
		word = time.Month(m.Month).String()[:3]
	case "DAY":
		word, width = m.date().Weekday().String(), 9
	case "DY":
		word = m.date().Weekday().String()[:3]
	}
	if it.fill || it.local && it.field != "RM" {
		width = 0
	}
	return fmt.Sprintf("%-*s", width, likeName(it.name, word))
}

// julianEpoch is the Julian day of 1970-01-01.
const julianEpoch = 2440588

func julian(day time.Time) int { return int(day.Unix()/86400) + julianEpoch }

func ofJulian(n int) time.Time { return time.Unix(int64(n-julianEpoch)*86400, 0).UTC() }

// isoWeekStart is the Monday of a week of an ISO year.
func isoWeekStart(year, week int) time.Time {
	fourth := time.Date(year, time.January, 4, 0, 0, 0, 0, time.UTC)
	return fourth.AddDate(0, 0, (week-1)*7-(int(fourth.Weekday())+6)%7)
}
