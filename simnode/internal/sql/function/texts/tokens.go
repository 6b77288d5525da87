package texts

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// addTokens adds the functions that show how a text is taken apart.
func addTokens(out map[string]core.Code) {
	for _, form := range []string{"_byid", "_byname"} {
		out["ts_token_type"+form], out["ts_parse"+form] = records(tokenTypes), records(parseTokens)
	}
	out["ts_debug"] = records(debugTokens)
}

// records is core.Records for a function that can fail.
func records(rows func(*core.Context, []types.Datum) ([]types.Row, error)) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Listed(func(c *core.Context, args []types.Datum) (out []types.Datum, _ error) {
			all, err := rows(c, args)
			for _, values := range all {
				out = append(out, &types.Record{Fields: call.Fields, Values: values})
			}
			return out, err
		})
	}}
}

// checkParser takes the name or the OID of the default parser, which is the only one.
func checkParser(c *core.Context, parser types.Datum) error {
	const defaultOID uint32 = 3722
	if parser == defaultOID {
		return nil
	}
	text, ok := parser.(string)
	if !ok {
		return sqlerr.New("XX000", "cache lookup failed for text search parser %d", parser)
	}
	parts, ok := catalog.SplitName(text)
	if !ok || len(parts) == 0 {
		return sqlerr.New("42602", "invalid name syntax")
	}
	if len(parts) == 2 && c.Catalog != nil {
		if err := catalog.CheckSchema(c.Catalog, parts[0]); err != nil {
			return err
		}
	}
	if name := strings.Join(parts, "."); name != "default" && name != "pg_catalog.default" {
		return sqlerr.New("42704", "text search parser \"%s\" does not exist", name)
	}
	return nil
}

func tokenTypes(c *core.Context, args []types.Datum) (rows []types.Row, _ error) {
	for i, k := range pgdata.TokenTypes() {
		rows = append(rows, types.Row{int32(i + 1), k[1], k[2]})
	}
	return rows, checkParser(c, args[0])
}

func kindIndex(kinds [][]string, kind string) int {
	return slices.IndexFunc(kinds, func(k []string) bool { return k[1] == kind })
}

func parseTokens(c *core.Context, args []types.Datum) (rows []types.Row, _ error) {
	kinds := pgdata.TokenTypes()
	for kind, text := range textsearch.Tokens(args[1].(string)) {
		rows = append(rows, types.Row{int32(kindIndex(kinds, kind) + 1), text})
	}
	return rows, checkParser(c, args[0])
}

// debugTokens is ts_debug: each token with its dictionaries, and the answer of the first that knows it.
func debugTokens(c *core.Context, args []types.Datum) (rows []types.Row, err error) {
	config, kinds := args[0], pgdata.TokenTypes()
	if len(args) == 1 {
		if config, err = types.ParseTextIn(types.RegconfigOID, types.NoTypmod, defaultConfig(c), c.Values); err != nil {
			return nil, err
		}
	}
	mappings := pgdata.Mappings(config.(types.Object).OID)
	if e := catalog.EntryByOID(c.Catalog, catalog.ClassConfiguration, config.(types.Object).OID); e != nil {
		mappings = e.Mappings
	}
	for kind, text := range textsearch.Tokens(args[len(args)-1].(string)) {
		var asked []types.Datum
		var knowing, lexemes types.Datum
		for _, m := range mappings {
			if m.Token != kind {
				continue
			}
			d := types.Object{Of: types.RegdictionaryOID, OID: m.Dictionary, Name: c.Values.Classes.ObjectName(types.RegdictionaryOID, m.Dictionary)}
			if asked = append(asked, d); lexemes != nil {
				continue
			}
			if lexemes, err = lexize(c, []types.Datum{d, text}); err != nil {
				return nil, err
			} else if lexemes != nil {
				knowing = d
			}
		}
		rows = append(rows, types.Row{kind, kinds[kindIndex(kinds, kind)][2], text, types.NewArray(types.RegdictionaryOID, asked), knowing, lexemes})
	}
	return rows, nil
}
