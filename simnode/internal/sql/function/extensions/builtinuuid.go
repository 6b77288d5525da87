package extensions

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// builtinUUIDs has the functions for UUIDs that came with PostgreSQL 17 and 18. The layouts are those of RFC 9562.
func builtinUUIDs() table {
	return table{
		"uuidv7":                 {Fn: sortableUUID},
		"uuidv7_interval":        {Fn: shiftedUUID},
		"uuid_extract_version":   {Fn: extractVersion},
		"uuid_extract_timestamp": {Fn: extractTimestamp},
	}
}

// A UUID of version 7 begins with the milliseconds since 1970 and a fraction of one: section 6.2, method 3.
const (
	millisBits   = 48
	fractionBits = 12
)

// nextUUIDTime returns the time for a UUID of version 7. As in PostgreSQL, a session's values ascend even while
// the clock stands still.
func nextUUIDTime(c *core.Context) (millis, fraction int64) {
	at := c.Now()
	c.UUIDTime = max(c.UUIDTime+1, at.UnixMilli()<<fractionBits|fractionOf(at))
	return c.UUIDTime >> fractionBits, c.UUIDTime & (1<<fractionBits - 1)
}

func fractionOf(t time.Time) int64 { return int64(t.Nanosecond()%1e6) << fractionBits / 1e6 }

func uuidAt(c *core.Context, millis, fraction int64) [16]byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(millis<<16|fraction))
	return uuid(append(b, random(c, 8)...), 7)
}

func sortableUUID(c *core.Context, _ []types.Datum) (types.Datum, error) {
	millis, fraction := nextUUIDTime(c)
	return uuidAt(c, millis, fraction), nil
}

// shiftedUUID is uuidv7(interval). Days and months are those of the session's time zone.
func shiftedUUID(c *core.Context, args []types.Datum) (types.Datum, error) {
	millis, fraction := nextUUIDTime(c)
	shifted, err := datetime.ShiftTime(time.UnixMilli(millis).UTC(), args[0].(interval.Interval), 1, cmp.Or(c.Location, time.UTC))
	if err != nil {
		return nil, err
	}
	at := shifted.(time.Time)
	fraction += fractionOf(at)
	millis = at.UnixMilli() + fraction>>fractionBits
	if millis < 0 || millis >= 1<<millisBits {
		return nil, sqlerr.New("22008", "timestamp out of range for UUID version 7").
			WithDetail("UUID version 7 supports timestamps from 1970-01-01 to approximately year 10889.")
	}
	return uuidAt(c, millis, fraction&(1<<fractionBits-1)), nil
}

// versionOf returns false for a UUID of another variant than the RFC's, which has no version.
func versionOf(id [16]byte) (version int16, ok bool) { return int16(id[6] >> 4), id[8]&0xc0 == 0x80 }

func extractVersion(_ *core.Context, args []types.Datum) (types.Datum, error) {
	if version, ok := versionOf(args[0].([16]byte)); ok {
		return version, nil
	}
	return nil, nil
}

// extractTimestamp knows UUIDs of version 1, and since PostgreSQL 18 those of version 7.
func extractTimestamp(c *core.Context, args []types.Datum) (types.Datum, error) {
	id := args[0].([16]byte)
	head := binary.BigEndian.Uint64(id[:])
	switch version, ok := versionOf(id); {
	case ok && version == 1:
		low, middle, high := head>>32, head>>16&0xffff, head&0x0fff
		ticks := int64(high<<48 | middle<<32 | low) // of 100 ns
		return time.UnixMicro(gregorian.UnixMicro() + ticks/10).UTC(), nil
	case ok && version == 7 && c.Values.Version >= pgdata.V18:
		return time.UnixMilli(int64(head >> (64 - millisBits))).UTC(), nil
	}
	return nil, nil
}
