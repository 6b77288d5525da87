package extensions

import (
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func hstores() table {
	contains := core.Binary(func(m, part *hstore.Map) bool { return len(without(part, m.Has).Pairs) == 0 })
	code := table{
		"hstore_fetchval": core.Binary(valueOf),
		"hstore_exists":   core.Binary(hasKey),
		"hstore_defined":  core.Binary(func(m *hstore.Map, key any) bool { return valueOf(m, key) != nil }),
		"hstore_exists_any": core.Binary(func(m *hstore.Map, keys *types.Array) bool {
			return slices.ContainsFunc(keys.Items, func(key any) bool { return hasKey(m, key) })
		}),
		"hstore_exists_all": core.Binary(func(m *hstore.Map, keys *types.Array) bool {
			return !slices.ContainsFunc(keys.Items, func(key any) bool { return key != nil && !hasKey(m, key) })
		}),
		"hstore_slice_to_array":  core.Binary(valuesOf),
		"hstore_slice_to_hstore": byKeys(true), "hstore_delete_array": byKeys(false),
		"hstore_delete": core.Binary(func(m *hstore.Map, key string) *hstore.Map {
			return without(m, func(p hstore.Pair) bool { return p.Key == key })
		}),
		"hstore_delete_hstore": core.Binary(func(m, gone *hstore.Map) *hstore.Map { return without(m, gone.Has) }),
		"hstore_concat":        core.Binary(func(a, b *hstore.Map) *hstore.Map { return hstore.New(slices.Concat(b.Pairs, a.Pairs)) }),
		"hstore_contains":      contains, "hstore_contained": core.Swapped(contains),

		"hstore_from_text": {Two: fromPair}, "hstore_from_arrays": {Two: fromArrays}, "hstore_from_array": cast(types.TextArray, hstore.OID),
		"hstore_from_record": ofRecord(fromRecord), "hstore_populate_record": checked(ofRecord(populate)),
		"hstore_to_json": cast(hstore.OID, types.JSON), "hstore_to_jsonb": cast(hstore.OID, types.JSONB),
		"hstore_to_json_loose": core.Unary(looseJSON),
		"hstore_to_jsonb_loose": {Two: func(_ *core.Context, m, _ types.Datum) (types.Datum, error) {
			return jsonb.Parse(string(looseJSON(m.(*hstore.Map))))
		}},
		"hstore_to_array":  core.Unary(func(m *hstore.Map) *types.Array { return types.NewArray(types.Text, m.Flat()) }),
		"hstore_to_matrix": core.Unary(matrix),
		"hstore_each": core.Records(func(_ *core.Context, args []types.Datum) [][]types.Datum {
			return slices.Collect(slices.Chunk(args[0].(*hstore.Map).Flat(), 2))
		}),
	}
	for side, name := range []string{"keys", "vals"} {
		column := func(m any) (out []types.Datum) {
			for pair := range slices.Chunk(m.(*hstore.Map).Flat(), 2) {
				out = append(out, pair[side])
			}
			return out
		}
		code["hstore_a"+name] = core.Unary(func(m any) *types.Array { return types.NewArray(types.Text, column(m)) })
		code["hstore_s"+name] = core.Listed(func(_ *core.Context, args []types.Datum) ([]types.Datum, error) { return column(args[0]), nil })
	}
	comparisons(code, "hstore_", (*hstore.Map).Compare)
	return code
}

func valueOf(m *hstore.Map, key types.Datum) (value types.Datum) {
	if key != nil {
		value, _ = m.Get(key.(string))
	}
	return value
}

func hasKey(m *hstore.Map, key types.Datum) (ok bool) {
	if key != nil {
		_, ok = m.Get(key.(string))
	}
	return ok
}

func valuesOf(m *hstore.Map, keys *types.Array) *types.Array {
	out := &types.Array{Elem: types.Text, Dims: keys.Dims}
	for _, key := range keys.Items {
		out.Items = append(out.Items, valueOf(m, key))
	}
	return out
}

func without(m *hstore.Map, gone func(p hstore.Pair) bool) *hstore.Map {
	return &hstore.Map{Pairs: slices.DeleteFunc(slices.Clone(m.Pairs), gone)}
}

// byKeys keeps the pairs whose keys are in an array, or the others.
func byKeys(listed bool) core.Code {
	return core.Binary(func(m *hstore.Map, keys *types.Array) *hstore.Map {
		return without(m, func(p hstore.Pair) bool { return slices.Contains(keys.Items, any(p.Key)) != listed })
	})
}

func matrix(m *hstore.Map) *types.Array {
	out := types.NewArray(types.Text, m.Flat())
	if len(m.Pairs) > 0 {
		out.Dims = []types.Dim{{Length: int32(len(m.Pairs)), Lower: 1}, {Length: 2, Lower: 1}}
	}
	return out
}

func fromPair(_ *core.Context, key, value types.Datum) (types.Datum, error) {
	if key == nil {
		return nil, nil
	}
	return hstore.FromFlat([]any{key, value})
}

func fromArrays(_ *core.Context, l, r types.Datum) (types.Datum, error) {
	keys, ok := l.(*types.Array)
	if !ok {
		return nil, nil
	}
	values, ok := r.(*types.Array)
	if !ok {
		values = &types.Array{Dims: keys.Dims, Items: make([]types.Datum, len(keys.Items))}
	}
	if len(keys.Dims) > 1 || len(values.Dims) > 1 {
		return nil, sqlerr.New("2202E", "wrong number of array subscripts")
	}
	if !slices.Equal(keys.Dims, values.Dims) {
		return nil, sqlerr.New("2202E", "arrays must have same bounds")
	}
	var flat []any
	for i, key := range keys.Items {
		flat = append(flat, key, values.Items[i])
	}
	return hstore.FromFlat(flat)
}

// ofRecord is the code of a function whose first argument is a row; NULL is a row of NULLs.
func ofRecord(f func(env types.Env, row *types.Record, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			if row, ok := args[0].(*types.Record); ok {
				return f(c.Values, row, args)
			}
			if call.Args[0] == types.RecordOID {
				if len(args) == 2 && args[1] == nil {
					return nil, nil
				}
				return nil, sqlerr.New("42809", "record type has not been registered")
			}
			t := c.Values.User(c.Values.BaseType(call.Args[0]))
			if t == nil || t.Kind != 'c' {
				return nil, sqlerr.New("42804", "first argument must be a rowtype")
			}
			return f(c.Values, &types.Record{Fields: t.Fields, Values: make([]types.Datum, len(t.Fields))}, args)
		}}
	}}
}

