package times

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// casts has the functions behind casts, which are also called by their names.
func casts() map[string]core.Code {
	cast := core.Code{Bind: func(call core.Call) core.Code {
		from, to := call.Args[0], call.Result
		return core.Code{Two: func(c *core.Context, l, _ types.Datum) (types.Datum, error) {
			env := c.Values
			env.Location = zone(c)
			return types.Cast(l, from, to, types.NoTypmod, types.Explicit, env)
		}}
	}}
	scale := core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return types.ApplyTypmod(l, call.Result, r.(int32), true)
		}}
	}}
	out := map[string]core.Code{}
	for _, source := range []string{
		"timestamp_date", "timestamptz_date", "date_timestamp", "date_timestamptz", "timestamptz_timestamp", "timestamp_timestamptz",
		"timestamp_time", "timestamptz_time", "timestamptz_timetz", "time_interval", "interval_time", "time_timetz", "timetz_time",
	} {
		out[source] = cast
	}
	for _, kind := range []string{"interval", "timestamp", "timestamptz", "time", "timetz"} {
		out[kind+"_scale"] = scale
	}
	return out
}

// comparisons has the functions beside those of operators.
func comparisons() map[string]two {
	out := map[string]two{}
	for kind, oid := range map[string]types.OID{
		"date": types.DateOID, "time": types.Time, "timetz": types.Timetz, "timestamp": types.TimestampOID, "interval": types.IntervalOID,
	} {
		out[kind+"_cmp"] = func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return int32(cmp.Compare(types.Compare(l, r, oid), 0)), nil
		}
		out[kind+"_larger"] = func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			if types.Compare(l, r, oid) > 0 {
				return l, nil
			}
			return r, nil
		}
		out[kind+"_smaller"] = func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			if types.Compare(l, r, oid) < 0 {
				return l, nil
			}
			return r, nil
		}
	}
	return out
}

// zones has AT TIME ZONE for intervals and for timetz.
func zones() map[string]two {
	return map[string]two{
		"timestamptz_izone": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			fixed, err := fixedZone(l.(interval.Interval))
			if err != nil {
				return nil, err
			}
			return value(datetime.TimestampOf(r.(time.Time), fixed))
		},
		"timestamp_izone": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			fixed, err := fixedZone(l.(interval.Interval))
			if err != nil {
				return nil, err
			}
			return value(r.(types.Timestamp).Time(fixed))
		},
		"timetz_izone": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			if _, err := fixedZone(l.(interval.Interval)); err != nil {
				return nil, err
			}
			return r.(interval.Timetz).In(int32(-l.(interval.Interval).Micros / interval.Second)), nil
		},
		"timetz_zone": func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			now := c.TransactionTime()
			shown, err := c.Values.Dates().AtZone(now, l.(string))
			if err != nil {
				return nil, err
			}
			return r.(interval.Timetz).In(int32((datetime.Micros(now) - int64(shown.(types.Timestamp))) / interval.Second)), nil
		},
	}
}

// fixedZone is the zone that an interval stands for.
func fixedZone(v interval.Interval) (*time.Location, error) {
	if v.Months != 0 || v.Days != 0 {
		return nil, sqlerr.New("22023", "interval time zone \"%s\" must not include months or days", v.AppendText(nil, time.UTC))
	}
	return time.FixedZone("", int(v.Micros/interval.Second)), nil
}
