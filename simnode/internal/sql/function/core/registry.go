package core

import (
	"iter"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Volatility is pg_proc.provolatile: whether a call may give another result next
// time.
type Volatility uint8

// The volatilities. The zero value is Volatile, which promises nothing.
const (
	Volatile  Volatility = iota // may change within a statement
	Stable                      // the same within a statement
	Immutable                   // always the same for the same arguments
)

// Operator is a row of pg_operator. It is immutable.
type Operator struct {
	Name string
	// Left is 0 for a prefix operator.
	Left, Right, Result types.OID
	Volatility          Volatility
	// Strict operators give NULL for a NULL operand, and Fn is not called then.
	// Every operator here is strict.
	Strict bool
	// Fn computes the result. l is nil for a prefix operator. Errors are
	// *sqlerr.Error. It is safe for concurrent use.
	Fn func(c *Context, l, r types.Datum) (types.Datum, error)
}

// Function is a row of pg_proc. It is immutable.
type Function struct {
	Name       string
	Args       []types.OID
	Result     types.OID
	Volatility Volatility
	// Strict functions give NULL for a NULL argument, and Fn is not called then.
	Strict bool
	// Variadic functions repeat their last argument any number of times.
	Variadic bool
	// SetReturning functions have Series instead of Fn and stand in FROM.
	SetReturning bool
	// Fn computes the result. Errors are *sqlerr.Error or the context's. It is
	// safe for concurrent use.
	Fn func(c *Context, args []types.Datum) (types.Datum, error)
	// Series gives the rows of a set-returning function.
	Series func(c *Context, args []types.Datum) (iter.Seq[types.Datum], error)
}

// Aggregate is the code of an aggregate for the types of one call. It is immutable.
type Aggregate struct {
	// New gives the state of one group. direct are the arguments in the parentheses of an
	// ordered-set aggregate, which is evaluated once a group.
	New NewAccumulator
	// Bind makes New for the types of a call, for aggregates that must know them.
	Bind func(call Call) NewAccumulator
}

// NewAccumulator gives the state of one group.
type NewAccumulator func(c *Context, direct []types.Datum) Accumulator

// Accumulator is the running state of an aggregate over one group. It belongs to
// one goroutine.
type Accumulator interface {
	// Add takes one row's arguments, none for count(*). NULLs are passed too. It must not
	// keep args.
	Add(args []types.Datum) error
	// Result gives the aggregate of what was added so far.
	Result() (types.Datum, error)
}

// BindAggregate finds the code of an aggregate for one call. ok is false if the cluster
// has none.
func BindAggregate(p *pgdata.Proc, call Call) (NewAccumulator, bool) {
	if sign := map[string]int{"min": -1, "max": 1}[p.Name]; sign != 0 && (call.Collation.IsICU() || call.Collation.Bytes) {
		order := types.ByteOrdered(call.Args[0])
		if call.Collation.IsICU() {
			order = types.Collated(call.Args[0], call.Collation.ICU)
		}
		return func(*Context, []types.Datum) Accumulator { return &extreme{oid: order, sign: sign} }, true
	}
	for _, a := range shared().aggregates[p.Name] {
		if a.args != nil && !sameTypes(a.args, p.Args) {
			continue
		}
		if a.Bind != nil {
			return a.Bind(call), true
		}
		return a.New, true
	}
	return nil, false
}

// aggregateOf is an aggregate of the registry; args nil means every signature of its
// name.
type aggregateOf struct {
	args []types.OID
	Aggregate
}

// Registry holds the tables by name. It is immutable and safe for concurrent
// use; make it with New.
type Registry struct {
	operators  map[string][]*Operator
	functions  map[string][]*Function
	aggregates map[string][]aggregateOf
}

// New builds the tables.
func New() *Registry {
	r := &Registry{operators: map[string][]*Operator{}, functions: map[string][]*Function{}, aggregates: map[string][]aggregateOf{}}
	for _, family := range []func(*Registry){
		addComparison, addIntegers, addFloats, addNumerics, addMath, addText, addTextFunctions,
		addBytes, addSystem, addSequences, addSeries, addAggregates,
		addFloats4, addCollectors, addStatistics, addOrderedSets,
	} {
		family(r)
	}
	return r
}

var shared = sync.OnceValue(New)

func (r *Registry) operator(name string, left, right, result types.OID, fn func(c *Context, l, r types.Datum) (types.Datum, error)) {
	r.operators[name] = append(r.operators[name], &Operator{
		Name: name, Left: left, Right: right, Result: result, Volatility: Immutable, Strict: true, Fn: fn,
	})
}

// pure adds an immutable, strict function.
func (r *Registry) pure(name string, args []types.OID, result types.OID, fn func(c *Context, args []types.Datum) (types.Datum, error)) {
	r.function(Function{Name: name, Args: args, Result: result, Volatility: Immutable, Strict: true, Fn: fn})
}

func (r *Registry) function(f Function) {
	r.functions[f.Name] = append(r.functions[f.Name], &f)
}

// aggregate adds an aggregate of one argument, or of none if arg is 0.
func (r *Registry) aggregate(name string, arg types.OID, fresh func() Accumulator) {
	args := []types.OID{arg}
	if arg == 0 {
		args = []types.OID{}
	}
	r.aggregates[name] = append(r.aggregates[name], aggregateOf{args, Aggregate{New: func(*Context, []types.Datum) Accumulator { return fresh() }}})
}
