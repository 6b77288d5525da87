package datetime

import (
	"math"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Date is a day, counted from 2000-01-01 (the zero value). DateInfinity and
// DateNegInfinity are the two infinite dates.
type Date int32

// The infinite dates, with PostgreSQL's own numbers.
const (
	DateInfinity    Date = math.MaxInt32
	DateNegInfinity Date = math.MinInt32
)

// IsInfinite reports whether d is one of the infinite dates.
func (d Date) IsInfinite() bool { return d == DateInfinity || d == DateNegInfinity }

// Timestamp is a date and a time of day without a zone, in microseconds since 2000-01-01
// (the zero value). TimestampInfinity and TimestampNegInfinity are the two infinite ones.
type Timestamp int64

// The infinite timestamps, with PostgreSQL's own numbers.
const (
	TimestampInfinity    Timestamp = math.MaxInt64
	TimestampNegInfinity Timestamp = math.MinInt64
)

// infiniteSeconds lies far outside PostgreSQL's range of timestamps on both
// sides, and inside what time.Time can hold and compare.
const infiniteSeconds = 1 << 55

// Infinity is the timestamptz 'infinity'. It compares after every other time.
func Infinity() time.Time { return time.Unix(infiniteSeconds, 0).UTC() }

// NegInfinity is the timestamptz '-infinity'.
func NegInfinity() time.Time { return time.Unix(-infiniteSeconds, 0).UTC() }

// IsInfinite gives 1 for Infinity, -1 for NegInfinity and 0 for a finite time.
func IsInfinite(t time.Time) int {
	switch t.Unix() {
	case infiniteSeconds:
		return 1
	case -infiniteSeconds:
		return -1
	default:
		return 0
	}
}

// epochSeconds is 2000-01-01 in Unix time, PostgreSQL's day zero.
const epochSeconds = 946684800

// Micros gives t as PostgreSQL stores it: microseconds since 2000-01-01 UTC, with
// the extreme integers for the infinities.
func Micros(t time.Time) int64 {
	switch IsInfinite(t) {
	case 1:
		return math.MaxInt64
	case -1:
		return math.MinInt64
	}
	return (t.Unix()-epochSeconds)*1e6 + int64(t.Nanosecond()/1000)
}

// FromMicros is the inverse of Micros.
func FromMicros(us int64) time.Time {
	switch us {
	case math.MaxInt64:
		return Infinity()
	case math.MinInt64:
		return NegInfinity()
	}
	seconds, rest := us/1e6, us%1e6
	if rest < 0 {
		seconds, rest = seconds-1, rest+1e6
	}
	return time.Unix(seconds+epochSeconds, rest*1000).UTC()
}

func outOfRange() error { return sqlerr.New("22008", "timestamp out of range") }
