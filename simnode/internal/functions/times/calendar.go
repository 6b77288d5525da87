package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/datetime"
	"github.com/anywriter/anywriter/simnode/internal/span"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// julianEpoch is the Julian day of 2000-01-01.
const julianEpoch = 2451545

// timestampPart gives a part of what a calendar and a clock show.
func timestampPart(u span.Unit, t types.Timestamp) (part, bool) {
	if t.IsInfinite() {
		return infinitePart(u, t)
	}
	r := clockOf(t)
	if p, ok := secondsPart(u, r.micros); ok {
		return p, true
	}
	day := time.Date(r.year, r.month, r.day, 0, 0, 0, 0, time.UTC)
	switch u {
	case span.Days:
		return whole(r.day), true
	case span.Weeks:
		_, week := day.ISOWeek()
		return whole(week), true
	case span.Months:
		return whole(r.month), true
	case span.Quarters:
		return whole((r.month-1)/3 + 1), true
	case span.Years:
		return whole(named(r.year)), true
	case span.Decades:
		return whole(floor(r.year, 10)), true
	case span.Centuries:
		return whole(nth(r.year, 100)), true
	case span.Millennia:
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
func infinitePart(u span.Unit, t types.Timestamp) (part, bool) {
	sign := 1
	if t < 0 {
		sign = -1
	}
	switch u {
	case span.Years, span.Decades, span.Centuries, span.Millennia, julian, isoYear, epoch:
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
