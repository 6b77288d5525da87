package eval

import (
	"encoding/binary"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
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

// lacking marks which of n grouping expressions a set is without.
func lacking(set []int, n int) []bool {
	out := make([]bool, n)
	for i := range out {
		out[i] = !slices.Contains(set, i)
	}
	return out
}

// each implements the step between the rows of FROM and HAVING: the frame shows one group
// after the other, in the order of their first rows.
func (g *grouping) each(f *Frame, in source, yield func() (bool, error)) error {
	t := f.takeGroupTable(g)
	defer f.returnGroupTable(t)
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
		if t.sorted != nil {
			if more, err := t.advance(f, yield); err != nil || !more {
				return false, err
			}
		}
		return true, t.add(f)
	})
	if err == nil && more {
		_, err = t.finish(f, yield)
	}
	return err
}

// showGroup makes the frame's rows, where subqueries read the grouping columns, agree with its group. A column
// that its grouping set lacks becomes NULL. A virtual column gets the group's value, because the columns
// that it is computed from may be among those.
func (g *grouping) showGroup(f *Frame) {
	if !slices.Contains(f.lacks, true) {
		return
	}
	for i, e := range g.exprs {
		c, ok := e.(*tree.Column)
		if !ok || c.Up > 0 || c.Attr < 0 || f.Rows[c.Rel] == nil {
			continue
		}
		var shown types.Datum
		if c.Virtual != nil {
			shown = groupedVirtual{f.groups[i]}
		} else if !f.lacks[i] {
			continue
		}
		f.Rows[c.Rel] = slices.Clone(f.Rows[c.Rel])
		f.Rows[c.Rel][c.Attr] = shown
	}
}

// groupTable has the groups that aren't complete. A group is known by its number in keys.
type groupTable struct {
	*grouping
	// keys has the number of each group's grouping set in two bytes, and then its values.
	keys keyTable
	// firstRows has what the frame has shown for each group's first row.
	firstRows savedRows
	// values has each group's values of all grouping expressions, with NULL for those that its set lacks.
	values stack.Of[types.Datum]
	// accumulators has one for each group and aggregate.
	accumulators stack.Of[accumulator]
	held         memory.Hold

	// recent is the group that find has returned last, or -1. The next row is often in it too.
	recent    int
	recentSet int
	current   types.Row // current has the grouping expressions of the current row.
	last      types.Row // last has the values of sorted for the row before.
	key       []byte
	// interrupted keeps the row that has ended some groups while they are passed on.
	interrupted State
}

// takeGroupTable returns an empty table. A subquery with an aggregate needs one for each outer row, so they are reused.
func (r *Run) takeGroupTable(g *grouping) *groupTable {
	t := r.spareGroups
	if r.spareGroups = nil; t == nil {
		t = new(groupTable)
	}
	t.grouping, t.recent = g, -1
	t.current = append(t.current[:0], make(types.Row, len(g.groups))...)
	t.last = append(t.last[:0], make(types.Row, len(g.sorted))...)
	return t
}

func (r *Run) returnGroupTable(t *groupTable) {
	const smallTable = 64 // in groups; a larger table's memory would outlast what the budget has counted
	if t.keys.len() <= smallTable {
		r.spareGroups = t
	}
	t.reset(r)
}

// reset removes all groups.
func (t *groupTable) reset(r *Run) {
	r.release(&t.held)
	t.keys.reset()
	t.firstRows.reset()
	t.values.Reset()
	t.accumulators.Reset()
	t.recent = -1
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
	t.interrupted = f.saveOver(t.interrupted)
	more, err := t.finish(f, yield)
	t.reset(f.Run)
	f.Restore(t.interrupted)
	return more, err
}

// add puts the current row into its group of each grouping set.
func (t *groupTable) add(f *Frame) (err error) {
	for i, e := range t.groups {
		if t.current[i], err = e(f); err != nil {
			return err
		}
	}
	for n := range t.sets {
		group, err := t.find(f, n)
		if err != nil {
			return err
		}
		for i := range t.aggs {
			if err := t.accumulators.At(group*len(t.aggs) + i).add(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// find returns the group of the current row in grouping set n.
func (t *groupTable) find(f *Frame, n int) (group int, err error) {
	set := t.sets[n]
	if len(set) == 0 && t.recent >= 0 && t.recentSet == n {
		return t.recent, nil
	}
	t.key = binary.LittleEndian.AppendUint16(t.key[:0], uint16(n))
	for _, i := range set {
		t.key = appendKey(t.key, t.types[i], t.current[i])
	}
	if t.recent >= 0 && string(t.keys.key(t.recent)) == string(t.key) {
		return t.recent, nil
	}
	group, isNew := t.keys.add(t.key)
	t.recent, t.recentSet = group, n
	if isNew {
		err = t.begin(f, n)
	}
	return group, err
}

// The sizes of a group, and of each of its aggregates, without their values.
const groupBytes, accumulatorBytes = 160 + 6*memory.SliceBytes, 160

// begin makes the current row the first of a new group in grouping set n.
func (t *groupTable) begin(f *Frame, n int) error {
	bytes := groupBytes + int64(len(t.key)+accumulatorBytes*len(t.aggs)) + t.firstRows.save(f)
	values := t.current
	if slices.Contains(t.lacks[n], true) {
		values = make(types.Row, len(t.current))
		for _, i := range t.sets[n] {
			values[i] = t.current[i]
		}
	}
	for _, d := range values {
		t.values.Push(d)
	}
	for _, a := range t.aggs {
		acc, err := a.begin(f, values, &t.held)
		if err != nil {
			return err
		}
		t.accumulators.Push(acc)
	}
	return f.keep(&t.held, bytes+memory.Row(values))
}

// finish shows each group in the frame.
func (t *groupTable) finish(f *Frame, yield func() (bool, error)) (bool, error) {
	for group := range t.keys.len() {
		if err := f.Alive(); err != nil {
			return false, err
		}
		if err := t.show(f, group); err != nil {
			return false, err
		}
		if more, err := yield(); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// show sets the frame to a group, and computes the group's aggregates.
func (t *groupTable) show(f *Frame, group int) (err error) {
	t.firstRows.restore(f, group)
	width := len(t.groups)
	computed := make([]types.Datum, width+len(t.aggs)) // a later step may keep these
	f.groups, f.aggs = computed[:width:width], computed[width:]
	f.lacks = t.lacks[binary.LittleEndian.Uint16(t.keys.key(group))]
	for i := range f.groups {
		f.groups[i] = *t.values.At(group*width + i)
	}
	t.showGroup(f)
	for i := 0; i < len(f.aggs) && err == nil; i++ {
		f.aggs[i], err = t.accumulators.At(group*len(t.aggs) + i).result(f)
	}
	return err
}
