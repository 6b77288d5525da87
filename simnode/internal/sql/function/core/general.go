package core

import (
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// general gives the code of functions that do the same for each type: its comparisons, and
// the functions behind casts.
func general(p *pgdata.Proc) (Code, bool) {
	if cast := castsByProc()[p.OID]; cast != nil {
		return castCode(cast), true
	}
	if len(p.Args) == 1 && p.Result == types.Bytea && strings.HasSuffix(p.Name, "send") {
		return Code{Two: func(_ *Context, d, _ types.Datum) (types.Datum, error) {
			b, err := types.AppendBinary([]byte{}, p.Args[0], d)
			return b, err
		}}, true
	}
	if len(p.Args) != 2 || p.Args[0] != p.Args[1] || !ordered(p.Args[0]) {
		return Code{}, false
	}
	oid := p.Args[0]
	if ok := comparisonsByProc()[p.OID]; ok != nil {
		return Code{Two: func(_ *Context, l, r types.Datum) (types.Datum, error) { return ok(types.Compare(l, r, oid)), nil }}, true
	}
	sign := 0
	switch {
	case p.Result == types.Int4 && strings.HasSuffix(p.Name, "cmp"):
		return Code{Two: func(_ *Context, l, r types.Datum) (types.Datum, error) {
			return int32(compareInts(int64(types.Compare(l, r, oid)), 0)), nil
		}}, true
	case p.Result == oid && strings.HasSuffix(p.Name, "larger"):
		sign = 1
	case p.Result == oid && strings.HasSuffix(p.Name, "smaller"):
		sign = -1
	default:
		return Code{}, false
	}
	return Code{Two: func(_ *Context, l, r types.Datum) (types.Datum, error) {
		if types.Compare(l, r, oid)*sign > 0 {
			return l, nil
		}
		return r, nil
	}}, true
}

// ordered reports whether Compare does what a type's operators do. Those of geometric types
// compare areas and lengths.
func ordered(oid types.OID) bool {
	info, ok := types.Lookup(oid)
	return ok && !strings.Contains(" point lseg path box polygon line circle ", " "+info.Name+" ")
}

// comparisonsByProc has the outcomes that satisfy the six comparisons of two values of one
// type, by the functions behind the operators.
var comparisonsByProc = sync.OnceValue(func() map[uint32]func(order int) bool {
	out := map[uint32]func(int) bool{}
	for _, c := range comparisons {
		for _, o := range pgdata.OperatorsNamed(c.name) {
			if o.Left == o.Right {
				out[o.Proc] = c.ok
			}
		}
	}
	return out
})

var castsByProc = sync.OnceValue(func() map[uint32]*pgdata.Cast {
	out := map[uint32]*pgdata.Cast{}
	for _, c := range pgdata.Casts() {
		// Casts of types that are stored alike share a function; it is that of its own signature.
		if p := pgdata.ProcByOID(c.Proc); p != nil && (out[c.Proc] == nil || p.Args[0] == c.From && p.Result == c.To) {
			out[c.Proc] = c
		}
	}
	return out
})

// castCode is the function of a cast: the value, perhaps a modifier and whether the cast is
// explicit.
func castCode(cast *pgdata.Cast) Code {
	return Code{Fn: func(c *Context, args []types.Datum) (types.Datum, error) {
		typmod, how := types.NoTypmod, types.Explicit
		if len(args) > 1 {
			typmod = args[1].(int32)
		}
		if len(args) > 2 && !args[2].(bool) {
			how = types.Assignment
		}
		if cast.From == cast.To {
			return types.ApplyTypmod(args[0], cast.To, typmod, how == types.Explicit)
		}
		return types.Cast(args[0], cast.From, cast.To, typmod, how, c.Values)
	}}
}
