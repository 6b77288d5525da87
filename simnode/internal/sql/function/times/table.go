package times

import (
	"maps"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// two is the code of a function of one argument or two.
type two = func(c *core.Context, l, r types.Datum) (types.Datum, error)

// many is the code of a function of more arguments.
type many = func(c *core.Context, args []types.Datum) (types.Datum, error)

// Table gives the functions and aggregates.
func Table() core.Table {
	out := core.Table{Code: map[string]core.Code{}, Aggregates: map[string]core.Aggregate{}}
	for _, table := range []map[string]two{arithmetic(), intervals(), ages(), parts(), formats(), truncation(), zones(), comparisons(), dates(), sleeps()} {
		for source, f := range table {
			out.Code[source] = core.Code{Two: f}
		}
	}
	for _, table := range []map[string]many{makers(), clocks(), overlaps(), manyArguments(), zonedArithmetic()} {
		for source, f := range table {
			out.Code[source] = core.Code{Fn: f}
		}
	}
	maps.Copy(out.Code, casts())
	maps.Copy(out.Code, series())
	return out
}

// zone is the session's time zone.
func zone(c *core.Context) *time.Location {
	if c.Location == nil {
		return time.UTC
	}
	return c.Location
}

// value gives a datum or an error, and never both.
func value[T any](v T, err error) (types.Datum, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}
