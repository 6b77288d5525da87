package times

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/datetime"
	"github.com/anywriter/anywriter/simnode/internal/span"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// casts has the functions behind casts, which are also called by their names.
func casts() map[string]builtin.Code {
	cast := builtin.Code{Bind: func(call builtin.Call) builtin.Code {
		from, to := call.Args[0], call.Result
		return builtin.Code{Two: func(c *builtin.Context, l, _ types.Datum) (types.Datum, error) {
			env := c.Values
			env.Location = zone(c)
			return types.Cast(l, from, to, types.NoTypmod, types.Explicit, env)
		}}
	}}
	scale := builtin.Code{Bind: func(call builtin.Call) builtin.Code {
		return builtin.Code{Two: func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			return types.ApplyTypmod(l, call.Result, r.(int32), true)
		}}
	}}
	out := map[string]builtin.Code{}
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
		out[kind+"_cmp"] = func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			return int32(cmp.Compare(types.Compare(l, r, oid), 0)), nil
		}
		out[kind+"_larger"] = func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			if types.Compare(l, r, oid) > 0 {
				return l, nil
			}
			return r, nil
		}
		out[kind+"_smaller"] = func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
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
		"timestamptz_izone": func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			fixed, err := fixedZone(l.(span.Interval))
			if err != nil {
				return nil, err
			}
			return value(datetime.TimestampOf(r.(time.Time), fixed))
		},
		"timestamp_izone": func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			fixed, err := fixedZone(l.(span.Interval))
			if err != nil {
				return nil, err
			}
			return value(r.(types.Timestamp).Time(fixed))
		},
		"timetz_izone": func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			if _, err := fixedZone(l.(span.Interval)); err != nil {
				return nil, err
			}
			return r.(span.Timetz).In(int32(-l.(span.Interval).Micros / span.Second)), nil
		},
		"timetz_zone": func(c *builtin.Context, l, r types.Datum) (types.Datum, error) {
			now := c.TxTime
			shown, err := datetime.AtZone(now, l.(string))
			if err != nil {
				return nil, err
			}
			return r.(span.Timetz).In(int32((datetime.Micros(now) - int64(shown.(types.Timestamp))) / span.Second)), nil
		},
	}
}

// fixedZone is the zone that an interval stands for.
func fixedZone(v span.Interval) (*time.Location, error) {
	if v.Months != 0 || v.Days != 0 {
		return nil, sqlerr.New("22023", "interval time zone \"%s\" must not include months or days", v.AppendText(nil, time.UTC))
	}
	return time.FixedZone("", int(v.Micros/span.Second)), nil
}
