package datetime

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// ShiftTime moves a date, a time or a timestamp by an interval, forwards or (sign -1)
// backwards. Dates become timestamps. Months go first, then days, both on the calendar and
// the clocks of loc, then the time.
func ShiftTime(d any, by interval.Interval, sign int, loc *time.Location) (any, error) {
	switch v := d.(type) {
	case interval.Time:
		if sign < 0 {
			return v.Sub(by), nil
		}
		return v.Add(by), nil
	case interval.Timetz:
		if v.Time = v.Time.Add(by); sign < 0 {
			v.Time = d.(interval.Timetz).Time.Sub(by)
		}
		return v, nil
	case interval.Interval:
		return shiftInterval(v, by, sign)
	}
	if sign < 0 {
		var err error
		if by, err = by.Negate(); err != nil {
			return nil, err
		}
	}
	switch v := d.(type) {
	case Date:
		t, err := v.Timestamp()
		if err != nil {
			return nil, err
		}
		return t.shift(by)
	case Timestamp:
		return v.shift(by)
	default:
		return shiftInstant(d.(time.Time), by, loc)
	}
}

func shiftInterval(v, by interval.Interval, sign int) (any, error) {
	sum, err := v.Add(by)
	if sign < 0 {
		sum, err = v.Sub(by)
	}
	if err != nil {
		return nil, err
	}
	return sum, nil
}

func (t Timestamp) shift(by interval.Interval) (any, error) {
	if t.IsInfinite() {
		return t, nil
	}
	t, err := t.addMonths(by.Months)
	if err == nil {
		t, err = t.addDays(by.Days)
	}
	if err == nil {
		t, err = t.addMicros(by.Micros)
	}
	if err != nil {
		return nil, err
	}
	return t, nil
}

func shiftInstant(t time.Time, by interval.Interval, loc *time.Location) (any, error) {
	if IsInfinite(t) != 0 {
		return t, nil
	}
	step := func(n int32, move func(Timestamp, int32) (Timestamp, error)) error {
		if n == 0 {
			return nil
		}
		wall, err := TimestampOf(t, loc)
		if err != nil {
			return err
		}
		if wall, err = move(wall, n); err != nil {
			return err
		}
		t, err = wall.Time(loc)
		return err
	}
	if err := step(by.Months, Timestamp.addMonths); err != nil {
		return nil, err
	}
	if err := step(by.Days, Timestamp.addDays); err != nil {
		return nil, err
	}
	moved, err := Timestamp(Micros(t)).addMicros(by.Micros)
	if err != nil {
		return nil, err
	}
	return moved.Wall(), nil
}

// addMonths keeps the day unless the month is shorter.
func (t Timestamp) addMonths(n int32) (Timestamp, error) {
	if n == 0 {
		return t, nil
	}
	wall := t.Wall()
	year, month, day := wall.Date()
	months := int64(month) - 1 + int64(n)
	year += int(months / 12)
	if months %= 12; months < 0 {
		year, months = year-1, months+12
	}
	if !yearFits(year) {
		return 0, outOfRange()
	}
	month = time.Month(months + 1)
	day = min(day, time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day())
	midnight := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	out := midnight.Add(wall.Sub(wall.Truncate(24 * time.Hour)))
	if !TimestampFits(out) {
		return 0, outOfRange()
	}
	return Timestamp(Micros(out)), nil
}

func (t Timestamp) addDays(n int32) (Timestamp, error) {
	const most = EndMicros/interval.Day - MinMicros/interval.Day
	if int64(n) > most || int64(n) < -most {
		return 0, outOfRange()
	}
	return t.addMicros(int64(n) * interval.Day)
}

func (t Timestamp) addMicros(n int64) (Timestamp, error) {
	sum, ok := interval.AddInt(int64(t), n)
	if !ok || sum < MinMicros || sum >= EndMicros {
		return 0, outOfRange()
	}
	return Timestamp(sum), nil
}
