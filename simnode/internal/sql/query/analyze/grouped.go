package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// rewriteGrouped makes sure that a grouped query looks at nothing that differs within a
// group, and makes it read its grouping expressions from the group.
func (s *scope) rewriteGrouped() error {
	q := s.query
	if err := liftSets(q); err != nil || !q.Grouped {
		return err
	}
	g := &grouped{query: q, targets: s.groupTargets, keyed: s.noteKey}
	for _, e := range q.Groups {
		eachGroupingRef(e, func(*tree.GroupingRef) {
			g.err = sqlerr.New("42803", "grouping operations are not allowed in GROUP BY")
		})
	}
	for i := range q.Targets {
		if k := slices.Index(g.targets, i); k >= 0 {
			q.Targets[i] = g.ref(k)
		} else {
			q.Targets[i] = g.expr(q.Targets[i])
		}
	}
	q.Having = g.expr(q.Having)
	for i := range q.SetCalls {
		q.SetCalls[i] = g.expr(q.SetCalls[i]).(*tree.Call)
	}
	for _, w := range q.Windows {
		w.Partition = tree.MapAll(w.Partition, g.expr)
		for i := range w.Sort {
			w.Sort[i].Expr = g.expr(w.Sort[i].Expr)
		}
	}
	for _, a := range q.Aggregates {
		before := g.err
		a.Direct = tree.MapAll(a.Direct, g.expr)
		if e, ok := g.err.(*sqlerr.Error); ok && before == nil {
			e.Detail = "Direct arguments of an ordered-set aggregate must use only grouped columns."
		}
	}
	for _, c := range q.WindowCalls {
		c.Args = tree.MapAll(c.Args, g.expr)
		if c.Aggregate != nil {
			c.Aggregate.Args, c.Aggregate.Filter = tree.MapAll(c.Aggregate.Args, g.expr), g.expr(c.Aggregate.Filter)
		}
	}
	return g.err
}

// grouped rewrites expressions for a query with groups.
type grouped struct {
	query   *tree.Query
	targets []int              // see scope.groupTargets
	keyed   func(table uint32) // is told of each table whose primary key the query relies on
	err     error
}

// ref reads grouping expression i.
func (g *grouped) ref(i int) tree.Expr {
	x := g.query.Groups[i]
	return &tree.GroupRef{T: x.Type(), Index: i, Collation: tree.CollationOf(x)}
}

func (g *grouped) expr(e tree.Expr) tree.Expr {
	if e == nil || g.err != nil {
		return e
	}
	found := -1
	for i, x := range g.query.Groups { // of several alike, the one that is the first output
		if (found < 0 || g.targets[i] < g.targets[found]) && tree.Same(x, e) {
			found = i
		}
	}
	if found >= 0 {
		return g.ref(found)
	}
	switch e := e.(type) {
	case *tree.Cast:
		// In n::numeric(3, 1), the conversion alone may be a grouping expression.
		conversion := &tree.Cast{To: e.To, TypMod: types.NoTypmod, Arg: e.Arg}
		if e.TypMod >= 0 && e.Arg.Type() != e.To && slices.ContainsFunc(g.query.Groups, func(x tree.Expr) bool { return tree.Same(x, conversion) }) {
			return &tree.Cast{To: e.To, TypMod: e.TypMod, Arg: g.expr(conversion), Explicit: e.Explicit}
		}
	case *tree.GroupingRef:
		if e.Up > 0 {
			return e
		}
		return g.groupingRef(e)
	case *tree.Column:
		if e.Up == 0 && !g.dependent(e) {
			g.fail(e, "column \"%s\" must appear in the GROUP BY clause or be used in an aggregate function")
		}
		return e
	case *tree.WholeRow:
		if e.Up == 0 && !g.dependent(&tree.Column{Rel: e.Rel}) {
			g.fail(&tree.Column{Rel: e.Rel, At: e.At}, "column \"%s\" must appear in the GROUP BY clause or be used in an aggregate function")
		}
		return e
	case *tree.Subquery:
		g.subquery(e.Query)
		eachGroupingRef(&tree.Subquery{Query: e.Query}, func(ref *tree.GroupingRef) {
			ref.Groups, ref.Args = g.groupingRef(ref).Groups, nil
		})
	}
	return tree.MapChildren(e, g.expr)
}

// eachGroupingRef calls f with each GROUPING in e that belongs to the query of e and is not resolved yet.
func eachGroupingRef(e tree.Expr, f func(*tree.GroupingRef)) {
	tree.Walk(e, func(e tree.Expr, depth int) {
		if ref, ok := e.(*tree.GroupingRef); ok && ref.Up == depth && ref.Args != nil {
			f(ref)
		}
	}, nil)
}

// groupingRef finds the arguments of GROUPING among the grouping expressions.
func (g *grouped) groupingRef(e *tree.GroupingRef) *tree.GroupingRef {
	out := &tree.GroupingRef{}
	for _, arg := range e.Args {
		i := slices.IndexFunc(g.query.Groups, func(x tree.Expr) bool { return tree.Same(x, arg) })
		// As in PostgreSQL, a subquery can name only the plain columns among them.
		if _, plain := arg.(*tree.Column); i < 0 || e.Up > 0 && !plain {
			if g.err == nil {
				g.err = sqlerr.New("42803", "arguments to GROUPING must be grouping expressions of the associated query level").At(columnPlace(arg))
			}
			return e
		}
		out.Groups = append(out.Groups, i)
	}
	return out
}

// columnPlace is where a column is written, 0 for any other expression.
func columnPlace(e tree.Expr) int32 {
	if c, ok := e.(*tree.Column); ok {
		return c.At
	}
	return 0
}

func (g *grouped) fail(c *tree.Column, text string) {
	r := g.query.Rels[c.Rel]
	name := tree.SystemName(c.Attr)
	if c.Attr >= 0 {
		name = r.Columns[c.Attr].Name
	}
	g.err = sqlerr.New("42803", text, r.Name+"."+name).At(c.At)
}

// dependent reports whether a column is the same in all of a group: it is a grouping
// column, or its table's primary key is grouped by.
func (g *grouped) dependent(c *tree.Column) bool {
	q := g.query
	groups := func(attr int) bool {
		return slices.ContainsFunc(q.Groups, func(x tree.Expr) bool {
			have, ok := x.(*tree.Column)
			return ok && have.Up == 0 && have.Rel == c.Rel && have.Attr == attr
		})
	}
	if groups(c.Attr) {
		return true
	}
	t := cmp.Or(q.Rels[c.Rel].Table, q.Rels[c.Rel].View) // a partition is read as a view is
	if t == nil || t.Kind() == catalog.KindView || q.Sets != nil {
		return false
	}
	pk := t.KeyColumns()
	g.keyed(t.OID)
	return pk != nil && !slices.ContainsFunc(pk, func(i int) bool { return !groups(i) })
}

// subquery checks what a query inside reads of the groups. It sees a row of the group, so
// that nothing needs to be rewritten.
func (g *grouped) subquery(q *tree.Query) {
	tree.Refs(q, func(c *tree.Column) {
		if c.Up == 0 && g.err == nil && !g.dependent(c) {
			g.fail(c, "subquery uses ungrouped column \"%s\" from outer query")
		}
	})
}
