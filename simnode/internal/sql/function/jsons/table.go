package jsons

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// codes are functions by their sources.
type codes = map[string]core.Code

// Table gives the functions and aggregates.
func Table() core.Table {
	out := core.Table{Code: codes{}, Aggregates: aggregates()}
	for _, part := range []codes{
		comparisons(), accessors(), sets(), editors(), builders(), constructors(), populators(), paths(), forms(),
	} {
		maps.Copy(out.Code, part)
	}
	return out
}

// fn is code that needs its arguments only.
func fn(f func(args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) { return f(args) }}
}

// read gives a json or a jsonb as a tree.
func read(d types.Datum) (*jsonb.Value, error) { return readParts(d, true) }

// readParts is read, without the values of a json's strings if escapes is false.
func readParts(d types.Datum, escapes bool) (*jsonb.Value, error) {
	if t, ok := d.(jsonb.Text); ok {
		return jsonb.ParseParts(string(t), escapes)
	}
	return d.(*jsonb.Value), nil
}

// part is a value of the type that v came from.
func part(v *jsonb.Value) types.Datum {
	switch {
	case v == nil:
		return nil
	case v.Raw != "":
		return jsonb.Text(v.Raw)
	}
	return v
}

// plain is a value as the functions with _text in their names give it.
func plain(v *jsonb.Value) types.Datum {
	if v == nil {
		return nil
	}
	if s, ok := v.Plain(); ok {
		return s
	}
	return nil
}

// texts gives the elements of a text[]; hasNull if one is NULL.
func texts(d types.Datum) (out []string, hasNull bool) {
	for _, item := range d.(*types.Array).Items {
		s, ok := item.(string)
		out, hasNull = append(out, s), hasNull || !ok
	}
	return out, hasNull
}

func comparisons() codes {
	out := codes{}
	for name, ok := range map[string]func(n int) bool{
		"eq": func(n int) bool { return n == 0 }, "ne": func(n int) bool { return n != 0 },
		"lt": func(n int) bool { return n < 0 }, "le": func(n int) bool { return n <= 0 },
		"gt": func(n int) bool { return n > 0 }, "ge": func(n int) bool { return n >= 0 },
	} {
		out["jsonb_"+name] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return ok(l.(*jsonb.Value).Compare(r)), nil
		}}
	}
	out["jsonb_cmp"] = fn(func(args []types.Datum) (types.Datum, error) {
		return int32(max(-1, min(1, args[0].(*jsonb.Value).Compare(args[1])))), nil
	})
	out["jsonb_contains"] = fn(func(args []types.Datum) (types.Datum, error) {
		return args[0].(*jsonb.Value).Contains(args[1].(*jsonb.Value)), nil
	})
	out["jsonb_contained"] = fn(func(args []types.Datum) (types.Datum, error) {
		return args[1].(*jsonb.Value).Contains(args[0].(*jsonb.Value)), nil
	})
	out["jsonb_exists"] = fn(func(args []types.Datum) (types.Datum, error) {
		return args[0].(*jsonb.Value).HasKey(args[1].(string)), nil
	})
	for name, all := range map[string]bool{"jsonb_exists_any": false, "jsonb_exists_all": true} {
		out[name] = fn(func(args []types.Datum) (types.Datum, error) {
			for _, key := range args[1].(*types.Array).Items { // NULLs don't count
				if s, ok := key.(string); ok && args[0].(*jsonb.Value).HasKey(s) != all {
					return !all, nil
				}
			}
			return all, nil
		})
	}
	return out
}

// forms has the functions behind the types' casts and binary forms.
func forms() codes {
	out := codes{}
	for name, to := range map[string]types.OID{
		"jsonb_bool": types.Bool, "jsonb_numeric": types.Numeric, "jsonb_int2": types.Int2, "jsonb_int4": types.Int4,
		"jsonb_int8": types.Int8, "jsonb_float4": types.Float4, "jsonb_float8": types.Float8,
	} {
		out[name] = fn(func(args []types.Datum) (types.Datum, error) {
			return types.Cast(args[0], types.JSONB, to, types.NoTypmod, types.Explicit, types.Env{})
		})
	}
	for _, name := range []string{"json_send", "jsonb_send", "jsonpath_send"} {
		out[name] = fn(func(args []types.Datum) (types.Datum, error) { return args[0].(types.Value).AppendBinary(nil), nil })
	}
	return out
}
