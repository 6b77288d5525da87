package plan

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// pair is a join whose method is to be chosen.
type pair struct {
	kind   ast.JoinKind
	outer  Node
	done   Set // the relations of outer
	inner  *unit
	known  Set
	on     []qual
	filter tree.Expr // on the result of an outer join
}

// method chooses between searching the inner side for each outer row and reading it once.
func (p *search) method(j pair, g goal) Node {
	o := j.outer.Estimate()
	o.Rows = max(o.Rows, 1)
	searched := p.access(j.inner, j.on, j.known|j.done, allRows())
	each := searched.Estimate()
	rows := o.Rows * each.Rows
	if j.kind == ast.JoinLeft {
		rows = max(rows, o.Rows)
	}
	loop := &Loop{Kind: j.kind, Outer: j.outer, Inner: searched, Filter: j.filter}
	loop.Estimated = Estimated{Rows: rows, Cost: o.Cost + o.Rows*(each.Cost+1), Startup: o.Startup + each.Startup}
	if j.inner.needs&j.done != 0 || searchesByRow(searched, func(e tree.Expr) bool { return RelsOf(e)&j.done != 0 }) {
		return loop
	}
	inside, between := split(j.on, func(q qual) bool { return q.rels&j.done == 0 })
	whole := p.access(j.inner, inside, j.known, allRows())
	best := j.once(whole, between, rows)
	if _, hashed := best.(*HashJoin); hashed && p.large() {
		best = g.cheaper(best, p.merge(j, inside, between, rows))
	}
	// There may be far more outer rows than estimated, so a loop must not repeat much.
	switch searched.(type) {
	case *Scan, *Lookup:
	default:
		if each.Cost > whole.Estimate().Cost/2 || p.volatile(j.inner.rels) {
			return best
		}
	}
	if between == nil {
		return best
	}
	return g.cheaper(loop, best)
}

// volatile reports whether one of some relations must not be computed twice.
func (p *search) volatile(rels Set) bool {
	for i, r := range p.q.Rels {
		if rels&setOf(i) != 0 && r.Table == nil && (&tree.Query{Rels: []*tree.Rel{r}}).Volatile() {
			return true
		}
	}
	return false
}

// once joins by keeping the rows of the inner side: in a hash table if there are equalities.
func (j pair) once(inner Node, quals []qual, rows float64) Node {
	h := &HashJoin{Kind: j.kind, Outer: j.outer, Inner: inner, Filter: j.filter}
	_, rest := split(quals, func(q qual) bool {
		l, r, ok := j.sides(q.expr)
		if ok {
			h.OuterKeys, h.InnerKeys = append(h.OuterKeys, l), append(h.InnerKeys, r)
		}
		return ok
	})
	h.On = filterOf(rest)
	o, i := j.outer.Estimate(), inner.Estimate()
	if h.OuterKeys == nil && j.kind != ast.JoinFull {
		e := Estimated{Rows: rows, Cost: o.Cost + i.Cost + max(o.Rows, 1)*max(i.Rows, 1), Startup: o.Startup + i.Cost}
		return &Loop{Kind: j.kind, Outer: j.outer, Inner: inner, On: h.On, Filter: j.filter, Keep: true, Estimated: e}
	}
	build := i.Cost + buildCost*i.Rows
	h.Estimated = Estimated{Rows: rows, Cost: o.Cost + build + probeCost*o.Rows, Startup: o.Startup + build}
	return h
}

// readsOnly reports whether an expression reads some of rels, and beside them only known relations.
func (j pair) readsOnly(e tree.Expr, rels Set) bool {
	read := RelsOf(e)
	return read&rels != 0 && read&^(rels|j.known) == 0
}

// sides takes an equality apart whose one side reads the outer relations and the other
// the inner ones. A volatile one has to be computed for each pair.
func (j pair) sides(e tree.Expr) (outer, inner tree.Expr, ok bool) {
	c, ok := hashEquality(e)
	for side := 0; ok && side < 2; side++ {
		if j.readsOnly(c.Args[side], j.done) && j.readsOnly(c.Args[1-side], j.inner.rels) && !tree.Volatile(e) {
			return c.Args[side], c.Args[1-side], true
		}
	}
	return nil, nil, false
}

// merge joins a table that an index has in the order of the outer rows; otherwise it gives nil.
func (p *search) merge(j pair, inside, between []qual, rows float64) Node {
	lead := leading(j.outer)
	if lead == nil || j.inner.join != nil || !stored(p.q.Rels[j.inner.rel]) || p.repeated() || j.known != 0 {
		return nil
	}
	if p.rows(lead.Table) <= smallTable { // its rows come in the order of insertion
		return nil
	}
	for n, q := range between {
		l, r, ok := j.sides(q.expr)
		if !ok || !sameOrder(l.Type(), r.Type()) || !byIndex(l.Type()) || !p.ascends(lead, l) {
			continue
		}
		// With further equalities only a unique key keeps the pairs that are compared few.
		if c, ok := bare(l).(*tree.Column); len(between) > 1 && (!ok || !p.tableOf(lead).unique(c.Attr)) {
			continue
		}
		wanted := &order{rel: j.inner.rel, keys: []orderKey{{Expr: r}}, limited: true}
		inner := p.tableScan(j.inner.rel, inside, 0, goal{wanted, 1})
		if inner.Path.Sorted == 0 {
			continue
		}
		o, read := j.outer.Estimate(), inner.Cost+mergeCost*inner.Rows
		return &MergeJoin{
			Kind: j.kind, Outer: j.outer, Inner: inner, OuterKey: l, InnerKey: r, Filter: j.filter,
			On: filterOf(slices.Concat(between[:n], between[n+1:])),
			// The first partner may be the last inner row.
			Rows: rows, Cost: o.Cost + read + mergeCost*o.Rows, Startup: o.Startup + read,
		}
	}
	return nil
}

// tableOf gives the table of a scan with the keys of its indexes.
func (p *search) tableOf(s *Scan) *table {
	t := &table{Table: s.Table, p: p, rel: s.Rel}
	t.keys = t.keysOf(tree.Conjuncts(s.Filter))
	return t
}

// ascends reports whether a scan gives its rows in the ascending order of e.
func (p *search) ascends(s *Scan, e tree.Expr) bool {
	if s.Path.Any != nil || s.Shortcuts != nil {
		return false
	}
	path := s.Path
	used := p.tableOf(s).direction(&path, []orderKey{{Expr: e}}, nil)
	return used != nil && path.Reverse == s.Path.Reverse
}
