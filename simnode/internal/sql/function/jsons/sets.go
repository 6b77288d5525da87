package jsons

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// sets has the functions that give a row for each part of a value.
func sets() codes {
	out := codes{}
	for _, kind := range []string{"json_", "jsonb_"} {
		for suffix, form := range map[string]func(*jsonb.Value) types.Datum{"": part, "_text": plain} {
			out[kind+"array_elements"+suffix] = elements(kind+"array_elements"+suffix, form)
			out[kind+"each"+suffix] = pairs(kind+"each"+suffix, form)
		}
		out[kind+"object_keys"] = keys(kind + "object_keys")
	}
	return out
}

// rows makes a set of a function that gives its values at once.
func rows(all func(c *core.Context, args []types.Datum) ([]types.Datum, error)) core.Code {
	return core.Code{Rows: func(c *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			list, err := all(c, args)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, d := range list {
				if !yield(d, nil) {
					return
				}
			}
		}
	}}
}

// isText reports whether a value came from a json, whose functions have errors of their own.
func isText(d types.Datum) bool {
	_, ok := d.(jsonb.Text)
	return ok
}

func elements(name string, form func(*jsonb.Value) types.Datum) core.Code {
	return rows(func(_ *core.Context, args []types.Datum) ([]types.Datum, error) {
		v, err := readParts(args[0], name != "json_array_elements")
		switch {
		case err != nil:
			return nil, err
		case isText(args[0]) && v.IsScalar():
			return nil, refused("cannot call %s on a scalar", name)
		case isText(args[0]) && v.Kind == jsonb.Object:
			return nil, refused("cannot call %s on a non-array", name)
		case v.IsScalar():
			return nil, refused("cannot extract elements from a scalar")
		case v.Kind == jsonb.Object:
			return nil, refused("cannot extract elements from an object")
		}
		out := make([]types.Datum, len(v.Items))
		for i, item := range v.Items {
			out[i] = form(item)
		}
		return out, nil
	})
}

func pairs(name string, form func(*jsonb.Value) types.Datum) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return rows(func(_ *core.Context, args []types.Datum) ([]types.Datum, error) {
			v, err := read(args[0])
			switch {
			case err != nil:
				return nil, err
			case isText(args[0]) && v.Kind == jsonb.Array:
				return nil, refused("cannot deconstruct an array as an object")
			case isText(args[0]) && v.IsScalar():
				return nil, refused("cannot deconstruct a scalar")
			case v.Kind != jsonb.Object:
				return nil, refused("cannot call %s on a non-object", name)
			}
			out := make([]types.Datum, len(v.Items))
			for i, item := range v.Items {
				out[i] = &types.Record{Fields: call.Fields, Values: []types.Datum{v.Keys[i], form(item)}}
			}
			return out, nil
		})
	}}
}

func keys(name string) core.Code {
	return rows(func(_ *core.Context, args []types.Datum) ([]types.Datum, error) {
		v, err := read(args[0])
		switch {
		case err != nil:
			return nil, err
		case v.IsScalar():
			return nil, refused("cannot call %s on a scalar", name)
		case v.Kind == jsonb.Array:
			return nil, refused("cannot call %s on an array", name)
		}
		out := make([]types.Datum, len(v.Keys))
		for i, key := range v.Keys {
			out[i] = key
		}
		return out, nil
	})
}
