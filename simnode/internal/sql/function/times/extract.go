package times

import (
	"math"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// parts has extract, which gives a numeric, and date_part, which gives a double.
func parts() map[string]two {
	out := map[string]two{}
	for kind, oid := range map[string]types.OID{
		"date": types.DateOID, "time": types.Time, "timetz": types.Timetz, "timestamp": types.TimestampOID,
		"timestamptz": types.Timestamptz, "interval": types.IntervalOID,
	} {
		out["extract_"+kind] = func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			p, err := extract(c, l.(string), r, oid)
			if err != nil || p.null {
				return nil, err
			}
			return p.numeric(c)
		}
		out[kind+"_part"] = func(c *core.Context, l, r types.Datum) (types.Datum, error) {
			p, err := extract(c, l.(string), r, oid)
			if err != nil || p.null {
				return nil, err
			}
			return p.float(), nil
		}
	}
	out["date_part(25,1082)"] = func(c *core.Context, l, r types.Datum) (types.Datum, error) {
		t, err := r.(types.Date).Timestamp()
		if err != nil {
			return nil, err
		}
		return out["timestamp_part"](c, l, t)
	}
	return out
}

// part is what extract finds: n divided by 10^scale.
type part struct {
	n        int64
	scale    int32
	whole    int64 // before the fraction of a second, which date_part adds last
	seconds  int64 // to be added: in microseconds they might not fit
	null     bool
	infinity int   // 1 or -1
	ofDay    int64 // microseconds, of a Julian day
	julian   bool
}

func whole[T int | int32 | int64 | time.Month](n T) part { return part{n: int64(n)} }

func (p part) numeric(c *core.Context) (types.Datum, error) {
	switch {
	case p.infinity != 0:
		return types.NumericInf(p.infinity < 0), nil
	case p.seconds != 0:
		sum := new(apd.Decimal)
		_, err := apd.BaseContext.Add(sum, types.NewDecimal(p.n, p.scale), types.DecimalFromInt(p.seconds))
		sum.Negative = sum.Sign() < 0
		return sum, err
	case !p.julian:
		return types.NewDecimal(p.n, p.scale), nil
	}
	const divide = 1727 // numeric_div
	by, _ := core.Bind(pgdata.ProcByOID(divide), core.Call{Args: []types.OID{types.Numeric, types.Numeric}, Result: types.Numeric})
	fraction, err := by.Two(c, types.DecimalFromInt(p.ofDay), types.DecimalFromInt(interval.Day))
	if err != nil {
		return nil, err
	}
	const plus = 1724 // numeric_add
	add, _ := core.Bind(pgdata.ProcByOID(plus), core.Call{Args: []types.OID{types.Numeric, types.Numeric}, Result: types.Numeric})
	return add.Two(c, types.DecimalFromInt(p.n), fraction)
}

func (p part) float() float64 {
	switch {
	case p.infinity != 0:
		return math.Inf(p.infinity)
	case p.julian:
		return float64(p.n) + (float64(p.ofDay/interval.Second)+float64(p.ofDay%interval.Second)/1e6)/86400
	}
	unit := int64(math.Pow10(int(p.scale)))
	if p.whole != 0 {
		return float64(p.whole) + float64(p.n-p.whole*unit)/float64(unit)
	}
	return float64(p.n)/float64(unit) + float64(p.seconds)
}

// extract finds a part of a value of any of the types of this package.
func extract(c *core.Context, name string, d types.Datum, oid types.OID) (part, error) {
	u, err := unitNamed(name, oid)
	if err != nil {
		return part{}, err
	}
	p, ok := part{}, false
	switch v := d.(type) {
	case interval.Interval:
		p, ok = intervalPart(u, v)
		if u == interval.Quarters && v.Months < 0 && c.Values.Version >= pgdata.V18 { // it mirrors that of the negated interval
			p = whole(v.Months%12/3 - 1)
		}
	case interval.Time:
		if p, ok = secondsPart(u, int64(v)); u == epoch {
			p, ok = part{n: int64(v), scale: 6}, true
		}
	case interval.Timetz:
		if p, ok = secondsPart(u, int64(v.Time)); u == epoch {
			p, ok = part{n: int64(v.Time), seconds: int64(v.West), scale: 6}, true
		} else if !ok {
			p, ok = zonePart(u, -int(v.West))
		}
	case types.Date:
		p, ok, err = dayPart(u, v)
	case types.Timestamp:
		p, ok = timestampPart(u, v)
		if u == epoch && !v.IsInfinite() {
			p, ok = sinceEpoch(int64(v)), true
		}
	case time.Time:
		p, ok, err = instantPart(c, u, v)
	}
	if err == nil && !ok {
		err = unsupported(name, oid)
	}
	return p, err
}

