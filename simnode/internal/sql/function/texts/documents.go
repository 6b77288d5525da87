package texts

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// addDocuments adds headlines, the search in JSON, and what takes vectors apart.
func addDocuments(out map[string]core.Code) {
	for _, form := range []string{"", "_byid"} {
		for _, name := range []string{"ts_headline", "ts_headline_json", "ts_headline_jsonb"} {
			out[name+form], out[name+form+"_opt"] = withConfig(headline), withConfig(headline)
		}
		for _, name := range []string{"json", "jsonb", "json_string", "jsonb_string"} {
			out[name+"_to_tsvector"+form] = withConfig(jsonVector)
		}
	}
	out["tsq_mcontains"] = core.Binary((*textsearch.Query).Contains)
	out["tsq_mcontained"] = core.Swapped(out["tsq_mcontains"])
	out["tsvector_filter"] = vectorFn(filterVector)
	out["tsvector_unnest"] = core.Records(lexemeRows)
	out["ts_lexize"] = core.Code{Fn: lexize}
	out["array_to_tsvector"] = core.Code{Fn: arrayVector}
	out["get_current_ts_config"] = core.Code{Fn: func(c *core.Context, _ []types.Datum) (types.Datum, error) {
		return types.ParseTextIn(types.RegconfigOID, types.NoTypmod, defaultConfig(c), c.Values)
	}}
}

func headline(_ *core.Context, config textsearch.Config, args []types.Datum) (types.Datum, error) {
	options, _ := args[len(args)-1].(string)
	style, err := textsearch.ParseStyle(options)
	if err != nil {
		return nil, err
	}
	mark := func(s string) string { return config.Headline(s, args[1].(*textsearch.Query), style) }
	if s, ok := args[0].(string); ok {
		return mark(s), nil
	}
	if text, ok := args[0].(jsonb.Text); ok {
		document, err := jsonb.ParseParts(string(text), true)
		if err != nil {
			return nil, err
		}
		return jsonb.Text(appendCompact(nil, mapStrings(document, mark))), nil
	}
	return mapStrings(args[0].(*jsonb.Value), mark), nil
}

// appendCompact writes the parts of a json text without blanks.
func appendCompact(buf []byte, v *jsonb.Value) []byte {
	brackets := "[]"
	switch {
	case v.Kind == jsonb.String:
		return jsonb.AppendQuoted(buf, v.Str)
	case v.IsScalar():
		return append(buf, v.Raw...)
	case v.Kind == jsonb.Object:
		brackets = "{}"
	}
	buf = append(buf, brackets[0])
	for i, item := range v.Items {
		if i > 0 {
			buf = append(buf, ',')
		}
		if v.Kind == jsonb.Object {
			buf = append(jsonb.AppendQuoted(buf, v.Keys[i]), ':')
		}
		buf = appendCompact(buf, item)
	}
	return append(buf, brackets[1])
}

func mapStrings(v *jsonb.Value, f func(string) string) *jsonb.Value {
	if v.Kind == jsonb.String {
		return jsonb.NewString(f(v.Str))
	}
	out := *v
	out.Items = slices.Clone(v.Items)
	for i, item := range v.Items {
		out.Items[i] = mapStrings(item, f)
	}
	return &out
}

// jsonVector takes the strings of a document, or the parts that a second argument names.
func jsonVector(_ *core.Context, config textsearch.Config, args []types.Datum) (types.Datum, error) {
	flags := jsonb.NewString("string")
	if len(args) > 1 {
		flags = args[1].(*jsonb.Value)
	}
	parts, err := partsNamed(flags)
	if err != nil {
		return nil, err
	}
	document, ok := args[0].(*jsonb.Value)
	if !ok {
		if document, err = jsonb.ParseParts(string(args[0].(jsonb.Text)), true); err != nil {
			return nil, err
		}
	}
	return config.Vector(appendParts(nil, document, parts)...)
}

// jsonParts has the kinds of items by their flags. Object stands for keys.
var jsonParts = map[string][]jsonb.Kind{
	"string": {jsonb.String}, "numeric": {jsonb.Number}, "boolean": {jsonb.Bool}, "key": {jsonb.Object},
	"all": {jsonb.String, jsonb.Number, jsonb.Bool, jsonb.Object},
}

func partsNamed(flags *jsonb.Value) (out []jsonb.Kind, _ error) {
	all := flags.Items
	if flags.Kind != jsonb.Array {
		all = []*jsonb.Value{flags}
	}
	for _, flag := range all {
		kinds, ok := jsonParts[strings.ToLower(flag.Str)]
		if !ok {
			return nil, sqlerr.New("22023", "wrong flag in flag array: %s", flag).
				WithHint(`Possible values are: "string", "numeric", "boolean", "key", and "all".`)
		}
		out = append(out, kinds...)
	}
	return out, nil
}

func appendParts(out []string, v *jsonb.Value, parts []jsonb.Kind) []string {
	wanted := slices.Contains(parts, v.Kind)
	if wanted && v.IsScalar() {
		text, _ := v.Plain()
		return append(out, text)
	}
	for i, item := range v.Items {
		if wanted {
			out = append(out, v.Keys[i])
		}
		out = appendParts(out, item, parts)
	}
	return out
}

func filterVector(v *textsearch.Vector, args []types.Datum) (types.Datum, error) {
	var weights []uint8
	for _, item := range args[1].(*types.Array).Items {
		if item == nil {
			return nil, sqlerr.New("22004", "weight array may not contain nulls")
		}
		w, err := textsearch.WeightOf((item.(string) + " ")[0])
		if err != nil {
			return nil, err
		}
		weights = append(weights, w)
	}
	return v.Filter(weights), nil
}

func lexemeRows(_ *core.Context, args []types.Datum) (rows [][]types.Datum) {
	for _, l := range args[0].(*textsearch.Vector).Lexemes {
		var at, weights []types.Datum
		for _, p := range l.Positions {
			at, weights = append(at, int16(p.At)), append(weights, "DCBA"[p.Weight:p.Weight+1])
		}
		row := []types.Datum{l.Word, nil, nil}
		if at != nil {
			row[1], row[2] = types.NewArray(types.Int2, at), types.NewArray(types.Text, weights)
		}
		rows = append(rows, row)
	}
	return rows
}

func arrayVector(c *core.Context, args []types.Datum) (types.Datum, error) {
	var list []textsearch.Lexeme
	for _, item := range args[0].(*types.Array).Items {
		switch item {
		case nil:
			return nil, sqlerr.New("22004", "lexeme array may not contain nulls")
		case "":
			return nil, sqlerr.New("2200F", "lexeme array may not contain empty strings")
		}
		list = append(list, textsearch.Lexeme{Word: item.(string)})
	}
	if c.Values.Version < pgdata.V18 {
		return textsearch.NewVector(list), nil
	}
	return textsearch.NewVector(list).Checked()
}

func lexize(c *core.Context, args []types.Datum) (types.Datum, error) {
	d, err := catalog.SearchDictionary(c.Catalog, args[0].(types.Object).OID)
	if err != nil {
		return nil, err
	}
	switch word, known := d.Lexize(args[1].(string)); {
	case !known:
		return nil, nil
	case word == "":
		return types.NewArray(types.Text, nil), nil
	default:
		return types.NewArray(types.Text, []types.Datum{word}), nil
	}
}
