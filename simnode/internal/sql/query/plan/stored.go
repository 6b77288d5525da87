package plan

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Stored is what a table's catalog.Computed may give to the planner: the expressions and the
// condition of an index, over the table as relation 0. They must not be changed.
type Stored interface {
	Written(ix *catalog.Index) (keys []tree.Expr, where tree.Expr)
}

// keys numbers what the indexes of a table have as keys: a column by its position, an
// expression by one behind the columns.
type keys struct {
	exprs   []tree.Expr            // over the relation; the first has the number base
	base    int                    // how many columns the table has
	of      map[uint32][]int       // by the indexes' OIDs; without those that can't serve
	where   map[uint32][]tree.Expr // the conjuncts of partial indexes
	pending []partial              // indexes whose condition the conjuncts alone don't imply
	simple  bool                   // of is not needed: the keys are columns
}

// keysOf gives the keys of the indexes that have every row for which all conjuncts hold.
func (t *table) keysOf(conjuncts []tree.Expr) keys {
	k := keys{base: len(t.Columns), simple: true}
	for i := range t.Indexes {
		k.simple = k.simple && t.Indexes[i].Plain()
	}
	if k.simple {
		return k
	}
	k.of = map[uint32][]int{}
	stored, _ := t.Compiled().(Stored)
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		switch {
		case ix.Invalid:
		case ix.Where == "" && len(ix.Exprs) == 0:
			k.of[ix.OID] = ix.Columns
		case stored != nil:
			exprs, where := stored.Written(ix)
			parts := tree.Conjuncts(over(where, t.rel))
			if !slices.ContainsFunc(parts, func(part tree.Expr) bool { return !t.implied(part, conjuncts) }) {
				k.add(ix, exprs, t.rel)
				put(&k.where, ix.OID, parts)
			} else {
				k.pending = append(k.pending, partial{ix, exprs, parts})
			}
		}
	}
	return k
}

// implied reports whether a condition is sure to hold where all conjuncts do.
func (t *table) implied(e tree.Expr, conjuncts []tree.Expr) bool {
	if slices.ContainsFunc(conjuncts, func(c tree.Expr) bool { return tree.Same(e, c) }) {
		return true
	}
	switch x := e.(type) {
	case *tree.Logic:
		return x.Or == slices.ContainsFunc(x.Args, func(a tree.Expr) bool { return t.implied(a, conjuncts) == x.Or })
	case *tree.IsNull:
		return x.Not && !x.Row && tree.Rejects(tree.And(conjuncts), func(e tree.Expr) bool { return tree.Same(e, x.Arg) })
	}
	want, negated := t.demand(e)
	return len(want) == 1 && slices.ContainsFunc(t.conditions(conjuncts...), func(c condition) bool { return c.implies(want[0], negated) })
}

// demand gives a part of an index's condition as conditions; negated stands for NOT.
func (t *table) demand(e tree.Expr) (want []condition, negated bool) {
	switch x := e.(type) {
	case *tree.RowCompare, *tree.Logic:
		return nil, false // its conditions say less than it does
	case *tree.Not:
		if inward := negation(x.Arg); inward != nil {
			return t.demand(inward)
		}
	case *tree.Call:
		if negated = x.Op == "<>"; negated {
			e = &tree.Call{Op: "=", Fn: x.Fn, Args: x.Args, ByteOrder: x.ByteOrder}
		}
	case *tree.In:
		e, negated = &tree.In{Arg: x.Arg, Tests: x.Tests}, x.Not
	}
	return t.condition(e), negated
}

// implies compares two conditions with literals; negated stands for NOT want.
func (c condition) implies(want condition, negated bool) bool {
	values, test := c.literals(), want.test()
	switch {
	case c.column != want.column || values == nil || test == nil:
		return false
	case c.op == "=":
		return !slices.ContainsFunc(values, func(d types.Datum) bool { return test(d) == negated })
	}
	return c.op[0] == want.op[0] && c.bytes == want.bytes && test(values[0])
}

func (k *keys) add(ix *catalog.Index, exprs []tree.Expr, rel int) {
	numbers := slices.Clone(ix.Columns)
	for i, c := range numbers {
		if c >= 0 {
			continue
		}
		e := over(exprs[0], rel)
		exprs = exprs[1:]
		n, known := k.find(e)
		if !known {
			n, k.exprs = k.base+len(k.exprs), append(k.exprs, e)
		}
		numbers[i] = n
	}
	k.of[ix.OID] = numbers
}

// over gives a stored expression as one over a relation of the query.
func over(e tree.Expr, rel int) tree.Expr {
	return tree.Map(e, func(e tree.Expr) tree.Expr {
		if c, ok := e.(*tree.Column); ok {
			moved := *c
			moved.Rel = rel
			return &moved
		}
		return e
	})
}

// find gives the number of an expression that is a key.
func (k *keys) find(e tree.Expr) (int, bool) {
	for i, x := range k.exprs {
		if tree.Same(x, e) {
			return k.base + i, true
		}
	}
	return 0, false
}

// keysIn gives the numbers of an index's keys, nil if it can't serve comparisons.
func (k *keys) keysIn(ix *catalog.Index) []int {
	if k.simple {
		return ix.Columns
	}
	if !ix.Sorted() {
		return nil
	}
	return k.of[ix.OID]
}

// unmatched is a key that no condition and no order has.
const unmatched = math.MaxInt32

// keysIn is keys.keysIn with unmatched for each key in an ICU collation. Such a key only enforces
// uniqueness: the planner knows no comparison in its order.
func (t *table) keysIn(ix *catalog.Index) []int {
	if ix.Invalid {
		return nil
	}
	numbers := t.keys.keysIn(ix)
	for i := range numbers {
		if collation.FromStored(t.KeyCollation(ix, i)).IsICU() {
			numbers = slices.Clone(numbers)
			numbers[i] = unmatched
		}
	}
	return numbers
}
