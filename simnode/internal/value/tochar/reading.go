package tochar

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Reading is what a text says along a template. The parts that the template doesn't have are
// those of January 1, 1 BC, at midnight.
type Reading struct {
	Date      time.Time // midnight, in UTC
	Micros    int64     // since midnight
	Zoned     bool      // Offset was given
	Offset    int       // seconds east of UTC
	Precision int       // digits of a second that the template asks for, 0 for all
}

// Read is what to_date and to_timestamp do.
func Read(template, text string) (Reading, error) {
	r := &reader{rest: text, said: map[string]int{}}
	if err := r.read(dateItems(template)); err != nil {
		return Reading{}, err
	}
	return r.reading(text)
}

// reading puts together what the reader has found in a text.
func (r *reader) reading(text string) (Reading, error) {
	out := Reading{Precision: r.fraction}
	day, err := r.day()
	if err != nil {
		return out, err
	}
	clock, err := r.clock()
	if err != nil {
		return out, err
	}
	bad := sqlerr.New("22008", "date/time field value out of range: \"%s\"", text)
	if !day.valid() || clock < 0 {
		return out, bad
	}
	out.Date, out.Micros = time.Date(day.year, time.Month(day.month), day.day, 0, 0, 0, 0, time.UTC), clock
	if r.zoneSign != 0 {
		hours, minutes := r.said["TZH"], r.said["TZM"]
		if hours < 0 || hours > 15 || minutes < 0 || minutes > 59 {
			return out, sqlerr.New("22009", "time zone displacement out of range: \"%s\"", text)
		}
		out.Zoned, out.Offset = true, r.zoneSign*(hours*3600+minutes*60)
	}
	return out, nil
}

// clock gives the microseconds since midnight, -1 if there is no such time.
func (r *reader) clock() (int64, error) {
	ssss := r.said["SSSS"]
	hour, minute, second := ssss/3600, ssss/60%60, ssss%60
	for name, to := range map[string]*int{"HH": &hour, "MI": &minute, "SS": &second} {
		if n := r.said[name]; n != 0 {
			*to = n
		}
	}
	if r.twelve {
		if hour < 1 || hour > 12 {
			return 0, sqlerr.New("22007", "hour \"%d\" is invalid for the 12-hour clock", hour).
				WithHint("Use the 24-hour clock, or give an hour between 1 and 12.")
		}
		if hour %= 12; r.said["PM"] != 0 {
			hour += 12
		}
	}
	fraction := int64(r.said["MS"])*1000 + int64(r.said["US"])
	if hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 || second > 59 || fraction < 0 || fraction >= 1e6 {
		return -1, nil
	}
	return int64(hour*3600+minute*60+second)*1e6 + fraction, nil
}

// dayFound is a date whose parts may lie outside the calendar.
type dayFound struct {
	year, month, day             int
	saidYear, saidMonth, saidDay bool
}

func (d *dayFound) set(t time.Time) {
	year, month, day := t.Date()
	*d = dayFound{year, int(month), day, true, true, true}
}

func (d *dayFound) valid() bool {
	if d.saidMonth && (d.month < 1 || d.month > 12) || d.saidDay && (d.day < 1 || d.day > 31) {
		return false
	}
	if d.saidYear && d.saidMonth && d.saidDay {
		return d.day <= time.Date(d.year, time.Month(d.month)+1, 0, 0, 0, 0, 0, time.UTC).Day()
	}
	return true
}

// day puts the date together: year and century, then the Julian day, weeks, and what names
// the day itself.
func (r *reader) day() (*dayFound, error) {
	d := &dayFound{month: 1, day: 1}
	r.year(d)
	if j := r.said["J"]; j != 0 {
		d.set(ofJulian(j))
	}
	yearDay := r.said["DDD"]
	if week := r.said["WW"]; week != 0 {
		if r.calendar == isoWeeks {
			weekday := 0
			if n := r.said["D"]; n != 0 {
				weekday = (n + 5) % 7
			}
			d.set(isoWeekStart(d.year, week).AddDate(0, 0, weekday))
		} else {
			yearDay = (week-1)*7 + 1
		}
	}
	if n := r.said["W"]; n != 0 {
		r.said["DD"] = (n-1)*7 + 1
	}
	if n := r.said["DD"]; n != 0 {
		d.day, d.saidDay = n, true
	}
	if n := r.said["MM"]; n != 0 {
		d.month, d.saidMonth = n, true
	}
	if yearDay == 0 || d.month > 1 && d.day > 1 {
		return d, nil
	}
	if d.year == 0 && r.said["BC"] == 0 {
		return nil, sqlerr.New("22007", "cannot calculate day of year without year information")
	}
	r.byYearDay(d, yearDay)
	return d, nil
}

// byYearDay fills the month and the day from the day of the year.
func (r *reader) byYearDay(d *dayFound, yearDay int) {
	if r.calendar == isoWeeks {
		d.set(isoWeekStart(d.year, 1).AddDate(0, 0, yearDay-1))
		return
	}
	month, passed := 1, 0
	for ; month <= 12; month++ {
		length := time.Date(d.year, time.Month(month)+1, 0, 0, 0, 0, 0, time.UTC).Day()
		if yearDay <= passed+length {
			break
		}
		passed += length
	}
	if d.month <= 1 {
		d.month = month
	}
	if d.day <= 1 {
		d.day = yearDay - passed
	}
	d.saidMonth, d.saidDay = true, true
}

func (r *reader) year(d *dayFound) {
	year, century, bc := r.said["Y"], r.said["CC"], r.said["BC"] != 0
	if bc {
		century = -century
	}
	switch {
	case year != 0 && (century == 0 || r.digits > 2):
		if bc {
			year = -year
		}
		if d.year = year; year < 0 {
			d.year++
		}
	case year != 0: // its last two digits, in a century that ends with the year 100
		last := year % 100
		switch {
		case last == 0 && century >= 0:
			d.year = century * 100
		case last == 0:
			d.year = century*100 + 1
		case century >= 0:
			d.year = last + (century-1)*100
		default:
			d.year = (century+1)*100 - last + 1
		}
	case century > 0:
		d.year = (century-1)*100 + 1
	case century < 0:
		d.year = century*100 + 1
	default:
		return
	}
	d.saidYear = true
}
