package interval

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

func outOfRange() error { return sqlerr.New("22008", "interval out of range") }

// AddInt adds two numbers; ok is false if the sum doesn't fit.
func AddInt(a, b int64) (sum int64, ok bool) {
	sum = a + b
	return sum, (sum > a) == (b > 0)
}

// mulInt multiplies two numbers; ok is false if the product doesn't fit.
func mulInt(a, b int64) (product int64, ok bool) {
	if a == 0 || b == 0 {
		return 0, true
	}
	product = a * b
	return product, product/b == a && (a != -1 || b != math.MinInt64) && (b != -1 || a != math.MinInt64)
}

func fits32(n int64) bool { return n >= math.MinInt32 && n <= math.MaxInt32 }

// made is an interval of parts that may be too large.
func made(months, days, micros int64, ok bool) (Interval, error) {
	if !ok || !fits32(months) || !fits32(days) {
		return Interval{}, outOfRange()
	}
	return Interval{int32(months), int32(days), micros}, nil
}

// Add gives the sum of two intervals, part by part.
func (v Interval) Add(o Interval) (Interval, error) {
	micros, ok := AddInt(v.Micros, o.Micros)
	return made(int64(v.Months)+int64(o.Months), int64(v.Days)+int64(o.Days), micros, ok)
}

// Sub gives the difference of two intervals, part by part.
func (v Interval) Sub(o Interval) (Interval, error) {
	micros := v.Micros - o.Micros
	ok := (micros < v.Micros) == (o.Micros > 0)
	return made(int64(v.Months)-int64(o.Months), int64(v.Days)-int64(o.Days), micros, ok)
}

// Negate changes the sign of every part.
func (v Interval) Negate() (Interval, error) {
	return made(-int64(v.Months), -int64(v.Days), -v.Micros, v.Micros != math.MinInt64)
}

// microsecond rounds a number of seconds to what a timestamp can hold, so that fractions
// which should be whole are.
func microsecond(f float64) float64 { return math.RoundToEven(float64(f*1e6)) / 1e6 }

// truncate is the conversion of a double to an int as a processor does it.
func truncate(f float64) int32 {
	if f != f || f >= 1<<31 || f <= -(1<<31)-1 {
		return math.MinInt32
	}
	return int32(f)
}

// Mul multiplies an interval. Fractions of months become days, those of days time.
func (v Interval) Mul(by float64) (Interval, error) {
	return v.scale(float64(float64(v.Months)*by), float64(float64(v.Days)*by), float64(float64(v.Micros)*by))
}

// Div divides an interval, as Mul does with fractions.
func (v Interval) Div(by float64) (Interval, error) {
	if by == 0 {
		return Interval{}, sqlerr.New("22012", "division by zero")
	}
	return v.scale(float64(v.Months)/by, float64(v.Days)/by, float64(v.Micros)/by)
}

func (v Interval) scale(months, days, micros float64) (Interval, error) {
	if months != months || days != days || math.Abs(months) > 1<<31 || math.Abs(days) > 1<<31 ||
		months > math.MaxInt32 || days > math.MaxInt32 {
		return Interval{}, outOfRange()
	}
	out := Interval{Months: truncate(months), Days: truncate(days)}
	rest := microsecond(float64((months - float64(out.Months)) * DaysPerMonth))
	wholeDays := truncate(rest)
	seconds := microsecond(float64((float64(days-float64(out.Days)) + rest - float64(wholeDays)) * 86400))
	extra := int64(0)
	if math.Abs(seconds) >= 86400 { // rounding may fill a day
		extra = int64(seconds / 86400)
		seconds -= float64(float64(extra) * 86400)
	}
	total := math.RoundToEven(micros + float64(seconds*1e6))
	ok := total == total && total >= math.MinInt64 && total < math.MaxInt64
	if !ok {
		return Interval{}, outOfRange()
	}
	return made(int64(out.Months), int64(out.Days)+extra+int64(wholeDays), int64(total), true)
}

// JustifyHours turns 24 hours into a day.
func (v Interval) JustifyHours() (Interval, error) {
	days, micros := int64(v.Days)+v.Micros/Day, v.Micros%Day
	days, micros = sameSign(days, micros, Day)
	return made(int64(v.Months), days, micros, true)
}

// JustifyDays turns 30 days into a month.
func (v Interval) JustifyDays() (Interval, error) {
	months, days := int64(v.Months)+int64(v.Days/DaysPerMonth), int64(v.Days%DaysPerMonth)
	months, days = sameSign(months, days, DaysPerMonth)
	return made(months, days, v.Micros, true)
}

// Justify does both, and gives all parts one sign.
func (v Interval) Justify() (Interval, error) {
	days, micros := int64(v.Days)+v.Micros/Day, v.Micros%Day
	months := int64(v.Months) + days/DaysPerMonth
	days %= DaysPerMonth
	switch {
	case months > 0 && (days < 0 || days == 0 && micros < 0):
		months, days = months-1, days+DaysPerMonth
	case months < 0 && (days > 0 || days == 0 && micros > 0):
		months, days = months+1, days-DaysPerMonth
	}
	days, micros = sameSign(days, micros, Day)
	return made(months, days, micros, true)
}

// sameSign gives two parts of a whole one sign, if both have one.
func sameSign(high, low, unit int64) (int64, int64) {
	switch {
	case high > 0 && low < 0:
		return high - 1, low + unit
	case high < 0 && low > 0:
		return high + 1, low - unit
	}
	return high, low
}
