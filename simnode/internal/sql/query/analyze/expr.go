package analyze

import (
	"context"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// expr gives an expression its type. Literals and parameters may come back with
// type Unknown; whoever uses the result coerces it.
func (s *scope) expr(e ast.Expr) (tree.Expr, error) {
	if s.Ctx != nil && s.Ctx.Err() != nil {
		return nil, context.Cause(s.Ctx)
	}
	switch e := e.(type) {
	case *ast.Const:
		return constant(e)
	case *ast.Param:
		return s.param(e)
	case *ast.ColumnRef:
		return s.column(e)
	case *ast.Op:
		return s.op(e)
	case *ast.Logic:
		return s.logic(e)
	case *ast.Not:
		arg, err := s.expr(e.Arg)
		if err != nil {
			return nil, err
		}
		arg, err = s.Boolean(arg, "NOT", e.Arg)
		return &tree.Not{Arg: arg}, err
	case *ast.Func:
		x, err := s.call(e)
		if c, ok := x.(*tree.Call); ok && e.Syntax {
			c.Syntax = true
		}
		return x, err
	case *ast.Cast:
		return s.cast(e)
	case *ast.Value:
		x, err := s.value(e)
		return named(x, e), err
	case *ast.CurrentOf:
		return s.currentOf(e)
	case *ast.Default:
		return nil, sqlerr.New("42601", "DEFAULT is not allowed in this context").At(e.Position())
	default:
		return s.test(e)
	}
}

// test handles the constructs that PostgreSQL spells with keywords.
func (s *scope) test(e ast.Expr) (tree.Expr, error) {
	switch e := e.(type) {
	case *ast.IsNull:
		arg, err := s.expr(e.Arg)
		if err != nil {
			return nil, err
		}
		arg, err = s.known(arg, e.Arg)
		return &tree.IsNull{Arg: arg, Not: e.Not, Row: arg.Type() == types.RecordOID || fieldsOf(arg, s.analyzer) != nil}, err
	case *ast.IsBool:
		return s.isBool(e)
	case *ast.In:
		return s.in(e)
	case *ast.Between:
		return s.between(e)
	case *ast.Distinct:
		return s.distinct(e)
	case *ast.NullIf:
		return s.nullIf(e)
	case *ast.Coalesce:
		t, args, err := s.commonArgs("COALESCE", e.Args)
		return s.withoutSets("COALESCE", &tree.Coalesce{T: t, Args: args}, err)
	case *ast.Extreme:
		construct := "GREATEST"
		if e.Least {
			construct = "LEAST"
		}
		t, args, err := s.commonArgs(construct, e.Args)
		if err == nil {
			err = s.NeedOrder(t, 0)
		}
		return &tree.Extreme{T: t, Least: e.Least, Args: args}, err
	case *ast.Case:
		return s.caseExpr(e)
	default:
		return s.compound(e)
	}
}

// compound handles what is made of several values, or takes them apart.
func (s *scope) compound(e ast.Expr) (tree.Expr, error) {
	switch e := e.(type) {
	case *ast.Subquery:
		return s.queryExpr(e)
	case *ast.AnyAll:
		return s.anyAll(e)
	case *ast.Array:
		return s.array(e, 0)
	case *ast.Row:
		return s.row(e)
	case *ast.Pick:
		return s.pick(e)
	case *ast.Collate:
		return s.collate(e)
	case *ast.Grouping:
		return s.groupingCall(e)
	case *ast.Star:
		if it, _, _ := s.starRelation(e); it != nil { // s.star below reports an error
			return s.wholeRow(e.Schema, e.Table, e.Position()), s.requireOrderedRow(e.Schema, e.Table)
		}
		es, columns, err := s.star(e)
		if err != nil {
			return nil, err
		}
		out := &tree.Row{T: types.RecordOID}
		for i, x := range es {
			addField(out, x, types.Field{Name: columns[i].Name, Type: columns[i].Type, TypMod: columns[i].TypMod})
		}
		return out, nil
	default:
		return nil, sqlerr.Unsupported("this expression").At(e.Position())
	}
}

// groupingCall analyses GROUPING, which belongs to the query that an aggregate of its arguments would.
func (s *scope) groupingCall(e *ast.Grouping) (tree.Expr, error) {
	args, err := s.exprs(e.Args)
	if err != nil {
		return nil, err
	}
	up, err := aggregateLevel(&tree.Aggregate{Args: args})
	if err != nil {
		return nil, sqlerr.Placed(err, e.Position())
	}
	level := s
	for range up {
		level = level.parent
	}
	switch {
	case level.aggregate:
		return nil, sqlerr.New("42803", "aggregate function calls cannot be nested").At(e.Position())
	case !level.grouping:
		return nil, sqlerr.New("42803", "grouping operations are not allowed in %s", level.clause).At(e.Position())
	}
	level.query.Grouped = true
	return &tree.GroupingRef{Up: up, Args: tree.MapAll(args, func(x tree.Expr) tree.Expr { return tree.Raise(x, -up) })}, nil
}

func constant(c *ast.Const) (tree.Expr, error) {
	switch c.Kind {
	case ast.ConstNull:
		return &tree.Const{T: types.Unknown}, nil
	case ast.ConstString:
		return &tree.Const{T: types.Unknown, Value: c.Text}, nil
	case ast.ConstBool:
		return &tree.Const{T: types.Bool, Value: c.Text == "t"}, nil
	case ast.ConstBits:
		v, err := types.ParseText(types.Bit, types.NoTypmod, c.Text)
		return &tree.Const{T: types.Bit, Value: v}, sqlerr.Placed(err, c.Position())
	case ast.ConstInt:
		v, err := types.ParseText(types.Int4, types.NoTypmod, c.Text)
		return &tree.Const{T: types.Int4, Value: v}, sqlerr.Placed(err, c.Position())
	default:
		if v, err := types.ParseText(types.Int8, types.NoTypmod, c.Text); err == nil {
			if n := v.(int64); n == int64(int32(n)) { // -2147483648
				return &tree.Const{T: types.Int4, Value: int32(n)}, nil
			}
			return &tree.Const{T: types.Int8, Value: v}, nil
		}
		v, err := types.ParseText(types.Numeric, types.NoTypmod, c.Text)
		return &tree.Const{T: types.Numeric, Value: v}, sqlerr.Placed(err, c.Position())
	}
}

// known makes text of what is still unknown, where any type would do. A
// parameter stays unknown: nothing here says what it is.
func (s *scope) known(e tree.Expr, where ast.Expr) (tree.Expr, error) {
	if e.Type() != types.Unknown {
		return e, nil
	}
	if p, ok := e.(*tree.Param); ok {
		return p, nil
	}
	return s.SettleUnknown(e, types.Text, ast.Locate(where))
}

func (s *scope) op(e *ast.Op) (tree.Expr, error) {
	if l, ok := e.Left.(*ast.Row); ok {
		if r, ok := e.Right.(*ast.Row); ok {
			return s.rowOp(e, l, r)
		}
		if r, ok := e.Right.(*ast.Subquery); ok && r.Kind == ast.SubScalar {
			return s.rowQuery(e, l, r)
		}
	}
	// PostgreSQL looks at the left operand first, and so do its errors.
	var left tree.Expr
	if e.Left != nil {
		var err error
		if left, err = s.expr(e.Left); err != nil {
			return nil, err
		}
	}
	right, err := s.expr(e.Right)
	if err != nil {
		return nil, err
	}
	return s.apply(e.Name, left, right, e)
}

// rowQuery is ROW(…) op (SELECT …), whose query gives at most one row.
func (s *scope) rowQuery(e *ast.Op, l *ast.Row, r *ast.Subquery) (tree.Expr, error) {
	q, err := s.subquery(r.Query)
	if err != nil {
		return nil, err
	}
	out, err := s.compareQuery(&ast.Subquery{At: e.At, Kind: ast.SubAny, Left: l, Schema: e.Schema, Name: e.Name, Query: r.Query}, &tree.Subquery{Query: q, T: types.Bool})
	if sub, ok := out.(*tree.Subquery); ok {
		sub.Kind, sub.Equal = tree.SubCompare, false
	}
	return out, err
}

func (s *scope) rowOp(e *ast.Op, l, r *ast.Row) (tree.Expr, error) {
	left, err := s.rowItems(l)
	if err != nil {
		return nil, err
	}
	right, err := s.rowItems(r)
	if err != nil {
		return nil, err
	}
	return s.compareRows(e.Name, left, right, e)
}

// apply picks the operator and coerces the operands; left is nil for a prefix operator.
// where is the expression as written; its Left and Right give the places of the operands.
func (s *scope) apply(name string, left, right tree.Expr, where *ast.Op) (tree.Expr, error) {
	args, places := []tree.Expr{right}, []ast.Expr{where.Right}
	if left != nil {
		args, places = []tree.Expr{left, right}, []ast.Expr{where.Left, where.Right}
	}
	c, err := s.operator(where.Schema, name, typesOf(args), where.Position())
	if err != nil {
		return nil, err
	}
	return s.bind(c, args, places, where.Position())
}

func (s *scope) logic(e *ast.Logic) (tree.Expr, error) {
	construct := "AND"
	if e.Or {
		construct = "OR"
	}
	out := &tree.Logic{Or: e.Or}
	for _, arg := range e.Args {
		x, err := s.expr(arg)
		if err != nil {
			return nil, err
		}
		if x, err = s.Boolean(x, construct, arg); err != nil {
			return nil, err
		}
		out.Args = append(out.Args, x)
	}
	return out, nil
}

func (s *scope) isBool(e *ast.IsBool) (tree.Expr, error) {
	arg, err := s.expr(e.Arg)
	if err != nil {
		return nil, err
	}
	construct := "IS " + e.Want
	if e.Not {
		construct = "IS NOT " + e.Want
	}
	out := &tree.IsBool{Not: e.Not}
	switch e.Want {
	case "TRUE":
		out.Want = true
	case "FALSE":
		out.Want = false
	}
	out.Arg, err = s.Boolean(arg, construct, e.Arg)
	return out, err
}

func (s *scope) exprs(es []ast.Expr) ([]tree.Expr, error) {
	out := make([]tree.Expr, 0, len(es))
	for _, e := range es {
		x, err := s.expr(e)
		if err != nil {
			return nil, err
		}
		out = append(out, x)
	}
	return out, nil
}

func (s *scope) commonArgs(construct string, es []ast.Expr) (types.OID, []tree.Expr, error) {
	args, err := s.exprs(es)
	if err != nil {
		return 0, nil, err
	}
	return s.Common(construct, args, es)
}

// named keeps the keyword that a value was written as.
func named(x tree.Expr, e *ast.Value) tree.Expr {
	keyword := strings.ToUpper(e.Name)
	if e.Precision >= 0 {
		keyword += "(" + strconv.Itoa(int(e.Precision)) + ")"
	}
	switch x := x.(type) {
	case *tree.Call:
		x.Keyword = keyword
	case *tree.Cast:
		x.Keyword = keyword
	}
	return x
}

// value translates CURRENT_DATE and its kin to the functions behind them.
func (s *scope) value(e *ast.Value) (tree.Expr, error) {
	name := e.Name
	switch e.Name {
	case "current_timestamp":
		if e.Precision >= 0 {
			return s.currentTime(e, types.Timestamptz)
		}
		name = "now"
	case "localtimestamp":
		return s.currentTime(e, types.TimestampOID)
	case "current_time":
		return s.currentTime(e, types.Timetz)
	case "localtime":
		return s.currentTime(e, types.Time)
	case "current_date":
		now, err := s.call(&ast.Func{At: e.At, Schema: "pg_catalog", Name: "now"})
		if err != nil {
			return nil, err
		}
		return s.Coerce(now, types.DateOID, types.Explicit, e.Position())
	case "current_role", "user":
		name = "current_user"
	case "current_catalog":
		name = "current_database"
	}
	return s.call(&ast.Func{At: e.At, Schema: "pg_catalog", Name: name})
}

// currentTime is CURRENT_TIMESTAMP(n) and LOCALTIMESTAMP, with or without n.
func (s *scope) currentTime(e *ast.Value, oid types.OID) (tree.Expr, error) {
	now, err := s.call(&ast.Func{At: e.At, Schema: "pg_catalog", Name: "now"})
	if err != nil {
		return nil, err
	}
	if now, err = s.Coerce(now, oid, types.Explicit, e.Position()); err != nil || e.Precision < 0 {
		return now, err
	}
	precision, err := timePrecision(e.Precision, oid, e.Position())
	if err != nil {
		return nil, err
	}
	return convert.CoerceTypMod(now, precision, false), nil
}
