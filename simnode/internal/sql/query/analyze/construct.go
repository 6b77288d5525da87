package analyze

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// compare builds left name right, which must be boolean, for a construct that is
// defined by an operator.
func (s *scope) compare(name, construct string, left, right tree.Expr, where *ast.Op) (*tree.Call, error) {
	x, err := s.apply(name, left, right, where)
	if err != nil {
		return nil, err
	}
	o, ok := x.(*tree.Call)
	if !ok || o.T != types.Bool {
		return nil, sqlerr.New("42804", "%s requires = operator to yield boolean", construct).At(where.Position())
	}
	return o, nil
}

// in compares with each element. As in PostgreSQL, the elements without columns are
// brought to a common type if they have one; the others are compared each with an
// operator of their own.
func (s *scope) in(e *ast.In) (tree.Expr, error) {
	if row, ok := e.Arg.(*ast.Row); ok {
		return s.rowIn(row, e)
	}
	arg, err := s.expr(e.Arg)
	if err != nil {
		return nil, err
	}
	list, err := s.exprs(e.List)
	if err != nil {
		return nil, err
	}
	if err := s.unify(arg, list, e); err != nil {
		return nil, err
	}
	if arg.Type() == types.Unknown {
		return s.unknownIn(arg, list, e)
	}
	out := &tree.In{Arg: arg, Not: e.Not, Slot: s.slot()}
	held := hold(arg, out.Slot)
	for i, x := range list {
		if s.Ctx != nil && s.Ctx.Err() != nil {
			return nil, context.Cause(s.Ctx)
		}
		test, err := s.compare("=", "IN", held, x, &ast.Op{At: e.At, Left: e.Arg, Right: e.List[i]})
		if err != nil {
			return nil, err
		}
		out.Tests = append(out.Tests, test)
	}
	return out, nil
}

// rowIn is (a, b) IN ((1, 2), …): a comparison for each row.
func (s *scope) rowIn(row *ast.Row, e *ast.In) (tree.Expr, error) {
	either := &tree.Logic{Or: true}
	for _, x := range e.List {
		test, err := s.op(&ast.Op{At: e.At, Name: "=", Left: row, Right: x})
		if err != nil {
			return nil, err
		}
		either.Args = append(either.Args, test)
	}
	if e.Not {
		return &tree.Not{Arg: either}, nil
	}
	return either, nil
}

// unknownIn is IN for a literal or parameter, which may have another type in each
// comparison.
func (s *scope) unknownIn(arg tree.Expr, list []tree.Expr, e *ast.In) (tree.Expr, error) {
	either := &tree.Logic{Or: true}
	for i, x := range list {
		test, err := s.compare("=", "IN", arg, x, &ast.Op{At: e.At, Left: e.Arg, Right: e.List[i]})
		if err != nil {
			return nil, err
		}
		either.Args = append(either.Args, test)
	}
	if e.Not {
		return &tree.Not{Arg: either}, nil
	}
	return either, nil
}

// unify gives the elements of an IN list that depend on no column a common type with
// the left side, if there are several and there is such a type.
func (s *scope) unify(arg tree.Expr, list []tree.Expr, e *ast.In) error {
	all, places := []tree.Expr{arg}, []ast.Expr{e.Arg}
	var positions []int
	for i, x := range list {
		if !tree.Any(x, isColumn) {
			all, places = append(all, x), append(places, e.List[i])
			positions = append(positions, i)
		}
	}
	if len(positions) < 2 {
		return nil
	}
	t, err := s.CommonType("IN", all, places)
	if err != nil || !s.allCoerce(all, t) {
		return nil // then each for itself, which may still be fine
	}
	for _, i := range positions {
		if list[i], err = s.ToCommon("IN", list[i], t, e.List[i]); err != nil {
			return err
		}
	}
	return nil
}

func isColumn(e tree.Expr) bool {
	_, ok := e.(*tree.Column)
	return ok
}

func (s *scope) allCoerce(all []tree.Expr, t types.OID) bool {
	for _, x := range all {
		if !s.CanCoerce(x.Type(), t, types.Implicit) {
			return false
		}
	}
	return true
}

// between is defined as two comparisons, each with its own operator.
func (s *scope) between(e *ast.Between) (tree.Expr, error) {
	low, err := s.range2(e, e.Low, e.High)
	if err != nil {
		return nil, err
	}
	if e.Symmetric {
		swapped, err := s.range2(e, e.High, e.Low)
		if err != nil {
			return nil, err
		}
		low = &tree.Logic{Or: !e.Not, Args: []tree.Expr{low, swapped}}
	}
	return low, nil
}

