package deparse

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// inner writes a query in parentheses.
func (w *writer) inner(q *tree.Query) {
	w.put("(")
	w.query(q, nil)
	w.put(")")
}

func (w *writer) setNameless(to bool) (restore func()) {
	before := w.nameless
	w.nameless = to
	return func() { w.nameless = before }
}

func (w *writer) subquery(e *tree.Subquery) {
	defer w.setNameless(true)()
	switch e.Kind {
	case tree.SubScalar:
		w.inner(e.Query)
	case tree.SubArray:
		w.put("ARRAY")
		w.inner(e.Query)
	case tree.SubExists:
		w.put(choose(e.Not, "(NOT ", ""), "(EXISTS ")
		w.inner(e.Query)
		w.put(")", choose(e.Not, ")", ""))
	case tree.SubAny, tree.SubAll, tree.SubCompare:
		w.comparison(e)
	default:
		w.fail("this subquery")
	}
}

func (w *writer) comparison(e *tree.Subquery) {
	if row, ok := e.Test.(*tree.RowCompare); ok && !e.Not {
		w.function("(", e.Left)
		op := row.Op + map[tree.SubKind]string{tree.SubAny: " ANY", tree.SubAll: " ALL"}[e.Kind]
		w.put(" ", choose(op == "= ANY", "IN", op), " ")
		w.inner(e.Query)
		w.put(")")
		return
	}
	test, ok := e.Test.(*tree.Call)
	if !ok || len(e.Left) != 1 || test.Operator() == "" || e.Kind == tree.SubCompare {
		w.fail("this comparison with a subquery")
		return
	}
	for i, slot := range e.LeftSlots {
		w.hold(slot, e.Left[i])
	}
	in := e.Kind == tree.SubAny && test.Operator() == "="
	out := e.Kind == tree.SubAll && test.Operator() == "<>" || e.Not // NOT IN
	w.put(choose(out, "(NOT (", "("))
	w.expr(test.Args[0], true)
	switch {
	case in || out:
		w.put(" IN ")
	default:
		w.put(" ", w.operator(test.Operator(), test), choose(e.Kind == tree.SubAny, " ANY ", " ALL "))
	}
	w.inner(e.Query)
	w.put(choose(out, "))", ")"))
}

// setOf gives the set operation that a query consists of, nil for any other query.
func setOf(q *tree.Query) *tree.SetOperation {
	if len(q.Rels) != 1 || q.Rels[0].Set == nil || q.Where != nil || q.Grouped {
		return nil
	}
	return q.Rels[0].Set
}

func (w *writer) setOperation(s *tree.SetOperation, columns []string) {
	w.side(s.Left, columns, setOf(s.Left) == nil || sameSet(setOf(s.Left), s))
	if w.endsWith(") ") {
		w.put(s.Kind.String(), " ")
	} else {
		w.line(w.indent, s.Kind.String()+" ")
	}
	w.put(choose(s.All, "ALL ", ""))
	w.line(w.indent, "")
	defer w.setNameless(true)()
	w.side(s.Right, columns, setOf(s.Right) == nil)
}

func sameSet(a, b *tree.SetOperation) bool { return a.Kind == b.Kind && a.All == b.All }

func (w *writer) side(q *tree.Query, columns []string, bare bool) {
	if !bare && len(q.OrderBy()) == 0 && q.Limit == nil && q.Offset == nil && q.CTEs == nil { // a set operation of another kind
		w.put("(")
		w.newline("", wide, 0)
		w.query(q, columns)
		w.newline(")", -wide, 0)
		w.put(" ")
		return
	}
	if bare = bare && len(q.OrderBy()) == 0 && q.Limit == nil && q.Offset == nil && q.CTEs == nil; !bare {
		w.put("(")
	}
	w.query(q, columns)
	if !bare {
		w.put(")")
	}
}
