package plan

import (
	"cmp"
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// Plan says how a query finds its rows.
type Plan struct {
	// Query is the query that Root belongs to: the given one, rewritten.
	Query *tree.Query
	// Gate must hold before Root is read. It reads no row of the query, and may be nil.
	Gate tree.Expr
	Root Node
	// Having is that of the query, in the order in which it is checked.
	Having tree.Expr
	// Sorted is by how many of the first keys of the query's Sort the rows come in order.
	Sorted int
	// WindowSorted is the same for the keys of the first window.
	WindowSorted int
	// Estimated is that of the query's result.
	Estimated
}

// Query plans FROM and WHERE of a query; its subqueries have plans of their own.
func (pl *Planner) Query(q *tree.Query) (*Plan, error) {
	p := pl.plan(q)
	return p, pl.err
}

func (pl *Planner) plan(given *tree.Query) *Plan {
	if p := pl.plans[given]; p != nil {
		return p
	}
	if pl.stopped() {
		return &Plan{Query: given, Root: &Result{}}
	}
	q := rewrite.BalanceSets(rewrite.Query(given, pl.stopped))
	out := &Plan{Query: q, Root: &Result{Filter: q.Where}, Rows: 1, Cost: 1}
	out.Having = filterOf(pl.sequence(qualsOf(tree.Conjuncts(q.Having))))
	if err := cmp.Or(rewrite.CheckLocks(given), rewrite.CheckOuterLocks(q)); err != nil {
		pl.err = err
	} else if len(q.Rels) > maxRels {
		pl.err = sqlerr.Unsupported("a query of more than 64 relations")
	} else if len(q.From) > 0 {
		out.Query = pl.probing(q)
		(&search{Planner: pl, q: out.Query}).complete(out)
		setKeyOrder(out.Root, pl.existence[given])
		put(&pl.plans, given, out)
	} else if pl.Actuals != nil {
		put(&pl.plans, given, out)
	}
	return out
}

// search is the planning of one query.
type search struct {
	*Planner
	q          *tree.Query
	found      map[accessKey]Node
	numbers    map[tree.Expr]int // of conditions, for accessKey
	correlated *bool             // nil until it is asked for
}

// goal is what is wanted of the rows of a node.
type goal struct {
	order    *order  // nil: any
	fraction float64 // of the rows, that will be read
}

// allRows wants all rows in any order.
func allRows() goal { return goal{fraction: 1} }

// complete compares the cheapest plan for all rows with one that gives the first ones soon
// and in order.
func (p *search) complete(out *Plan) {
	q := p.q
	gate, where := p.gated(p.withSuffixTests(p.where()))
	out.Gate = gate
	out.Root = p.join(q.From, where, 0, allRows())
	if ends := p.ends(where); ends != nil && ends.Cost < out.Root.Estimate().Cost {
		out.Root = ends
	}
	found := out.Root.Estimate().Rows
	rows, wanted := p.resultRows(found), wantedRows(q)
	// Twice the expected fraction: matching rows are seldom spread evenly.
	g := goal{order: orderOf(q), fraction: min(2*wanted/max(rows, 1), 1)}
	streams := len(q.Sort) == 0 && !q.Grouped && q.WindowCalls == nil
	cost := func(n Node, sorted int) float64 {
		switch {
		case streams || sorted > 0 && sorted == len(q.Sort):
			return n.Estimate().costOf(g.fraction)
		case sorted > 0:
			return n.Estimate().costOf(g.fraction) + found*g.fraction*sortCost
		}
		return n.Estimate().Cost + found*sortCost
	}
	if g.order != nil || streams && g.fraction < 1 {
		if n := p.join(q.From, where, 0, g); n != nil && cost(n, sorted(n)) < cost(out.Root, 0) {
			out.Root, out.Sorted = n, sorted(n)
		}
	}
	p.forWindow(out, where)
	out.Estimated = Estimated{Rows: min(rows, wanted), Cost: cost(out.Root, out.Sorted)}
	if out.Startup = out.Cost; streams || out.Sorted > 0 {
		out.Startup = out.Root.Estimate().Startup
	}
}

// forWindow reads a large table in the order of the first window, if that is cheaper than a sort.
// The window then keeps one partition at most.
func (p *search) forWindow(out *Plan, where []qual) {
	q := p.q
	if len(q.Windows) == 0 || q.Grouped || !p.large() {
		return
	}
	wanted := &tree.Query{Rels: q.Rels}
	for i, k := range q.Windows[0].Keys() {
		wanted.Targets = append(wanted.Targets, k.Expr)
		wanted.Sort = append(wanted.Sort, tree.SortKey{Target: i, Desc: k.Desc, NullsFirst: k.NullsFirst})
	}
	o := orderOf(wanted)
	if o == nil {
		return
	}
	o.limited = true
	n, unsorted := p.join(q.From, where, 0, goal{o, 1}), out.Root.Estimate()
	if sorted(n) > 0 && n.Estimate().Cost < unsorted.Cost+unsorted.Rows*sortCost {
		out.Root, out.WindowSorted = n, sorted(n)
	}
}

// resultRows estimates how many rows grouping and DISTINCT leave.
func (p *search) resultRows(found float64) float64 {
	switch {
	case p.q.Grouped && len(p.q.Groups) == 0:
		return 1
	case p.q.Grouped || p.q.Distinct:
		return max(found/groupRows, 1)
	}
	return found
}

// wantedRows estimates OFFSET plus LIMIT.
func wantedRows(q *tree.Query) float64 {
	count := func(e tree.Expr, absent float64) float64 {
		d, known := constant(e)
		if n, ok := Integer(d); ok {
			return float64(max(n, 1))
		}
		if e == nil || known {
			return absent
		}
		return pageRows
	}
	return count(q.Offset, 0) + count(q.Limit, math.Inf(1))
}

// ends plans a query that computes only min and max over one table; otherwise it gives nil.
func (p *search) ends(where []qual) *Ends {
	q := p.q
	item, ok := q.From[0].(*tree.RelItem)
	if !ok || len(q.From) > 1 || len(q.Aggregates) == 0 || len(q.Groups) > 0 || !stored(q.Rels[item.Rel]) || tree.Volatile(q.Where) {
		return nil
	}
	out := &Ends{}
	for _, a := range q.Aggregates {
		named := func(f *catalog.Function) bool { return f.Name == a.Name }
		if a.Name != "min" && a.Name != "max" || slices.ContainsFunc(p.Functions, named) || a.Filter != nil || len(a.Args) != 1 {
			return nil
		}
		arg := a.Args[0]
		if RelsOf(arg) == 0 || tree.Volatile(arg) || tree.CollationOf(arg) != (collation.Collation{}) || !byIndex(arg.Type()) {
			return nil
		}
		quals := append(slices.Clip(p.sequence(where)), qual{expr: &tree.IsNull{Arg: arg, Not: true}, rels: setOf(item.Rel)})
		key := orderKey{Expr: arg, Desc: a.Name == "max"}
		g := goal{order: &order{rel: item.Rel, keys: []orderKey{key}, limited: true}, fraction: 1}
		n := p.scan(item.Rel, quals, 0, g)
		if sorted(n) == 0 {
			return nil
		}
		out.Inputs = append(out.Inputs, n)
		out.Rows++
		out.Cost += n.Estimate().costOf(min(2/n.Estimate().Rows, 1))
	}
	return out
}

// repeated reports whether the query is likely to run many times in one statement.
func (p *search) repeated() bool {
	if p.correlated == nil {
		correlated := p.q.Correlated()
		p.correlated = &correlated
	}
	return *p.correlated || len(p.rounds) > 0
}
