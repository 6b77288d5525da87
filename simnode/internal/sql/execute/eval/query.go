package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Query is a compiled query. Its steps are in the files named after them.
type Query struct {
	plan     *plan.Plan
	rels     int
	ctes     With
	source   source
	locks    []rowLock
	recheck  Eval // all conditions, for rows that have changed before they were locked
	partners []partnership
	group    *grouping
	having   Eval
	windows  []*window
	calls    int // window calls
	sets     []setEval
	last     []Eval // targets that are computed once more when the sets have ended
	targets  []Eval
	types    []types.OID // of targets
	visible  int         // how many of targets come out
	order    *ordering
	limit    Eval
	offset   Eval
	ties     bool
	actual   *plan.Actual // only under EXPLAIN ANALYZE
}

// Query plans and compiles a query.
func (c *Compiler) Query(q *tree.Query) *Query {
	p, err := c.Planner.Query(q)
	if err != nil {
		c.Fail(err)
		return &Query{}
	}
	q = p.Query
	c.used = append(c.used, make(usedColumns, len(q.Rels)))
	defer func() { c.used = c.used[:len(c.used)-1] }()
	out := &Query{plan: p, rels: len(q.Rels), ctes: c.With(q.CTEs), actual: c.Planner.Actuals.Add(p)}
	if out.source = c.node(p.Root); p.Gate != nil {
		out.source = &gated{c.Expr(p.Gate), out.source}
	}
	if len(q.Locks) > 0 {
		out.locks, out.recheck, out.partners = c.locks(q), c.Expr(c.Planner.Recheck(q)), c.partnerships(q.From...)
	}
	if q.Grouped {
		out.group = c.grouping(q, p.Sorted)
	}
	out.having = c.Expr(p.Having)
	out.windows, out.calls = c.windows(q, p.WindowSorted), len(q.WindowCalls)
	for _, s := range q.SetCalls {
		out.sets = append(out.sets, c.setCall(s))
	}
	out.last = c.Exprs(afterSets(q))
	out.targets, out.visible = c.Exprs(q.Targets), len(q.Columns)
	for _, t := range q.Targets {
		out.types = append(out.types, c.orderType(t))
	}
	out.order = orderingOf(q, p.Sorted)
	if len(q.OrderBy()) > 0 { // the sort of DISTINCT ON alone postpones nothing
		out.order.postpone(q, out.targets)
	}
	if q.Ties && out.order.lateSets {
		c.Fail(sqlerr.Unsupported("WITH TIES together with DISTINCT ON and a set-returning function"))
	}
	out.limit, out.offset, out.ties = c.Expr(q.Limit), c.Expr(q.Offset), q.Ties
	return out
}

// Begin makes the frame of one execution and starts the queries of WITH.
func (q *Query) Begin(r *Run, outer *Frame) (*Frame, error) {
	f := r.NewFrame(outer, q.rels)
	return f, f.BeginCTEs(q.ctes)
}

// Target gives the code of one output column.
func (q *Query) Target(i int) Eval { return q.targets[i] }

// Rows runs the query and calls yield with each row of the result, until it returns
// false. outer is the frame of the query around, nil without one.
func (q *Query) Rows(r *Run, outer *Frame, yield func(types.Row) (bool, error)) error {
	if q.actual == nil {
		return q.rows(r, outer, yield)
	}
	var err error
	q.actual.Measure(func(row func(func())) {
		err = q.rows(r, outer, func(values types.Row) (more bool, err error) {
			row(func() { more, err = yield(values) })
			return more, err
		})
	})
	return err
}

func (q *Query) rows(r *Run, outer *Frame, yield func(types.Row) (bool, error)) error {
	f, err := q.Begin(r, outer)
	if err != nil {
		return err
	}
	err = q.rowsIn(f, yield)
	if q.ctes == nil { // otherwise FinishCTEs may need the frame
		r.recycle(f)
	}
	return err
}

