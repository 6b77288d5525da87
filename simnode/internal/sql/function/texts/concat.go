package texts

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// rest gives the arguments of a function with VARIADIC "any" from one on, with their
// types: those in the call, or the elements of an array behind VARIADIC.
func rest(call core.Call, args []types.Datum, from int) ([]types.Datum, []types.OID) {
	if !call.Variadic || from >= len(args) {
		return args[from:], call.Args[from:]
	}
	array, ok := args[from].(*types.Array)
	if !ok {
		return nil, nil
	}
	oids := make([]types.OID, len(array.Items))
	for i := range oids {
		oids[i] = array.Elem
	}
	return array.Items, oids
}

// concat is concat(): NULLs are left out.
func concat(call core.Call) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		if call.Variadic && args[0] == nil {
			return nil, nil
		}
		items, oids := rest(call, args, 0)
		return joined(c, items, oids, ""), nil
	}}
}

// concatWith is concat_ws().
func concatWith(call core.Call) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		if args[0] == nil || call.Variadic && args[1] == nil {
			return nil, nil
		}
		items, oids := rest(call, args, 1)
		return joined(c, items, oids, args[0].(string)), nil
	}}
}

func joined(c *core.Context, items []types.Datum, oids []types.OID, separator string) string {
	parts := make([]string, 0, len(items))
	for i, d := range items {
		if d != nil {
			parts = append(parts, types.FormatTextIn(oids[i], d, types.Env{Location: c.Location, Times: c.Times}))
		}
	}
	return strings.Join(parts, separator)
}
