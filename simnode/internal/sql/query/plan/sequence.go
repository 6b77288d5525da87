package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// PostgreSQL checks the conditions on a row in the order of their cost, not as they are written
// (order_qual_clauses in its planner). Applications rely on that: value::int > 1 AND kind = 'number'
// casts numbers only. Costs here are in calls of an operator, as in pg_proc.procost.
const (
	lookupCost   = 10  // of a function that searches the catalogs
	routineCost  = 100 // of a user's function without COST
	subqueryCost = 1e4
)

// once reports whether a condition has one value for all rows of a query.
func (q qual) once() bool { return q.rels == 0 && !q.guard }

// gated takes the conditions that are checked before any row is read out of those of WHERE.
func (pl *Planner) gated(where []qual) (gate tree.Expr, rest []qual) {
	if !slices.ContainsFunc(where, qual.once) {
		return nil, where
	}
	first, rest := split(where, qual.once)
	first = slices.DeleteFunc(first, func(q qual) bool { d, _ := constant(q.expr); return d == true })
	return filterOf(pl.sequence(first)), rest
}

// sequence sorts conditions into the order in which they are checked: guards, then those that
// read no row, then the others, the cheapest first.
func (pl *Planner) sequence(quals []qual) []qual {
	if len(quals) < 2 {
		return quals
	}
	out, dearest := slices.Clone(quals), 1.0
	for i, q := range out {
		switch {
		case q.guard:
			out[i].cost = 0
		case joinsByColumn(q.expr):
			out[i].cost = dearest
		default:
			out[i].cost, _ = pl.cost(q.expr)
			dearest = max(dearest, out[i].cost)
		}
	}
	class := func(q qual) int { return slices.Index([]bool{q.guard, q.once(), true}, true) }
	slices.SortStableFunc(out, func(a, b qual) int { return cmp.Or(class(a)-class(b), cmp.Compare(a.cost, b.cost)) })
	return out
}

// Recheck joins everything that a row of FROM must meet, apart from what only decides about the
// partners of an outer join, in the order in which it is checked. It is nil if there is nothing.
func (pl *Planner) Recheck(q *tree.Query) tree.Expr {
	p := &search{Planner: pl, q: q}
	var all []qual
	var add func(f tree.FromItem)
	add = func(f tree.FromItem) {
		switch j, ok := f.(*tree.Join); {
		case ok && j.Kind == ast.JoinLeft:
			add(j.Left)
		case ok && j.Kind == ast.JoinInner:
			add(j.Left)
			add(j.Right)
			all = append(all, p.on(j)...)
		}
	}
	for _, f := range q.From {
		add(f)
	}
	return filterOf(pl.sequence(append(all, p.where()...)))
}

// joinsByColumn reports whether a condition is column IN (SELECT …). PostgreSQL makes a join of
// it, which may come before or after the other conditions, so it keeps its place among them.
func joinsByColumn(e tree.Expr) bool {
	s, ok := e.(*tree.Subquery)
	computed := func(e tree.Expr) bool { _, plain := bare(e).(*tree.Column); return !plain }
	return ok && s.Kind == tree.SubAny && !s.Not && !slices.ContainsFunc(s.Left, computed) && !s.Query.Correlated()
}

// cost estimates the work for one row. known says that PostgreSQL computes e while it plans.
func (pl *Planner) cost(e tree.Expr) (cost float64, known bool) {
	switch e := e.(type) {
	case nil, *tree.Const, *tree.Param:
		return 0, true
	case *tree.Column, *tree.WholeRow, *tree.Held, *tree.AggRef, *tree.GroupRef, *tree.GroupingRef:
		return 0, false
	case *tree.In: // a long list is hashed
		cost, known = pl.cost(e.Arg)
		var dearest float64
		for _, test := range e.Tests {
			each, _ := pl.cost(test)
			dearest = max(dearest, each)
		}
		return cost + dearest, known
	}
	own, known := pl.ownCost(e)
	for _, child := range tree.Children(e) {
		part, k := pl.cost(child)
		cost, known = cost+part, known && k
	}
	if known {
		return 0, true
	}
	return cost + own, false
}

// ownCost is the cost of an expression without that of its parts. foldable says that it is known
// if they are.
func (pl *Planner) ownCost(e tree.Expr) (cost float64, foldable bool) {
	switch e := e.(type) {
	case *tree.Call:
		return pl.callCost(e), e.Fn.Volatility == core.Immutable
	case *tree.Cast:
		return castCost(e.Arg.Type(), e.To), e.To < catalog.FirstUserOID
	case *tree.Subquery:
		if e.Query.Correlated() {
			return subqueryCost, false
		}
		return 0, false // it runs once
	case *tree.Extreme, *tree.Nextval:
		return 1, false
	}
	return 0, true
}

func (pl *Planner) callCost(c *tree.Call) float64 {
	if strings.HasSuffix(c.Fn.Name, "_is_visible") {
		return lookupCost
	}
	for _, f := range pl.Functions {
		if f.OID == c.Fn.OID {
			return float64(cmp.Or(f.Cost, routineCost))
		}
	}
	return 1
}

func castCost(from, to types.OID) float64 {
	cast := pgdata.FindCast(from, to)
	switch {
	case cast != nil && cast.Method == 'f':
		return 1
	case cast != nil && cast.Method == 'b', from == to, cast == nil && from >= catalog.FirstUserOID:
		return 0 // the value stays, as from a domain to its base type
	}
	return 2 // an output and an input function
}