func (s *scope) range2(e *ast.Between, low, high ast.Expr) (tree.Expr, error) {
	lower, upper := ">=", "<="
	if e.Not {
		lower, upper = "<", ">"
	}
	return s.logic(&ast.Logic{At: e.At, Or: e.Not, Args: []ast.Expr{
		&ast.Op{At: e.At, Name: lower, Left: e.Arg, Right: low},
		&ast.Op{At: e.At, Name: upper, Left: e.Arg, Right: high},
	}})
}

// rowDistinct compares two rows field by field.
func (s *scope) rowDistinct(e *ast.Distinct, l, r *ast.Row) (tree.Expr, error) {
	left, err := s.rowItems(l)
	if err != nil {
		return nil, err
	}
	right, err := s.rowItems(r)
	if err != nil {
		return nil, err
	}
	if len(left) != len(right) {
		return nil, sqlerr.New("42601", "unequal number of entries in row expressions").At(e.Position())
	}
	var either tree.Expr = &tree.Const{T: types.Bool, Value: false}
	for i := range left {
		eq, err := s.compare("=", "IS DISTINCT FROM", left[i], right[i], &ast.Op{At: e.At, Left: l, Right: r})
		if err != nil {
			return nil, err
		}
		if i == 0 {
			either = &tree.Distinct{Eq: eq}
		} else { // PostgreSQL nests an OR for each field, and the catalogs show that
			either = &tree.Logic{Or: true, Args: []tree.Expr{either, &tree.Distinct{Eq: eq}}}
		}
	}
	if e.Not {
		return &tree.Not{Arg: either}, nil
	}
	return either, nil
}

func (s *scope) distinct(e *ast.Distinct) (tree.Expr, error) {
	if l, ok := e.Left.(*ast.Row); ok {
		if r, ok := e.Right.(*ast.Row); ok {
			return s.rowDistinct(e, l, r)
		}
	}
	args, err := s.exprs([]ast.Expr{e.Left, e.Right})
	if err != nil {
		return nil, err
	}
	for i, x := range args { // NULL needs no operator
		_, isParameter := args[1-i].(*tree.Param) // in $1 IS DISTINCT FROM NULL, nothing gives $1 a type
		if c, ok := x.(*tree.Const); ok && c.T == types.Unknown && c.Value == nil && (args[1-i].Type() != types.Unknown || isParameter) {
			return &tree.IsNull{Arg: args[1-i], Not: !e.Not}, nil
		}
	}
	eq, err := s.compare("=", "IS DISTINCT FROM", args[0], args[1], &ast.Op{At: e.At, Left: e.Left, Right: e.Right})
	if err != nil {
		return nil, err
	}
	return &tree.Distinct{Eq: eq, Not: e.Not}, nil
}

func (s *scope) nullIf(e *ast.NullIf) (tree.Expr, error) {
	args, err := s.exprs([]ast.Expr{e.Left, e.Right})
	if err != nil {
		return nil, err
	}
	left := args[0]
	if left.Type() == types.Unknown {
		o, err := s.operator("", "=", typesOf(args), e.Position())
		if err != nil {
			return nil, err
		}
		if left, err = s.Coerce(left, o.Args[0], types.Implicit, ast.Locate(e.Left)); err != nil {
			return nil, err
		}
	}
	out := &tree.NullIf{Arg: left, Slot: s.slot()}
	held := hold(left, out.Slot)
	out.Eq, err = s.compare("=", "NULLIF", held, args[1], &ast.Op{At: e.At, Left: e.Left, Right: e.Right})
	return out, err
}

func (s *scope) caseExpr(e *ast.Case) (tree.Expr, error) {
	out := &tree.Case{}
	var held *tree.Held
	if e.Arg != nil {
		arg, err := s.expr(e.Arg)
		if err != nil {
			return nil, err
		}
		if arg.Type() == types.Unknown {
			if arg, err = s.SettleUnknown(arg, types.Text, ast.Locate(e.Arg)); err != nil {
				return nil, err
			}
		}
		out.Arg, out.Slot = arg, s.slot()
		held = hold(arg, out.Slot)
	}
	var results []tree.Expr
	var places []ast.Expr
	for _, w := range e.Whens {
		cond, err := s.whenCond(held, e, w)
		if err != nil {
			return nil, err
		}
		result, err := s.expr(w.Result)
		if err != nil {
			return nil, err
		}
		out.Whens = append(out.Whens, tree.When{Cond: cond})
		results, places = append(results, result), append(places, w.Result)
	}
	x, err := s.caseResults(out, e, results, places)
	return s.withoutSets("CASE", x, err)
}

