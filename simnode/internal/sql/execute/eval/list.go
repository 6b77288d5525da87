package eval

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A list of IN or = ANY is hashed from longList values on, once the statement has handled
// manyRows rows. Comparing is quicker below either.
const (
	longList = 8
	manyRows = 64
)

// list is a test for membership in values that are the same for every row.
type list struct {
	arg  Eval
	slot int
	// sides are those of the comparison; the right one reads an item in itemSlot, or is nil.
	sides    [2]Eval
	itemSlot int
	of       types.OID
	items    func(f *Frame) ([]types.Datum, error)
	not      bool
	compare  Eval // gives the same without hashing
}

// keySet has the keys of values; keys is empty for a list that isn't hashed.
type keySet struct {
	keys    keyTable
	scratch []byte // scratch is the memory in which a key is built.
	hasNull bool
}

func invariant(e tree.Expr) bool {
	return tree.Reach(e) < 0 && !tree.Volatile(e) && !tree.Has[*tree.Held](e)
}

func hashable(test *tree.Call, op string) bool {
	return test.Op == op && plan.Hashable(test.Args[0].Type(), test.Args[1].Type())
}

// inList is IN with a list.
func (c *Compiler) inList(e *tree.In) Eval {
	compare := c.in(e)
	if len(e.Tests) < longList || c.Planner.DB == nil { // a stored expression has a run for each row
		return compare
	}
	var items []Eval
	left := e.Tests[0].Args[0]
	for _, t := range e.Tests {
		sameKey := t.Op == "=" && t.Args[0].Type() == left.Type() && plan.SameKey(left.Type(), t.Args[1].Type())
		if !sameKey || !invariant(t.Args[1]) || tree.Has[*tree.Subquery](t) {
			return compare
		}
		items = append(items, c.Expr(t.Args[1]))
	}
	l := &list{arg: c.Expr(e.Arg), slot: e.Slot, sides: [2]Eval{c.Expr(left)}, of: left.Type(), not: e.Not, compare: compare}
	l.items = func(f *Frame) ([]types.Datum, error) { return EvalRow(items, f) }
	return l.eval
}

// inArray is ANY and ALL with an array.
func (c *Compiler) inArray(e *tree.AnyAll) Eval {
	compare, op := c.anyAll(e), "="
	if e.All {
		op = "<>"
	}
	varies := func(e tree.Expr) bool { s, ok := e.(*tree.Subquery); return ok && c.Planner.Varies(s.Query) }
	t, ok := e.Test.(*tree.Call)
	if !ok || c.Planner.DB == nil || !hashable(t, op) || !invariant(e.Array) || tree.Any(e.Array, varies) {
		return compare
	}
	array := c.Expr(e.Array)
	left, right, of := c.keyPairs(t.Args[:1], t.Args[1:])
	l := &list{
		arg: c.Expr(e.Arg), slot: e.Slot, sides: [2]Eval{left[0], right[0]}, itemSlot: e.ItemSlot,
		of: of[0], not: e.All, compare: compare,
		items: func(f *Frame) ([]types.Datum, error) { return itemsOf(array, f) },
	}
	return l.eval
}

func (l *list) eval(f *Frame) (types.Datum, error) {
	if f.seen < manyRows {
		return l.compare(f)
	}
	set, err := l.hashed(f)
	if err != nil {
		return nil, err
	}
	if set.keys.len() == 0 {
		return l.compare(f)
	}
	if f.Slots[l.slot], err = l.arg(f); err != nil {
		return nil, err
	}
	d, err := l.sides[0](f)
	if err != nil || d == nil {
		return nil, err
	}
	set.scratch = appendKey(set.scratch[:0], l.of, d)
	found := set.keys.has(set.scratch)
	if !found && set.hasNull {
		return nil, nil
	}
	return found != l.not, nil
}

func (l *list) hashed(f *Frame) (*keySet, error) {
	if set := f.lists[l]; set != nil {
		return set, nil
	}
	if f.lists == nil {
		f.lists = map[*list]*keySet{}
	}
	set := &keySet{}
	f.lists[l] = set
	items, err := l.items(f)
	if err != nil || len(items) < longList {
		return set, err
	}
	for _, d := range items {
		if l.sides[1] != nil {
			f.Slots[l.itemSlot] = d
			d, err = l.sides[1](f)
		}
		if err = cmp.Or(err, f.Alive()); err != nil {
			return nil, err
		}
		set.scratch = appendKey(set.scratch[:0], l.of, d)
		set.keys.add(set.scratch)
		set.hasNull = set.hasNull || d == nil
	}
	return set, nil
}
