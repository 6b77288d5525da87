package analyze

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// queryExpr is a subquery in an expression.
func (s *scope) queryExpr(e *ast.Subquery) (tree.Expr, error) {
	if s.clause == clauseDefault || slices.Contains(overRow, s.clause) {
		return nil, sqlerr.New("0A000", "cannot use subquery in %s", strings.TrimSuffix(s.clause, "s")).At(e.Position())
	}
	if e.Kind == ast.SubExists && len(e.Query.Targets) == 1 {
		defer func(outer *ast.Star) { s.unreadStar = outer }(s.unreadStar)
		s.unreadStar, _ = e.Query.Targets[0].Expr.(*ast.Star)
	}
	q, err := s.subquery(e.Query)
	if err != nil {
		return nil, err
	}
	out := &tree.Subquery{Query: q, T: types.Bool}
	switch e.Kind {
	case ast.SubExists:
		out.Kind = tree.SubExists
		return out, nil
	case ast.SubAny, ast.SubAll:
		return s.compareQuery(e, out)
	}
	if len(q.Columns) != 1 {
		return nil, sqlerr.New("42601", "subquery must return only one column").At(e.Position())
	}
	out.Kind, out.T = tree.SubScalar, q.Columns[0].Type
	if e.Kind == ast.SubArray {
		out.Kind = tree.SubArray
		if base := s.Values.BaseType(out.T); base != out.T && s.Values.Elem(base) != 0 {
			return nil, sqlerr.Unsupported("ARRAY(SELECT …) of a domain over an array").At(e.Position())
		}
		if s.Values.Elem(out.T) != 0 {
			return out, nil // arrays make one of a higher dimension
		}
		if out.T = s.Values.Info(q.Columns[0].Type).Array; out.T == 0 {
			return nil, sqlerr.New("42704", "could not find array type for data type %s", s.NameOf(q.Columns[0].Type)).At(e.Position())
		}
	}
	return out, nil
}

// compareQuery is left op ANY (query), IN among them, and left op ALL (query).
func (s *scope) compareQuery(e *ast.Subquery, out *tree.Subquery) (tree.Expr, error) {
	out.Kind = tree.SubAny
	if e.Kind == ast.SubAll {
		out.Kind = tree.SubAll
	}
	lefts := []ast.Expr{e.Left}
	row, isRow := e.Left.(*ast.Row)
	if isRow {
		lefts = row.Fields
	}
	left, err := s.exprs(lefts)
	if err != nil {
		return nil, err
	}
	switch columns := len(out.Query.Columns); {
	case len(left) < columns:
		return nil, sqlerr.New("42601", "subquery has too many columns").At(e.Position())
	case len(left) > columns:
		return nil, sqlerr.New("42601", "subquery has too few columns").At(e.Position())
	}
	mine, theirs := make([]tree.Expr, len(left)), make([]tree.Expr, len(left))
	for i := range left {
		t := out.Query.Columns[i].Type
		if left[i].Type() == types.Unknown {
			if left[i], err = s.SettleUnknown(left[i], t, ast.Locate(lefts[i])); err != nil {
				return nil, err
			}
		}
		out.LeftSlots, out.RowSlots = append(out.LeftSlots, s.slot()), append(out.RowSlots, s.slot())
		mine[i] = hold(left[i], out.LeftSlots[i])
		theirs[i] = &tree.Held{T: t, Slot: out.RowSlots[i], Collation: tree.CommonCollation(out.Query.Targets[i])}
	}
	out.Left = left
	where := &ast.Op{At: e.At, Schema: e.Schema, Left: e.Left, Right: &ast.Const{At: e.At}}
	if isRow {
		out.Test, err = s.compareRows(e.Name, mine, theirs, where)
	} else {
		construct := "IN"
		out.Test, err = s.compare(e.Name, construct, mine[0], theirs[0], where)
	}
	out.Equal = e.Name == "=" && e.Kind == ast.SubAny && err == nil && !tree.Any(out.Test, isCustom)
	return out, err
}

// compareRows compares two rows field by field.
func (s *scope) compareRows(name string, left, right []tree.Expr, where *ast.Op) (tree.Expr, error) {
	if len(left) != len(right) {
		return nil, sqlerr.New("42601", "unequal number of entries in row expressions").At(where.Position())
	}
	if len(left) == 0 {
		return nil, sqlerr.New("0A000", "cannot compare rows of zero length").At(where.Position())
	}
	out := &tree.RowCompare{Op: name}
	less := ""
	switch name {
	case "=", "<>":
	case "<", "<=":
		less = "<"
	case ">", ">=":
		less = ">"
	default:
		return nil, sqlerr.New("0A000", "could not determine interpretation of row comparison operator %s", name).
			WithHint("Row comparison operators must be associated with btree operator families.").At(where.Position())
	}
	for i := range left {
		eq, err := s.compare("=", "row comparison", left[i], right[i], where)
		if err != nil {
			return nil, err
		}
		out.Equal = append(out.Equal, eq)
		if less == "" {
			continue
		}
		lt, err := s.compare(less, "row comparison", left[i], right[i], where)
		if err != nil {
			return nil, err
		}
		out.Less = append(out.Less, lt)
	}
	return out, nil
}