// sinceEpoch gives seconds since 1970.
func sinceEpoch(micros int64) part {
	const epochMicros = 946684800 * interval.Second
	if micros > math.MaxInt64-epochMicros {
		return part{n: micros, seconds: epochMicros / interval.Second, scale: 6}
	}
	return part{n: micros + epochMicros, scale: 6}
}

func instantPart(c *core.Context, u interval.Unit, t time.Time) (part, bool, error) {
	wall, err := datetime.TimestampOf(t, zone(c))
	if err != nil {
		return part{}, false, err
	}
	if !wall.IsInfinite() {
		if u == epoch {
			return sinceEpoch(micros(t)), true, nil
		}
		_, offset := t.In(zone(c)).Zone()
		if p, ok := zonePart(u, offset); ok {
			return p, true, nil
		}
	}
	p, ok := timestampPart(u, wall)
	return p, ok, nil
}

func dayPart(u interval.Unit, d types.Date) (part, bool, error) {
	switch u {
	case interval.Hours, interval.Minutes, interval.Seconds, interval.Milliseconds, interval.Microseconds, interval.Zone, interval.ZoneHours, interval.ZoneMinutes:
		return part{}, false, nil
	case julian:
		if !d.IsInfinite() {
			return whole(int64(d) + julianEpoch), true, nil
		}
	case epoch:
		if !d.IsInfinite() {
			return whole((int64(d) + 10957) * 86400), true, nil
		}
	}
	t, err := d.Timestamp()
	if err != nil { // dates reach further than timestamps
		return part{}, false, err
	}
	p, ok := timestampPart(u, t)
	return p, ok, nil
}

// zonePart gives parts of an offset in seconds east of UTC.
func zonePart(u interval.Unit, offset int) (part, bool) {
	switch u {
	case interval.Zone:
		return whole(offset), true
	case interval.ZoneHours:
		return whole(offset / 3600), true
	case interval.ZoneMinutes:
		return whole(offset / 60 % 60), true
	}
	return part{}, false
}

// secondsPart gives parts of a time of day or of the time in an interval.
func secondsPart(u interval.Unit, micros int64) (part, bool) {
	minute := micros % interval.Minute
	switch u {
	case interval.Microseconds:
		return whole(minute), true
	case interval.Milliseconds:
		return part{n: minute, scale: 3, whole: minute / interval.Second * 1000}, true
	case interval.Seconds:
		return part{n: minute, scale: 6, whole: minute / interval.Second}, true
	case interval.Minutes:
		return whole(micros / interval.Minute % 60), true
	case interval.Hours:
		return whole(micros / interval.Hour), true
	}
	return part{}, false
}

func intervalPart(u interval.Unit, v interval.Interval) (part, bool) {
	switch u {
	case interval.Days:
		return whole(v.Days), true
	case interval.Months:
		return whole(v.Months % 12), true
	case interval.Quarters:
		return whole(v.Months%12/3 + 1), true
	case interval.Years:
		return whole(v.Months / 12), true
	case interval.Decades:
		return whole(v.Months / 120), true
	case interval.Centuries:
		return whole(v.Months / 1200), true
	case interval.Millennia:
		return whole(v.Months / 12000), true
	case epoch:
		const year = 31557600 // 365.25 days
		seconds := int64(v.Months/12)*year + int64(v.Months%12)*interval.DaysPerMonth*86400 + int64(v.Days)*86400
		return part{n: v.Micros, seconds: seconds, scale: 6}, true
	}
	return secondsPart(u, v.Micros)
}
