package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// addTrail sets the Trail of c from the clauses of n, and appends their columns. analyse gives the
// marks of CYCLE their meaning.
func addTrail(c *tree.CTE, n *ast.CTE, v *convert.Converter, analyse func(ast.Expr) (tree.Expr, error)) error {
	own := slices.Clip(c.Columns)
	c.Trail = &tree.Trail{}
	return cmp.Or(searchClause(c, n.Search), cycleClause(c, own, n.Cycle, v, analyse))
}

func searchClause(c *tree.CTE, n *ast.Search) (err error) {
	if n == nil {
		return nil
	}
	if c.Trail.Search, err = positions(c.Columns, n.Columns, "search", n.Position()); err != nil {
		return err
	}
	t := types.RecordArray
	if c.Trail.Breadth = n.Breadth; n.Breadth {
		t = types.RecordOID
	}
	return addColumn(c, n.Sequence, t, "search sequence", n.Position())
}

func cycleClause(c *tree.CTE, own []tree.OutputColumn, n *ast.Cycle, v *convert.Converter, analyse func(ast.Expr) (tree.Expr, error)) (err error) {
	if n == nil {
		return nil
	}
	if c.Trail.Cycle, err = positions(own, n.Columns, "cycle", n.Position()); err != nil {
		return err
	}
	written, marks := []ast.Expr{n.Value, n.Default}, make([]tree.Expr, 2)
	for i, e := range written {
		if marks[i], err = analyse(e); err != nil {
			return err
		}
	}
	t, marks, err := v.Common("CYCLE", marks, written)
	if err != nil {
		return err
	}
	c.Trail.Marked, c.Trail.Unmarked = marks[0], marks[1]
	for _, i := range c.Trail.Cycle {
		err = cmp.Or(err, v.NeedEquality(own[i].Type, 0))
	}
	if n.Mark == n.Path {
		return sqlerr.New("42601", "cycle mark column name and cycle path column name are the same").At(n.Position())
	}
	return cmp.Or(err, v.NeedEquality(t, 0),
		addColumn(c, n.Mark, t, "cycle mark", n.Position()), addColumn(c, n.Path, types.RecordArray, "cycle path", n.Position()))
}

func positions(columns []tree.OutputColumn, names []string, clause string, at int32) (out []int, err error) {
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

func addColumn(c *tree.CTE, name string, t types.OID, what string, at int32) error {
	if slices.ContainsFunc(c.Columns, func(c tree.OutputColumn) bool { return c.Name == name }) {
		return sqlerr.New("42601", "%s column name \"%s\" already used in WITH query column list", what, name).At(at)
	}
	c.Columns = append(c.Columns, tree.OutputColumn{Name: name, Type: t, TypMod: types.NoTypmod})
	return nil
}
