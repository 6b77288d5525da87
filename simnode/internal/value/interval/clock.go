package interval

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Time is a value of type time: microseconds since midnight, up to a whole Day.
type Time int64

// Type gives the OID of time.
func (Time) Type() uint32 { return timeOID }

// AppendText appends hh:mm:ss with a fraction if there is one.
func (t Time) AppendText(buf []byte, _ *time.Location) []byte { return appendClock(buf, uint64(t)) }

// AppendBinary appends what time_send writes.
func (t Time) AppendBinary(buf []byte) []byte {
	return binary.BigEndian.AppendUint64(buf, uint64(t))
}

// Compare orders two times.
func (t Time) Compare(other any) int { return cmp.Compare(t, other.(Time)) }

// AppendKey appends 8 bytes in the order of Compare.
func (t Time) AppendKey(buf []byte) []byte { return binary.BigEndian.AppendUint64(buf, uint64(t)) }

// DecodeTime reads what AppendBinary writes.
func DecodeTime(b []byte) (Time, error) {
	if err := checkLength(b, 8); err != nil {
		return 0, err
	}
	t := int64(binary.BigEndian.Uint64(b))
	if t < 0 || t > Day {
		return 0, sqlerr.New("22008", "time out of range")
	}
	return Time(t), nil
}

// Timetz is a value of type timetz: a time of day and the offset of its zone.
type Timetz struct {
	Time Time
	West int32 // seconds west of UTC
}

// Type gives the OID of timetz.
func (Timetz) Type() uint32 { return timetzOID }

// AppendText appends the time and its offset.
func (t Timetz) AppendText(buf []byte, _ *time.Location) []byte {
	buf = appendClock(buf, uint64(t.Time))
	sign, offset := byte('+'), -int64(t.West)
	if offset < 0 {
		sign, offset = '-', -offset
	}
	buf = appendNumber(append(buf, sign), offset/3600, 2)
	if offset%3600 != 0 {
		buf = appendNumber(append(buf, ':'), offset/60%60, 2)
	}
	if offset%60 != 0 {
		buf = appendNumber(append(buf, ':'), offset%60, 2)
	}
	return buf
}

// AppendBinary appends what timetz_send writes.
func (t Timetz) AppendBinary(buf []byte) []byte {
	return binary.BigEndian.AppendUint32(t.Time.AppendBinary(buf), uint32(t.West))
}

// UTC is the time of day in UTC, in microseconds, which may lie in another day.
func (t Timetz) UTC() int64 { return int64(t.Time) + int64(t.West)*Second }

// Compare orders by the time in UTC, then by the zone.
func (t Timetz) Compare(other any) int {
	o := other.(Timetz)
	return cmp.Or(cmp.Compare(t.UTC(), o.UTC()), cmp.Compare(t.West, o.West))
}

// AppendKey appends 12 bytes in the order of Compare.
func (t Timetz) AppendKey(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint64(buf, uint64(t.UTC())^1<<63)
	return binary.BigEndian.AppendUint32(buf, uint32(t.West)^1<<31)
}

// DecodeTimetz reads what AppendBinary writes.
func DecodeTimetz(b []byte) (Timetz, error) {
	if err := checkLength(b, 12); err != nil {
		return Timetz{}, err
	}
	t, err := DecodeTime(b[:8])
	if err != nil {
		return Timetz{}, err
	}
	west := int32(binary.BigEndian.Uint32(b[8:]))
	const limit = 16 * 3600
	if west <= -limit || west >= limit {
		return Timetz{}, sqlerr.New("22009", "time zone displacement out of range")
	}
	return Timetz{t, west}, nil
}

// In gives the same moment on the clock of another zone.
func (t Timetz) In(west int32) Timetz {
	return Timetz{wrap(t.UTC() - int64(west)*Second), west}
}

// wrap brings microseconds into one day.
func wrap(micros int64) Time {
	if micros %= Day; micros < 0 {
		micros += Day
	}
	return Time(micros)
}

// Add gives the time of day an interval later; its days and months don't count.
func (t Time) Add(v Interval) Time { return wrap(int64(t) + v.Micros%Day) }

// Sub gives the time of day an interval earlier.
func (t Time) Sub(v Interval) Time { return wrap(int64(t) - v.Micros%Day) }
