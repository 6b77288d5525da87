package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/jsons"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// sqlJSON analyses a construct of SQL/JSON (PostgreSQL 16 manual, section 9.16.1).
func (s *scope) sqlJSON(e *ast.Func) (tree.Expr, error) {
	args, err := s.jsonArgs(e)
	if err != nil {
		return nil, err
	}
	switch e.JSON.Kind {
	case ast.JSONPredicate:
		return s.isJSON(e, args[0])
	case ast.JSONFormatted:
		return s.formatJSON(e.JSON, args[0])
	case ast.JSONArrayQuery:
		if len(args[0].(*tree.Subquery).Query.Rels[0].Columns) != 1 {
			return nil, sqlerr.New("42601", "subquery must return only one column").At(e.Position())
		}
		return args[0], nil
	}
	json, err := s.jsonReturning(e.JSON, args)
	if err != nil {
		return nil, err
	}
	x, err := s.jsonConstructor(e, json, args)
	if err != nil || x.Type() == json.Returning {
		return x, err
	}
	if _, cast := s.UserCast(x.Type(), json.Returning); cast != nil {
		return nil, sqlerr.Unsupported("RETURNING of a JSON constructor by a cast of your own")
	}
	if json.Returning != types.Bytea && s.Values.CastKind(x.Type(), json.Returning) == types.None {
		return nil, sqlerr.New("42846", "cannot cast type %s to %s", s.NameOf(x.Type()), s.NameOf(json.Returning))
	}
	code := jsons.Conversion(x.Type(), json.Returning, json.TypMod, "")
	return jsonCall(tree.JSON{Returning: json.Returning, TypMod: json.TypMod}, json.Returning, code, x), nil
}

// jsonCall makes an immutable call that isn't strict.
func jsonCall(json tree.JSON, result types.OID, code core.Code, args ...tree.Expr) *tree.Call {
	return &tree.Call{T: result, Args: args, JSON: &json, Fn: &core.Routine{Name: json.Kind.String(), Volatility: core.Immutable, Code: code}}
}

func isJSONAggregate(e *ast.Func) bool {
	return e.JSON.Kind == ast.JSONArrayAgg || e.JSON.Kind == ast.JSONObjectAgg
}

// jsonArgs analyses the arguments. A value without a type is a text, while a key stays unknown.
func (s *scope) jsonArgs(e *ast.Func) ([]tree.Expr, error) {
	if isJSONAggregate(e) && e.Over == nil {
		defer s.enterAggregate()()
	}
	args, err := s.exprs(e.Args)
	for i := 0; err == nil && i < len(args); i++ {
		if isKey := e.JSON.Kind.IsObject() && i%2 == 0; !isKey && args[i].Type() == types.Unknown {
			args[i], err = s.SettleUnknown(args[i], types.Text, place(e.Args, i))
		}
	}
	return args, err
}

// jsonReturning resolves RETURNING. Without it, the result is a jsonb if an argument is one.
func (s *scope) jsonReturning(n *ast.JSON, args []tree.Expr) (out tree.JSON, err error) {
	out = tree.JSON{JSONClauses: n.JSONClauses, Returning: types.JSON, TypMod: types.NoTypmod}
	if n.Returning == nil {
		if slices.Contains(typesOf(args), types.JSONB) {
			out.Returning = types.JSONB
		}
		return out, nil
	}
	out.Returning, out.TypMod, err = s.typeName(*n.Returning)
	switch {
	case err != nil:
	case n.Returning.SetOf:
		err = sqlerr.New("0A000", "returning SETOF types is not supported in SQL/JSON functions")
	case n.Encoding != "" && out.Returning != types.Bytea:
		err = sqlerr.New("0A000", "cannot set JSON encoding for non-bytea output types").At(n.FormatAt.Position())
	case n.Encoding != "" && n.Encoding != "UTF8":
		err = sqlerr.New("0A000", "unsupported JSON encoding").WithHint("Only UTF8 JSON encoding is supported.").At(n.FormatAt.Position())
	}
	return out, err
}

// jsonConstructor makes the json or jsonb of a constructor or an aggregate.
func (s *scope) jsonConstructor(e *ast.Func, json tree.JSON, args []tree.Expr) (tree.Expr, error) {
	o := jsons.Options{Object: json.Kind.IsObject(), AbsentOnNull: json.AbsentOnNull, UniqueKeys: json.UniqueKeys}
	result := types.JSON
	if json.Returning == types.JSONB && !json.Format {
		o.Binary, result = true, types.JSONB
	}
	if isJSONAggregate(e) {
		p := pgdata.V16.ProcsNamed(o.AggregateName())[0]
		return s.aggregateCall(e, convert.Candidate{Proc: p, Args: p.Args}, args, json)
	}
	out := jsonCall(json, result, o.Constructor(typesOf(args)), args...)
	if slices.ContainsFunc(args, func(x tree.Expr) bool { return hasStableText(s.Values.Info(s.Values.BaseType(x.Type()))) }) {
		out.Fn.Volatility = core.Stable
	}
	return out, nil
}

// formatJSON analyses FORMAT JSON, which makes a constructor read a string as JSON.
func (s *scope) formatJSON(n *ast.JSON, x tree.Expr) (tree.Expr, error) {
	from, to := x.Type(), types.JSON
	switch {
	case from == types.Bytea:
	case n.Encoding != "":
		return nil, sqlerr.New("42804", "JSON ENCODING clause is only allowed for bytea input type").At(n.FormatAt.Position())
	case from == types.JSON || from == types.JSONB:
		return x, nil
	case s.Values.Info(from).Category != types.CategoryString:
		return nil, sqlerr.New("42804", "cannot use non-string types with explicit FORMAT JSON clause").At(n.FormatAt.Position())
	}
	return jsonCall(tree.JSON{JSONClauses: n.JSONClauses}, to, jsons.Conversion(from, to, types.NoTypmod, n.Encoding), x), nil
}

func (s *scope) isJSON(e *ast.Func, x tree.Expr) (_ tree.Expr, err error) {
	switch from := x.Type(); {
	case from == types.Bytea:
		x = jsonCall(tree.JSON{}, types.Text, jsons.Conversion(from, types.Text, types.NoTypmod, ""), x)
	case s.Values.Info(from).Category == types.CategoryString:
		x, err = s.Coerce(x, types.Text, types.Implicit, e.Position())
	case from != types.JSON && from != types.JSONB:
		err = sqlerr.New("42804", "cannot use type %s in IS JSON predicate", s.NameOf(from))
	}
	if err != nil {
		return nil, err
	}
	out := jsonCall(tree.JSON{JSONClauses: e.JSON.JSONClauses}, types.Bool, jsons.Predicate(e.JSON.ItemType, e.JSON.UniqueKeys), x)
	out.Fn.Strict = true
	return out, nil
}
