package scalars

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
	"github.com/anywriter/anywriter/simnode/internal/value/xml"
)

// anyValues are functions of values of any type, and the steps that users build aggregates of.
func anyValues() map[string]core.Code {
	return map[string]core.Code{
		"pg_num_nulls":      countNulls(true),
		"pg_num_nonnulls":   countNulls(false),
		"booland_statefunc": core.Binary(func(a, b bool) bool { return a && b }),
		"boolor_statefunc":  core.Binary(func(a, b bool) bool { return a || b }),
		"int8inc":           one(increment),
		"int8inc_any":       one(increment),
		"xmltotext":         core.Unary(func(t xml.Text) string { return string(t) }),
	}
}

func increment(n int64) (types.Datum, error) {
	if n == math.MaxInt64 {
		return nil, types.OutOfRange(types.Int8)
	}
	return n + 1, nil
}

// countNulls counts the arguments that are NULL, or the others.
func countNulls(nulls bool) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return many(func(args []types.Datum) (types.Datum, error) {
			switch array, ok := args[0].(*types.Array); {
			case !call.Variadic:
			case ok:
				args = array.Items
			case args[0] == nil:
				return nil, nil
			default:
				return nil, sqlerr.New("42804", "VARIADIC argument must be an array")
			}
			n := int32(0)
			for _, d := range args {
				if (d == nil) == nulls {
					n++
				}
			}
			return n, nil
		})
	}}
}
