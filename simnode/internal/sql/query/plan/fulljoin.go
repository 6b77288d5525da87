package plan

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// PostgreSQL has no nested loop for a full join. So it refuses one whose condition, after its constant parts have
// been computed, is neither a constant nor has an equality of the two sides.

// hasPlanInPostgreSQL reports whether PostgreSQL can run the pair as a full join.
func (j pair) hasPlanInPostgreSQL(on tree.Expr) bool {
	conjuncts := slices.DeleteFunc(slices.Clone(tree.Conjuncts(on)), func(e tree.Expr) bool { return isConstant(e, true) })
	return len(conjuncts) == 0 || slices.ContainsFunc(conjuncts, func(e tree.Expr) bool { return j.mayFold(e) || j.equalities(e) != nil })
}

// mayLoseFullJoins reports whether PostgreSQL may plan the query without its full joins.
func (p *search) mayLoseFullJoins() bool {
	return p.filtered > 0 || slices.ContainsFunc(tree.Conjuncts(p.q.Where), func(e tree.Expr) bool { return isConstant(e, false) })
}

// inFilteredSubquery notes, until leave is called, if a relation of an UPDATE or DELETE has a strict condition.
// PostgreSQL merges such a subquery with the command and then reduces its joins, which package rewrite does only
// in a query.
func (p *search) inFilteredSubquery(rel int) (leave func()) {
	isOwn := func(e tree.Expr) bool {
		c, ok := e.(*tree.Column)
		return ok && c.Up == 0 && c.Rel == rel
	}
	if len(p.q.Targets) > 0 || !tree.Rejects(p.q.Where, isOwn) {
		return func() {}
	}
	p.filtered++
	return func() { p.filtered-- }
}

func isConstant(e tree.Expr, value bool) bool {
	c, ok := e.(*tree.Const)
	return ok && c.Value == value
}

// mayFold reports whether a condition may become a constant, as one with a parameter may.
func (j pair) mayFold(e tree.Expr) bool {
	if l, ok := e.(*tree.Logic); ok && l.Or {
		return slices.ContainsFunc(l.Args, func(arm tree.Expr) bool { return !isConstant(arm, false) && j.mayFold(arm) })
	}
	return RelsOf(e)&(j.done|j.inner.rels) == 0 && !tree.Volatile(e)
}

// equalities returns the equalities of the two sides that hold wherever a condition does.
func (j pair) equalities(e tree.Expr) (out []tree.Expr) {
	switch e := e.(type) {
	case *tree.Call:
		if e.Operator() == "=" && j.separates(e.Args) {
			return []tree.Expr{e}
		}
	case *tree.Not:
		if c, ok := e.Arg.(*tree.Call); ok && c.Operator() == "<>" && j.separates(c.Args) {
			return []tree.Expr{e}
		}
	case *tree.In:
		if len(e.Tests) == 1 && !e.Not && j.separates([]tree.Expr{e.Arg, e.Tests[0].Args[1]}) {
			return []tree.Expr{e}
		}
	case *tree.RowCompare:
		if e.Op == "=" {
			return j.equalities(&tree.Logic{Args: e.Equal})
		}
	case *tree.Logic:
		if e.Or {
			return j.commonEqualities(e.Args)
		}
		for _, arg := range e.Args {
			out = append(out, j.equalities(arg)...)
		}
	}
	return out
}

// commonEqualities is equalities for the arms of an OR.
func (j pair) commonEqualities(arms []tree.Expr) []tree.Expr {
	arms = slices.DeleteFunc(slices.Clone(arms), func(arm tree.Expr) bool { return isConstant(arm, false) })
	if len(arms) == 0 {
		return nil
	}
	for _, candidate := range j.equalities(arms[0]) {
		lacks := func(arm tree.Expr) bool {
			return !slices.ContainsFunc(j.equalities(arm), func(e tree.Expr) bool { return tree.Same(e, candidate) })
		}
		if !slices.ContainsFunc(arms[1:], lacks) {
			return []tree.Expr{candidate}
		}
	}
	return nil
}

// separates reports whether each of two operands reads another side of the join, and only that.
func (j pair) separates(operands []tree.Expr) bool {
	if len(operands) != 2 || slices.ContainsFunc(operands, tree.Volatile) {
		return false
	}
	a, b := operands[0], operands[1]
	return j.readsOnly(a, j.done) && j.readsOnly(b, j.inner.rels) || j.readsOnly(b, j.done) && j.readsOnly(a, j.inner.rels)
}