func (q *Query) rowsIn(f *Frame, yield func(types.Row) (bool, error)) error {
	if q.ctes != nil {
		defer f.EndCTEs()
	}
	w, err := q.window(f, yield)
	if err != nil {
		return err
	}
	if w.left == 0 && q.group == nil {
		return nil
	}
	if q.order != nil {
		return q.ordered(f, w)
	}
	if q.plain() {
		_, err := q.source.each(f, func() (bool, error) {
			row, err := q.output(f)
			if err != nil {
				return false, err
			}
			if w.skip > 0 {
				f.unusedOutput = row
			}
			return w.put(row[:q.visible:q.visible])
		})
		return err
	}
	return q.outputs(f, func(row types.Row) (bool, error) { return w.put(row[:q.visible:q.visible]) })
}

// plain reports whether each row of FROM gives one row of the result, as it is. The long
// way would give the same with more allocations.
func (q *Query) plain() bool {
	return q.locks == nil && q.group == nil && q.having == nil && q.windows == nil && q.sets == nil
}

// output computes the targets for what the frame shows.
func (q *Query) output(f *Frame) (types.Row, error) {
	row := f.unusedOutput
	f.unusedOutput = nil
	return evalInto(row, q.targets, f)
}

// outputs calls emit with the targets of every row that there is before DISTINCT, ORDER
// BY and LIMIT.
func (q *Query) outputs(f *Frame, emit func(types.Row) (bool, error)) error {
	output := func() (bool, error) {
		row, err := q.output(f)
		if err != nil {
			return false, err
		}
		return emit(row)
	}
	if q.sets == nil || q.order != nil && q.order.lateSets {
		return q.inputs(f, output)
	}
	return q.inputs(f, func() (bool, error) { return q.spread(f, output) })
}

// inputs sets the frame to each row that the targets are computed of.
func (q *Query) inputs(f *Frame, yield func() (bool, error)) error {
	if q.windows != nil {
		return q.windowed(f, yield)
	}
	return q.grouped(f, yield)
}

func (q *Query) grouped(f *Frame, yield func() (bool, error)) error {
	having := func() (bool, error) {
		ok, err := Test(q.having, f)
		if err != nil || !ok {
			return true, err
		}
		return yield()
	}
	if q.having == nil {
		having = yield
	}
	if q.group != nil {
		return q.group.each(f, q.source, having)
	}
	_, err := q.source.each(f, func() (bool, error) {
		if q.locks != nil && q.order == nil {
			return q.lock(f, having)
		}
		return having()
	})
	return err
}

// limits applies OFFSET and LIMIT.
type limits struct {
	skip int64
	left int64 // -1 means no limit
	emit func(types.Row) (bool, error)
}

func (q *Query) window(f *Frame, emit func(types.Row) (bool, error)) (*limits, error) {
	offset, err := count(q.offset, f, "2201X", "OFFSET")
	if err != nil {
		return nil, err
	}
	limit, err := count(q.limit, f, "2201W", "LIMIT")
	f.limits = limits{skip: max(offset, 0), left: limit, emit: emit}
	return &f.limits, err
}

// count evaluates LIMIT or OFFSET; -1 means none.
func count(e Eval, f *Frame, code, name string) (int64, error) {
	if e == nil {
		return -1, nil
	}
	d, err := e(f)
	if err != nil || d == nil {
		return -1, err
	}
	n := d.(int64)
	if n < 0 {
		return 0, sqlerr.New(code, "%s must not be negative", name)
	}
	return n, nil
}

// put passes a row on, and reports whether more are wanted.
func (w *limits) put(row types.Row) (more bool, err error) {
	if w.left == 0 {
		return false, nil
	}
	if w.skip > 0 {
		w.skip--
		return true, nil
	}
	more, err = w.emit(row)
	if err != nil {
		return false, err
	}
	if w.left > 0 {
		w.left--
	}
	return more && w.left != 0, nil
}
