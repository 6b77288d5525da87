package deparse

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func isJSONPredicate(e *tree.Call) bool { return e.JSON != nil && e.JSON.Kind == ast.JSONPredicate }

// sqlJSON writes a construct of SQL/JSON.
func (w *writer) sqlJSON(e *tree.Call) {
	switch json := *e.JSON; json.Kind {
	case ast.JSONUnknown: // a conversion that another construct implies
		w.expr(e.Args[0], true)
	case ast.JSONPredicate:
		w.test(e, e.Args[0], true, strings.TrimRight(" IS JSON "+json.ItemType, " ")+uniqueKeys(json))
	case ast.JSONFormatted:
		w.words(e.Args[0], formatClause(json))
	default:
		w.jsonConstructor(json, e.Args, nil)
	}
}

// jsonConstructor writes a constructor or an aggregate, without the clauses that have their default.
func (w *writer) jsonConstructor(json tree.JSON, args []tree.Expr, sort []tree.SortExpr) {
	w.put(json.Kind.String(), "(")
	for i, arg := range args {
		if i > 0 {
			w.put(choose(json.Kind.IsObject() && i%2 == 1, " : ", ", "))
		}
		w.expr(arg, true)
	}
	if sort != nil {
		w.put(" ORDER BY ")
		w.sorted(sort)
	}
	if json.AbsentOnNull == json.Kind.IsObject() {
		w.put(choose(json.AbsentOnNull, " ABSENT ON NULL", " NULL ON NULL"))
	}
	w.put(uniqueKeys(json), " RETURNING ", w.typeName(json.Returning, json.TypMod))
	w.put(choose(json.Format && json.Returning == types.JSONB, formatClause(json), ""), ")")
}

func uniqueKeys(json tree.JSON) string { return choose(json.UniqueKeys, " WITH UNIQUE KEYS", "") }

func formatClause(json tree.JSON) string {
	return " FORMAT JSON" + choose(json.Encoding != "", " ENCODING "+json.Encoding, "")
}
