package deparse

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// expr writes an expression. Casts that SQL makes on its own are written only with
// implicit.
func (w *writer) expr(e tree.Expr, implicit bool) {
	switch e := e.(type) {
	case *tree.Const:
		w.constant(e.T, w.Reshape.value(e), true)
	case *tree.Column:
		w.column(e)
	case *tree.Param:
		w.param(e)
	case *tree.Held:
		if x, ok := w.held[e.Slot]; ok {
			w.expr(x, implicit)
			return
		}
		w.fail("this expression")
	case *tree.Call:
		w.call(e)
	case *tree.Cast:
		w.cast(e, implicit)
	case *tree.Logic:
		w.logic(e)
	case *tree.Not:
		w.not(e)
	case *tree.IsNull:
		w.test(e, e.Arg, true, choose(e.Not, " IS NOT NULL", " IS NULL"))
	case *tree.IsBool:
		want := map[types.Datum]string{true: "TRUE", false: "FALSE", nil: "UNKNOWN"}[e.Want]
		w.test(e, e.Arg, false, choose(e.Not, " IS NOT ", " IS ")+want)
	case *tree.In:
		w.in(e)
	case *tree.Distinct:
		if e.Not {
			w.not(&tree.Not{Arg: &tree.Distinct{Eq: e.Eq}})
			return
		}
		w.binary(e, e.Eq.Args[0], "IS DISTINCT FROM", e.Eq.Args[1])
	case *tree.Coalesce:
		w.function("COALESCE", e.Args)
	case *tree.Extreme:
		w.function(choose(e.Least, "LEAST", "GREATEST"), e.Args)
	case *tree.Case:
		w.caseExpr(e)
	default:
		w.compound(e, implicit)
	}
}

