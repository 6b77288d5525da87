package plan

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// join puts the items of FROM together. known are relations whose rows are there before. It
// tries several units as the first one and goes on with what is cheapest at each step. The result
// is nil only if the table of the goal's order cannot come first.
func (p *search) join(from []tree.FromItem, above []qual, known Set, g goal) Node {
	var units []*unit
	var quals []qual
	for _, f := range from {
		units, quals = p.flatten(f, units, quals)
	}
	if quals = append(quals, above...); len(units) > 1 && p.large() {
		quals = factored(transitive(quals), units)
	}
	quals = p.sequence(quals)
	var best Node
	for i, first := range p.starts(units, quals, known, g) {
		if best != nil && len(units) > manyUnits && i >= fewStarts {
			break
		}
		if best = g.cheaper(best, p.from(first, units, quals, known, g, best)); best != nil && p.stopped() {
			break
		}
	}
	if best == nil && g.order == nil {
		p.err = sqlerr.Unsupported("this combination of LATERAL and joins")
		return &Result{}
	}
	return best
}

// Each start costs the square of the units. So beyond manyUnits, which is where PostgreSQL too
// gives up its full search, only fewStarts are tried.
const (
	manyUnits = 12
	fewStarts = 3
)

// starts lists the units that can come first. Of many, those that a condition narrows lead, and
// among them those with the fewest rows.
func (p *search) starts(units []*unit, quals []qual, known Set, g goal) []*unit {
	unfit := func(u *unit) bool {
		return u.optional || u.needs&^known != 0 || g.order != nil && u.rels&setOf(g.order.rel) == 0
	}
	out := units
	if slices.ContainsFunc(units, unfit) || len(units) > manyUnits {
		out = slices.DeleteFunc(slices.Clone(units), unfit)
	}
	if len(units) <= manyUnits {
		return out
	}
	narrowed, rows := map[*unit]int{}, map[*unit]float64{}
	for _, u := range out {
		if p.stopped() {
			break
		}
		mine, _ := applicable(quals, known, u.rels, false)
		narrowed[u], rows[u] = min(len(mine), 1), p.access(u, mine, known, allRows()).Estimate().Rows
	}
	slices.SortStableFunc(out, func(a, b *unit) int { return cmp.Or(narrowed[b]-narrowed[a], cmp.Compare(rows[a], rows[b])) })
	return out
}

// cheaper gives the better of two nodes, a if they are as good. Either may be nil.
func (g goal) cheaper(a, b Node) Node {
	if a == nil || b != nil && b.Estimate().costOf(g.fraction) < a.Estimate().costOf(g.fraction) {
		return b
	}
	return a
}

// from joins the units, beginning with first. It gives up, and returns nil, once that costs as much as
// rival, which may be nil.
func (p *search) from(first *unit, units []*unit, quals []qual, known Set, g goal, rival Node) Node {
	mine, rest := applicable(quals, known, first.rels, true)
	n, done := p.access(first, mine, known, g), first.rels
	for n != nil && done != allRels(units) {
		if g.cheaper(rival, n) == rival {
			return nil
		}
		var best Node
		var rels Set
		var least float64
		for _, u := range next(units, rest, done, known) {
			if p.stopped() {
				return n
			}
			j := pair{kind: ast.JoinInner, outer: n, done: done, inner: u, known: known}
			if j.on, _ = applicable(rest, known|done, u.rels, false); u.optional {
				j.kind, j.on, j.filter = ast.JoinLeft, u.on, filterOf(j.on)
			}
			joined := p.method(j, g)
			e := joined.Estimate()
			// Each row that comes out will cost a search in the next unit.
			if cost := e.costOf(g.fraction) + e.Rows*g.fraction*seekCost; best == nil || cost < least {
				best, rels, least = joined, u.rels, cost
			}
		}
		_, rest = applicable(rest, known|done, rels, false)
		n, done = best, done|rels
	}
	return n
}

// next gives the units that can follow. Those that nothing links with the ones done come
// last: a product that was estimated too small is quadratic.
func next(units []*unit, quals []qual, done, known Set) []*unit {
	var linked, others []*unit
	for _, u := range units {
		links := func(q qual) bool { return q.rels&done != 0 && q.rels&u.rels != 0 && q.rels&^(known|done|u.rels) == 0 }
		switch {
		case u.rels&done != 0 || (u.needs|u.after)&^(known|done) != 0:
		case (u.needs|u.after)&done != 0 || slices.ContainsFunc(quals, links):
			linked = append(linked, u)
		default:
			others = append(others, u)
		}
	}
	if linked != nil {
		return linked
	}
	return others
}

// applicable splits the conditions into those that can be checked when rels are there
// beside known, and the others. With alone those count that read none of rels.
func applicable(quals []qual, known, rels Set, alone bool) (now, later []qual) {
	for _, q := range quals {
		if q.rels&^(known|rels) == 0 && (alone || q.rels&rels != 0) {
			now = append(now, q)
		} else {
			later = append(later, q)
		}
	}
	return now, later
}

func allRels(units []*unit) Set {
	var out Set
	for _, u := range units {
		out |= u.rels
	}
	return out
}

// fullJoin plans a full join. quals are conditions on its result.
func (p *search) fullJoin(j *tree.Join, quals []qual, known Set) Node {
	left, right := p.unitOf(j.Left), p.unitOf(j.Right)
	outer, inner := p.access(left, nil, known, allRows()), p.access(right, nil, known, allRows())
	full := pair{kind: ast.JoinFull, outer: outer, done: left.rels, inner: right, known: known, filter: filterOf(quals)}
	if !full.hasPlanInPostgreSQL(j.On) && !p.mayLoseFullJoins() {
		p.err = sqlerr.New("0A000", "FULL JOIN is only supported with merge-joinable or hash-joinable join conditions")
	}
	return full.once(inner, p.sequence(qualsOf(tree.Conjuncts(j.On), j)), max(outer.Estimate().Rows, inner.Estimate().Rows))
}
