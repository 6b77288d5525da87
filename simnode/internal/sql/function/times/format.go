package times

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/tochar"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// formats has to_char for times, to_date and to_timestamp.
func formats() map[string]two {
	return map[string]two{
		"timestamp_to_char": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			t := l.(types.Timestamp)
			if t.IsInfinite() || r.(string) == "" {
				return nil, nil
			}
			return value(tochar.Write(r.(string), momentOf(t)))
		},
		"timestamptz_to_char": func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			t := l.(time.Time)
			if datetime.IsInfinite(t) != 0 || r.(string) == "" {
				return nil, nil
			}
			shown, err := datetime.TimestampOf(t, zone(c))
			if err != nil {
				return nil, err
			}
			m := momentOf(shown)
			m.Zone, m.Offset = t.In(zone(c)).Zone()
			return value(tochar.Write(r.(string), m))
		},
		"interval_to_char": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			if r.(string) == "" {
				return nil, nil
			}
			v := l.(interval.Interval)
			return value(tochar.Write(r.(string), tochar.Moment{
				Interval: true, Year: int(v.Months / 12), Month: int(v.Months % 12), Day: int(v.Days),
				Hour: v.Micros / interval.Hour, Minute: int(v.Micros / interval.Minute % 60), Second: int(v.Micros / interval.Second % 60),
				Microsecond: int(v.Micros % interval.Second),
			}))
		},
		"to_date": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			read, err := tochar.Read(r.(string), l.(string))
			if err != nil {
				return nil, err
			}
			return value(dateOf(read.Date, l.(string)))
		},
		"to_timestamp": func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			read, err := tochar.Read(r.(string), l.(string))
			if err != nil {
				return nil, err
			}
			day, err := dateOf(read.Date, l.(string))
			if err != nil {
				return nil, types.OutOfRange(types.TimestampOID)
			}
			t, err := day.Timestamp()
			if err != nil {
				return nil, types.OutOfRange(types.TimestampOID)
			}
			loc := zone(c)
			if read.Zoned {
				loc = time.FixedZone("", read.Offset)
			}
			at, err := value((t + types.Timestamp(read.Micros)).Time(loc))
			if err != nil || read.Precision == 0 {
				return at, err
			}
			return types.ApplyTypmod(at, types.Timestamptz, int32(read.Precision), true)
		},
	}
}

func momentOf(t types.Timestamp) tochar.Moment {
	r := clockOf(t)
	return tochar.Moment{
		Year: r.year, Month: int(r.month), Day: r.day, Hour: r.micros / interval.Hour,
		Minute: int(r.micros / interval.Minute % 60), Second: int(r.micros / interval.Second % 60), Microsecond: int(r.micros % interval.Second),
	}
}

// dateOf gives the date that a text says, if there can be one.
func dateOf(day time.Time, text string) (types.Date, error) {
	const epochDay = 946684800 / 86400
	days := day.Unix()/86400 - epochDay
	if !datetime.DateFits(days) {
		return 0, sqlerr.New("22008", "date out of range: \"%s\"", text)
	}
	return types.Date(days), nil
}
