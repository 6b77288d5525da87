package texts

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// addQuerying adds the functions of full text search that take an SQL query as text.
func addQuerying(out map[string]core.Code) {
	out["tsquery_rewrite_query"] = core.Code{Fn: rewriteByQuery}
	out["ts_stat1"] = core.Code{Bind: func(call core.Call) core.Code {
		return core.Listed(func(c *core.Context, args []types.Datum) ([]types.Datum, error) {
			return statistics(c, args, call.Fields)
		})
	}}
	out["ts_stat2"] = out["ts_stat1"]
}

// queryRunner gives the rows of a query. It is STABLE, so the query can't write.
var queryRunner = sync.OnceValue(func() *core.Routine {
	call := core.Call{Args: []types.OID{types.Text}, Result: types.RecordOID}
	return core.UserRoutine(&catalog.Function{
		Name: "query", Kind: 'f', Volatility: 's', Args: call.Args, Result: call.Result, ReturnsSet: true,
		Schema:   catalog.SchemaCatalog,
		Language: "plpgsql",
		Body:     "declare r record; begin for r in execute $1 loop return next r; end loop; end",
	}, call)
})

// eachRow runs a query and calls do for each row without a NULL. If the columns have other types
// than the wanted ones, it fails with the message.
func eachRow(c *core.Context, sql types.Datum, want []types.OID, message string, do func(types.Row)) error {
	for d, err := range queryRunner().Rows(c, []types.Datum{sql}) {
		if err != nil {
			return err
		}
		row := d.(*types.Record)
		if !slices.EqualFunc(row.Fields, want, func(f types.Field, t types.OID) bool { return c.Values.BaseType(f.Type) == t }) {
			return sqlerr.New("22023", "%s", message)
		}
		if !slices.Contains(row.Values, nil) {
			do(row.Values)
		}
	}
	return nil
}

// rewriteByQuery is ts_rewrite with a query of targets and their substitutes.
func rewriteByQuery(c *core.Context, args []types.Datum) (types.Datum, error) {
	q := args[0].(*textsearch.Query)
	if q.Root == nil {
		return q, nil
	}
	want := []types.OID{textsearch.QueryOID, textsearch.QueryOID}
	err := eachRow(c, args[1], want, "ts_rewrite query must return two tsquery columns", func(row types.Row) {
		q = q.Rewrite(row[0].(*textsearch.Query), row[1].(*textsearch.Query))
	})
	return q.Sorted(), err
}

// statistics is ts_stat: in how many documents each word occurs, and how often.
func statistics(c *core.Context, args []types.Datum, fields []types.Field) (out []types.Datum, _ error) {
	weights := ""
	if len(args) > 1 {
		weights = strings.ToUpper(args[1].(string))
	}
	documents, entries := map[string]int32{}, map[string]int32{}
	err := eachRow(c, args[0], []types.OID{textsearch.VectorOID}, "ts_stat query must return one tsvector column", func(row types.Row) {
		for _, l := range row[0].(*textsearch.Vector).Lexemes {
			if n := occurrences(l, weights); n > 0 {
				documents[l.Word]++
				entries[l.Word] += n
			}
		}
	})
	for _, word := range slices.Backward(slices.Sorted(maps.Keys(documents))) {
		out = append(out, &types.Record{Fields: fields, Values: types.Row{word, documents[word], entries[word]}})
	}
	return out, err
}

// occurrences counts the positions of a word that have one of the weights, or all if none is named.
func occurrences(l textsearch.Lexeme, weights string) (n int32) {
	if !strings.ContainsAny(weights, "ABCD") {
		return int32(max(len(l.Positions), 1))
	}
	for _, p := range l.Positions {
		if strings.IndexByte(weights, 'D'-p.Weight) >= 0 {
			n++
		}
	}
	return n
}
