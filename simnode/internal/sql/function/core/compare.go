package core

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// comparisons are the six operators with the outcomes of Compare that satisfy
// them.
var comparisons = []struct {
	name string
	ok   func(order int) bool
}{
	{"=", func(o int) bool { return o == 0 }},
	{"<>", func(o int) bool { return o != 0 }},
	{"<", func(o int) bool { return o < 0 }},
	{"<=", func(o int) bool { return o <= 0 }},
	{">", func(o int) bool { return o > 0 }},
	{">=", func(o int) bool { return o >= 0 }},
}

func addComparison(r *Registry) {
	same := []types.OID{
		types.Float8, types.Numeric, types.Text, types.Name, types.Bool, types.Bytea,
		types.TimestampOID, types.Timestamptz, types.DateOID, types.UUID, types.OidOID, types.CharOID,
		types.Time, types.Timetz, types.IntervalOID,
	}
	for _, oid := range same {
		r.comparison(oid, oid, func(_ *Context, a, b types.Datum) int { return types.Compare(a, b, oid) })
	}
	integers := []types.OID{types.Int2, types.Int4, types.Int8}
	for _, left := range integers {
		for _, right := range integers {
			r.comparison(left, right, func(_ *Context, a, b types.Datum) int { return compareInts(toInt64(a), toInt64(b)) })
		}
	}
	text := func(_ *Context, a, b types.Datum) int { return types.Compare(a, b, types.Name) }
	r.comparison(types.Name, types.Text, text)
	r.comparison(types.Text, types.Name, text)
	times := []types.OID{types.DateOID, types.TimestampOID, types.Timestamptz}
	for _, left := range times {
		for _, right := range times {
			if left != right {
				instant := InstantBetween(left, right)
				r.comparison(left, right, func(c *Context, a, b types.Datum) int {
					return instant(c, a).Compare(instant(c, b))
				})
			}
		}
	}
}

func (r *Registry) comparison(left, right types.OID, compare func(c *Context, a, b types.Datum) int) {
	for _, op := range comparisons {
		results := [3]types.Datum{op.ok(-1), op.ok(0), op.ok(1)}
		order := compare
		if isEquality := results[0] == results[2]; isEquality && left == types.Text && right == types.Text {
			order = compareBytes // only equal bytes are equal in the database's collation
		}
		r.operator(op.name, left, right, types.Bool, func(c *Context, a, b types.Datum) (types.Datum, error) {
			return results[1+cmp.Compare(order(c, a, b), 0)], nil
		})
	}
}

func compareBytes(_ *Context, a, b types.Datum) int {
	return strings.Compare(a.(string), b.(string))
}

func compareInts(a, b int64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	default:
		return 0
	}
}

func toInt64(d types.Datum) int64 {
	switch v := d.(type) {
	case int16:
		return int64(v)
	case int32:
		return int64(v)
	default:
		return d.(int64)
	}
}

// InstantBetween returns the function by whose results values of two of the types date, timestamp and
// timestamptz are compared. The session's time zone matters only if one of them is timestamptz.
func InstantBetween(a, b types.OID) func(*Context, types.Datum) time.Time {
	if a == types.Timestamptz || b == types.Timestamptz {
		return func(c *Context, d types.Datum) time.Time { return instantIn(c.location(), d) }
	}
	return func(_ *Context, d types.Datum) time.Time { return instantIn(time.UTC, d) }
}

// instantIn is the cast to timestamptz in a zone. As in PostgreSQL's comparisons, a value that is out
// of range there lies between the finite times and the infinite one.
func instantIn(zone *time.Location, d types.Datum) time.Time {
	var at time.Time
	var err error
	var early bool
	switch v := d.(type) {
	case types.Date:
		at, err = v.Time(zone)
		early = v < 0
	case types.Timestamp:
		at, err = v.Time(zone)
		early = v < 0
	default:
		return d.(time.Time)
	}
	switch {
	case err == nil:
		return at
	case early:
		return datetime.FromMicros(math.MinInt64 + 1)
	default:
		return datetime.FromMicros(math.MaxInt64 - 1)
	}
}
