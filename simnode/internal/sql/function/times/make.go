package times

import (
	"math"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// makers has the functions that make values of their parts.
func makers() map[string]many {
	return map[string]many{
		"make_date": func(_ *core.Context, args []types.Datum) (types.Datum, error) { return value(makeDate(args)) },
		"make_time": func(_ *core.Context, args []types.Datum) (types.Datum, error) { return value(makeTime(args)) },
		"make_timestamp": func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return value(makeTimestamp(args))
		},
		"make_timestamptz": func(c *core.Context, args []types.Datum) (types.Datum, error) {
			t, err := makeTimestamp(args)
			if err != nil {
				return nil, err
			}
			return value(t.Time(zone(c)))
		},
		"make_timestamptz_at_timezone": func(c *core.Context, args []types.Datum) (types.Datum, error) {
			t, err := makeTimestamp(args)
			if err != nil {
				return nil, err
			}
			return inZone(c, t, args[6].(string))
		},
		"make_interval": makeInterval,
	}
}

// inZone takes the name of a zone, or an offset that counts east of UTC.
func inZone(c *core.Context, t types.Timestamp, name string) (types.Datum, error) {
	if name == "" || name[0] != '+' && name[0] != '-' {
		if name != "" && interval.IsDigit(name[0]) {
			return nil, sqlerr.New("22023", "invalid input syntax for type numeric time zone: \"%s\"", name).
				WithHint("Numeric time zones must have \"-\" or \"+\" as first character.")
		}
		return c.Values.Dates().FromZone(t, name)
	}
	at, err := types.ParseTextIn(types.Timetz, types.NoTypmod, "00:00"+name, types.Env{})
	if err != nil {
		return nil, sqlerr.New("22023", "numeric time zone \"%s\" out of range", name)
	}
	return value(t.Time(time.FixedZone("", -int(at.(interval.Timetz).West))))
}

func number(d types.Datum) int { return int(d.(int32)) }

func makeDate(args []types.Datum) (types.Date, error) {
	year, month, day := number(args[0]), number(args[1]), number(args[2])
	bad := sqlerr.New("22008", "date field value out of range: %d-%02d-%02d", year, month, day)
	shown := year
	if year < 0 { // 1 BC is -1
		year++
	}
	if shown == 0 || month < 1 || month > 12 || day < 1 || day > time.Date(year, time.Month(month+1), 0, 0, 0, 0, 0, time.UTC).Day() {
		return 0, bad
	}
	days := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC).Unix()/86400 - 10957
	if !datetime.DateFits(days) {
		return 0, sqlerr.New("22008", "date out of range: %d-%02d-%02d", shown, month, day)
	}
	return types.Date(days), nil
}

func makeTime(args []types.Datum) (interval.Time, error) {
	hour, minute, second := number(args[0]), number(args[1]), args[2].(float64)
	micros := math.RoundToEven(second * 1e6)
	if hour < 0 || minute < 0 || minute > 59 || !(second >= 0) || micros > 60e6 || hour > 24 || hour == 24 && (minute > 0 || micros > 0) {
		return 0, sqlerr.New("22008", "time field value out of range: %d:%02d:%s", hour, minute, twoDigits(second))
	}
	return interval.Time(int64(hour)*interval.Hour + int64(minute)*interval.Minute + int64(micros)), nil
}

// twoDigits is C's %02g.
func twoDigits(f float64) string {
	s := strconv.FormatFloat(f, 'g', 6, 64)
	if math.IsInf(f, 0) || f != f {
		s = map[bool]string{true: "inf", false: "nan"}[f == f]
	}
	if len(s) < 2 {
		s = "0" + s
	}
	return s
}

func makeTimestamp(args []types.Datum) (types.Timestamp, error) {
	day, err := makeDate(args)
	if err != nil {
		return 0, err
	}
	clock, err := makeTime(args[3:])
	if err != nil {
		return 0, err
	}
	t, err := atTime(day, clock)
	if err != nil {
		return 0, sqlerr.New("22008", "timestamp out of range: %d-%02d-%02d %d:%02d:%s",
			number(args[0]), number(args[1]), number(args[2]), number(args[3]), number(args[4]), twoDigits(args[5].(float64)))
	}
	return t.(types.Timestamp), nil
}

// overflowsInterval reports whether the arguments of makeInterval exceed a part of an interval.
func overflowsInterval(part func(int) int32, seconds float64) bool {
	exceeds := func(large, factor, small int32) bool {
		product := int64(large) * int64(factor)
		sum := product + int64(small)
		return product != int64(int32(product)) || sum != int64(int32(sum))
	}
	micros := math.RoundToEven(seconds * 1e6)
	_, fits := interval.AddInt(int64(part(4))*interval.Hour+int64(part(5))*interval.Minute, int64(micros))
	return exceeds(part(0), 12, part(1)) || exceeds(part(2), 7, part(3)) || math.Abs(micros) >= math.MaxInt64 || !fits
}

// makeInterval takes years, months, weeks, days, hours, minutes and seconds.
func makeInterval(c *core.Context, args []types.Datum) (types.Datum, error) {
	bad := sqlerr.New("22008", "interval out of range")
	seconds := args[6].(float64)
	if seconds != seconds || math.IsInf(seconds, 0) {
		return nil, bad
	}
	part := func(i int) int32 { return args[i].(int32) }
	if c.Values.Version >= pgdata.V17 && overflowsInterval(part, seconds) { // before that, the parts go round
		return nil, bad
	}
	micros := int64(part(4))*interval.Hour + int64(part(5))*interval.Minute + int64(math.RoundToEven(seconds*1e6))
	return interval.Interval{Months: part(0)*12 + part(1), Days: part(2)*7 + part(3), Micros: micros}, nil
}
