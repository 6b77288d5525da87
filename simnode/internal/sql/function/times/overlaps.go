package times

import (
	"cmp"
	"iter"
	"math"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// overlaps has OVERLAPS for pairs of ends, and for a beginning with a length.
func overlaps() map[string]many {
	out := map[string]many{}
	for source, oid := range map[string]types.OID{
		"overlaps_time": types.Time, "overlaps_timetz": types.Timetz, "overlaps_timestamp": types.TimestampOID,
	} {
		out[source] = func(_ *core.Context, args []types.Datum) (types.Datum, error) { return overlap(args, oid), nil }
	}
	for oid, name := range map[types.OID]string{types.Time: "1083", types.TimestampOID: "1114", types.Timestamptz: "1184"} {
		withLength := func(c *core.Context, args []types.Datum) (types.Datum, error) {
			ends := append([]types.Datum{}, args...)
			for i := 1; i < len(ends); i += 2 {
				length, ok := ends[i].(interval.Interval)
				if !ok {
					continue
				}
				if ends[i] = nil; ends[i-1] == nil {
					continue
				}
				var err error
				if ends[i], err = datetime.ShiftTime(ends[i-1], length, 1, zone(c)); err != nil {
					return nil, err
				}
			}
			return overlap(ends, oid), nil
		}
		const interval = "1186"
		out["overlaps("+name+","+interval+","+name+","+interval+")"] = withLength
		out["overlaps("+name+","+name+","+name+","+interval+")"] = withLength
		out["overlaps("+name+","+interval+","+name+","+name+")"] = withLength
	}
	return out
}

// overlap says whether two periods have a moment in common, NULL if that depends on an end
// that is NULL.
func overlap(args []types.Datum, oid types.OID) types.Datum {
	from, to := ordered(args[0], args[1], oid)
	from2, to2 := ordered(args[2], args[3], oid)
	if from == nil || from2 == nil {
		return nil
	}
	order := types.Compare(from, from2, oid)
	if order == 0 {
		if to == nil || to2 == nil {
			return nil
		}
		return true
	}
	if order < 0 {
		from, to, to2 = from2, to2, to
	}
	switch { // from is the later beginning, to2 the end of the other period
	case to2 == nil:
		return nil
	case types.Compare(from, to2, oid) < 0:
		return true
	case to == nil:
		return nil
	}
	return false
}

// ordered puts the ends of a period in order, NULL last.
func ordered(a, b types.Datum, oid types.OID) (from, to types.Datum) {
	if a == nil || b != nil && types.Compare(a, b, oid) > 0 {
		return b, a
	}
	return a, b
}

// manyArguments has what takes three arguments.
func manyArguments() map[string]many {
	binned := func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		if days := int64(args[0].(interval.Interval).Days); max(days, -days) > math.MaxInt64/interval.Day {
			return nil, sqlerr.New("22008", "interval out of range")
		}
		return bin(args[0].(interval.Interval), args[1], args[2])
	}
	return map[string]many{
		"timestamp_bin":   binned,
		"timestamptz_bin": binned,
		"timestamptz_trunc_zone": func(c *core.Context, args []types.Datum) (types.Datum, error) {
			t := args[1].(time.Time)
			if datetime.IsInfinite(t) != 0 {
				return t, nil
			}
			shown, err := c.Values.Dates().AtZone(t, args[2].(string))
			if err != nil {
				return nil, err
			}
			cut, err := truncate(args[0].(string), shown.(types.Timestamp), types.Timestamptz)
			if err != nil {
				return nil, err
			}
			if u, _ := unitNamed(args[0].(string), types.Timestamptz); u < interval.Days {
				return value(types.Timestamp(datetime.Micros(t) - int64(shown.(types.Timestamp)-cut)).Time(time.UTC))
			}
			return c.Values.Dates().FromZone(cut, args[2].(string))
		},
	}
}

// series has generate_series over timestamps.
func series() map[string]core.Code {
	rows := core.Code{Rows: func(c *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			step := args[2].(interval.Interval)
			sign := step.Compare(interval.Interval{})
			if sign == 0 {
				yield(nil, sqlerr.New("22023", "step size cannot equal zero"))
				return
			}
			t, err := args[0], error(nil)
			for cmp.Compare(micros(args[1]), micros(t))*sign >= 0 {
				if !yield(t, nil) {
					return
				}
				if t, err = datetime.ShiftTime(t, step, 1, zone(c)); err != nil {
					yield(nil, err)
					return
				}
			}
		}
	}}
	return map[string]core.Code{"generate_series_timestamp": rows, "generate_series_timestamptz": rows}
}
