package jsons

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// result keeps a failed change from being a value beside its error.
func result(v *jsonb.Value, err error) (types.Datum, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}

// editors has the functions that give a changed value.
func editors() codes {
	return codes{
		"jsonb_concat": fn(func(args []types.Datum) (types.Datum, error) {
			return args[0].(*jsonb.Value).Concat(args[1].(*jsonb.Value)), nil
		}),
		"jsonb_delete": fn(func(args []types.Datum) (types.Datum, error) {
			return result(args[0].(*jsonb.Value).Delete([]string{args[1].(string)}))
		}),
		"jsonb_delete_array": fn(func(args []types.Datum) (types.Datum, error) {
			a := args[1].(*types.Array)
			if len(a.Dims) > 1 {
				return nil, wrongSubscripts()
			}
			var keys []string
			for _, key := range a.Items {
				if s, ok := key.(string); ok {
					keys = append(keys, s)
				}
			}
			return result(args[0].(*jsonb.Value).Delete(keys))
		}),
		"jsonb_delete_idx": fn(func(args []types.Datum) (types.Datum, error) {
			return result(args[0].(*jsonb.Value).DeleteElement(int(args[1].(int32))))
		}),
		"jsonb_delete_path": fn(func(args []types.Datum) (types.Datum, error) { return change(args, jsonb.Remove) }),
		"jsonb_set":         fn(set),
		"jsonb_set_lax":     fn(setLax),
		"jsonb_insert": fn(func(args []types.Datum) (types.Datum, error) {
			if args[3].(bool) {
				return change(args, jsonb.InsertAfter)
			}
			return change(args, jsonb.InsertBefore)
		}),
		"jsonb_strip_nulls": fn(func(args []types.Datum) (types.Datum, error) { return args[0].(*jsonb.Value).StripNulls(), nil }),
		"json_strip_nulls": fn(func(args []types.Datum) (types.Datum, error) {
			v, err := read(args[0])
			if err != nil {
				return nil, err
			}
			return jsonb.Text(stripNulls(nil, v)), nil
		}),
		"jsonb_pretty": fn(func(args []types.Datum) (types.Datum, error) { return args[0].(*jsonb.Value).Pretty(), nil }),
	}
}

func wrongSubscripts() error { return sqlerr.New("2202E", "wrong number of array subscripts") }

// change edits args[0] at the path args[1], with args[2] if the edit needs a value.
func change(args []types.Datum, edit jsonb.Edit) (types.Datum, error) {
	a := args[1].(*types.Array)
	if len(a.Dims) > 1 {
		return nil, wrongSubscripts()
	}
	path := make([]jsonb.Step, len(a.Items))
	for i, step := range a.Items {
		if s, ok := step.(string); ok {
			path[i] = &s
		}
	}
	var by *jsonb.Value
	if edit != jsonb.Remove {
		by = args[2].(*jsonb.Value)
	}
	return result(args[0].(*jsonb.Value).Change(path, by, edit))
}

func set(args []types.Datum) (types.Datum, error) {
	if args[3].(bool) {
		return change(args, jsonb.Create)
	}
	return change(args, jsonb.Replace)
}

// setLax is jsonb_set with a choice for a value that is NULL. It isn't strict.
func setLax(args []types.Datum) (types.Datum, error) {
	const choices = `null_value_treatment must be "delete_key", "return_target", "use_json_null", or "raise_exception"`
	switch {
	case args[0] == nil || args[1] == nil || args[3] == nil:
		return nil, nil
	case args[4] == nil:
		return nil, refused("%s", choices)
	case args[2] != nil:
		return set(args)
	}
	switch args[4].(string) {
	case "raise_exception":
		return nil, sqlerr.New("22004", "JSON value must not be null").
			WithDetail(`Exception was raised because null_value_treatment is "raise_exception".`).
			WithHint("To avoid, either change the null_value_treatment argument or ensure that an SQL NULL is not passed.")
	case "use_json_null":
		return set([]types.Datum{args[0], args[1], &jsonb.Value{}, args[3]})
	case "delete_key":
		return change(args, jsonb.Remove)
	case "return_target":
		return args[0], nil
	}
	return nil, refused("%s", choices)
}

// stripNulls writes a json without spaces and without the pairs whose value is null.
func stripNulls(buf []byte, v *jsonb.Value) []byte {
	switch v.Kind {
	case jsonb.Object:
		buf = append(buf, '{')
		first := true
		for i, item := range v.Items {
			if item.Kind == jsonb.Null {
				continue
			}
			if !first {
				buf = append(buf, ',')
			}
			first = false
			buf = stripNulls(append(jsonb.AppendQuoted(buf, v.Keys[i]), ':'), item)
		}
		return append(buf, '}')
	case jsonb.Array:
		buf = append(buf, '[')
		for i, item := range v.Items {
			if i > 0 {
				buf = append(buf, ',')
			}
			buf = stripNulls(buf, item)
		}
		return append(buf, ']')
	case jsonb.String:
		return jsonb.AppendQuoted(buf, v.Str)
	}
	return append(buf, v.Raw...)
}