func choose(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

func (w *writer) compound(e tree.Expr, implicit bool) {
	switch e := e.(type) {
	case *tree.NullIf:
		w.hold(e.Slot, e.Arg)
		w.function("NULLIF", e.Eq.Args)
	case *tree.AnyAll:
		w.anyAll(e)
	case *tree.Array:
		w.array(e.T, e.Items)
	case *tree.Row:
		w.row(e)
	case *tree.RowCompare:
		w.rowCompare(e)
	case *tree.Collate:
		w.parens(func() {
			w.operand(e.Arg, implicit, e)
			w.put(" COLLATE ")
			w.put(w.Namer.CollationName(e.Collation))
		})
	case *tree.Field:
		w.put("(")
		w.expr(e.Arg, true)
		w.put(").")
		w.name(w.Reshape.fieldName(e))
	case *tree.Subscript:
		w.subscript(e)
	case *tree.WholeRow:
		w.wholeRow(e)
	default:
		w.queryExpr(e)
	}
}

func (w *writer) row(e *tree.Row) {
	w.put("ROW(")
	for i, item := range w.Reshape.items(e) {
		w.comma(i)
		w.item(item)
	}
	w.put(")")
	if e.T != types.RecordOID {
		w.put("::", w.typeName(e.T, types.NoTypmod))
	}
}

// item writes an element of a list in which t.* alone would mean the columns of t.
func (w *writer) item(e tree.Expr) {
	w.expr(e, true)
	if row, ok := e.(*tree.WholeRow); ok {
		w.put("::", w.typeName(row.T, types.NoTypmod))
	}
}

func (w *writer) hold(slot int, e tree.Expr) {
	if w.held == nil {
		w.held = map[int]tree.Expr{}
	}
	w.held[slot] = e
}

// quote writes a string literal.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

func (w *writer) column(e *tree.Column) {
	if w.Columns != nil && len(w.levels) <= 1 && e.Attr >= 0 {
		w.put(w.Columns[e.Attr])
		return
	}
	w.queryColumn(e)
}

func (w *writer) function(name string, args []tree.Expr) {
	w.put(name, "(")
	w.list(args)
	w.put(")")
}

func (w *writer) call(e *tree.Call) {
	switch {
	case e.JSON != nil:
		w.sqlJSON(e)
	case e.Keyword != "":
		w.put(e.Keyword)
	case e.Operator() != "" && len(e.Args) == 1:
		w.parens(func() {
			w.put(w.operator(e.Operator(), e), " ")
			w.operand(e.Args[0], true, e)
		})
	case e.Operator() != "":
		w.binary(e, e.Args[0], w.operator(e.Operator(), e), e.Args[1])
	case e.Syntax && w.syntax(e):
	default:
		w.put(choose(e.Fn.OID == 0, e.Fn.Name, w.Namer.FunctionName(e.Fn.OID)), "(")
		w.arguments(e)
		w.put(")")
	}
}

// arguments writes those of a function as the call has them: with their names, and without defaults.
func (w *writer) arguments(e *tree.Call) {
	written := e.Written
	if written == nil {
		for i := range e.Args {
			written = append(written, tree.WrittenArg{Index: i})
		}
	}
	for i, arg := range written {
		w.comma(i)
		w.put(choose(e.Variadic && arg.Index == len(e.Args)-1, "VARIADIC ", ""))
		if arg.Name != "" {
			w.name(arg.Name)
			w.put(" => ")
		}
		w.expr(e.Args[arg.Index], true)
	}
}

func (w *writer) operator(name string, e *tree.Call) string {
	if e.Custom != nil && e.Custom.OID != 0 {
		return w.Namer.UserOperatorName(name, e.Custom.OID)
	}
	return w.Namer.OperatorName(name, e.Fn.OID)
}

func (w *writer) binary(parent, left tree.Expr, op string, right tree.Expr) {
	w.parens(func() {
		w.operand(left, true, parent)
		w.put(" ", op, " ")
		w.operand(right, true, parent)
	})
}

func (w *writer) test(parent, arg tree.Expr, implicit bool, test string) {
	w.parens(func() {
		w.operand(arg, implicit, parent)
		w.put(test)
	})
}

func (w *writer) logic(e *tree.Logic) {
	w.parens(func() {
		for i, arg := range e.Args {
			if i > 0 {
				w.put(choose(e.Or, " OR ", " AND "))
			}
			w.operand(arg, false, e)
		}
	})
}

func (w *writer) not(e *tree.Not) {
	w.parens(func() {
		w.put("NOT ")
		w.operand(e.Arg, false, e)
	})
}

// cast writes what a cast converts, and the cast itself if it was written or must be seen.
func (w *writer) cast(e *tree.Cast, implicit bool) {
	if e.Keyword != "" {
		w.put(e.Keyword)
		return
	}
	if !e.Explicit && !implicit {
		w.operand(e.Arg, false, e)
		return
	}
	arg := e.Arg
	if inner, ok := arg.(*tree.Cast); ok && inner.To == e.To && inner.TypMod < 0 && e.TypMod >= 0 {
		arg = inner.Arg // a cast and the fitting to its modifier are one
	}
	if c, ok := arg.(*tree.Const); ok && c.T == e.To {
		w.constant(c.T, c.Value, false)
	} else {
		w.parens(func() { w.operand(arg, false, e) })
	}
	w.put("::", w.typeName(e.To, e.TypMod))
}

func (w *writer) array(t types.OID, items []tree.Expr) {
	w.put("ARRAY[")
	w.list(items)
	w.put("]")
	if len(items) == 0 {
		w.put("::", w.typeName(t, types.NoTypmod))
	}
}

// in writes IN as the comparison with an array that it is to PostgreSQL.
func (w *writer) in(e *tree.In) {
	w.hold(e.Slot, e.Arg)
	if len(e.Tests) == 1 {
		t := e.Tests[0]
		w.binary(t, t.Args[0], w.operator(choose(e.Not, "<>", "="), t), t.Args[1])
		return
	}
	ofArrays := strings.HasSuffix(w.typeName(e.Tests[0].Args[1].Type(), types.NoTypmod), "[]")
	if ofArrays || slices.ContainsFunc(e.Tests, comparesColumn) {
		w.logic(inAsLogic(e, ofArrays))
		return
	}
	var items []tree.Expr
	cast := types.OID(0)
	for _, t := range e.Tests {
		item := t.Args[1]
		if c, ok := item.(*tree.Cast); ok && !c.Explicit && c.Arg.Type() == e.Arg.Type() {
			item, cast = c.Arg, c.To
		}
		items = append(items, item)
	}
	w.parens(func() {
		w.operand(e.Tests[0].Args[0], true, e)
		w.put(" ", w.operator(choose(e.Not, "<>", "="), e.Tests[0]), choose(e.Not, " ALL (", " ANY ("))
		if cast != 0 {
			w.parens(func() { w.array(0, items) })
			w.put("::", w.typeName(cast, types.NoTypmod), "[]")
		} else {
			w.array(0, items)
		}
		w.put(")")
	})
}

func comparesColumn(test *tree.Call) bool { return readsColumn(test.Args[1]) }

// inAsLogic returns an IN whose items make no single array. As in PostgreSQL, several items that read no
// column still make one, which comes first.
func inAsLogic(e *tree.In, ofArrays bool) *tree.Logic {
	all, constants := &tree.Logic{Or: !e.Not}, *e
	constants.Tests = slices.DeleteFunc(slices.Clone(e.Tests), comparesColumn)
	hasArray := len(constants.Tests) > 1 && !ofArrays
	if hasArray {
		all.Args = append(all.Args, &constants)
	}
	for _, t := range e.Tests {
		if !hasArray || comparesColumn(t) {
			one := *t
			one.Op, one.Custom = choose(e.Not, "<>", "="), nil
			all.Args = append(all.Args, &one)
		}
	}
	return all
}

func (w *writer) anyAll(e *tree.AnyAll) {
	test, ok := e.Test.(*tree.Call)
	if !ok || test.Operator() == "" || len(test.Args) != 2 {
		w.fail("this comparison with an array")
		return
	}
	w.hold(e.Slot, e.Arg)
	w.parens(func() {
		w.operand(test.Args[0], true, e)
		w.put(" ", w.operator(test.Operator(), test), choose(e.All, " ALL (", " ANY ("))
		if c, ok := test.Args[1].(*tree.Cast); ok && !c.Explicit {
			w.parens(func() { w.expr(e.Array, true) })
			w.put("::", w.typeName(c.To, types.NoTypmod), "[]")
		} else {
			w.operand(e.Array, true, e)
		}
		w.put(")")
	})
}

func (w *writer) rowCompare(e *tree.RowCompare) {
	var left, right []tree.Expr
	for _, pair := range e.Equal {
		c, ok := pair.(*tree.Call)
		if !ok {
			w.fail("this comparison of rows")
			return
		}
		left, right = append(left, c.Args[0]), append(right, c.Args[1])
	}
	w.put("(")
	w.function("ROW", left)
	w.put(" ", e.Op, " ")
	w.function("ROW", right)
	w.put(")")
}

func (w *writer) subscript(e *tree.Subscript) {
	if _, plain := e.Arg.(*tree.Column); plain {
		w.expr(e.Arg, true)
	} else {
		w.put("(")
		w.expr(e.Arg, true)
		w.put(")")
	}
	for _, b := range e.Steps {
		w.bounds(b, e.Slice)
	}
}

func (w *writer) bounds(b tree.Bounds, slice bool) {
	w.put("[")
	if b.Low != nil {
		w.expr(b.Low, false)
	}
	if slice {
		w.put(":")
		if b.High != nil {
			w.expr(b.High, false)
		}
	}
	w.put("]")
}

const step = 4 // PostgreSQL's PRETTYINDENT_STD

func (w *writer) caseExpr(e *tree.Case) {
	if column := e.TableOIDColumn(); column != nil {
		w.column(column)
		return
	}
	w.newline("CASE", 0, step)
	if e.Arg != nil {
		w.put(" ")
		w.expr(e.Arg, true)
	}
	for _, when := range e.Whens {
		w.newline("WHEN ", 0, 0)
		cond := when.Cond
		if c, ok := cond.(*tree.Call); ok && e.Arg != nil && len(c.Args) == 2 {
			cond = c.Args[1] // what the argument is compared with
		}
		w.expr(cond, false)
		w.put(" THEN ")
		w.expr(when.Result, true)
	}
	w.newline("ELSE ", 0, 0)
	if e.Else != nil {
		w.expr(e.Else, true)
	} else {
		w.constant(e.T, nil, true)
	}
	w.newline("END", -step, 0)
}
