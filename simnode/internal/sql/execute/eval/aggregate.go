package eval

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// aggregate is a compiled aggregate call.
type aggregate struct {
	fresh    func(c *core.Context, direct []types.Datum) core.Accumulator
	args     []Eval
	types    []types.OID // of args
	direct   []Eval
	filter   Eval
	distinct bool
	sort     []sortExpr
}

// sortExpr is a key of an order inside a query.
type sortExpr struct {
	Eval
	of               types.OID
	desc, nullsFirst bool
}

// orderType is tree.OrderType, with a domain over a text in the order of that text.
func (c *Compiler) orderType(e tree.Expr) types.OID {
	if base := c.Planner.Base(e.Type()); base != e.Type() && tree.IsText(base) {
		e = &tree.Cast{To: base, Arg: e}
	}
	return tree.OrderType(e)
}

func (c *Compiler) sortExprs(keys []tree.SortExpr) []sortExpr {
	var out []sortExpr
	for _, k := range keys {
		out = append(out, sortExpr{c.Expr(k.Expr), c.orderType(k.Expr), k.Desc, k.NullsFirst})
	}
	return out
}

func (c *Compiler) aggregate(a *tree.Aggregate) *aggregate {
	out := &aggregate{
		fresh: a.New, args: c.Exprs(a.Args), direct: c.Exprs(a.Direct), filter: c.Expr(a.Filter),
		distinct: a.Distinct, sort: c.sortExprs(a.Sort),
	}
	for _, x := range a.Args {
		out.types = append(out.types, c.orderType(x))
	}
	return out
}

// accumulator feeds one aggregate of one group.
type accumulator struct {
	*aggregate
	core.Accumulator
	kept *deferredArgs // only with DISTINCT or ORDER BY
	// held counts kept, and what the Accumulator keeps if it is a core.Collector.
	held *memory.Hold
}

// deferredArgs are the arguments that an aggregate gets only when they are complete and sorted.
type deferredArgs struct {
	// values has each row's arguments, followed by its sort keys.
	values []types.Datum
	rows   int
	key    []byte
	seen   keyTable // seen has the keys of the rows, for DISTINCT.
}

func (a *aggregate) begin(f *Frame, values []types.Datum, held *memory.Hold) (accumulator, error) {
	var direct []types.Datum
	if a.direct != nil {
		before := f.groups
		f.groups = values // what direct arguments may use
		var err error
		direct, err = EvalRow(a.direct, f)
		f.groups = before
		if err != nil {
			return accumulator{}, err
		}
	}
	out := accumulator{aggregate: a, held: held, Accumulator: a.fresh(f.Session, direct)}
	if a.distinct || a.sort != nil {
		out.kept = new(deferredArgs)
	}
	return out, nil
}

// load evaluates the arguments for the current row. ok is false if the row doesn't pass FILTER. args is valid
// until the frame's next load.
func (a *aggregate) load(f *Frame) (args []types.Datum, ok bool, err error) {
	if ok, err := Test(a.filter, f); !ok {
		return nil, false, err
	}
	args = f.fewArgs[:0]
	for _, arg := range a.args {
		d, err := arg(f)
		if err != nil {
			return nil, false, err
		}
		args = append(args, d)
	}
	return args, true, nil
}

func (a *accumulator) add(f *Frame) error {
	args, ok, err := a.load(f)
	if !ok {
		return err
	}
	if a.kept == nil {
		return a.feed(f, args)
	}
	return a.postpone(f, args)
}

// postpone keeps the current row's arguments for result.
func (a *accumulator) postpone(f *Frame, args []types.Datum) error {
	kept := a.kept
	var bytes int64
	if a.distinct {
		kept.key = appendRowKey(kept.key[:0], a.types, args)
		if _, isNew := kept.seen.add(kept.key); !isNew {
			return nil
		}
		bytes = memory.EntryBytes + int64(len(kept.key))
	}
	start := len(kept.values)
	for _, d := range args {
		kept.values = appendDoubling(kept.values, d)
	}
	for _, s := range a.sort {
		d, err := s.Eval(f)
		if err != nil {
			return err
		}
		kept.values = appendDoubling(kept.values, d)
	}
	kept.rows++
	return f.keep(a.held, bytes+2*listed(args)+memory.Row(kept.values[start+len(args):]))
}

// feed gives a row's arguments to the function.
func (a *accumulator) feed(f *Frame, args []types.Datum) error {
	err := a.Add(args)
	if collector, ok := a.Accumulator.(core.Collector); ok && err == nil {
		return f.Session.Memory.Collect(a.held, collector.Keeps(args))
	}
	return err
}

func (a *accumulator) result(f *Frame) (types.Datum, error) {
	if a.kept == nil {
		return a.Result()
	}
	values, width := a.kept.values, len(a.args)+len(a.sort)
	starts := make([]int, a.kept.rows)
	for i := range starts {
		starts[i] = i * width
	}
	a.kept.values, a.kept.rows = nil, 0
	if err := sortStable(f.Run, starts, func(x, y int) int { return a.compare(values[x:], values[y:]) }); err != nil {
		return nil, err
	}
	for _, start := range starts {
		if err := cmp.Or(a.feed(f, values[start:][:len(a.args):len(a.args)]), f.Alive()); err != nil {
			return nil, err
		}
	}
	return a.Result()
}

// compare orders two rows of deferredArgs.values.
func (a *aggregate) compare(x, y []types.Datum) int {
	for i, s := range a.sort {
		if n := compare(x[len(a.args)+i], y[len(a.args)+i], s.of, s.desc, s.nullsFirst); n != 0 {
			return n
		}
	}
	for i := 0; a.distinct && i < len(a.args); i++ { // DISTINCT sorts, too
		if n := compare(x[i], y[i], a.types[i], false, false); n != 0 {
			return n
		}
	}
	return 0
}
