package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// arithmetic has sums and differences of dates, times and intervals.
func arithmetic() map[string]two {
	plus := func(sign int) func(shift func(types.Datum, interval.Interval, int, *time.Location) (types.Datum, error)) two {
		return func(shift func(types.Datum, interval.Interval, int, *time.Location) (types.Datum, error)) two {
			return func(c *core.Context, l, r types.Datum) (types.Datum, error) {
				return shift(l, r.(interval.Interval), sign, zone(c))
			}
		}
	}
	out := map[string]two{
		"timestamp_mi": func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return difference(l, r) },
		"time_mi_time": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return interval.Interval{Micros: int64(l.(interval.Time) - r.(interval.Time))}, nil
		},
		"datetime_timestamp": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return atTime(l.(types.Date), r.(interval.Time))
		},
		"datetimetz_timestamptz": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return atTimetz(l.(types.Date), r.(interval.Timetz))
		},
	}
	for _, kind := range []string{"timestamp", "timestamptz", "date", "time", "timetz"} {
		out[kind+"_pl_interval"] = plus(1)(datetime.ShiftTime)
		out[kind+"_mi_interval"] = plus(-1)(datetime.ShiftTime)
	}
	swapped := func(f two) two {
		return func(c *core.Context, l, r types.Datum) (types.Datum, error) { return f(c, r, l) }
	}
	// The functions in SQL have no source; they are found by their signatures.
	out["timedate_pl(1083,1082)"] = swapped(out["datetime_timestamp"])
	out["timetzdate_pl(1266,1082)"] = swapped(out["datetimetz_timestamptz"])
	out["timestamptz(1082,1083)"] = func(c *core.Context, l, r types.Datum) (types.Datum, error) {
		t, err := atTime(l.(types.Date), r.(interval.Time))
		if err != nil {
			return nil, err
		}
		return value(t.(types.Timestamp).Time(zone(c)))
	}
	out["interval_pl_date(1186,1082)"] = swapped(out["date_pl_interval"])
	out["interval_pl_time(1186,1083)"] = swapped(out["time_pl_interval"])
	out["interval_pl_timetz(1186,1266)"] = swapped(out["timetz_pl_interval"])
	out["interval_pl_timestamp(1186,1114)"] = swapped(out["timestamp_pl_interval"])
	out["interval_pl_timestamptz(1186,1184)"] = swapped(out["timestamptz_pl_interval"])
	return out
}

// zonedArithmetic has date_add and date_subtract with a time zone.
func zonedArithmetic() map[string]many {
	shift := func(sign int) many {
		return func(c *core.Context, args []types.Datum) (types.Datum, error) {
			return c.Values.Dates().ShiftInZone(args[0].(time.Time), args[1].(interval.Interval), sign, args[2].(string))
		}
	}
	return map[string]many{"timestamptz_pl_interval_at_zone": shift(1), "timestamptz_mi_interval_at_zone": shift(-1)}
}

// micros is a timestamp of either kind as a number.
func micros(d types.Datum) int64 {
	if t, ok := d.(time.Time); ok {
		return datetime.Micros(t)
	}
	return int64(d.(types.Timestamp))
}

// isInfinite reports whether a timestamp of either kind is infinite.
func isInfinite(d types.Datum) bool { return types.Timestamp(micros(d)).IsInfinite() }

// difference of two timestamps, in days and less.
func difference(l, r types.Datum) (types.Datum, error) {
	if isInfinite(l) || isInfinite(r) {
		return nil, sqlerr.New("22008", "cannot subtract infinite timestamps")
	}
	v := interval.Interval{Micros: micros(l) - micros(r)}
	return value(v.JustifyHours())
}

// atTime is a time on a day.
func atTime(d types.Date, t interval.Time) (types.Datum, error) {
	midnight, err := d.Timestamp()
	if err != nil || midnight.IsInfinite() {
		return value(midnight, err)
	}
	return checked(midnight + types.Timestamp(t))
}

// checked refuses a timestamp out of range.
func checked(t types.Timestamp) (types.Datum, error) {
	if _, err := t.Time(time.UTC); err != nil {
		return nil, err
	}
	return t, nil
}

// atTimetz is the instant at which a clock with an offset shows a time on a day.
func atTimetz(d types.Date, t interval.Timetz) (types.Datum, error) {
	midnight, err := d.Timestamp()
	if err != nil {
		return nil, err
	}
	if !midnight.IsInfinite() {
		midnight += types.Timestamp(t.UTC())
	}
	return value(midnight.Time(time.UTC))
}

// intervals has the arithmetic of intervals alone.
func intervals() map[string]two {
	pair := func(f func(a, b interval.Interval) (interval.Interval, error)) two {
		return func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return value(f(l.(interval.Interval), r.(interval.Interval)))
		}
	}
	one := func(f func(interval.Interval) (interval.Interval, error)) two {
		return func(_ *core.Context, l, _ types.Datum) (types.Datum, error) { return value(f(l.(interval.Interval))) }
	}
	factor := func(f func(interval.Interval, float64) (interval.Interval, error)) two {
		return func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return value(f(l.(interval.Interval), r.(float64)))
		}
	}
	return map[string]two{
		"interval_pl":  pair(interval.Interval.Add),
		"interval_mi":  pair(interval.Interval.Sub),
		"interval_um":  one(interval.Interval.Negate),
		"interval_mul": factor(interval.Interval.Mul),
		"interval_div": factor(interval.Interval.Div),
		"mul_d_interval": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return value(r.(interval.Interval).Mul(l.(float64)))
		},
		"interval_justify_hours":    one(interval.Interval.JustifyHours),
		"interval_justify_days":     one(interval.Interval.JustifyDays),
		"interval_justify_interval": one(interval.Interval.Justify),
		"interval_finite":           func(*core.Context, types.Datum, types.Datum) (types.Datum, error) { return true, nil },
	}
}
