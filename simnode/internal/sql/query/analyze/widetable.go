package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// A scope costs as much as its table has columns. A table may have an expression for each column, so the
// expressions of a wide table get a scope with only the columns that they name.

// wideColumns is the number of columns from which their scope costs more than a short expression.
const wideColumns = 32

// overNamedColumns calls analyse, which analyses e over rows of a table and reads no other relation. It passes t, or a table
// that stands in for t.
func overNamedColumns(t *catalog.Table, e ast.Expr, analyse func(*catalog.Table) (tree.Expr, int, error)) (tree.Expr, int, error) {
	if t == nil || len(t.Columns) < wideColumns || t.IsPart() || t.View != nil || t.System() {
		return analyse(t)
	}
	var positions []int
	if !addNamedColumns(&positions, t, e) {
		return analyse(t)
	}
	narrow := &catalog.Table{OID: t.OID, Schema: t.Schema, Name: t.Name}
	for _, i := range positions {
		narrow.Columns = append(narrow.Columns, t.Columns[i])
	}
	x, slots, err := analyse(narrow)
	if err != nil {
		return analyse(t) // whose hint may name another column
	}
	return tree.Map(x, func(e tree.Expr) tree.Expr {
		c, ok := e.(*tree.Column)
		if !ok {
			return e
		}
		moved := *c
		moved.Attr = positions[c.Attr]
		return &moved
	}), slots, nil
}

// addNamedColumns adds the positions of the columns that e names. It reports false if e may read others too.
func addNamedColumns(positions *[]int, t *catalog.Table, e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Subquery, *ast.Star:
		return false
	case *ast.ColumnRef:
		i, ok := t.Column(e.Name)
		if ok && !slices.Contains(*positions, i) {
			*positions = append(*positions, i)
		}
		return ok && !t.Columns[i].Virtual
	}
	return !slices.ContainsFunc(ast.Children(e), func(child ast.Expr) bool { return !addNamedColumns(positions, t, child) })
}
