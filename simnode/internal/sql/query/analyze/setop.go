package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// setQuery is UNION, INTERSECT or EXCEPT: a query over the relation of their result.
func (s *scope) setQuery(n *ast.Select) error {
	around := *s
	around.query, around.items = &tree.Query{}, nil
	set, columns, err := around.setOperation(n.Set)
	if err != nil {
		return err
	}
	if len(n.Locks) > 0 {
		return sqlerr.New("0A000", "%v is not allowed with UNION/INTERSECT/EXCEPT", n.Locks[0].Strength)
	}
	return s.overRel(n, &tree.Rel{Name: "*SELECT*", Set: set, Columns: columns}, n.Set.Kind.String())
}

func (s *scope) setOperation(n *ast.SetOperation) (*tree.SetOperation, []tree.OutputColumn, error) {
	left, err := s.nestedQuery(n.Left, true, 1)
	if err != nil {
		return nil, nil, err
	}
	right, err := s.nestedQuery(n.Right, true, 1)
	if err != nil {
		return nil, nil, err
	}
	return s.combine(n, left, right)
}

// combine brings the columns of two queries to common types.
func (s *scope) combine(n *ast.SetOperation, left, right *tree.Query) (*tree.SetOperation, []tree.OutputColumn, error) {
	what := n.Kind.String()
	if len(left.Columns) != len(right.Columns) {
		return nil, nil, sqlerr.New("42601", "each %s query must have the same number of columns", what).At(firstTarget(n.Right))
	}
	columns := slices.Clone(left.Columns)
	for i := range columns {
		l, r := left.Columns[i], right.Columns[i]
		both := []tree.Expr{&tree.Const{T: l.Type}, &tree.Const{T: r.Type}}
		// The left side of a long list is deep, so its place is looked up only for an error. CommonType blames the right.
		t, err := s.CommonType(what, both, []ast.Expr{nil, targetAt(n.Right, i)})
		if err != nil {
			return nil, nil, err
		}
		if !n.All || n.Kind != ast.SetUnion {
			if err := s.NeedEquality(t, 0); err != nil {
				return nil, nil, sqlerr.Placed(err, ast.Locate(targetAt(n.Left, i)))
			}
		}
		if err := s.retype(left, i, t, what); err != nil {
			return nil, nil, sqlerr.Placed(err, ast.Locate(targetAt(n.Left, i)))
		}
		if err := s.retype(right, i, t, what); err != nil {
			return nil, nil, sqlerr.Placed(err, ast.Locate(targetAt(n.Right, i)))
		}
		columns[i] = tree.OutputColumn{Name: l.Name, Type: t, TypMod: types.NoTypmod, Collation: cmp.Or(l.Collation, r.Collation)}
		if l.TypMod == r.TypMod && l.Type == r.Type {
			columns[i].TypMod = l.TypMod
		}
	}
	return &tree.SetOperation{Kind: n.Kind, All: n.All, Left: left, Right: right}, columns, nil
}

// firstTarget is where the select list of a query begins.
func firstTarget(n *ast.Select) int32 { return ast.Locate(targetAt(n, 0)) }

func targetAt(n *ast.Select, i int) ast.Expr {
	for n.Set != nil {
		n = n.Set.Left
	}
	switch {
	case n.Values != nil && i < len(n.Values[0]):
		return n.Values[0][i]
	case i < len(n.Targets):
		return n.Targets[i].Expr
	}
	return &ast.Const{}
}

// retype gives a query's column another type.
func (s *scope) retype(q *tree.Query, i int, t types.OID, what string) error {
	if q.Columns[i].Type == t {
		return nil
	}
	q.Columns = slices.Clone(q.Columns)
	sorted := slices.ContainsFunc(q.Sort, func(k tree.SortKey) bool { return k.Target == i }) || q.Distinct
	if r := onlyRel(q); r != nil && q.Columns[i].Type == types.Unknown {
		if err := s.retypeRel(r, i, t); err != nil {
			return err
		}
		c := *q.Targets[i].(*tree.Column)
		c.T = t
		q.Targets[i], q.Columns[i].Type = &c, t
		return nil
	}
	if !s.CanCoerce(q.Columns[i].Type, t, types.Implicit) {
		return sqlerr.New("42846", "%s could not convert type %s to %s", what, s.NameOf(q.Columns[i].Type), s.NameOf(t))
	}
	x, err := s.Coerce(q.Targets[i], t, types.Implicit, 0)
	if err != nil {
		return err
	}
	if sorted { // what it is sorted by stays as it was
		old := len(q.Targets)
		q.Targets = append(q.Targets, q.Targets[i])
		for k := range q.Sort {
			if q.Sort[k].Target == i {
				q.Sort[k].Target = old
			}
		}
	}
	q.Targets[i], q.Columns[i].Type, q.Columns[i].TypMod = x, t, types.NoTypmod
	return nil
}

// onlyRel is the relation of a query that only passes VALUES or a set operation on.
func onlyRel(q *tree.Query) *tree.Rel {
	if len(q.Rels) == 1 && (q.Rels[0].Set != nil || q.Rels[0].Name == "*VALUES*") {
		return q.Rels[0]
	}
	return nil
}

// retypeRel gives a column of literals a type.
func (s *scope) retypeRel(r *tree.Rel, i int, t types.OID) error {
	r.Columns = slices.Clone(r.Columns)
	r.Columns[i].Type = t
	for _, row := range r.Values {
		x, err := s.SettleUnknown(row[i], t, 0)
		if err != nil {
			return err
		}
		row[i] = x
	}
	return nil
}
