package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ages has the difference of two timestamps in years, months and days of the calendar.
func ages() map[string]two {
	since := func(c *core.Context, l, r types.Datum) (types.Datum, error) {
		if c.Values.Version >= pgdata.V17 && (isInfinite(l) || isInfinite(r)) {
			const feature = "An infinite interval"
			return nil, sqlerr.Unsupported(feature).Since(17, feature)
		}
		earlier := micros(l) < micros(r)
		if t, ok := l.(time.Time); ok {
			var err error
			if l, err = value(datetime.TimestampOf(t, zone(c))); err != nil {
				return nil, err
			}
			if r, err = value(datetime.TimestampOf(r.(time.Time), zone(c))); err != nil {
				return nil, err
			}
		}
		return age(l.(types.Timestamp), r.(types.Timestamp), earlier)
	}
	return map[string]two{
		"timestamp_age":   since,
		"timestamptz_age": since,
		"age(1114)": func(c *core.Context, l, _ types.Datum) (types.Datum, error) {
			today, err := datetime.DateOf(c.TransactionTime(), zone(c)).Timestamp()
			if err != nil {
				return nil, err
			}
			return since(c, today, l)
		},
		"age(1184)": func(c *core.Context, l, _ types.Datum) (types.Datum, error) {
			today, err := datetime.DateOf(c.TransactionTime(), zone(c)).Time(zone(c))
			if err != nil {
				return nil, err
			}
			return since(c, today, l)
		},
	}
}

// age subtracts field by field; earlier says that a lies before b.
func age(a, b types.Timestamp, earlier bool) (types.Datum, error) {
	if min(a, b) == datetime.TimestampNegInfinity { // infinity counts as the time that its number stands for
		return nil, types.OutOfRange(types.TimestampOID)
	}
	x, y := clockOf(a), clockOf(b)
	months := (x.year-y.year)*12 + int(x.month-y.month)
	days, rest := x.day-y.day, x.micros-y.micros
	borrow := y // the month whose days a negative number of days takes
	if earlier {
		months, days, rest = -months, -days, -rest
		borrow = x
	}
	if rest < 0 {
		days, rest = days-1, rest+interval.Day
	}
	for days < 0 {
		months--
		days += time.Date(borrow.year, borrow.month+1, 0, 0, 0, 0, 0, time.UTC).Day()
	}
	v := interval.Interval{Months: int32(months), Days: int32(days), Micros: rest}
	if earlier {
		return value(v.Negate())
	}
	return v, nil
}

// reading is what a calendar and a clock show. Years count from 0 as 1 BC.
type reading struct {
	year   int
	month  time.Month
	day    int
	micros int64 // since midnight
}

func clockOf(t types.Timestamp) reading {
	rest := timeOf(t)
	days := (int64(t) - rest) / interval.Day
	year, month, day := time.Date(2000, time.January, 1+int(days), 0, 0, 0, 0, time.UTC).Date()
	return reading{year, month, day, rest}
}

// timeOf gives the microseconds since midnight.
func timeOf(t types.Timestamp) int64 {
	return int64(interval.Time(0).Add(interval.Interval{Micros: int64(t)}))
}

// timestamp is the inverse of clockOf, for a date in the calendar.
func (r reading) timestamp() (types.Timestamp, error) {
	t, err := datetime.DateOf(time.Date(r.year, r.month, r.day, 0, 0, 0, 0, time.UTC), time.UTC).Timestamp()
	if err != nil {
		return 0, types.OutOfRange(types.TimestampOID)
	}
	return t + types.Timestamp(r.micros), nil
}
