package eval

import (
	"cmp"
	"slices"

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
	list []keptArgs
	seen keyTable // seen has the keys of list, for DISTINCT
	key  []byte
}

type keptArgs struct{ args, sort []types.Datum }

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

// load evaluates the arguments for the current row. ok is false if that doesn't pass FILTER. args is valid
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
	var bytes int64
	if a.distinct {
		key := appendRowKey(a.kept.key[:0], a.types, args)
		a.kept.key = key
		if _, isNew := a.kept.seen.add(key); !isNew {
			return nil
		}
		bytes = memory.EntryBytes + int64(len(key))
	}
	k := keptArgs{args: slices.Clone(args)}
	for _, s := range a.sort {
		d, err := s.Eval(f)
		if err != nil {
			return err
		}
		k.sort = append(k.sort, d)
	}
	a.kept.list = appendDoubling(a.kept.list, k)
	return f.keep(a.held, bytes+2*listed(args)+memory.Row(k.sort))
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
	err := sortStable(f.Run, a.kept.list, func(x, y keptArgs) int {
		for i, s := range a.sort {
			if n := compare(x.sort[i], y.sort[i], s.of, s.desc, s.nullsFirst); n != 0 {
				return n
			}
		}
		for i := range x.args { // DISTINCT sorts, too
			if n := compare(x.args[i], y.args[i], a.types[i], false, false); n != 0 && a.distinct {
				return n
			}
		}
		return 0
	})
	if err != nil {
		return nil, err
	}
	for _, k := range a.kept.list {
		if err := cmp.Or(a.feed(f, k.args), f.Alive()); err != nil {
			return nil, err
		}
	}
	a.kept.list = nil
	return a.Result()
}
