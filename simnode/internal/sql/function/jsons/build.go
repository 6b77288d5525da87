package jsons

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// typed is code that needs the types of its arguments.
func typed(f func(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error)) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			return f(c, args, call.Args)
		}}
	}}
}

// builders has the functions that make a value of one argument.
func builders() codes {
	whole := typed(func(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error) {
		w := writer{c: c}
		err := w.pretty(args[0], of[0], len(args) > 1 && args[1].(bool))
		return jsonb.Text(w.buf), err
	})
	return codes{
		"to_json": whole, "row_to_json": whole, "row_to_json_pretty": whole, "array_to_json": whole, "array_to_json_pretty": whole,
		"to_jsonb": typed(func(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error) {
			return result(toJSONB(c, args[0], of[0]))
		}),
	}
}

// listed is code over any number of arguments, which VARIADIC gives as an array.
func listed(f func(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error)) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			if !call.Variadic {
				return f(c, args, call.Args)
			}
			a, ok := args[0].(*types.Array)
			if !ok {
				return nil, nil
			}
			of := make([]types.OID, len(a.Items))
			for i := range of {
				of[i] = a.Elem
			}
			return f(c, a.Items, of)
		}}
	}}
}

// constructors has json_build_object and its kin.
func constructors() codes {
	empty := func(text string, value *jsonb.Value) (json, binary core.Code) {
		return fn(func([]types.Datum) (types.Datum, error) { return jsonb.Text(text), nil }),
			fn(func([]types.Datum) (types.Datum, error) { return value, nil })
	}
	out := codes{
		"json_build_array":     listed(buildArray),
		"json_build_object":    listed(buildObject),
		"jsonb_build_array":    listed(buildArrayB),
		"jsonb_build_object":   listed(buildObjectB),
		"json_object":          fn(func(args []types.Datum) (types.Datum, error) { return textObject(args, false) }),
		"json_object_two_arg":  fn(func(args []types.Datum) (types.Datum, error) { return textObject(args, false) }),
		"jsonb_object":         fn(func(args []types.Datum) (types.Datum, error) { return textObject(args, true) }),
		"jsonb_object_two_arg": fn(func(args []types.Datum) (types.Datum, error) { return textObject(args, true) }),
	}
	out["json_build_array_noargs"], out["jsonb_build_array_noargs"] = empty("[]", jsonb.NewArray(nil))
	out["json_build_object_noargs"], out["jsonb_build_object_noargs"] = empty("{}", jsonb.NewObject(nil, nil))
	return out
}

func buildArray(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error) {
	w := writer{c: c}
	w.add("[")
	for i, d := range args {
		if i > 0 {
			w.add(", ")
		}
		if err := w.value(d, of[i]); err != nil {
			return nil, err
		}
	}
	w.add("]")
	return jsonb.Text(w.buf), nil
}

func buildArrayB(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error) {
	items := make([]*jsonb.Value, len(args))
	for i, d := range args {
		var err error
		if items[i], err = toJSONB(c, d, of[i]); err != nil {
			return nil, err
		}
	}
	return jsonb.NewArray(items), nil
}

func checkPairs(args []types.Datum, name string) error {
	if len(args)%2 == 0 {
		return nil
	}
	return refused("argument list must have even number of elements").
		WithHint("The arguments of %s must consist of alternating keys and values.", name)
}

// nullTextKey returns the error for a NULL key of a json object, which PostgreSQL 16 has unified.
func nullTextKey(c *core.Context, in15 error) error {
	if c.Values.Version < pgdata.V16 {
		return in15
	}
	return sqlerr.New("22004", "null value not allowed for object key")
}

func buildObject(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error) {
	if err := checkPairs(args, "json_build_object()"); err != nil {
		return nil, err
	}
	w := writer{c: c}
	w.add("{")
	for i := 0; i < len(args); i += 2 {
		if i > 0 {
			w.add(", ")
		}
		if args[i] == nil {
			return nil, nullTextKey(c, refused("argument %d cannot be null", i+1).WithHint("Object keys should be text."))
		}
		if err := w.key(args[i], of[i]); err != nil {
			return nil, err
		}
		w.add(" : ")
		if err := w.value(args[i+1], of[i+1]); err != nil {
			return nil, err
		}
	}
	w.add("}")
	return jsonb.Text(w.buf), nil
}

func buildObjectB(c *core.Context, args []types.Datum, of []types.OID) (types.Datum, error) {
	if err := checkPairs(args, "jsonb_build_object()"); err != nil {
		return nil, err
	}
	var keys []string
	var items []*jsonb.Value
	for i := 0; i < len(args); i += 2 {
		if args[i] == nil {
			return nil, refused("argument %d: key must not be null", i+1)
		}
		key, err := keyText(c, args[i], of[i])
		if err != nil {
			return nil, err
		}
		item, err := toJSONB(c, args[i+1], of[i+1])
		if err != nil {
			return nil, err
		}
		keys, items = append(keys, key), append(items, item)
	}
	return jsonb.NewObject(keys, items), nil
}
