package texts

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// withConfig makes a function that may have a text search configuration before its other
// arguments; without one default_text_search_config counts.
func withConfig(f func(c *core.Context, config textsearch.Config, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		var config textsearch.Config
		var err error
		if o, given := args[0].(types.Object); given {
			config, err = catalog.SearchConfig(c.Catalog, o.OID)
			args = args[1:]
		} else {
			config, err = textsearch.ConfigNamed(defaultConfig(c))
		}
		if err != nil {
			return nil, err
		}
		return f(c, config, args)
	}}
}

func defaultConfig(c *core.Context) string {
	if c.Setting != nil {
		if value, ok := c.Setting("default_text_search_config"); ok {
			return value
		}
	}
	return "english"
}

// configured is withConfig for a function of a text.
func configured(f func(c *core.Context, config textsearch.Config, text string) (types.Datum, error)) core.Code {
	return withConfig(func(c *core.Context, config textsearch.Config, args []types.Datum) (types.Datum, error) {
		return f(c, config, args[0].(string))
	})
}

func vectorFn(f func(v *textsearch.Vector, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		return f(args[0].(*textsearch.Vector), args)
	}}
}

func words(d types.Datum) []string {
	out := []string{}
	for _, item := range d.(*types.Array).Items {
		if s, ok := item.(string); ok {
			out = append(out, s)
		}
	}
	return out
}

func setWeight(v *textsearch.Vector, args []types.Datum) (types.Datum, error) {
	letter := args[1].(string)
	if letter == "" {
		letter = "\x00"
	}
	weight, err := textsearch.WeightOf(letter[0])
	if err != nil {
		return nil, err
	}
	var only []string
	if len(args) > 2 {
		only = words(args[2])
	}
	return v.SetWeight(weight, only), nil
}

// ranking is a way to rank.
type ranking func(v *textsearch.Vector, q *textsearch.Query, weights [4]float32, method int) float32

// rank is its function in all forms: weights and a method may stand around the vector and
// the query.
func (f ranking) rank(_ *core.Context, args []types.Datum) (types.Datum, error) {
	weights := textsearch.DefaultWeights
	if a, ok := args[0].(*types.Array); ok {
		if len(a.Items) < len(weights) {
			return nil, sqlerr.New("2202E", "array of weight is too short")
		}
		for i := range weights {
			w, ok := a.Items[i].(float32)
			if !ok {
				return nil, sqlerr.New("22004", "array of weight must not contain nulls")
			}
			if w > 1 {
				return nil, sqlerr.New("22023", "weight out of range")
			}
			if w >= 0 {
				weights[i] = w
			}
		}
		args = args[1:]
	}
	method := 0
	if len(args) > 2 {
		method = int(args[2].(int32))
	}
	return f(args[0].(*textsearch.Vector), args[1].(*textsearch.Query), weights, method), nil
}

const maxDistance = 1 << 14

func combined(op textsearch.Op) core.Code {
	return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		l, r := args[0].(*textsearch.Query), args[1].(*textsearch.Query)
		distance := 0
		if op == textsearch.Phrase {
			if distance = 1; len(args) > 2 {
				distance = int(args[2].(int32))
			}
		}
		switch {
		case distance < 0 || distance > maxDistance:
			return nil, sqlerr.New("22023", "distance in phrase operator must be an integer value between zero and %d inclusive", maxDistance)
		case l.Root == nil:
			return r, nil
		case r.Root == nil:
			return l, nil
		}
		return &textsearch.Query{Root: &textsearch.Node{Op: op, Left: l.Root, Right: r.Root, Distance: distance}}, nil
	}}
}

