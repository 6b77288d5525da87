package explain

import (
	"context"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Node is a step of a plan.
type Node struct {
	Name  string // as Seq Scan
	On    string // what the text says behind the name
	Facts []Fact
	Below []*Node
	Cost  float64
	Rows  float64
	// Actual is nil for a step that was not measured.
	Actual *plan.Actual
}

// Fact is a line about a node. In JSON, plain facts have their names, too.
type Fact struct{ Name, Value string }

// Of describes a statement.
func Of(ctx context.Context, s *tree.Statement, names deparse.Namer, db plan.Database) (*Node, error) {
	return Planned(s, names, &plan.Planner{Ctx: ctx, DB: db, Functions: s.Functions})
}

// Planned describes a statement by the plans and measurements that a planner has of it.
func Planned(s *tree.Statement, names deparse.Namer, planner *plan.Planner) (*Node, error) {
	e := &explainer{names: names, planner: planner}
	out := e.command(s.Command)
	return out, e.err
}

type explainer struct {
	names    deparse.Namer
	planner  *plan.Planner
	levels   []*level // the queries that are being described, the inner ones last
	subplans int
	err      error
}

func (e *explainer) command(c tree.Command) *Node {
	change := func(what string, t *catalog.Table, q *tree.Query, outputs ...tree.Expr) *Node {
		n := &Node{Name: what, On: "on " + catalog.QuoteIdentifier(t.Name)}
		if q != nil {
			n.add(e.query(q, outputs...))
			n.Rows = 0
		}
		return n
	}
	switch c := c.(type) {
	case *tree.Query:
		return e.query(c)
	case *tree.Insert:
		return change("Insert", c.Table, c.Source)
	case *tree.Update:
		var values []tree.Expr
		for _, s := range c.Set {
			values = append(values, s.Value)
		}
		return change("Update", c.Table, c.Query, values...)
	case *tree.Delete:
		return change("Delete", c.Table, c.Query)
	case *tree.Merge:
		return change("Merge", c.Table, c.Query)
	}
	return &Node{Name: "Result"}
}

// add puts a node below; a step costs what it reads and a little for each row.
func (n *Node) add(below *Node) *Node {
	n.Below = append(n.Below, below)
	n.Cost += below.Cost
	n.Rows = max(n.Rows, below.Rows)
	return n
}

func over(name string, below *Node, facts ...Fact) *Node {
	n := (&Node{Name: name, Facts: facts}).add(below)
	n.Cost += below.Rows / 100
	return n
}

// query describes a query; outputs are what a command computes of its rows.
func (e *explainer) query(q *tree.Query, outputs ...tree.Expr) *Node {
	p, err := e.planner.Query(q)
	if err != nil {
		e.err = err
		return &Node{}
	}
	q = p.Query
	here := &level{query: q, names: map[*tree.Query]string{}}
	e.levels = append(e.levels, here)
	defer func() { e.levels = e.levels[:len(e.levels)-1] }()
	n := e.node(q, p.Root)
	if p.Gate != nil {
		n = over("Result", n)
		e.fact(n, q, "One-Time Filter", p.Gate)
	}
	for _, c := range q.CTEs {
		n.Below = append(n.Below, over("CTE "+c.Name, e.cte(c)))
	}
	if last := e.steps(p, n); last != n {
		n, last.Actual = last, e.planner.Actuals[p]
	}
	e.list(q, slices.Concat(q.Targets, outputs)) // for their subqueries
	n.Below = append(n.Below, here.subplans...)
	n.Rows, n.Cost = max(p.Rows, 1), p.Cost/100
	return n
}

func (e *explainer) cte(c *tree.CTE) *Node {
	if c.Query == nil {
		return e.command(c.Command)
	}
	if !c.Recursive {
		return e.query(c.Query)
	}
	defer e.planner.Inside(c)()
	n := e.query(c.Query)
	n.Name = "Recursive Union"
	return n
}

// steps puts what a query does with the rows of FROM above their node.
func (e *explainer) steps(p *plan.Plan, n *Node) *Node {
	q := p.Query
	if q.Grouped {
		if keys := e.list(q, q.Groups); keys == "" {
			n = over("Aggregate", n)
			n.Rows = 1
		} else {
			n = over(pick(p.Sorted > 0, "GroupAggregate", "HashAggregate"), n, Fact{"Group Key", keys})
		}
		e.fact(n, q, "Filter", q.Having)
	}
	if len(q.WindowCalls) > 0 {
		n = over("WindowAgg", n)
	}
	if len(q.SetCalls) > 0 {
		n = over("ProjectSet", n)
	}
	if p.Sorted < len(q.Sort) {
		n = over("Sort", n, Fact{"Sort Key", e.sortKeys(q, q.Sort)})
		if p.Sorted > 0 {
			n.Name, n.Facts = "Incremental Sort", append(n.Facts, Fact{"Presorted Key", e.sortKeys(q, q.Sort[:p.Sorted])})
		}
	}
	if q.Distinct {
		n = over("Unique", n)
	}
	if len(q.Locks) > 0 {
		n = over("LockRows", n)
	}
	if q.Limit != nil || q.Offset != nil {
		n = over("Limit", n)
	}
	return n
}

func (e *explainer) sortKeys(q *tree.Query, keys []tree.SortKey) string {
	var out []string
	for _, k := range keys {
		text := e.text(q, q.Targets[k.Target])
		if k.Desc {
			text += " DESC"
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func (e *explainer) list(q *tree.Query, list []tree.Expr) string {
	var out []string
	for _, x := range list {
		out = append(out, e.text(q, x))
	}
	return strings.Join(out, ", ")
}

func pick(cond bool, a, b string) string {
	if cond {
		return a
	}
	return b
}

func kind(k ast.JoinKind) string {
	switch k {
	case ast.JoinLeft:
		return " Left"
	case ast.JoinRight:
		return " Right"
	case ast.JoinFull:
		return " Full"
	}
	return ""
}

func (e *explainer) relation(out *Node, r *tree.Rel) {
	out.On = "on " + catalog.QuoteIdentifier(r.Name)
	switch {
	case r.Query != nil:
		out.Name = "Subquery Scan"
		out.add(e.query(r.Query))
	case r.Table != nil:
		out.Name = "Seq Scan"
	case r.CTE != nil:
		out.Name = "CTE Scan"
	case r.Set != nil:
		out.Name, out.On = "Append", ""
		if r.Set.Kind != ast.SetUnion {
			out.Name = "SetOp " + r.Set.Kind.String()
		}
		out.add(e.query(r.Set.Left)).add(e.query(r.Set.Right))
	case r.Calls != nil:
		out.Name = "Function Scan"
	default:
		out.Name, out.On = "Values Scan", `on "*VALUES*"`
	}
}
