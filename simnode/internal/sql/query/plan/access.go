package plan

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// accessKey has all that the plan of a unit depends on.
type accessKey struct {
	rels, known Set
	quals       string
	goal        goal
}

// access plans one unit, with the conditions that can be checked there. It gives nil for
// a join that cannot begin with the table of the goal's order.
func (p *search) access(u *unit, quals []qual, known Set, g goal) Node {
	if len(p.q.Rels) == 1 {
		return p.newAccess(u, quals, known, g)
	}
	read := u.needs
	var numbers []byte
	for _, q := range quals {
		if p.numbers[q.expr] == 0 {
			put(&p.numbers, q.expr, len(p.numbers)+1)
		}
		read, numbers = read|q.rels, binary.AppendUvarint(numbers, uint64(p.numbers[q.expr]))
	}
	key := accessKey{u.rels, known & read, string(numbers), g}
	n, ok := p.found[key]
	if !ok {
		n = p.newAccess(u, quals, key.known, g)
		put(&p.found, key, n)
	}
	return n
}

func (p *search) newAccess(u *unit, quals []qual, known Set, g goal) Node {
	switch {
	case u.join != nil && u.join.Kind != ast.JoinFull:
		return p.join([]tree.FromItem{u.join}, quals, known, g)
	case u.join != nil:
		return p.fullJoin(u.join, quals, known)
	case stored(p.q.Rels[u.rel]):
		return p.scan(u.rel, quals, known, g)
	}
	defer p.inFilteredSubquery(u.rel)()
	return p.relation(u, quals, known)
}

// scan plans a stored table.
func (p *search) scan(rel int, quals []qual, known Set, g goal) Node {
	direct := p.tableScan(rel, quals, known, g)
	if direct.Cost <= 2*seekCost || known == 0 && !p.repeated() {
		return direct
	}
	l, local := lookupOf(rel, quals)
	unserved := func(e tree.Expr) bool {
		return !slices.ContainsFunc(direct.Path.Equal, func(v Values) bool { return slices.Contains(v.List, e) })
	}
	if !slices.ContainsFunc(l.Values, unserved) || direct.Cost < 2*direct.Rows {
		return direct
	}
	input := p.tableScan(rel, local, 0, g)
	if input.Path.Sorted < direct.Path.Sorted {
		return direct
	}
	l.Direct, l.Input, l.Budget, l.Estimated = direct, input, input.Cost+input.Rows, direct.Estimated
	return p.amortized(l)
}

func (p *search) tableScan(rel int, quals []qual, known Set, g goal) *Scan {
	conjuncts := exprsOf(quals)
	t := &table{Table: p.q.Rels[rel].Table, p: p, rel: rel, known: known}
	if rel == 0 && p.q.CurrentOf != nil {
		return &Scan{Table: t.Table, Path: Path{Cursor: p.q.CurrentOf}, Filter: tree.And(conjuncts), Rows: 1, Cost: getCost}
	}
	t.keys = t.keysOf(conjuncts)
	conds := t.conditions(conjuncts...)
	best := t.choose(conds, g)
	n := &Scan{Rel: rel, Table: t.Table, Filter: tree.And(conjuncts)}
	if best.Cost > seekCost {
		if c, ok := t.byTerms(conjuncts); ok && best.Sorted == 0 && c.Cost < best.costOf(g.fraction) {
			best = c
		}
		for _, e := range conjuncts {
			if or, ok := e.(*tree.Logic); ok && best.Sorted == 0 {
				if c, ok := t.either(or.Args, conds); ok && c.Cost < best.costOf(g.fraction) {
					best = c
				}
			}
		}
		n.Shortcuts = t.shortcuts(conjuncts, conds, best, g)
	}
	if best.Cost > seekCost || known != 0 {
		best.Rows = min(best.Rows, t.size()*t.matching(conjuncts))
	}
	n.Path, n.Estimated = best.Path, Estimated(best.Estimate)
	return n
}

// lookupOf begins a Lookup, and gives the conditions for its Input.
func lookupOf(rel int, quals []qual) (*Lookup, []qual) {
	own := func(e tree.Expr) bool {
		return RelsOf(e) == setOf(rel) && tree.Reach(e) == 0 && !tree.Volatile(e) && !tree.Has[*tree.Subquery](e)
	}
	hidden := false // Input has rows that a guard will drop
	local, rest := split(quals, func(q qual) bool {
		early := own(q.expr) && (!hidden || rewrite.Compares(q.expr, rel))
		hidden = hidden || q.guard && !early
		return early
	})
	l := &Lookup{Rel: rel, Filter: filterOf(rest)}
	for _, q := range rest {
		c, ok := hashEquality(q.expr)
		for side := 0; ok && side < 2; side++ {
			if _, plain := bare(c.Args[side]).(*tree.Column); hidden && !plain {
				continue
			}
			if v := c.Args[1-side]; own(c.Args[side]) && RelsOf(v)&setOf(rel) == 0 && !tree.Volatile(v) {
				l.Keys, l.Values = append(l.Keys, c.Args[side]), append(l.Values, v)
			}
		}
	}
	return l, local
}

