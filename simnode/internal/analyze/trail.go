package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/tree"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// recursiveTerm analyses the right side of a recursive union, and adds the columns of SEARCH and
// CYCLE to the CTE. See section 7.8.2 of the PostgreSQL manual.
func (s *scope) recursiveTerm(c *tree.CTE, n *ast.CTE, set *ast.SetOperation) (*tree.Query, error) {
	if n.Search == nil && n.Cycle == nil {
		return s.topQuery(set.Right, true)
	}
	if set.Left.Set != nil {
		return nil, sqlerr.New("0A000", "with a SEARCH or CYCLE clause, the left side of the UNION must be a SELECT")
	}
	if set.Right.Set != nil {
		return nil, sqlerr.New("42601", "with a SEARCH or CYCLE clause, the right side of the UNION must be a SELECT")
	}
	own := slices.Clip(c.Columns)
	c.Trail = &tree.Trail{}
	if err := cmp.Or(searchClause(c, n.Search), s.cycleClause(c, own, n.Cycle)); err != nil {
		return nil, err
	}
	c.Trail.Hidden = len(c.Columns) - len(own)
	right, err := s.topQuery(set.Right, true)
	if c.Trail.Hidden = 0; err != nil {
		return nil, err
	}
	if c.Trail.Rel = slices.IndexFunc(right.Rels, func(r *tree.Rel) bool { return r.CTE == c }); c.Trail.Rel < 0 {
		return nil, sqlerr.New("0A000",
			"with a SEARCH or CYCLE clause, the recursive reference to WITH query \"%s\" must be at the top level of its right-hand SELECT", c.Name)
	}
	if right.Grouped {
		return nil, sqlerr.Unsupported("SEARCH or CYCLE with GROUP BY in the recursive term")
	}
	return right, nil
}

func searchClause(c *tree.CTE, n *ast.Search) (err error) {
	if n == nil {
		return nil
	}
	if c.Trail.Search, err = trailColumns(c.Columns, n.Columns, "search", n.Position()); err != nil {
		return err
	}
	t := types.RecordArray
	if c.Trail.Breadth = n.Breadth; n.Breadth {
		t = types.RecordOID
	}
	return addTrailColumn(c, n.Sequence, t, "search sequence", n.Position())
}

func (s *scope) cycleClause(c *tree.CTE, own []tree.OutputColumn, n *ast.Cycle) (err error) {
	if n == nil {
		return nil
	}
	if c.Trail.Cycle, err = trailColumns(own, n.Columns, "cycle", n.Position()); err != nil {
		return err
	}
	written, marks := []ast.Expr{n.Value, n.Default}, make([]tree.Expr, 2)
	for i, e := range written {
		if marks[i], err = s.expr(e); err != nil {
			return err
		}
	}
	t, marks, err := s.Common("CYCLE", marks, written)
	if err != nil {
		return err
	}
	c.Trail.Marked, c.Trail.Unmarked = marks[0], marks[1]
	for _, i := range c.Trail.Cycle {
		err = cmp.Or(err, s.NeedEquality(own[i].Type, 0))
	}
	if n.Mark == n.Path {
		return sqlerr.New("42601", "cycle mark column name and cycle path column name are the same").At(n.Position())
	}
	return cmp.Or(err, s.NeedEquality(t, 0),
		addTrailColumn(c, n.Mark, t, "cycle mark", n.Position()), addTrailColumn(c, n.Path, types.RecordArray, "cycle path", n.Position()))
}

func trailColumns(columns []tree.OutputColumn, names []string, clause string, at int32) (out []int, err error) {
	for _, name := range names {
		i := slices.IndexFunc(columns, func(c tree.OutputColumn) bool { return c.Name == name })
		if i < 0 {
			return nil, sqlerr.New("42601", "%s column \"%s\" not in WITH query column list", clause, name).At(at)
		}
		if slices.Contains(out, i) {
			return nil, sqlerr.New("42701", "%s column \"%s\" specified more than once", clause, name).At(at)
		}
		out = append(out, i)
	}
	return out, nil
}

func addTrailColumn(c *tree.CTE, name string, t types.OID, what string, at int32) error {
	if slices.ContainsFunc(c.Columns, func(c tree.OutputColumn) bool { return c.Name == name }) {
		return sqlerr.New("42601", "%s column name \"%s\" already used in WITH query column list", what, name).At(at)
	}
	c.Columns = append(c.Columns, tree.OutputColumn{Name: name, Type: t, TypMod: types.NoTypmod})
	return nil
}
