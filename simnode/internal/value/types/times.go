package types

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// Date is the Datum of a date.
type Date = datetime.Date

// Timestamp is the Datum of a timestamp without time zone.
type Timestamp = datetime.Timestamp

// TimeStyle is how a session reads and writes dates, times and intervals.
type TimeStyle = datetime.TimeStyle

// DateStyle is the first part of the setting DateStyle.
type DateStyle = datetime.DateStyle

// DateOrder is the second part of the setting DateStyle.
type DateOrder = datetime.DateOrder

// Values of these types.
const (
	DateInfinity    = datetime.DateInfinity
	DateNegInfinity = datetime.DateNegInfinity
	DayMonthYear    = datetime.DayMonthYear
	YearMonthDay    = datetime.YearMonthDay
	SQLDates        = datetime.SQLDates
	PostgresDates   = datetime.PostgresDates
	GermanDates     = datetime.GermanDates
)

// Infinity is [datetime.Infinity].
func Infinity() time.Time { return datetime.Infinity() }

// NegInfinity is [datetime.NegInfinity].
func NegInfinity() time.Time { return datetime.NegInfinity() }

// Micros is [datetime.Micros].
func Micros(t time.Time) int64 { return datetime.Micros(t) }

// FromMicros is [datetime.FromMicros].
func FromMicros(us int64) time.Time { return datetime.FromMicros(us) }

// Dates returns what reading a date or the name of a zone depends on.
func (e Env) Dates() datetime.Env {
	return datetime.Env{Location: e.location(), Now: e.Now, ClockUse: e.ClockUse, Order: e.Order, Version: int(e.Version)}
}

// addTimes adds time, timetz and interval.
func addTimes() {
	tables.readers[Time] = reader{
		text: func(s string, env Env) (Datum, error) {
			t, err := datetime.ParseClock(s, false, env.Dates())
			return t.Time, err
		},
		binary: func(b []byte) (Datum, error) { return interval.DecodeTime(b) },
		typmod: func(d Datum, typmod int32, _ bool) (Datum, error) {
			return interval.Time(interval.Round(int64(d.(interval.Time)), typmod)), nil
		},
	}
	tables.readers[Timetz] = reader{
		text:   func(s string, env Env) (Datum, error) { return datetime.ParseClock(s, true, env.Dates()) },
		binary: func(b []byte) (Datum, error) { return interval.DecodeTimetz(b) },
		typmod: func(d Datum, typmod int32, _ bool) (Datum, error) {
			t := d.(interval.Timetz)
			t.Time = interval.Time(interval.Round(int64(t.Time), typmod))
			return t, nil
		},
	}
	tables.readers[IntervalOID] = reader{
		text: func(s string, env Env) (Datum, error) {
			v, err := parseInterval(s, NoTypmod, env)
			if err == nil && env.Times.Intervals == interval.SQLStandard {
				v = v.AsStandard(s)
			}
			return v, err
		},
		binary: func(b []byte) (Datum, error) { return interval.DecodeInterval(b) },
		typmod: func(d Datum, typmod int32, _ bool) (Datum, error) { return d.(interval.Interval).Fit(typmod), nil },
	}
	addTimeCasts()
}

func addTimeCasts() {
	cast := func(from, to OID, f castFunc) { tables.casts[castPair{from, to}] = f }
	cast(Time, IntervalOID, func(d Datum, _ Env) (Datum, error) { return interval.Interval{Micros: int64(d.(interval.Time))}, nil })
	cast(IntervalOID, Time, func(d Datum, _ Env) (Datum, error) { return interval.Time(0).Add(d.(interval.Interval)), nil })
	cast(Time, Timetz, func(d Datum, env Env) (Datum, error) {
		t := d.(interval.Time)
		env.ClockUse.Note()
		now := env.Now.In(env.location())
		year, month, day := now.Date()
		naive := time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Add(time.Duration(t) * time.Microsecond)
		return interval.Timetz{Time: t, West: datetime.WestAt(naive, env.location())}, nil
	})
	cast(Timetz, Time, func(d Datum, _ Env) (Datum, error) { return d.(interval.Timetz).Time, nil })
	cast(TimestampOID, Time, func(d Datum, _ Env) (Datum, error) { return timeOfDay(d.(Timestamp)), nil })
	cast(Timestamptz, Time, func(d Datum, env Env) (Datum, error) {
		t, err := datetime.TimestampOf(d.(time.Time), env.location())
		if err != nil {
			return nil, err
		}
		return timeOfDay(t), nil
	})
	cast(Timestamptz, Timetz, func(d Datum, env Env) (Datum, error) {
		t, err := datetime.TimestampOf(d.(time.Time), env.location())
		if err != nil || t.IsInfinite() {
			return nil, err
		}
		_, offset := d.(time.Time).In(env.location()).Zone()
		return interval.Timetz{Time: timeOfDay(t).(interval.Time), West: int32(-offset)}, nil
	})
}

// timeOfDay is NULL for the infinite timestamps.
func timeOfDay(t Timestamp) Datum {
	if t.IsInfinite() {
		return nil
	}
	return interval.Time(0).Add(interval.Interval{Micros: int64(t)})
}

func parseInterval(s string, typmod int32, env Env) (interval.Interval, error) {
	if env.Version >= pgdata.V17 && interval.HasStrayWord(s) {
		return interval.Interval{}, sqlerr.New("22007", "invalid input syntax for type interval: \"%s\"", s)
	}
	return interval.ParseInterval(s, typmod)
}

// ParseInterval reads an interval whose last number takes its unit from a type modifier.
func ParseInterval(s string, typmod int32, env Env) (Datum, error) {
	if _, err := checkString(s); err != nil {
		return nil, err
	}
	v, err := parseInterval(s, typmod, env)
	if err != nil {
		return nil, err
	}
	return v, nil
}
