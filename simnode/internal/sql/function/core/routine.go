package core

import (
	"iter"
	"slices"
	"strconv"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Routine is what a call runs: the code of a function or an operator for the types of
// that call. It is immutable and safe for concurrent use.
type Routine struct {
	Name       string
	OID        uint32 // in pg_proc
	Volatility Volatility
	// Strict routines give NULL for a NULL argument, and no code runs then.
	Strict bool
	Code
}

// Code computes a function. One of the fields is set.
type Code struct {
	// Fn computes one value. Errors are *sqlerr.Error or the context's. It must not keep
	// args.
	Fn func(c *Context, args []types.Datum) (types.Datum, error)
	// Two is Fn for one argument (l, and r is nil) or two.
	Two func(c *Context, l, r types.Datum) (types.Datum, error)
	// Rows gives the values of a set-returning function; one with several columns gives
	// a *types.Record each. An error ends them.
	Rows func(c *Context, args []types.Datum) iter.Seq2[types.Datum, error]
	// Bind makes the code for the types of a call, for functions that must know them.
	Bind func(call Call) Code
}

// Call is what is known of a call before it runs.
type Call struct {
	// Args are the types of the arguments after coercion, and Result is that of the
	// result; neither is polymorphic.
	Args   []types.OID
	Result types.OID
	// Fields describe the result if it is a composite or a record, and Elem is the element
	// type if it is an array.
	Fields []types.Field
	Elem   types.OID
	// Order has, for an ordered-set aggregate, how each of its sorted arguments sorts.
	Order []Order
	// Variadic says that VARIADIC stands before the last argument, an array.
	Variadic bool
	// Collation is that of the texts among the arguments.
	Collation collation.Collation
}

// Bind finds the code of a function for one call. ok is false if the cluster has none.
func Bind(p *pgdata.Proc, call Call) (*Routine, bool) {
	code, ok := codeOf(p)
	if !ok {
		return nil, false
	}
	if call.Collation.Bytes {
		code = inASCII(p.Source, code)
	}
	return NewRoutine(p, code, call), true
}

// NewRoutine makes the routine of a function from its code.
func NewRoutine(p *pgdata.Proc, code Code, call Call) *Routine {
	if code.Bind != nil {
		code = code.Bind(call)
	}
	if needs := growthOf(p); needs != nil {
		code = bounded(code, needs)
	}
	if printsArguments(p) {
		code = withRoomForTexts(code)
	}
	return &Routine{Name: p.Name, OID: p.OID, Volatility: volatility(p.Volatility), Strict: p.Strict, Code: code}
}

// Table is the functions and aggregates of one package.
type Table struct {
	Code       map[string]Code      // by pgdata.Proc.Source, or by name if that is empty
	Aggregates map[string]Aggregate // by name, for all its signatures
}

// Has reports whether the cluster has the code of a function.
func Has(p *pgdata.Proc) bool {
	_, ok := codeOf(p)
	return ok
}

func volatility(letter byte) Volatility {
	switch letter {
	case 'i':
		return Immutable
	case 's':
		return Stable
	default:
		return Volatile
	}
}

// codeOf looks for the code of a function by its source, then by its signature: as a
// function, and as what an operator calls.
func codeOf(p *pgdata.Proc) (Code, bool) {
	r := shared()
	for _, f := range r.functions[p.Name] {
		if !sameTypes(f.Args, p.Args) {
			continue
		}
		if f.SetReturning {
			return Code{Rows: rowsOf(f.Series)}, true
		}
		return Code{Fn: f.Fn}, true
	}
	if o := operatorOf(p); o != nil {
		if o.Left == 0 {
			return Code{Two: func(c *Context, l, _ types.Datum) (types.Datum, error) { return o.Fn(c, nil, l) }}, true
		}
		return Code{Two: o.Fn}, true
	}
	return general(p)
}

func sameTypes(a, b []types.OID) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

// rowsOf adapts a series whose errors come before its first value.
func rowsOf(series func(*Context, []types.Datum) (iter.Seq[types.Datum], error)) func(*Context, []types.Datum) iter.Seq2[types.Datum, error] {
	return func(c *Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			values, err := series(c, args)
			if err != nil {
				yield(nil, err)
				return
			}
			for d := range values {
				if !yield(d, nil) {
					return
				}
			}
		}
	}
}

// operatorOf finds an operator of the registry that calls a function, or one with the same
// source.
func operatorOf(p *pgdata.Proc) *Operator {
	if o := operatorsBySource()[uintKey(p.OID)]; o != nil {
		return o
	}
	return operatorsBySource()[p.Source]
}

func uintKey(oid uint32) string { return strconv.FormatUint(uint64(oid), 10) }

// operatorsBySource has the operators of the registry by the functions behind them and by
// the source of those.
var operatorsBySource = sync.OnceValue(func() map[string]*Operator {
	out := map[string]*Operator{}
	for name, list := range shared().operators {
		for _, o := range list {
			for _, p := range pgdata.OperatorsNamed(name) {
				if p.Left == o.Left && p.Right == o.Right {
					out[uintKey(p.Proc)] = o
					if source := pgdata.ProcByOID(p.Proc).Source; source != "" {
						out[source] = o
					}
				}
			}
		}
	}
	return out
})

// UserRoutine is the routine of a function that a user made: the context runs it.
func UserRoutine(f *catalog.Function, call Call) *Routine {
	r := &Routine{Name: f.Name, OID: f.OID, Volatility: volatility(f.Volatility), Strict: f.Strict}
	if f.ReturnsSet {
		r.Rows = func(c *Context, args []types.Datum) iter.Seq2[types.Datum, error] {
			if c.CallRows == nil {
				return func(yield func(types.Datum, error) bool) { yield(nil, absent(f.Name)) }
			}
			return c.CallRows(f, args, call)
		}
		return r
	}
	r.Fn = func(c *Context, args []types.Datum) (types.Datum, error) {
		if c.Native != nil && f.Language == catalog.Native {
			return c.Native(f, args)
		}
		if c.Call == nil {
			return nil, absent(f.Name)
		}
		return c.Call(f, args, call)
	}
	return r
}

// Unary is the code of a function of one value that can't fail.
func Unary[A, R any](f func(A) R) Code {
	return Code{Two: func(_ *Context, a, _ types.Datum) (types.Datum, error) { return f(a.(A)), nil }}
}

// Binary is the code of a function of two values that can't fail.
func Binary[A, B, R any](f func(A, B) R) Code {
	return Code{Two: func(_ *Context, a, b types.Datum) (types.Datum, error) { return f(a.(A), b.(B)), nil }}
}

// Swapped is code.Two with its arguments the other way round.
func Swapped(code Code) Code {
	return Code{Two: func(c *Context, a, b types.Datum) (types.Datum, error) { return code.Two(c, b, a) }}
}

// Listed is the code of a set-returning function that has all its values at once.
func Listed(f func(c *Context, args []types.Datum) ([]types.Datum, error)) Code {
	return Code{Rows: rowsOf(func(c *Context, args []types.Datum) (iter.Seq[types.Datum], error) {
		all, err := f(c, args)
		return slices.Values(all), err
	})}
}

// Records is the code of a function that gives rows of several columns.
func Records(rows func(c *Context, args []types.Datum) [][]types.Datum) Code {
	return Code{Bind: func(call Call) Code {
		return Listed(func(c *Context, args []types.Datum) (out []types.Datum, _ error) {
			for _, values := range rows(c, args) {
				out = append(out, &types.Record{Fields: call.Fields, Values: values})
			}
			return out, nil
		})
	}}
}
