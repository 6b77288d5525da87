package times

import (
	"math"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// clocks has now and its kin.
func clocks() map[string]many {
	at := func(read func(c *core.Context) time.Time) many {
		return func(c *core.Context, _ []types.Datum) (types.Datum, error) {
			return read(c).UTC().Truncate(time.Microsecond), nil
		}
	}
	return map[string]many{
		"now":                 at((*core.Context).TransactionTime),
		"statement_timestamp": at((*core.Context).StatementTime),
		"clock_timestamp":     at((*core.Context).Now),
		"timeofday": func(c *core.Context, _ []types.Datum) (types.Datum, error) {
			return c.Now().In(zone(c)).Format("Mon Jan 02 15:04:05.000000 2006 MST"), nil
		},
	}
}

// sleeps has the functions that wait.
func sleeps() map[string]two {
	wait := func(c *core.Context, seconds float64) (types.Datum, error) {
		return types.Void{}, c.Wait(sleepTime(seconds))
	}
	return map[string]two{
		"pg_sleep": func(c *core.Context, l, _ types.Datum) (types.Datum, error) {
			return wait(c, l.(float64))
		},
		"pg_sleep_for(1186)": func(c *core.Context, l, _ types.Datum) (types.Datum, error) {
			now := c.Now()
			until, err := datetime.ShiftTime(now, l.(interval.Interval), 1, zone(c))
			if err != nil {
				return nil, err
			}
			return wait(c, float64(micros(until)-micros(now))/1e6)
		},
		"pg_sleep_until(1184)": func(c *core.Context, l, _ types.Datum) (types.Datum, error) {
			switch datetime.IsInfinite(l.(time.Time)) {
			case 1:
				return wait(c, math.Inf(1))
			case -1:
				return types.Void{}, nil
			}
			return wait(c, float64(micros(l)-micros(c.Now()))/1e6)
		},
	}
}

// sleepTime turns seconds into a duration, with what does not fit as "for ever"
// and what is not positive as nothing.
func sleepTime(seconds float64) time.Duration {
	const forever = time.Duration(1<<63 - 1)
	switch {
	case !(seconds > 0):
		return 0
	case seconds >= forever.Seconds():
		return forever
	}
	return time.Duration(seconds * float64(time.Second))
}
