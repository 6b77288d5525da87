package deparse

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// operand writes a part of a larger expression, in parentheses if the short form needs
// them there.
func (w *writer) operand(e tree.Expr, implicit bool, parent tree.Expr) {
	need := w.Pretty && !stands(e, parent)
	if need {
		w.put("(")
	}
	w.expr(e, implicit)
	if need {
		w.put(")")
	}
}

// stands reports whether an expression needs no parentheses inside its parent: the rules
// of PostgreSQL's isSimpleNode.
func stands(e, parent tree.Expr) bool {
	switch e := e.(type) {
	case *tree.Cast:
		c := pgdata.FindCast(e.Arg.Type(), e.To)
		return e.Keyword != "" || c != nil && c.Method == 'f' || stands(e.Arg, e)
	case *tree.Call:
		if isJSONPredicate(e) {
			return separated(parent)
		}
		return e.Operator() == "" || besideOperator(e, parent)
	case *tree.Logic:
		outer, ok := parent.(*tree.Logic)
		return ok && (outer.Or || !e.Or)
	case *tree.Not:
		_, ok := parent.(*tree.Logic)
		return ok
	case *tree.IsNull, *tree.IsBool, *tree.Distinct, *tree.Subquery:
		return separated(parent)
	case *tree.In:
		return len(e.Tests) == 1 && separated(parent)
	case *tree.AnyAll, *tree.RowCompare, *tree.Collate:
		return false
	}
	return true
}

// separated reports whether a parent sets its parts apart by itself.
func separated(parent tree.Expr) bool {
	switch parent.(type) {
	case *tree.Logic, *tree.Not, *tree.Array, *tree.Row, *tree.Coalesce, *tree.Extreme, *tree.NullIf, *tree.Case:
		return true
	}
	return false
}

func besideOperator(e *tree.Call, parent tree.Expr) bool {
	outer, ok := parent.(*tree.Call)
	if !ok || outer.Operator() == "" {
		return separated(parent)
	}
	const low, high = "+-", "*/%"
	rank := func(op string) int {
		switch {
		case len(op) == 1 && strings.Contains(low, op):
			return 1
		case len(op) == 1 && strings.Contains(high, op):
			return 2
		}
		return 0
	}
	mine, theirs := rank(e.Operator()), rank(outer.Operator())
	if mine == 0 || theirs == 0 || len(e.Args) != 2 || len(outer.Args) != 2 {
		return false
	}
	return mine > theirs || mine == theirs && outer.Args[0] == tree.Expr(e)
}

func readsColumn(x tree.Expr) bool {
	return tree.Any(x, func(e tree.Expr) bool { _, ok := e.(*tree.Column); return ok })
}
