package parse

import (
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// sqlJSON translates the constructs of SQL/JSON that PostgreSQL 16 has, and refuses any other node.
func (t *translator) sqlJSON(n *pgquery.Node) ast.Expr {
	switch e := n.GetNode().(type) {
	case *pgquery.Node_JsonObjectConstructor:
		c := e.JsonObjectConstructor
		t.carry(c, "exprs", "output", "absent_on_null", "unique", "location")
		out := t.jsonConstructor(ast.JSONClauses{Kind: ast.JSONObject, AbsentOnNull: c.AbsentOnNull, UniqueKeys: c.Unique}, c.Output, c.Location)
		for _, pair := range c.Exprs {
			out.Args = append(out.Args, t.jsonPair(pair.GetJsonKeyValue())...)
		}
		return out
	case *pgquery.Node_JsonArrayConstructor:
		c := e.JsonArrayConstructor
		t.carry(c, "exprs", "output", "absent_on_null", "location")
		out := t.jsonConstructor(ast.JSONClauses{Kind: ast.JSONArray, AbsentOnNull: c.AbsentOnNull}, c.Output, c.Location)
		for _, item := range c.Exprs {
			out.Args = append(out.Args, t.jsonValue(item.GetJsonValueExpr()))
		}
		return out
	case *pgquery.Node_JsonObjectAgg:
		c := e.JsonObjectAgg
		t.carry(c, "constructor", "arg", "absent_on_null", "unique")
		return t.jsonAggregate(ast.JSONClauses{Kind: ast.JSONObjectAgg, AbsentOnNull: c.AbsentOnNull, UniqueKeys: c.Unique}, c.Constructor, t.jsonPair(c.Arg)...)
	case *pgquery.Node_JsonArrayAgg:
		c := e.JsonArrayAgg
		t.carry(c, "constructor", "arg", "absent_on_null")
		return t.jsonAggregate(ast.JSONClauses{Kind: ast.JSONArrayAgg, AbsentOnNull: c.AbsentOnNull}, c.Constructor, t.jsonValue(c.Arg))
	case *pgquery.Node_JsonArrayQueryConstructor:
		return t.jsonArrayQuery(e.JsonArrayQueryConstructor)
	case *pgquery.Node_JsonParseExpr: // before PostgreSQL 17, json(x) is an ordinary call
		if c := e.JsonParseExpr; !c.UniqueKeys && c.Expr.GetFormat().GetFormatType() == pgquery.JsonFormatType_JS_FORMAT_DEFAULT {
			return &ast.Func{At: t.at(c.Location), Name: "json", Args: []ast.Expr{t.expr(c.Expr.RawExpr)}}
		}
	case *pgquery.Node_JsonIsPredicate:
		if t.release >= pgdata.V16 {
			return t.isJSON(e.JsonIsPredicate)
		}
		t.requireSyntax(pgdata.V16, "IS JSON", "json")
	}
	t.refuse(n)
	return &ast.Const{Kind: ast.ConstNull}
}

func (t *translator) jsonConstructor(clauses ast.JSONClauses, output *pgquery.JsonOutput, location int32) *ast.Func {
	json := t.withFormat(clauses, output.GetReturning().GetFormat())
	if output != nil {
		returning := t.typeName(output.TypeName)
		json.Returning = &returning
	}
	return &ast.Func{At: t.at(location), Name: strings.ToLower(clauses.Kind.String()), JSON: json}
}

func (t *translator) jsonAggregate(clauses ast.JSONClauses, c *pgquery.JsonAggConstructor, args ...ast.Expr) ast.Expr {
	t.carry(c, "output", "agg_filter", "agg_order", "over", "location")
	out := t.jsonConstructor(clauses, c.Output, c.Location)
	out.Args, out.Filter, out.OrderBy, out.Over = args, t.optional(c.AggFilter), t.sorts(c.AggOrder), t.over(c.Over)
	return out
}

// jsonArrayQuery makes (SELECT JSON_ARRAYAGG(q.a) FROM (query) q(a)), as PostgreSQL shows it in views.
func (t *translator) jsonArrayQuery(c *pgquery.JsonArrayQueryConstructor) ast.Expr {
	t.carry(c, "query", "output", "format", "absent_on_null", "location")
	aggregate := t.jsonConstructor(ast.JSONClauses{Kind: ast.JSONArrayAgg, AbsentOnNull: c.AbsentOnNull}, c.Output, c.Location)
	aggregate.Args = []ast.Expr{t.formatted(&ast.ColumnRef{Table: "q", Name: "a"}, c.Format)}
	out := t.jsonConstructor(ast.JSONClauses{Kind: ast.JSONArrayQuery}, nil, c.Location)
	out.Args = []ast.Expr{&ast.Subquery{At: out.At, Kind: ast.SubScalar, Query: &ast.Select{
		Targets: []ast.Target{{Expr: aggregate}},
		From:    []ast.FromItem{&ast.FromQuery{Query: t.subquery(c.Query), Alias: ast.Alias{Name: "q", Columns: []string{"a"}}}},
	}}}
	return out
}

func (t *translator) jsonPair(p *pgquery.JsonKeyValue) []ast.Expr {
	return []ast.Expr{t.expr(p.Key), t.jsonValue(p.Value)}
}

func (t *translator) jsonValue(v *pgquery.JsonValueExpr) ast.Expr {
	t.carry(v, "raw_expr", "format")
	return t.formatted(t.expr(v.RawExpr), v.Format)
}

// formatted applies FORMAT JSON to a value, if that was written.
func (t *translator) formatted(e ast.Expr, f *pgquery.JsonFormat) ast.Expr {
	if json := t.withFormat(ast.JSONClauses{Kind: ast.JSONFormatted}, f); json.Format {
		return &ast.Func{Args: []ast.Expr{e}, JSON: json}
	}
	return e
}

func (t *translator) withFormat(clauses ast.JSONClauses, f *pgquery.JsonFormat) *ast.JSON {
	out := &ast.JSON{JSONClauses: clauses}
	if f.GetFormatType() == pgquery.JsonFormatType_JS_FORMAT_JSON {
		out.Format, out.FormatAt = true, t.at(f.Location)
	}
	if f.GetEncoding() > pgquery.JsonEncoding_JS_ENC_DEFAULT {
		out.Encoding = strings.TrimPrefix(f.Encoding.String(), "JS_ENC_")
	}
	return out
}

func (t *translator) isJSON(p *pgquery.JsonIsPredicate) ast.Expr {
	t.carry(p, "expr", "format", "item_type", "unique_keys", "location") // no syntax sets the format
	clauses := ast.JSONClauses{Kind: ast.JSONPredicate, UniqueKeys: p.UniqueKeys}
	if p.ItemType != pgquery.JsonValueType_JS_TYPE_ANY {
		clauses.ItemType = strings.TrimPrefix(p.ItemType.String(), "JS_TYPE_")
	}
	return &ast.Func{At: t.at(p.Location), Args: []ast.Expr{t.expr(p.Expr)}, JSON: &ast.JSON{JSONClauses: clauses}}
}
