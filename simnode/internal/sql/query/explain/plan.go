package explain

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// node describes a node of a query's plan.
func (e *explainer) node(q *tree.Query, n plan.Node) *Node {
	out := &Node{}
	var on, filter tree.Expr
	switch n := n.(type) {
	case *plan.Result:
		out.Name = "Result"
		e.fact(out, q, "One-Time Filter", n.Filter)
	case *plan.Scan:
		out = e.scan(q, n)
	case *plan.RelScan:
		e.relation(out, n.Of)
		filter = n.Filter
	case *plan.Lookup:
		if out.Name, filter = "Materialize", n.Filter; n.Keys != nil {
			out.Name, out.Facts = "Hash Lookup", []Fact{{"Hash Key", e.list(q, n.Keys)}}
		}
		if s, ok := n.Direct.(*plan.Scan); ok && (s.Path.Index != nil || e.planner.Actuals != nil) {
			out.add(e.node(q, s))
		}
	case *plan.Ends:
		out.Name = "First Rows"
	case *plan.Loop:
		out.Name, on, filter = "Nested Loop"+pick(n.Kind == ast.JoinLeft, " Left Join", ""), n.On, n.Filter
	case *plan.HashJoin:
		out.Name, on, filter = "Hash"+kind(n.Kind)+" Join", n.On, n.Filter
		out.Facts = []Fact{{"Hash Cond", e.pairs(q, n.OuterKeys, n.InnerKeys)}}
	case *plan.MergeJoin:
		out.Name, on, filter = "Merge"+kind(n.Kind)+" Join", n.On, n.Filter
		out.Facts = []Fact{{"Merge Cond", e.pairs(q, []tree.Expr{n.OuterKey}, []tree.Expr{n.InnerKey})}}
	}
	e.fact(out, q, "Join Filter", on)
	e.fact(out, q, "Filter", filter)
	for _, in := range plan.Inputs(n) {
		out.add(e.node(q, in))
	}
	if _, ok := n.(*plan.HashJoin); ok {
		out.Below[1] = over("Hash", out.Below[1])
	} else if l, ok := n.(*plan.Loop); ok && l.Keep {
		out.Below[1] = over("Materialize", out.Below[1])
	}
	out.Actual = e.planner.Actuals[n]
	guess := n.Estimate()
	out.Rows, out.Cost = max(guess.Rows, 1), guess.Cost/100
	return out
}

func (e *explainer) pairs(q *tree.Query, left, right []tree.Expr) string {
	var out []string
	for i := range left {
		out = append(out, "("+e.text(q, left[i])+" = "+e.text(q, right[i])+")")
	}
	return strings.Join(out, " AND ")
}

func (e *explainer) scan(q *tree.Query, n *plan.Scan) *Node {
	name := catalog.QuoteIdentifier(n.Table.Name)
	if alias := q.Rels[n.Rel].Name; alias != n.Table.Name && alias != "" {
		name += " " + catalog.QuoteIdentifier(alias)
	}
	out := e.path(n.Table, name, n.Path)
	var served, rest []tree.Expr
	for _, c := range tree.Conjuncts(n.Filter) {
		if slices.Contains(n.Path.Serves, c) {
			served = append(served, c)
		} else {
			rest = append(rest, c)
		}
	}
	e.fact(out, q, "Index Cond", tree.And(served))
	e.fact(out, q, "Filter", tree.And(rest))
	for _, s := range n.Shortcuts {
		short := e.path(n.Table, name, s.Path)
		e.fact(short, q, "Used Unless", s.Unless)
		out.add(short)
	}
	return out
}

func (e *explainer) path(t *catalog.Table, name string, p plan.Path) *Node {
	out := &Node{Name: "Seq Scan", On: "on " + name}
	if p.Index == nil && p.Sorted > 0 {
		p.Index = t.Clustered()
	}
	if p.Index != nil {
		out.Name, out.On = pick(p.Reverse, "Index Scan Backward", "Index Scan"), "using "+catalog.QuoteIdentifier(p.Index.Name)+" on "+name
	}
	for _, s := range p.Terms {
		out.Name = "Bitmap Heap Scan"
		out.add(&Node{Name: "Bitmap Index Scan", On: "on " + catalog.QuoteIdentifier(s.Index.Name)})
	}
	if p.Cursor != nil {
		out.Name = "Tid Scan"
	}
	for _, v := range p.Equal {
		if v.Query != nil {
			out.Facts = []Fact{{"Keys From", e.subplan(v.Query)}}
		}
	}
	for _, part := range p.Any {
		out.Name = "Index Union"
		out.add(e.path(t, name, part))
	}
	return out
}