// searches are the functions of full text search.
func searches() map[string]core.Code {
	out := map[string]core.Code{
		"tsquery_and": combined(textsearch.And), "tsquery_or": combined(textsearch.Or),
		"tsquery_phrase": combined(textsearch.Phrase), "tsquery_phrase_distance": combined(textsearch.Phrase),
		"tsquery_not": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			q := args[0].(*textsearch.Query)
			if q.Root == nil {
				return q, nil
			}
			return &textsearch.Query{Root: &textsearch.Node{Op: textsearch.Not, Right: q.Root}}, nil
		}},
		"tsquery_numnode": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return int32(args[0].(*textsearch.Query).Root.Nodes()), nil
		}},
		"tsquerytree": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return args[0].(*textsearch.Query).Indexable(), nil
		}},
		"tsquery_rewrite": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return args[0].(*textsearch.Query).Rewrite(args[1].(*textsearch.Query), args[2].(*textsearch.Query)), nil
		}},
		"tsvector_concat": vectorFn(func(v *textsearch.Vector, args []types.Datum) (types.Datum, error) {
			return v.Concat(args[1].(*textsearch.Vector)).Checked()
		}),
		"tsvector_strip": vectorFn(func(v *textsearch.Vector, _ []types.Datum) (types.Datum, error) { return v.Strip(), nil }),
		"tsvector_length": vectorFn(func(v *textsearch.Vector, _ []types.Datum) (types.Datum, error) {
			return int32(len(v.Lexemes)), nil
		}),
		"tsvector_setweight": vectorFn(setWeight), "tsvector_setweight_by_filter": vectorFn(setWeight),
		"tsvector_delete_str": vectorFn(func(v *textsearch.Vector, args []types.Datum) (types.Datum, error) {
			return v.Delete([]string{args[1].(string)}), nil
		}),
		"tsvector_delete_arr": vectorFn(func(v *textsearch.Vector, args []types.Datum) (types.Datum, error) {
			return v.Delete(words(args[1])), nil
		}),
		"tsvector_to_array": vectorFn(func(v *textsearch.Vector, _ []types.Datum) (types.Datum, error) {
			items := make([]types.Datum, len(v.Lexemes))
			for i, l := range v.Lexemes {
				items[i] = l.Word
			}
			return types.NewArray(types.Text, items), nil
		}),
	}
	for _, form := range []string{"tt", "ttf", "wtt", "wttf"} {
		out["ts_rank_"+form] = core.Code{Fn: ranking((*textsearch.Vector).Rank).rank}
		out["ts_rankcd_"+form] = core.Code{Fn: ranking((*textsearch.Vector).RankCovers).rank}
	}
	addMatches(out)
	addDocuments(out)
	addTokens(out)
	addConfigured(out)
	addQuerying(out)
	return out
}

func addMatches(out map[string]core.Code) {
	match := func(v, q types.Datum) (types.Datum, error) {
		return v.(*textsearch.Vector).Match(q.(*textsearch.Query)), nil
	}
	out["ts_match_vq"] = core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) { return match(args[0], args[1]) }}
	out["ts_match_qv"] = core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) { return match(args[1], args[0]) }}
	matchText := func(config textsearch.Config, text, q types.Datum) (types.Datum, error) {
		v, err := config.Vector(text.(string))
		if err != nil {
			return nil, err
		}
		return match(v, q)
	}
	out["ts_match_tq"] = withConfig(func(_ *core.Context, config textsearch.Config, args []types.Datum) (types.Datum, error) {
		return matchText(config, args[0], args[1])
	})
	out["ts_match_tt"] = withConfig(func(_ *core.Context, config textsearch.Config, args []types.Datum) (types.Datum, error) {
		return matchText(config, args[0], config.Plain(args[1].(string), textsearch.And))
	})
}

func addConfigured(out map[string]core.Code) {
	for name, f := range map[string]func(c *core.Context, config textsearch.Config, text string) (types.Datum, error){
		"to_tsvector": func(_ *core.Context, config textsearch.Config, text string) (types.Datum, error) {
			return config.Vector(text)
		},
		"to_tsquery": func(_ *core.Context, config textsearch.Config, text string) (types.Datum, error) {
			q, err := config.Query(text)
			if err != nil {
				return nil, err
			}
			return q, nil
		},
		"plainto_tsquery": func(_ *core.Context, config textsearch.Config, text string) (types.Datum, error) {
			return config.Plain(text, textsearch.And).Checked(text)
		},
		"phraseto_tsquery": func(_ *core.Context, config textsearch.Config, text string) (types.Datum, error) {
			return config.Plain(text, textsearch.Phrase).Checked(text)
		},
		"websearch_to_tsquery": func(_ *core.Context, config textsearch.Config, text string) (types.Datum, error) {
			return config.Web(text).Checked(text)
		},
	} {
		out[name], out[name+"_byid"] = configured(f), configured(f)
	}
}
