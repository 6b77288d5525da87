package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func badBucket(text string) error { return sqlerr.New("2201G", "%s", text) }

// buckets is width_bucket of floats and numerics.
func buckets() codes {
	return codes{
		"width_bucket_float8": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			v, low, high, n := args[0].(float64), args[1].(float64), args[2].(float64), args[3].(int32)
			switch {
			case n <= 0:
				return nil, badBucket("count must be greater than zero")
			case math.IsNaN(v) || math.IsNaN(low) || math.IsNaN(high):
				return nil, badBucket("operand, lower bound, and upper bound cannot be NaN")
			case math.IsInf(low, 0) || math.IsInf(high, 0):
				return nil, badBucket("lower and upper bounds must be finite")
			case low == high:
				return nil, badBucket("lower bound cannot equal upper bound")
			case low > high: // counted down
				v, low, high = -v, -low, -high
			}
			switch {
			case v < low:
				return int32(0), nil
			case v >= high:
				return afterLast(n)
			}
			return int32(min(float64(n), math.Floor(float64(n)*((v-low)/(high-low)))+1)), nil
		}},
		"width_bucket_numeric": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			v, low, high, n := args[0].(*apd.Decimal), args[1].(*apd.Decimal), args[2].(*apd.Decimal), args[3].(int32)
			switch {
			case n <= 0:
				return nil, badBucket("count must be greater than zero")
			case isNaN(v) || isNaN(low) || isNaN(high):
				return nil, badBucket("operand, lower bound, and upper bound cannot be NaN")
			case low.Form == apd.Infinite || high.Form == apd.Infinite:
				return nil, badBucket("lower and upper bounds must be finite")
			}
			up := low.Cmp(high)
			switch {
			case up == 0:
				return nil, badBucket("lower bound cannot equal upper bound")
			case v.Cmp(low)*up > 0:
				return int32(0), nil
			case v.Cmp(high)*up <= 0:
				return afterLast(n)
			}
			c := precise(200)
			part := c.quo(c.mul(number(int64(n)), c.sub(v, low)), c.sub(high, low))
			at, err := divTrunc(part, number(1))
			if err != nil {
				return nil, err
			}
			i, _ := at.Int64()
			return int32(i) + 1, nil
		}},
	}
}

func afterLast(n int32) (types.Datum, error) {
	if n == math.MaxInt32 {
		return nil, outOfRange("integer")
	}
	return n + 1, nil
}
