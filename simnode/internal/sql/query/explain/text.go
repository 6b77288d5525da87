package explain

import (
	"cmp"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// level is a query that is being described, with the subqueries of its expressions.
type level struct {
	query    *tree.Query
	names    map[*tree.Query]string
	subplans []*Node
}

// fact adds a line with an expression, if there is one.
func (e *explainer) fact(n *Node, q *tree.Query, name string, x tree.Expr) {
	if x != nil {
		n.Facts = append(n.Facts, Fact{name, e.text(q, x)})
	}
}

// text writes an expression of a query. Whatever only has a meaning in the plan is passed to
// package deparse as a column with that text.
func (e *explainer) text(q *tree.Query, x tree.Expr) string {
	o := deparse.Options{Namer: e.names, Columns: []string{}}
	x = tree.Map(q.Ungrouped(x), func(x tree.Expr) tree.Expr {
		text := e.reference(q, x)
		if text == "" {
			return x
		}
		o.Columns = append(o.Columns, text)
		return &tree.Column{T: x.Type(), TypMod: tree.TypmodOf(x), Attr: len(o.Columns) - 1}
	})
	if text, err := deparse.Expr(x, o); err == nil {
		return text
	}
	return unwritten
}

const unwritten = "(…)"

// reference names a value that comes from outside an expression; for others it gives "".
func (e *explainer) reference(q *tree.Query, x tree.Expr) string {
	switch x := x.(type) {
	case *tree.Param:
		return "$" + strconv.Itoa(x.N)
	case *tree.Column:
		r, name := e.levels[len(e.levels)-1-x.Up].query.Rels[x.Rel], tree.SystemName(x.Attr)
		if x.Attr >= 0 {
			name = catalog.QuoteIdentifier(r.Columns[x.Attr].Name)
		}
		if x.Up == 0 && len(q.Rels) == 1 || r.Name == "" {
			return name
		}
		return catalog.QuoteIdentifier(r.Name) + "." + name
	case *tree.WholeRow:
		return catalog.QuoteIdentifier(e.levels[len(e.levels)-1-x.Up].query.Rels[x.Rel].Name) + ".*"
	case *tree.AggRef:
		if x.Up > 0 {
			return unwritten
		}
		a := q.Aggregates[x.Index]
		return a.Name + "(" + pick(a.Distinct, "DISTINCT ", "") + cmp.Or(e.list(q, a.Args), "*") + ")"
	case *tree.WindowRef, *tree.SetRef, *tree.GroupingRef:
		return unwritten
	case *tree.Subquery:
		return "(" + e.subplan(x) + ")"
	}
	return ""
}

// subplan describes a subquery below its query, once, and gives its name.
func (e *explainer) subplan(s *tree.Subquery) string {
	here := e.levels[len(e.levels)-1]
	if here.names[s.Query] == "" {
		e.subplans++
		name := pick(e.planner.Varies(s.Query), "SubPlan ", "InitPlan ") + strconv.Itoa(e.subplans)
		here.names[s.Query], here.subplans = name, append(here.subplans, over(name, e.query(e.planner.Needed(s))))
	}
	return here.names[s.Query]
}
