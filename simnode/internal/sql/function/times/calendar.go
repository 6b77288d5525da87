package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// julianEpoch is the Julian day of 2000-01-01.
const julianEpoch = 2451545

// timestampPart gives a part of what a calendar and a clock show.
func timestampPart(u interval.Unit, t types.Timestamp) (part, bool) {
	if t.IsInfinite() {
		return infinitePart(u, t)
	}
	r := clockOf(t)
	if p, ok := secondsPart(u, r.micros); ok {
		return p, true
	}
	day := time.Date(r.year, r.month, r.day, 0, 0, 0, 0, time.UTC)
	switch u {
	case interval.Days:
		return whole(r.day), true
	case interval.Weeks:
		_, week := day.ISOWeek()
		return whole(week), true
	case interval.Months:
		return whole(r.month), true
	case interval.Quarters:
		return whole((r.month-1)/3 + 1), true
	case interval.Years:
		return whole(named(r.year)), true
	case interval.Decades:
		return whole(floor(r.year, 10)), true
	case interval.Centuries:
		return whole(nth(r.year, 100)), true
	case interval.Millennia:
		return whole(nth(r.year, 1000)), true
	case dayOfWeek:
		return whole(int(day.Weekday())), true
	case isoDayOfWeek:
		return whole(isoWeekday(day)), true
	case dayOfYear:
		return whole(day.YearDay()), true
	case isoYear:
		year, _ := day.ISOWeek()
		return whole(named(year)), true
	case julian:
		return part{n: julianDay(r), julian: true, ofDay: r.micros}, true
	}
	return part{}, false
}

func isoWeekday(day time.Time) int { return (int(day.Weekday())+6)%7 + 1 }

func julianDay(r reading) int64 {
	return int64(datetime.DateOf(time.Date(r.year, r.month, r.day, 0, 0, 0, 0, time.UTC), time.UTC)) + julianEpoch
}

// infinitePart is infinite for what only grows, and NULL for what comes again.
func infinitePart(u interval.Unit, t types.Timestamp) (part, bool) {
	sign := 1
	if t < 0 {
		sign = -1
	}
	switch u {
	case interval.Years, interval.Decades, interval.Centuries, interval.Millennia, julian, isoYear, epoch:
		return part{infinity: sign}, true
	case other:
		return part{}, false
	}
	return part{null: true}, true
}

// named is a year as people count: there is none between 1 BC (-1) and 1.
func named(year int) int {
	if year <= 0 {
		return year - 1
	}
	return year
}

// floor divides and rounds down.
func floor(n, by int) int {
	if n < 0 {
		return -((by - 1 - n) / by)
	}
	return n / by
}

// nth counts centuries and millennia: the first begins with the year 1, the one before it
// is -1.
func nth(year, length int) int {
	if year > 0 {
		return (year + length - 1) / length
	}
	return -((length - year) / length)
}
