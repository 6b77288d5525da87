package datetime

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// WestAt is the offset of a zone when its clocks show naive, in seconds west of UTC.
func WestAt(naive time.Time, loc *time.Location) int32 {
	return int32(resolveLocal(naive, loc).Sub(naive) / time.Second)
}

// ParseClock reads what time_in and timetz_in do. A zone whose offset changes needs a date
// with it.
func ParseClock(s string, zoned bool, env Env) (interval.Timetz, error) {
	of := kindTime
	if zoned {
		of = kindTimetz
	}
	r := &clockReading{kind: of, text: s, env: env, loc: env.Location}
	if err := r.read(); err != nil {
		return interval.Timetz{}, err
	}
	if r.special != "" {
		return interval.Timetz{}, r.invalid()
	}
	micros := (int64(r.hour)*3600+int64(r.minute)*60+int64(r.second))*interval.Second + int64(r.micros)
	if micros > interval.Day {
		return interval.Timetz{}, r.fieldRange()
	}
	out := interval.Timetz{Time: interval.Time(micros), West: int32(-r.offset)}
	dated := r.given&givenDate == givenDate
	if !dated && r.given&givenDate != 0 {
		return out, r.invalid()
	}
	zone := r.zone
	switch {
	case r.given&givenZone == 0, r.abbrev != "":
		if zone = cmp.Or(zone, r.loc); !dated {
			env.ClockUse.Note()
			now := env.Now.In(r.loc)
			r.year, r.month, r.day = now.Year(), int(now.Month()), now.Day()
		}
	case zone == nil:
		return out, nil
	case !dated:
		if _, end := time.Unix(0, 0).In(zone).ZoneBounds(); !end.IsZero() {
			return out, r.invalid()
		}
		r.year, r.month, r.day = 2000, 1, 1
	}
	naive := time.Date(r.year, time.Month(r.month), r.day, r.hour, r.minute, r.second, 0, time.UTC)
	if out.West = WestAt(naive, zone); r.abbrev != "" {
		out.West = int32(-abbreviated(naive, r.abbrev, zone))
	}
	return out, nil
}