// amortized spreads the cost of a hash table over the runs of a query that has many.
func (p *search) amortized(l *Lookup) *Lookup {
	const runs = 100
	if input := l.Input.Estimate(); p.repeated() {
		read := l.Rows
		if l.Keys == nil {
			read = input.Rows
		}
		l.Cost, l.Startup = min(l.Cost, input.Cost/runs+probeCost+read), 0
	}
	return l
}

// relation plans what is no stored table.
func (p *search) relation(u *unit, quals []qual, known Set) Node {
	direct := p.relScan(u.rel, quals, true)
	if u.needs != 0 || known == 0 && !p.repeated() || searchesByRow(direct, tree.Has[*tree.Column]) {
		return direct
	}
	alone := &tree.Query{Rels: []*tree.Rel{p.q.Rels[u.rel]}}
	if p.Varies(alone) || alone.Volatile() {
		return direct
	}
	l, local := lookupOf(u.rel, quals)
	input := p.relScan(u.rel, local, false)
	if direct.Cost < input.Cost/2 && direct.Filter != nil && l.Keys != nil { // a key may narrow it further
		l.Direct, l.Input, l.Budget, l.Estimated = direct, input, input.Cost, direct.Estimated
		return l
	}
	if direct.Cost < input.Cost/2 || l.Keys == nil && (direct.Of.Calls != nil || direct.Of.CTE != nil) {
		return direct
	}
	l.Input, l.Budget, l.Estimated = input, input.Cost/2, input.Estimated
	l.Rows = direct.Rows
	return p.amortized(l)
}

// maxPlans is after how many plans of one statement conditions stay outside subqueries. Each
// level of nested ones multiplies the plans.
const maxPlans = 2000

// relScan pushes into a relation what it can. alone says that no other conditions apply.
func (p *search) relScan(rel int, quals []qual, alone bool) *RelScan {
	n := &RelScan{Rel: rel, Of: p.q.Rels[rel]}
	guarded := false
	_, quals = split(quals, func(q qual) bool {
		barred := guarded && !rewrite.Compares(q.expr, rel)
		guarded = guarded || q.guard
		if barred || q.rels != setOf(rel) && (p.volatile(setOf(rel)) || tree.Volatile(q.expr)) || len(p.plans) > maxPlans || p.stopped() {
			return false
		}
		pushed := rewrite.PushDown(n.Of, rel, q.expr)
		n.Of = cmp.Or(pushed, n.Of)
		return pushed != nil
	})
	if quals == nil && alone {
		n.Of = rewrite.PushLimit(p.q, n.Of)
	}
	for _, q := range quals {
		n.Of = rewrite.LimitNumbered(n.Of, rel, q.expr)
	}
	n.Filter, n.Estimated = filterOf(quals), p.estimate(n.Of)
	for _, q := range quals {
		if _, ok := equality(q.expr); ok {
			n.Rows = min(n.Rows*anyShare, max(n.Rows*equalShare, 1), groupRows)
		} else {
			n.Rows *= anyShare
		}
	}
	if isCatalog(n.Of) {
		p.searchCatalog(n, quals)
		p.searchCatalogByNames(n, quals)
	}
	return n
}

func (p *search) estimate(r *tree.Rel) Estimated {
	rows := float64(relationRows)
	switch {
	case isCatalog(r):
		rows = catalogRows
	case r.Query != nil:
		return p.plan(r.Query).Estimated
	case r.Set != nil:
		left, right := p.plan(r.Set.Left), p.plan(r.Set.Right)
		return Estimated{Rows: left.Rows + right.Rows, Cost: left.Cost + right.Cost, Startup: left.Startup}
	case r.Values != nil:
		rows = float64(len(r.Values))
	case slices.Contains(p.rounds, r.CTE):
		rows = roundRows
	case r.CTE != nil && r.CTE.Query != nil && !r.CTE.Recursive:
		rows = max(p.plan(r.CTE.Query).Rows, 1)
	}
	return Estimated{Rows: rows, Cost: rows}
}
