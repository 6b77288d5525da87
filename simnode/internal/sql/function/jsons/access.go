package jsons

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// refused is 22023, for a value that a function can't use.
func refused(format string, args ...any) *sqlerr.Error { return sqlerr.New("22023", format, args...) }

// accessors has the functions that take one part of a value, each for json and jsonb, and as
// the part or its text.
func accessors() codes {
	out := codes{}
	for _, kind := range []string{"json_", "jsonb_"} {
		for suffix, form := range map[string]func(*jsonb.Value) types.Datum{"": part, "_text": plain} {
			out[kind+"object_field"+suffix] = accessor(form, func(v *jsonb.Value, by types.Datum) *jsonb.Value {
				return v.Field(by.(string))
			})
			out[kind+"array_element"+suffix] = accessor(form, element)
			out[kind+"extract_path"+suffix] = accessor(form, follow)
		}
	}
	for _, kind := range []string{"json_", "jsonb_"} {
		out[kind+"typeof"] = fn(func(args []types.Datum) (types.Datum, error) {
			v, err := readParts(args[0], false)
			if err != nil {
				return nil, err
			}
			return v.Kind.String(), nil
		})
		out[kind+"array_length"] = fn(func(args []types.Datum) (types.Datum, error) {
			v, err := readParts(args[0], false)
			switch {
			case err != nil:
				return nil, err
			case v.IsScalar():
				return nil, refused("cannot get array length of a scalar")
			case v.Kind == jsonb.Object:
				return nil, refused("cannot get array length of a non-array")
			}
			return int32(len(v.Items)), nil
		})
	}
	return out
}

func accessor(form func(*jsonb.Value) types.Datum, find func(v *jsonb.Value, by types.Datum) *jsonb.Value) core.Code {
	return fn(func(args []types.Datum) (types.Datum, error) {
		v, err := read(args[0])
		if err != nil {
			return nil, err
		}
		return form(find(v, args[1])), nil
	})
}

// element finds an element by its number. PostgreSQL keeps a jsonb scalar as an array, and
// shows it here.
func element(v *jsonb.Value, by types.Datum) *jsonb.Value {
	i := int(by.(int32))
	if v.IsScalar() && v.Raw == "" && (i == 0 || i == -1) {
		return v
	}
	return v.Element(i)
}

// follow goes down a text[] of keys and numbers.
func follow(v *jsonb.Value, by types.Datum) *jsonb.Value {
	steps, hasNull := texts(by)
	if hasNull {
		return nil
	}
	return down(v, steps)
}

func down(v *jsonb.Value, steps []string) *jsonb.Value {
	if v == nil || len(steps) == 0 {
		return v
	}
	switch v.Kind {
	case jsonb.Object:
		if v.Raw == "" {
			return down(v.Field(steps[0]), steps[1:])
		}
		for i, key := range slices.Backward(v.Keys) { // the last one that leads to the end counts
			if key == steps[0] {
				if found := down(v.Items[i], steps[1:]); found != nil {
					return found
				}
			}
		}
	case jsonb.Array:
		if i, ok := jsonb.Index(steps[0]); ok {
			return down(v.Element(i), steps[1:])
		}
	}
	return nil
}
