package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (s *scope) join(j *ast.Join, before []*item) (tree.FromItem, []*item, error) {
	left, leftItems, err := s.fromItem(j.Left, before)
	if err != nil {
		return nil, nil, err
	}
	visible := slices.Concat(before, leftItems)
	if j.Kind != ast.JoinInner && j.Kind != ast.JoinLeft {
		visible = before // LATERAL may not refer to a side that can be missing
	}
	right, rightItems, err := s.fromItem(j.Right, visible)
	if err != nil {
		return nil, nil, err
	}
	items, err := joined(leftItems, rightItems)
	if err != nil {
		return nil, nil, err
	}
	out := &tree.Join{Kind: j.Kind, Left: left, Right: right}
	using := j.Using
	if j.Natural {
		using = commonNames(leftItems, rightItems)
	}
	switch {
	case using != nil:
		if items, err = s.using(out, j, using, leftItems, rightItems); err != nil {
			return nil, nil, err
		}
	case j.On != nil:
		inner := s.with("JOIN/ON", slices.Concat(items))
		if out.On, err = inner.condition(j.On, "JOIN/ON"); err != nil {
			return nil, nil, err
		}
	}
	for _, it := range items {
		it.inJoin = true
	}
	if j.Alias.Name != "" {
		it := &item{rel: -1, named: true, open: true, columns: openColumns(items)}
		if err := it.rename(j.Alias, j.Position()); err != nil {
			return nil, nil, err
		}
		items = []*item{it}
	}
	return out, items, nil
}

// condition analyses a boolean expression that must be true for a row to count.
func (s *scope) condition(e ast.Expr, construct string) (tree.Expr, error) {
	x, err := s.expr(e)
	if err != nil {
		return nil, err
	}
	return s.Boolean(x, construct, e)
}

// openColumns gives the columns that * would.
func openColumns(items []*item) []itemColumn {
	var out []itemColumn
	for _, it := range items {
		if it.open {
			out = append(out, it.columns...)
		}
	}
	return out
}

func commonNames(left, right []*item) []string {
	out := []string{}
	theirs := openColumns(right)
	for _, c := range openColumns(left) {
		if slices.ContainsFunc(theirs, func(o itemColumn) bool { return o.Name == c.Name }) {
			out = append(out, c.Name)
		}
	}
	return out
}

// using joins by the columns of equal names, which stand once and first in the result.
func (s *scope) using(out *tree.Join, j *ast.Join, names []string, left, right []*item) ([]*item, error) {
	merged := &item{rel: -1, open: true}
	if j.UsingAlias != "" {
		merged.name, merged.named = j.UsingAlias, true
	}
	out.Using = names
	all := &tree.Logic{}
	mine, theirs := openColumns(left), openColumns(right)
	for _, name := range names {
		l, err := usingColumn(&mine, name, "left", j)
		if err != nil {
			return nil, err
		}
		r, err := usingColumn(&theirs, name, "right", j)
		if err != nil {
			return nil, err
		}
		s.noteColumn(&l)
		s.noteColumn(&r)
		column, equal, err := s.merge(l, r, j)
		if err != nil {
			return nil, err
		}
		all.Args = append(all.Args, equal)
		merged.columns = append(merged.columns, column)
	}
	switch len(all.Args) {
	case 0:
	case 1:
		out.On = all.Args[0]
	default:
		out.On = all
	}
	if _, err := joined([]*item{merged}, slices.Concat(left, right)); err != nil {
		return nil, err
	}
	rest := &item{rel: -1, open: true, columns: slices.Concat(mine, theirs)}
	items := []*item{merged, rest}
	for _, it := range slices.Concat(left, right) {
		hidden := *it
		hidden.open = false
		items = append(items, &hidden)
	}
	return items, nil
}

// usingColumn takes a column of USING out of those of one side.
func usingColumn(columns *[]itemColumn, name, side string, j *ast.Join) (itemColumn, error) {
	found := -1
	for i, c := range *columns {
		if c.Name != name {
			continue
		}
		if found >= 0 {
			return itemColumn{}, sqlerr.New("42702", "common column name \"%s\" appears more than once in %s table", name, side).At(j.Position())
		}
		found = i
	}
	if found < 0 {
		return itemColumn{}, sqlerr.New("42703", "column \"%s\" specified in USING clause does not exist in %s table", name, side).At(j.Position())
	}
	c := (*columns)[found]
	*columns = slices.Delete(slices.Clone(*columns), found, found+1)
	return c, nil
}

// merge gives the column that stands for two that are equal, and their comparison.
func (s *scope) merge(l, r itemColumn, j *ast.Join) (itemColumn, tree.Expr, error) {
	where := &ast.Op{At: j.At, Left: &ast.Const{}, Right: &ast.Const{}}
	equal, err := s.compare("=", "JOIN/USING", l.value, r.value, where)
	if err != nil {
		return l, nil, err
	}
	t, both, err := s.Common("JOIN/USING", []tree.Expr{l.value, r.value}, []ast.Expr{where.Left, where.Right})
	if err != nil {
		return l, nil, err
	}
	out := l
	out.Type, out.TypMod = t, tree.CommonTypMod(both)
	switch j.Kind {
	case ast.JoinRight:
		out.value, out.TableOID, out.Attr = both[1], r.TableOID, r.Attr
	case ast.JoinFull:
		out.value, out.TableOID, out.Attr = &tree.Coalesce{T: t, Args: both}, 0, 0
	default:
		out.value = both[0]
	}
	return out, equal, nil
}
