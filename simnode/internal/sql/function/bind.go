package function

import (
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/arrays"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/extensions"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/jsons"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/numbers"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/scalars"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/systems"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/texts"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/times"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// tables are the packages of functions.
var tables = []func() core.Table{
	jsons.Table, numbers.Table, times.Table, arrays.Table, texts.Table, systems.Table, scalars.Table, arrays.EnumTable, extensions.Table,
}

var all = sync.OnceValue(func() core.Table {
	out := core.Table{Code: map[string]core.Code{}, Aggregates: map[string]core.Aggregate{}}
	for _, t := range tables {
		table := t()
		maps.Copy(out.Code, table.Code)
		maps.Copy(out.Aggregates, table.Aggregates)
	}
	return out
})

// Bind finds the code of a function for one call. ok is false if the cluster has none.
func Bind(p *pgdata.Proc, call core.Call) (*core.Routine, bool) {
	if code, ok := codeOf(p); ok {
		return core.NewRoutine(p, code, call), true
	}
	return core.Bind(plain(p), call)
}

// Has reports whether the cluster has the code of a function.
func Has(p *pgdata.Proc) bool {
	_, ok := codeOf(p)
	return ok || core.Has(plain(p))
}

// sameAs has functions of names whose code is that of a function of texts.
var sameAs = map[string]string{
	"namelike": "textlike", "namenlike": "textnlike", "nameiclike": "texticlike", "nameicnlike": "texticnlike",
}

// plain gives the function whose code p shares, p itself for nearly all.
func plain(p *pgdata.Proc) *pgdata.Proc {
	if name, ok := sameAs[p.Source]; ok {
		return pgdata.ProcsNamed(name)[0]
	}
	return p
}

// codeOf looks for a function by its source. One that PostgreSQL has written in SQL is found
// by its signature, such as "age(1114)", or by its name.
func codeOf(p *pgdata.Proc) (core.Code, bool) {
	code := all().Code
	if p.Source != "" {
		if f, ok := code[p.Source]; ok {
			return f, true
		}
		return inputOutput(p)
	}
	args := make([]string, len(p.Args))
	for i, oid := range p.Args {
		args[i] = strconv.FormatUint(uint64(oid), 10)
	}
	if f, ok := code[p.Name+"("+strings.Join(args, ",")+")"]; ok {
		return f, true
	}
	f, ok := code[p.Name]
	return f, ok
}

// inputOutput gives the code of a base type's input or output function, such as uuid_in.
func inputOutput(p *pgdata.Proc) (core.Code, bool) {
	if len(p.Args) != 1 || strings.HasSuffix(p.Name, "typmodout") {
		return core.Code{}, false
	}
	base := func(oid types.OID) bool {
		t := pgdata.TypeByOID(oid)
		return t != nil && t.Kind == 'b' && !types.Absent(oid)
	}
	switch {
	case p.Args[0] == types.CString && base(p.Result):
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			return types.ParseTextIn(p.Result, types.NoTypmod, args[0].(string), c.Values)
		}}, true
	case p.Result == types.CString && base(p.Args[0]):
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			return types.FormatTextIn(p.Args[0], args[0], c.Values), nil
		}}, true
	}
	return core.Code{}, false
}

// BindAggregate finds the code of an aggregate for one call. ok is false if the cluster
// has none.
func BindAggregate(p *pgdata.Proc, call core.Call) (core.NewAccumulator, bool) {
	if a, ok := all().Aggregates[p.Name]; ok {
		if a.Bind != nil {
			return a.Bind(call), true
		}
		return a.New, true
	}
	return core.BindAggregate(p, call)
}
