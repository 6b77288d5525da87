package eval

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// grouping is GROUP BY with the aggregates of a query.
type grouping struct {
	exprs  []tree.Expr
	groups []Eval // of exprs
	types  []types.OID
	sets   [][]int  // grouping sets: positions in groups
	lacks  [][]bool // for each set
	aggs   []*aggregate
	// sorted is the order of the input, by values that the rows of a group share. All groups so far
	// are complete when one of these changes.
	sorted []sortExpr
}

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

func (c *Compiler) grouping(q *tree.Query, sorted int) *grouping {
	g := &grouping{exprs: q.Groups, groups: c.Exprs(q.Groups), sets: q.Sets}
	for _, x := range q.Groups {
		g.types = append(g.types, tree.EqualityType(x.Type(), tree.CommonCollation(x)))
	}
	for _, a := range q.Aggregates {
		g.aggs = append(g.aggs, c.aggregate(a))
	}
	for _, k := range q.Sort[:sorted] {
		e := q.Ungrouped(q.Targets[k.Target])
		g.sorted = append(g.sorted, sortExpr{Eval: c.Expr(e), of: e.Type()})
	}
	if g.sets == nil {
		g.sets = [][]int{nil}
		for i := range g.groups {
			g.sets[0] = append(g.sets[0], i)
		}
	}
	for _, set := range g.sets {
		g.lacks = append(g.lacks, lacking(set, len(g.groups)))
	}
	return g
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

// group is the state of one group.
type group struct {
	key    string
	values []types.Datum // of the grouping expressions, NULL for those that the set lacks
	lacks  []bool        // the grouping expressions that the set is without
	first  State         // the row that made it
	accs   []accumulator
}

// each implements the step between the rows of FROM and HAVING: the frame shows one group
// after the other, in the order of their first rows.
func (g *grouping) each(f *Frame, in source, yield func() (bool, error)) error {
	t := &groupTable{grouping: g, found: map[string]*group{}, values: make(types.Row, len(g.groups)), last: make(types.Row, len(g.sorted))}
	defer f.release(&t.held)
	for n, set := range g.sets {
		if len(set) > 0 {
			continue
		}
		clear(f.Rows) // a set of nothing has a group even without rows
		if _, err := t.find(f, n); err != nil {
			return err
		}
	}
	more, err := in.each(f, func() (bool, error) {
		if more, err := t.advance(f, yield); err != nil || !more {
			return false, err
		}
		return true, t.add(f)
	})
	if err == nil && more {
		_, err = g.finish(f, t.order, yield)
	}
	return err
}

// groupTable has the groups that aren't complete.
type groupTable struct {
	*grouping
	found  map[string]*group
	order  []*group
	values types.Row // of the grouping expressions, for the current row
	last   types.Row // of sorted, for the row before
	key    []byte
	held   memory.Hold
	// recent is the group that find has returned last. The next row is often in it too.
	recent  *group
	current State // current keeps the row that has ended some groups while they are passed on
}

// advance passes on the groups that the current row shows to be complete.
func (t *groupTable) advance(f *Frame, yield func() (bool, error)) (bool, error) {
	changed := false
	for i, s := range t.sorted {
		d, err := s.Eval(f)
		if err != nil {
			return false, err
		}
		changed, t.last[i] = changed || compare(d, t.last[i], s.of, false, false) != 0, d
	}
	if !changed {
		return true, nil
	}
	t.current = f.saveOver(t.current)
	defer f.Restore(t.current)
	defer f.release(&t.held)
	more, err := t.finish(f, t.order, yield)
	for _, x := range t.order {
		delete(t.found, x.key)
	}
	clear(t.order)
	t.order, t.recent = t.order[:0], nil
	return more, err
}

func (t *groupTable) add(f *Frame) (err error) {
	for i, e := range t.groups {
		if t.values[i], err = e(f); err != nil {
			return err
		}
	}
	for n := range t.sets {
		x, err := t.find(f, n)
		if err != nil {
			return err
		}
		for i := range x.accs {
			if err := x.accs[i].add(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// find gives the group of the current row in grouping set n.
func (t *groupTable) find(f *Frame, n int) (*group, error) {
	t.key = append(t.key[:0], byte(n), byte(n>>8))
	for _, i := range t.sets[n] {
		t.key = appendKey(t.key, t.types[i], t.values[i])
	}
	if t.recent != nil && t.recent.key == string(t.key) {
		return t.recent, nil
	}
	if t.recent = t.found[string(t.key)]; t.recent != nil {
		return t.recent, nil
	}
	x := &group{key: string(t.key), values: make(types.Row, len(t.values)), lacks: t.lacks[n], first: f.Save()}
	for _, i := range t.sets[n] {
		x.values[i] = t.values[i]
	}
	t.found[x.key], t.order, t.recent = x, appendDoubling(t.order, x), x
	if err := t.begin(f, x, &t.held); err != nil {
		return nil, err
	}
	return x, f.keep(&t.held, groupBytes+int64(len(t.key)+accumulatorBytes*len(x.accs))+x.first.bytes()+memory.Row(x.values))
}

// The sizes of a group, and of each of its aggregates, without their values.
const groupBytes, accumulatorBytes = 160, 160

// lacking marks which of n grouping expressions a set is without.
func lacking(set []int, n int) []bool {
	out := make([]bool, n)
	for i := range out {
		out[i] = !slices.Contains(set, i)
	}
	return out
}

func (g *grouping) begin(f *Frame, x *group, held *memory.Hold) error {
	x.accs = make([]accumulator, 0, len(g.aggs))
	for _, a := range g.aggs {
		acc, err := a.begin(f, x.values, held)
		if err != nil {
			return err
		}
		x.accs = append(x.accs, acc)
	}
	return nil
}

func (g *grouping) finish(f *Frame, order []*group, yield func() (bool, error)) (bool, error) {
	for _, x := range order {
		if err := f.Alive(); err != nil {
			return false, err
		}
		f.Restore(x.first)
		g.showGroup(f, x)
		f.groups, f.lacks, f.aggs = x.values, x.lacks, make([]types.Datum, len(x.accs))
		for i, acc := range x.accs {
			var err error
			if f.aggs[i], err = acc.result(f); err != nil {
				return false, err
			}
		}
		if more, err := yield(); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// showGroup makes the frame's rows, where subqueries read the grouping columns, agree with a group. A column
// that its grouping set lacks becomes NULL. A virtual column gets the group's value, because the columns
// that it is computed from may be among those.
func (g *grouping) showGroup(f *Frame, x *group) {
	if !slices.Contains(x.lacks, true) {
		return
	}
	for i, e := range g.exprs {
		c, ok := e.(*tree.Column)
		if !ok || c.Up > 0 || c.Attr < 0 || f.Rows[c.Rel] == nil {
			continue
		}
		var shown types.Datum
		if c.Virtual != nil {
			shown = groupedVirtual{x.values[i]}
		} else if !x.lacks[i] {
			continue
		}
		f.Rows[c.Rel] = slices.Clone(f.Rows[c.Rel])
		f.Rows[c.Rel][c.Attr] = shown
	}
}

// accumulator feeds one aggregate of one group.
type accumulator struct {
	*aggregate
	core.Accumulator
	args []types.Datum // of the row that is added
	kept *deferredArgs // only with DISTINCT or ORDER BY
	// collector is the Accumulator again if it grows with its rows. held counts that and kept.
	collector core.Collector
	held      *memory.Hold
}

// deferredArgs are the arguments that an aggregate gets only when they are complete and sorted.
type deferredArgs struct {
	list []keptArgs
	seen map[string]bool // seen has the keys of list, for DISTINCT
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
	out := accumulator{aggregate: a, held: held, Accumulator: a.fresh(f.Session, direct), args: make([]types.Datum, len(a.args))}
	out.collector, _ = out.Accumulator.(core.Collector)
	if a.distinct || a.sort != nil {
		out.kept = new(deferredArgs)
	}
	if a.distinct {
		out.kept.seen = map[string]bool{}
	}
	return out, nil
}

// load evaluates the arguments for the current row, if that passes FILTER.
func (a *accumulator) load(f *Frame) (bool, error) {
	ok, err := Test(a.filter, f)
	for i := 0; ok && err == nil && i < len(a.args); i++ {
		a.args[i], err = a.aggregate.args[i](f)
	}
	return ok, err
}

func (a *accumulator) add(f *Frame) error {
	if ok, err := a.load(f); err != nil || !ok {
		return err
	}
	args := a.args
	if a.kept == nil {
		return a.feed(f, args)
	}
	var bytes int64
	if a.distinct {
		key := appendRowKey(a.kept.key[:0], a.types, args)
		a.kept.key = key
		if a.kept.seen[string(key)] {
			return nil
		}
		a.kept.seen[string(key)] = true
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
	if err := a.Add(args); err != nil || a.collector == nil {
		return err
	}
	return f.Session.Memory.Collect(a.held, a.collector.Keeps(args))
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
