package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// truncation has date_trunc of two arguments.
func truncation() map[string]two {
	return map[string]two{
		"timestamp_trunc": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return value(truncate(l.(string), r.(types.Timestamp), types.TimestampOID))
		},
		"timestamptz_trunc": func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			return truncateIn(l.(string), r.(time.Time), zone(c))
		},
		"interval_trunc": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return value(truncateInterval(l.(string), r.(interval.Interval)))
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
	if u, _ := unitNamed(name, types.Timestamptz); u < interval.Days { // the offset stays
		return value(types.Timestamp(datetime.Micros(t) - int64(wall-cut)).Time(time.UTC))
	}
	return value(cut.Time(loc))
}

// units of the clock that a time can be truncated to.
func clockUnit(u interval.Unit) int64 {
	switch u {
	case interval.Microseconds:
		return 1
	case interval.Milliseconds:
		return 1000
	case interval.Seconds:
		return interval.Second
	case interval.Minutes:
		return interval.Minute
	case interval.Hours:
		return interval.Hour
	}
	return 0
}

// truncationUnit finds a unit of time, which those of extract alone are not.
func truncationUnit(name string, oid types.OID) (interval.Unit, error) {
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
	case interval.Days:
		return r.timestamp()
	case interval.Weeks:
		r.day -= isoWeekday(time.Date(r.year, r.month, r.day, 0, 0, 0, 0, time.UTC)) - 1
		return r.timestamp()
	case interval.Months:
	case interval.Quarters:
		r.month -= (r.month - 1) % 3
	case interval.Years:
		r.month = 1
	case interval.Decades:
		r.year, r.month = floor(r.year, 10)*10, 1
	case interval.Centuries:
		r.year, r.month = firstYear(r.year, 100), 1
	case interval.Millennia:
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

func truncateInterval(name string, v interval.Interval) (interval.Interval, error) {
	u, err := truncationUnit(name, types.IntervalOID)
	if err != nil {
		return v, err
	}
	if unit := clockUnit(u); unit != 0 {
		v.Micros -= v.Micros % unit
		return v, nil
	}
	months := map[interval.Unit]int32{
		interval.Months: 1, interval.Quarters: 3, interval.Years: 12, interval.Decades: 120, interval.Centuries: 1200, interval.Millennia: 12000,
	}[u]
	switch {
	case u == interval.Days:
		v.Micros = 0
		return v, nil
	case u == interval.Weeks:
		return v, unsupported(name, types.IntervalOID).WithDetail("Months usually have fractional weeks.")
	case months == 0:
		return v, unsupported(name, types.IntervalOID)
	}
	return interval.Interval{Months: v.Months / months * months}, nil
}

// bin is date_bin: the beginning of the stride that a time lies in.
func bin(stride interval.Interval, t, origin types.Datum) (types.Datum, error) {
	if isInfinite(t) {
		return t, nil
	}
	if isInfinite(origin) {
		return nil, sqlerr.New("22008", "origin out of range")
	}
	if stride.Months != 0 {
		return nil, sqlerr.New("0A000", "timestamps cannot be binned into intervals containing months or years")
	}
	length, ok := interval.AddInt(int64(stride.Days)*interval.Day, stride.Micros)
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
	out, ok := interval.AddInt(micros(t), -rest)
	if !ok {
		return nil, types.OutOfRange(types.TimestampOID)
	}
	if _, zoned := t.(time.Time); zoned {
		return value(types.Timestamp(out).Time(time.UTC))
	}
	return checked(types.Timestamp(out))
}
