package parse

import (
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (t *translator) operator(e *pgquery.A_Expr) ast.Expr {
	t.carry(e, "kind", "name", "lexpr", "rexpr", "location")
	at := t.at(e.Location)
	switch e.Kind {
	case pgquery.A_Expr_Kind_AEXPR_OP, pgquery.A_Expr_Kind_AEXPR_LIKE, pgquery.A_Expr_Kind_AEXPR_ILIKE:
		schema, name := t.qualified(e.Name)
		return &ast.Op{At: at, Schema: schema, Name: name, Left: t.optional(e.Lexpr), Right: t.expr(e.Rexpr)}
	case pgquery.A_Expr_Kind_AEXPR_DISTINCT, pgquery.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		return &ast.Distinct{
			At: at, Left: t.expr(e.Lexpr), Right: t.expr(e.Rexpr),
			Not: e.Kind == pgquery.A_Expr_Kind_AEXPR_NOT_DISTINCT,
		}
	case pgquery.A_Expr_Kind_AEXPR_NULLIF:
		return &ast.NullIf{At: at, Left: t.expr(e.Lexpr), Right: t.expr(e.Rexpr)}
	case pgquery.A_Expr_Kind_AEXPR_IN:
		return &ast.In{At: at, Arg: t.expr(e.Lexpr), List: t.exprs(t.list(e.Rexpr)), Not: t.operatorName(e.Name) == "<>"}
	case pgquery.A_Expr_Kind_AEXPR_BETWEEN, pgquery.A_Expr_Kind_AEXPR_NOT_BETWEEN,
		pgquery.A_Expr_Kind_AEXPR_BETWEEN_SYM, pgquery.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return t.between(at, e)
	case pgquery.A_Expr_Kind_AEXPR_OP_ANY, pgquery.A_Expr_Kind_AEXPR_OP_ALL:
		schema, name := t.qualified(e.Name)
		return &ast.AnyAll{
			At: at, Schema: schema, Name: name, Left: t.expr(e.Lexpr), Array: t.expr(e.Rexpr),
			All: e.Kind == pgquery.A_Expr_Kind_AEXPR_OP_ALL,
		}
	case pgquery.A_Expr_Kind_AEXPR_SIMILAR: // the grammar has wrapped the pattern in a call
		return &ast.Op{At: at, Name: t.operatorName(e.Name), Left: t.expr(e.Lexpr), Right: t.expr(e.Rexpr)}
	default:
		t.unsupported("this operator")
	}
	return &ast.Const{Kind: ast.ConstNull}
}

func (t *translator) between(at ast.At, e *pgquery.A_Expr) ast.Expr {
	bounds := t.list(e.Rexpr)
	if len(bounds) != 2 {
		t.unsupported("BETWEEN of this form")
		return &ast.Const{Kind: ast.ConstNull}
	}
	kind := e.Kind
	return &ast.Between{
		At: at, Arg: t.expr(e.Lexpr), Low: t.expr(bounds[0]), High: t.expr(bounds[1]),
		Not: kind == pgquery.A_Expr_Kind_AEXPR_NOT_BETWEEN || kind == pgquery.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM,
		Symmetric: kind == pgquery.A_Expr_Kind_AEXPR_BETWEEN_SYM ||
			kind == pgquery.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM,
	}
}

// operatorName drops the schema: operators are PostgreSQL's or an extension's, and their operands tell them apart.
func (t *translator) operatorName(ns []*pgquery.Node) string {
	_, name := t.qualified(ns)
	return name
}

func (t *translator) typeName(n *pgquery.TypeName) ast.TypeName {
	if n == nil {
		t.unsupported("a missing type name")
		return ast.TypeName{}
	}
	t.carry(n, "names", "typmods", "typemod", "location", "array_bounds", "setof", "pct_type")
	if n.PctType {
		return t.typeOfColumn(n)
	}
	schema, name := t.qualified(n.Names)
	out := ast.TypeName{At: t.at(n.Location), Schema: schema, Name: name, Array: len(n.ArrayBounds) > 0, SetOf: n.Setof}
	out.ExtraDims = int32(max(len(n.ArrayBounds)-1, 0))
	for _, m := range n.Typmods {
		c := m.GetAConst()
		if _, ok := c.GetVal().(*pgquery.A_Const_Ival); !ok {
			t.unsupported("a type modifier that is not a number")
			return out
		}
		out.Mods = append(out.Mods, c.GetIval().GetIval())
	}
	return out
}

// typeOfColumn is name%TYPE.
func (t *translator) typeOfColumn(n *pgquery.TypeName) ast.TypeName {
	last := len(n.Names) - 1
	out := ast.TypeName{At: t.at(n.Location), Of: t.name(n.Names[last]), SetOf: n.Setof}
	out.Schema, out.Name = t.qualified(n.Names[:last])
	return out
}

func (t *translator) createOperator(s *pgquery.DefineStmt) *ast.CreateOperator {
	out := &ast.CreateOperator{Name: t.typeObject(s.Defnames), Names: map[string]ast.Name{}}
	for _, n := range s.Definition {
		switch d := n.GetDefElem(); d.GetDefname() {
		case "leftarg":
			out.Left = t.definedType(d)
		case "rightarg":
			out.Right = t.definedType(d)
		case "function", "procedure":
			out.Names["function"] = t.definedName(d)
		case "restrict", "join", "commutator", "negator":
			out.Names[d.Defname] = t.definedName(d)
		case "hashes":
			out.Hashes = t.option(d).Value != "false"
		case "merges":
			out.Merges = t.option(d).Value != "false"
		default:
			t.unsupported("CREATE OPERATOR with " + strings.ToUpper(d.GetDefname()))
		}
	}
	return out
}

// definedName reads the value of an option that names a function or an operator.
func (t *translator) definedName(d *pgquery.DefElem) (out ast.Name) {
	switch v := d.GetArg().GetNode().(type) {
	case *pgquery.Node_TypeName: // a function's name looks like a type's
		out.Schema, out.Name = t.qualified(v.TypeName.Names)
	case *pgquery.Node_List:
		out.Schema, out.Name = t.qualified(v.List.Items)
	case *pgquery.Node_String_:
		out.Name = v.String_.Sval
	default:
		t.fail(sqlerr.New("42601", "argument of %s must be a name", d.Defname))
	}
	return out
}

// definedType reads the value of an option that names a type.
func (t *translator) definedType(d *pgquery.DefElem) *ast.TypeName {
	if n := d.GetArg().GetTypeName(); n != nil {
		out := t.typeName(n)
		return &out
	}
	return &ast.TypeName{Name: t.definedName(d).Name}
}