// checked makes code check its result, if that is of a domain.
func checked(code core.Code) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		fn := code.Bind(call).Fn
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			d, err := fn(c, args)
			if t := c.Values.User(call.Result); err == nil && t != nil && t.Check != nil {
				err = t.Check(d)
			}
			return d, err
		}}
	}}
}

func fromRecord(env types.Env, row *types.Record, _ []types.Datum) (types.Datum, error) {
	pairs := make([]hstore.Pair, len(row.Fields))
	for i, f := range row.Fields {
		if pairs[i].Key = f.Name; row.Values[i] != nil {
			pairs[i].Value = types.FormatTextIn(f.Type, row.Values[i], env)
		}
	}
	return hstore.New(pairs), nil
}

func populate(env types.Env, row *types.Record, args []types.Datum) (types.Datum, error) {
	m, ok := args[1].(*hstore.Map)
	if !ok {
		return args[0], nil
	}
	out := &types.Record{Fields: row.Fields, Values: slices.Clone(row.Values)}
	for i, f := range row.Fields {
		if text, ok := m.Get(f.Name); ok || args[0] == nil {
			var err error
			if out.Values[i], err = types.Cast(text, types.Unknown, f.Type, f.TypMod, types.Assignment, env); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// looseJSON writes t, f and numbers without quotes.
func looseJSON(m *hstore.Map) jsonb.Text {
	parts := make([]string, len(m.Pairs))
	for i, p := range m.Pairs {
		s, ok := p.Value.(string)
		switch {
		case !ok:
			s = "null"
		case s == "t" || s == "f":
			s = strconv.FormatBool(s == "t")
		case strings.Trim(s, "0123456789+-.eE") != "" || jsonb.Check(s) != nil:
			s = string(jsonb.AppendQuoted(nil, s))
		}
		parts[i] = string(jsonb.AppendQuoted(nil, p.Key)) + ": " + s
	}
	return jsonb.Text("{" + strings.Join(parts, ", ") + "}")
}
