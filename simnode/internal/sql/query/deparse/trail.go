package deparse

import "github.com/anywriter/anywriter/simnode/internal/sql/query/tree"

// trail writes SEARCH and CYCLE.
func (w *writer) trail(c *tree.CTE) {
	t := c.Trail
	if t == nil {
		return
	}
	clause := func(words string, columns []int, set int) {
		w.put(words)
		for i, column := range columns {
			w.comma(i)
			w.name(c.Columns[column].Name)
		}
		w.put(" SET ")
		w.name(c.Columns[set].Name)
	}
	if t.Search != nil {
		clause(choose(t.Breadth, " SEARCH BREADTH FIRST BY ", " SEARCH DEPTH FIRST BY "), t.Search, len(c.Query.Columns))
	}
	if t.Cycle == nil {
		return
	}
	clause(" CYCLE ", t.Cycle, len(c.Columns)-2)
	is := func(e tree.Expr, value bool) bool { k, ok := e.(*tree.Const); return ok && k.Value == value }
	if !is(t.Marked, true) || !is(t.Unmarked, false) {
		w.put(" TO ")
		w.expr(t.Marked, false)
		w.put(" DEFAULT ")
		w.expr(t.Unmarked, false)
	}
	w.put(" USING ")
	w.name(c.Columns[len(c.Columns)-1].Name)
}
