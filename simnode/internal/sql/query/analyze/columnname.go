package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// anonymous is what PostgreSQL calls a column for which no better name is found.
const anonymous = "?column?"

// outputName is the name that PostgreSQL gives an output column without an alias.
func outputName(e ast.Expr) string {
	if name, _ := figureName(e); name != "" {
		return name
	}
	return anonymous
}

// figureName returns a name and how good it is: 2 for one that the user chose, 1
// for that of a type or construct, 0 for none.
func figureName(e ast.Expr) (string, int) {
	switch e := e.(type) {
	case *ast.ColumnRef:
		return e.Name, 2
	case *ast.Star:
		return e.Table, 2
	case *ast.Func:
		if e.Name == "" { // IS JSON
			return "", 0
		}
		return e.Name, 2
	case *ast.NullIf:
		return "nullif", 2
	case *ast.Coalesce:
		return "coalesce", 2
	case *ast.Extreme:
		if e.Least {
			return "least", 2
		}
		return "greatest", 2
	case *ast.Value:
		return e.Name, 2
	case *ast.Cast:
		if name, strength := figureName(e.Arg); strength > 1 {
			return name, strength
		}
		return e.Type.Name, 1
	case *ast.Case:
		if e.Else != nil {
			if name, strength := figureName(e.Else); strength > 1 {
				return name, strength
			}
		}
		return "case", 1
	case *ast.Collate:
		return figureName(e.Arg)
	case *ast.Array:
		return "array", 2
	case *ast.Row:
		return "row", 2
	case *ast.Grouping:
		return "grouping", 2
	case *ast.Subquery:
		return subqueryName(e)
	case *ast.Pick:
		for _, v := range slices.Backward(e.Steps) {
			if v.Name != "" {
				return v.Name, 2
			}
		}
		return figureName(e.Arg)
	default:
		return "", 0
	}
}

func subqueryName(e *ast.Subquery) (string, int) {
	switch e.Kind {
	case ast.SubExists:
		return "exists", 2
	case ast.SubArray:
		return "array", 2
	case ast.SubScalar:
		q := e.Query
		for q.Set != nil {
			q = q.Set.Left
		}
		if len(q.Targets) == 1 {
			if q.Targets[0].Name != "" {
				return q.Targets[0].Name, 2
			}
			return figureName(q.Targets[0].Expr)
		}
	}
	return "", 0
}

// nameDistance is how many letters to add, take away or change to make b of a.
func nameDistance(a, b string) int {
	to := []rune(b)
	row := make([]int, len(to)+1)
	for j := range row {
		row[j] = j
	}
	i := 0
	for _, from := range a {
		i++
		diagonal := row[0]
		row[0] = i
		for j := range to {
			change := diagonal
			if from != to[j] {
				change++
			}
			diagonal, row[j+1] = row[j+1], min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(to)]
}
