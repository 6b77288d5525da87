package analyze

import (
	"errors"
	"iter"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Precedence says what a name means that both a column and a variable have.
type Precedence uint8

// The precedences. PL/pgSQL's usual one is neither: 42702.
const (
	NeitherFirst Precedence = iota
	ColumnFirst
	VariableFirst
)

// Variable is a value that a statement of a function reads by a name. It is parameter N of
// the statement.
type Variable struct {
	N       int
	Type    types.OID
	TypMod  int32
	Fields  []types.Field // of a record
	Collate string        // the name in the COLLATE clause of its declaration, if any
	// Collation applies without such a clause. It is that of a field, a %TYPE column or the call.
	Collation collation.Collation
}

// Variables are the names that a statement of a function sees beside columns.
type Variables interface {
	// Find gives what a name of one to three parts means, "$1" among them; nil if it is no
	// variable. It chooses the numbers of the parameters.
	Find(names []string) (*Variable, error)
	// Rows finds a transition table: the parameter has its rows as []types.Row.
	Rows(name string) *Variable
	Precedence() Precedence
	// Function is the function whose body has the statement.
	Function() *catalog.Function
}

// variable makes a parameter of what a name means; nil if it is no variable.
func (a *analyzer) variable(names ...string) (tree.Expr, error) {
	v, err := a.Variables.Find(names)
	if v == nil || err != nil {
		return nil, err
	}
	if v.Collate != "" && tree.IsText(a.Values.BaseType(v.Type)) {
		name, err := a.Collation(ast.Name{Name: v.Collate})
		if err != nil {
			return nil, err
		}
		return &tree.Collate{Arg: a.read(v), Collation: name, Implicit: true}, nil
	}
	return a.withCollation(a.read(v), v.Collation), nil
}

func (a *analyzer) read(v *Variable) tree.Expr {
	for len(a.Params) < v.N {
		a.Params = append(a.Params, types.Unknown)
	}
	a.Params[v.N-1] = v.Type
	return &tree.Param{N: v.N, T: v.Type, Fields: v.Fields}
}

// namedValue returns the variable that a name means, or a field of it; nil if it means neither.
func (s *scope) namedValue(names []string, at ast.At) (tree.Expr, error) {
	if f := s.standardBody(); f != nil {
		return s.argument(f, names, at)
	}
	return s.variable(names...)
}

// columnOrVariable finds what a name means inside a function.
func (s *scope) columnOrVariable(c *ast.ColumnRef) (tree.Expr, error) {
	names := []string{c.Name}
	if c.Table != "" {
		names = []string{c.Table, c.Name}
	}
	if c.Schema != "" {
		names = []string{c.Schema, c.Table, c.Name}
	}
	v, noField := s.namedValue(names, c.At)
	precedence := s.Variables.Precedence()
	if v != nil && precedence == VariableFirst {
		return v, nil
	}
	x, err := s.onlyColumn(c)
	switch e := (*sqlerr.Error)(nil); {
	case noField != nil && (err != nil || precedence != ColumnFirst): // even if a table of the record's name has the column
		return nil, sqlerr.Placed(noField, c.Position())
	case v == nil || err == nil && precedence == ColumnFirst:
		return x, err
	case err == nil:
		return nil, errVariableOrColumn(names, c.Position())
	case errors.As(err, &e) && (e.Code == "42703" || e.Code == "42P01"):
		return v, nil
	}
	return nil, err
}

func errVariableOrColumn(names []string, position int32) error {
	return sqlerr.New("42702", "column reference \"%s\" is ambiguous", strings.Join(names, ".")).
		WithDetail("It could refer to either a PL/pgSQL variable or a table column.").At(position)
}

// starRelation finds the relation that qualifies a star. It returns nil if a record variable of that name goes first.
func (s *scope) starRelation(e *ast.Star) (it *item, up int, err error) {
	it, up = s.named(e.Schema, e.Table)
	if it == nil || s.Variables == nil || s.Variables.Precedence() == ColumnFirst {
		return it, up, nil
	}
	switch v, _ := s.starVariable(e); {
	case v == nil, v.Type() != types.RecordOID && fieldsOf(v, s.analyzer) == nil: // an unassigned record has no fields yet
		return it, up, nil
	case s.Variables.Precedence() == VariableFirst:
		return nil, 0, nil
	default:
		return nil, 0, errVariableOrColumn([]string{e.Table, "*"}, e.Position())
	}
}

// starVariable is namedValue for the qualifier of a star.
func (s *scope) starVariable(e *ast.Star) (tree.Expr, error) {
	if e.Schema != "" {
		return s.namedValue([]string{e.Schema, e.Table}, e.At)
	}
	return s.namedValue([]string{e.Table}, e.At)
}

// variableStar expands a record to its fields; nil if the name is no variable's.
func (s *scope) variableStar(e *ast.Star) ([]tree.Expr, []tree.OutputColumn, error) {
	v, err := s.starVariable(e)
	if v == nil || err != nil {
		return nil, nil, err
	}
	if s.standardBody() != nil {
		return s.spreadFields(v, &ast.Pick{At: e.At, Arg: e})
	}
	var exprs []tree.Expr
	var columns []tree.OutputColumn
	for i, f := range fieldsOf(v, s.analyzer) {
		exprs = append(exprs, &tree.Field{T: f.Type, TypMod: f.TypMod, Arg: v, Index: i, Name: f.Name, Collation: f.Collation})
		columns = append(columns, tree.OutputColumn{Name: f.Name, Type: f.Type, TypMod: f.TypMod})
	}
	return exprs, columns, nil
}

// transitionRel makes a relation of the rows of a transition table; nil if the name is none's.
func (s *scope) transitionRel(name string) *tree.Rel {
	if s.Variables == nil {
		return nil
	}
	v := s.Variables.Rows(name)
	if v == nil {
		return nil
	}
	rows := func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			for _, row := range args[0].([]types.Row) {
				if !yield(&types.Record{Fields: v.Fields, Values: row}, nil) {
					return
				}
			}
		}
	}
	call := &tree.Call{
		T: types.RecordOID, Sets: true, Fields: v.Fields, Args: []tree.Expr{s.read(v)},
		Fn: &core.Routine{Name: name, Rows: rows},
	}
	out := &tree.Rel{Name: name, Calls: []*tree.FromCall{{Call: call, Width: len(v.Fields), Spread: true}}}
	for _, f := range v.Fields {
		out.Columns = append(out.Columns, tree.OutputColumn{Name: f.Name, Type: f.Type, TypMod: f.TypMod, Collation: f.Collation})
	}
	return out
}

// currentOf notes the cursor of WHERE CURRENT OF in the query, and leaves no condition to check.
// In a function the name may be that of a cursor variable.
func (s *scope) currentOf(e *ast.CurrentOf) (tree.Expr, error) {
	if s.written.View != nil {
		return nil, sqlerr.New("0A000", "WHERE CURRENT OF on a view is not implemented")
	}
	s.query.CurrentOf = &tree.Const{T: types.Refcursor, Value: types.CursorName(e.Cursor)}
	if s.Variables != nil {
		if v, _ := s.variable(e.Cursor); v != nil && v.Type() == types.Refcursor {
			s.query.CurrentOf = v
		}
	}
	return &tree.Const{T: types.Bool, Value: true}, nil
}