// withoutSets passes on the analysis of a conditional construct, unless it calls a function that
// returns a set. That would multiply the rows whatever the condition says.
func (s *scope) withoutSets(construct string, x tree.Expr, err error) (tree.Expr, error) {
	if err == nil && s.query != nil && len(s.query.SetCalls) > 0 && tree.Has[*tree.SetRef](x) {
		return nil, sqlerr.New("0A000", "set-returning functions are not allowed in %s", construct)
	}
	return x, err
}

func (s *scope) whenCond(held *tree.Held, e *ast.Case, w ast.When) (tree.Expr, error) {
	cond, err := s.expr(w.Cond)
	if err != nil {
		return nil, err
	}
	if held != nil {
		cond, err = s.apply("=", held, cond, &ast.Op{At: w.At, Left: e.Arg, Right: w.Cond})
		if err != nil {
			return nil, err
		}
	}
	return s.Boolean(cond, "CASE/WHEN", w.Cond)
}

// caseResults settles the common type. PostgreSQL looks at ELSE first.
func (s *scope) caseResults(out *tree.Case, e *ast.Case, results []tree.Expr, places []ast.Expr) (tree.Expr, error) {
	otherwise := tree.Expr(&tree.Const{T: types.Unknown})
	where := ast.Expr(&ast.Const{})
	if e.Else != nil {
		x, err := s.expr(e.Else)
		if err != nil {
			return nil, err
		}
		otherwise, where = x, e.Else
	}
	t, err := s.CommonType("CASE", append([]tree.Expr{otherwise}, results...), append([]ast.Expr{where}, places...))
	if err != nil {
		return nil, err
	}
	out.T = t
	if out.Else, err = s.ToCommon("CASE/ELSE", otherwise, t, where); err != nil {
		return nil, err
	}
	for i, x := range results {
		if out.Whens[i].Result, err = s.ToCommon("CASE/WHEN", x, t, places[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (s *scope) cast(e *ast.Cast) (tree.Expr, error) {
	to, typmod, err := s.typeName(e.Type)
	if err != nil {
		return nil, err
	}
	var arg tree.Expr
	if array, ok := e.Arg.(*ast.Array); ok && s.Values.Elem(s.Values.BaseType(to)) != 0 {
		arg, err = s.array(array, s.Values.BaseType(to))
	} else {
		arg, err = s.expr(e.Arg)
	}
	if err != nil {
		return nil, err
	}
	if c, ok := arg.(*tree.Const); ok && c.T == types.Unknown && c.Value != nil && to == types.IntervalOID && typmod >= 0 {
		v, err := types.ParseInterval(c.Value.(string), typmod, s.Values) // "interval '1' year"
		return &tree.Cast{To: to, TypMod: typmod, Arg: &tree.Const{T: to, Value: v}, Explicit: true}, sqlerr.Placed(err, ast.Locate(e.Arg))
	}
	if arg.Type() == types.RecordOID && catalog.SystemFields(s.Catalog, to) != nil {
		return nil, sqlerr.Unsupported("a cast to the row type of a system catalog")
	}
	if err := s.requireOrderedCast(arg, to); err != nil {
		return nil, sqlerr.Placed(err, e.Position())
	}
	if !s.CanCoerce(arg.Type(), to, types.Explicit) {
		err := sqlerr.New("42846", "cannot cast type %s to %s", s.NameOf(arg.Type()), s.NameOf(to)).
			At(ast.Locate(&ast.Cast{At: e.At, Arg: &ast.Const{}, Type: ast.TypeName{}}))
		if since := types.CastSince(arg.Type(), to); since != 0 {
			err = err.SimulatedSince(int(since), "This cast")
		}
		return nil, err
	}
	out, err := s.Coerce(arg, to, types.Explicit, ast.Locate(e.Arg))
	if err != nil {
		return nil, err
	}
	return convert.CoerceTypMod(out, typmod, true), nil
}
