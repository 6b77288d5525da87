package plan

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// The conditions of row-level security come first among those of their table, and a scan checks
// conditions in order. Where a plan takes them apart, only comparisons may overtake a guard: any
// other expression could show a hidden row, for example in an error message.

// guard marks the conditions that read no other relations than rels. Those that read none are
// tied to rels, so that they are checked in the same scan.
func guard(quals []qual, rels Set) []qual {
	for i, q := range quals {
		if q.rels&^rels == 0 && tree.Reach(q.expr) <= 0 {
			quals[i].rels, quals[i].guard = rels, true
		}
	}
	return quals
}

// filters reports whether a join only filters its left side: the right one is a row without
// columns. The policies of a table in FROM have this form.
func (p *search) filters(j *tree.Join) bool {
	right, ok := j.Right.(*tree.RelItem)
	if !ok {
		return false
	}
	values := p.q.Rels[right.Rel].Values
	return len(values) == 1 && len(values[0]) == 0
}

// on gives the conditions of a join.
func (p *search) on(j *tree.Join) []qual {
	if p.filters(j) {
		return guard(qualsOf(tree.Conjuncts(j.On)), relsIn(j.Left))
	}
	return qualsOf(tree.Conjuncts(j.On), j)
}

// where gives the conditions of WHERE. Those of an UPDATE or DELETE begin with the guards of its
// target: the conditions of its policies or its view.
func (p *search) where() []qual {
	conjuncts, on := tree.Conjuncts(p.q.Where), p.q.From
	own := qualsOf(conjuncts[p.q.Guards:], on...)
	if p.q.Guards == 0 {
		return own
	}
	if t := p.q.Rels[0].Table; t != nil && t.RowSecurity {
		on = on[:1] // a volatile policy must not wait for the join
	}
	return append(guard(qualsOf(conjuncts[:p.q.Guards], on...), setOf(0)), own...)
}
