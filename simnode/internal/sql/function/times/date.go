package times

import (
	"math"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// dates has the arithmetic of days, and what asks timestamps and zones by name.
func dates() map[string]two {
	shift := func(d types.Datum, days int64) (types.Datum, error) {
		day := d.(types.Date)
		if day.IsInfinite() {
			return d, nil
		}
		if !datetime.DateFits(int64(day) + days) {
			return nil, types.OutOfRange(types.DateOID)
		}
		return types.Date(int64(day) + days), nil
	}
	return map[string]two{
		"date_pli": func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return shift(l, int64(r.(int32))) },
		"date_mii": func(_ *core.Context, l, r types.Datum) (types.Datum, error) { return shift(l, -int64(r.(int32))) },
		"integer_pl_date(23,1082)": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return shift(r, int64(l.(int32)))
		},
		"date_mi": func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			x, y := l.(types.Date), r.(types.Date)
			if x.IsInfinite() || y.IsInfinite() {
				return nil, sqlerr.New("22008", "cannot subtract infinite dates")
			}
			return int32(x) - int32(y), nil
		},
		"date_finite": func(_ *core.Context, l, _ types.Datum) (types.Datum, error) {
			return !l.(types.Date).IsInfinite(), nil
		},
		"timestamp_finite": func(_ *core.Context, l, _ types.Datum) (types.Datum, error) {
			return !isInfinite(l), nil
		},
		"float8_timestamptz": func(_ *core.Context, l, _ types.Datum) (types.Datum, error) {
			return toTimestamp(l.(float64))
		},
		"timestamptz_zone": func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			return c.Values.Dates().AtZone(r.(time.Time), l.(string))
		},
		"timestamp_zone": func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			return c.Values.Dates().FromZone(r.(types.Timestamp), l.(string))
		},
	}
}

// toTimestamp takes seconds since the Unix epoch.
func toTimestamp(seconds float64) (types.Datum, error) {
	// The range of timestamptz: 4713 BC to 294276 AD.
	const earliest, latest = -210866803200, 9224318016000
	switch {
	case seconds != seconds:
		return nil, sqlerr.New("22008", "timestamp cannot be NaN")
	case math.IsInf(seconds, 1):
		return datetime.Infinity(), nil
	case math.IsInf(seconds, -1):
		return datetime.NegInfinity(), nil
	case seconds < earliest || seconds >= latest:
		return nil, sqlerr.New("22008", "timestamp out of range: \"%s\"", strconv.FormatFloat(seconds, 'g', 6, 64))
	}
	const epoch = 946684800 // 2000-01-01, from which timestamps count
	return value(types.Timestamp(math.RoundToEven((seconds - epoch) * 1e6)).Time(time.UTC))
}
