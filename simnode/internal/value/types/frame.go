package types

import (
	"cmp"
	"math"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// FrameBound is one end of a RANGE frame: a value of the sort key, moved by an offset.
type FrameBound struct {
	Value, Offset Datum // not NULL
	Type          OID   // of Value
	// Sign is 1 if the offset is added, -1 if it is subtracted.
	Sign int
	// Upper says that the frame has the values up to the bound. It decides what infinity minus
	// infinity is: a bound that keeps out no number.
	Upper bool
}

// Order returns a function that compares a value of the key with the bound, which may lie beyond
// the range of the type. A negative offset, or NaN, is 22013.
func (b FrameBound) Order(env Env) (func(Datum) int, error) {
	var limit Datum
	var err error
	switch by := b.Offset.(type) {
	case interval.Interval:
		limit, err = shiftRange(b.Value, by, b.Sign, env.location())
	case *apd.Decimal:
		limit, err = b.decimalLimit(by)
	case float64:
		return b.floatOrder(by)
	default:
		return b.integerOrder(widened(by))
	}
	return func(d Datum) int { return Compare(d, limit, b.Type) }, err
}

// widened returns an integer of any size.
func widened(d Datum) int64 {
	switch n := d.(type) {
	case int16:
		return int64(n)
	case int32:
		return int64(n)
	}
	return d.(int64)
}

func (b FrameBound) integerOrder(by int64) (func(Datum) int, error) {
	if by < 0 {
		return nil, badOffset()
	}
	value := widened(b.Value)
	limit := value + int64(b.Sign)*by
	if cmp.Compare(limit, value) == -b.Sign { // it has overflowed
		return func(Datum) int { return -b.Sign }, nil
	}
	return func(d Datum) int { return cmp.Compare(widened(d), limit) }, nil
}

func (b FrameBound) floatOrder(by float64) (func(Datum) int, error) {
	if by < 0 || math.IsNaN(by) {
		return nil, badOffset()
	}
	double := func(d Datum) float64 {
		if f, ok := d.(float32); ok {
			return float64(f)
		}
		return d.(float64)
	}
	limit := double(b.Value) + float64(b.Sign)*by
	if math.IsNaN(limit) && !math.IsNaN(double(b.Value)) {
		if limit = math.Inf(-1); b.Upper {
			limit = math.Inf(1)
		}
	}
	return func(d Datum) int { return Compare(double(d), limit, Float8) }, nil
}

func (b FrameBound) decimalLimit(by *apd.Decimal) (*apd.Decimal, error) {
	value := b.Value.(*apd.Decimal)
	switch {
	case by.Negative || by.Form == apd.NaN:
		return nil, badOffset()
	case value.Form == apd.NaN:
		return value, nil
	case by.Form == apd.Infinite && value.Form == apd.Infinite && value.Negative == (b.Sign > 0):
		return &apd.Decimal{Form: apd.Infinite, Negative: !b.Upper}, nil
	}
	move, limit := apd.BaseContext.Add, new(apd.Decimal)
	if b.Sign < 0 {
		move = apd.BaseContext.Sub
	}
	if _, err := move(limit, value, by); err != nil {
		return nil, sqlerr.New("22003", "value overflows numeric format")
	}
	return limit, nil
}

// shiftRange moves by the offset of a window frame. Times of day don't begin again at
// midnight here.
func shiftRange(d Datum, by interval.Interval, sign int, loc *time.Location) (Datum, error) {
	negative := by.Compare(interval.Interval{}) < 0
	t, isTime := d.(interval.Time)
	tz, isTimetz := d.(interval.Timetz)
	if isTime || isTimetz {
		negative = by.Micros < 0
	}
	if negative {
		return nil, badOffset()
	}
	const farthest = 4 * interval.Day
	move := interval.Time(int64(sign) * min(by.Micros, farthest))
	switch {
	case isTime:
		return t + move, nil
	case isTimetz:
		tz.Time += move
		return tz, nil
	}
	return datetime.ShiftTime(d, by, sign, loc)
}

// badOffset says that a value can't be the offset of a window frame.
func badOffset() error {
	return sqlerr.New("22013", "invalid preceding or following size in window function")
}
