package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/datetime"
	"github.com/anywriter/anywriter/simnode/internal/span"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// truncation has date_trunc of two arguments.
func truncation() map[string]two {
	return map[string]two{
		"timestamp_trunc": func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			return value(truncate(l.(string), r.(types.Timestamp), types.TimestampOID))
		},
		"timestamptz_trunc": func(c *builtin.Context, l, r types.Datum) (types.Datum, error) {
			return truncateIn(l.(string), r.(time.Time), zone(c))
		},
		"interval_trunc": func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			return value(truncateInterval(l.(string), r.(span.Interval)))
		},
	}
}

// truncateIn truncates what the clocks of a zone show.
func truncateIn(name string, t time.Time, loc *time.Location) (types.Datum, error) {
	if datetime.IsInfinite(t) != 0 {
		return t, nil
	}
	wall, err := datetime.TimestampOf(t, loc)
	if err != nil {
		return nil, err
	}
	cut, err := truncate(name, wall, types.Timestamptz)
	if err != nil {
		return nil, err
	}
	if u, _ := unitNamed(name, types.Timestamptz); u < span.Days { // the offset stays
		return value(types.Timestamp(datetime.Micros(t) - int64(wall-cut)).Time(time.UTC))
	}
	return value(cut.Time(loc))
}

// units of the clock that a time can be truncated to.
func clockUnit(u span.Unit) int64 {
	switch u {
	case span.Microseconds:
		return 1
	case span.Milliseconds:
		return 1000
	case span.Seconds:
		return span.Second
	case span.Minutes:
		return span.Minute
	case span.Hours:
		return span.Hour
	}
	return 0
}

// truncationUnit finds a unit of time, which those of extract alone are not.
func truncationUnit(name string, oid types.OID) (span.Unit, error) {
	u, err := unitNamed(name, oid)
	if err == nil && u >= dayOfWeek {
		err = unrecognized(name, oid)
	}
	return u, err
}

func truncate(name string, t types.Timestamp, oid types.OID) (types.Timestamp, error) {
	if t.IsInfinite() {
		return t, nil
	}
	u, err := truncationUnit(name, oid)
	if err != nil {
		return 0, err
	}
	r := clockOf(t)
	if unit := clockUnit(u); unit != 0 {
		return t - types.Timestamp(r.micros%unit), nil
	}
	r.micros = 0
	switch u {
	case span.Days:
		return r.timestamp()
	case span.Weeks:
		r.day -= isoWeekday(time.Date(r.year, r.month, r.day, 0, 0, 0, 0, time.UTC)) - 1
		return r.timestamp()
	case span.Months:
	case span.Quarters:
		r.month -= (r.month - 1) % 3
	case span.Years:
		r.month = 1
	case span.Decades:
		r.year, r.month = floor(r.year, 10)*10, 1
	case span.Centuries:
		r.year, r.month = firstYear(r.year, 100), 1
	case span.Millennia:
		r.year, r.month = firstYear(r.year, 1000), 1
	default:
		return 0, unsupported(name, oid)
	}
	r.day = 1
	return r.timestamp()
}

// firstYear gives the first year of a century or a millennium.
func firstYear(year, length int) int {
	if n := nth(year, length); n > 0 {
		return (n-1)*length + 1
	}
	return nth(year, length)*length + 1
}

func truncateInterval(name string, v span.Interval) (span.Interval, error) {
	u, err := truncationUnit(name, types.IntervalOID)
	if err != nil {
		return v, err
	}
	if unit := clockUnit(u); unit != 0 {
		v.Micros -= v.Micros % unit
		return v, nil
	}
	months := map[span.Unit]int32{
		span.Months: 1, span.Quarters: 3, span.Years: 12, span.Decades: 120, span.Centuries: 1200, span.Millennia: 12000,
	}[u]
	switch {
	case u == span.Days:
		v.Micros = 0
		return v, nil
	case u == span.Weeks:
		return v, unsupported(name, types.IntervalOID).WithDetail("Months usually have fractional weeks.")
	case months == 0:
		return v, unsupported(name, types.IntervalOID)
	}
	return span.Interval{Months: v.Months / months * months}, nil
}

// bin is date_bin: the beginning of the stride that a time lies in.
func bin(stride span.Interval, t, origin types.Datum) (types.Datum, error) {
	if isInfinite(t) {
		return t, nil
	}
	if isInfinite(origin) {
		return nil, sqlerr.New("22008", "origin out of range")
	}
	if stride.Months != 0 {
		return nil, sqlerr.New("0A000", "timestamps cannot be binned into intervals containing months or years")
	}
	length, ok := span.AddInt(int64(stride.Days)*span.Day, stride.Micros)
	if !ok {
		return nil, sqlerr.New("22008", "interval out of range")
	}
	if length <= 0 {
		return nil, sqlerr.New("22008", "stride must be greater than zero")
	}
	difference := micros(t) - micros(origin)
	if (difference < micros(t)) != (micros(origin) > 0) {
		return nil, sqlerr.New("22008", "interval out of range")
	}
	rest := difference % length
	if rest < 0 {
		rest += length
	}
	out, ok := span.AddInt(micros(t), -rest)
	if !ok {
		return nil, types.OutOfRange(types.TimestampOID)
	}
	if _, zoned := t.(time.Time); zoned {
		return value(types.Timestamp(out).Time(time.UTC))
	}
	return checked(types.Timestamp(out))
}
