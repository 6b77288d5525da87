package jsons

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// textObject makes an object of a text[] with keys and values in turn, or of two with one of
// each.
func textObject(args []types.Datum, binary bool) (types.Datum, error) {
	keys, values, err := keysAndValues(args)
	if err != nil {
		return nil, err
	}
	names, items := make([]string, len(keys)), make([]*jsonb.Value, len(keys))
	text := []byte{'{'}
	for i := range keys {
		if keys[i] == nil {
			return nil, sqlerr.New("22004", "null value not allowed for object key")
		}
		names[i], items[i] = keys[i].(string), &jsonb.Value{}
		if s, ok := values[i].(string); ok {
			items[i] = jsonb.NewString(s)
		}
		if i > 0 {
			text = append(text, ", "...)
		}
		text = append(jsonb.AppendQuoted(text, names[i]), " : "...)
		text = items[i].AppendText(text, nil)
	}
	if binary {
		return jsonb.NewObject(names, items), nil
	}
	return jsonb.Text(append(text, '}')), nil
}

func keysAndValues(args []types.Datum) (keys, values []types.Datum, err error) {
	first := args[0].(*types.Array)
	if len(args) == 2 {
		second := args[1].(*types.Array)
		switch {
		case len(first.Dims) > 1 || len(first.Dims) != len(second.Dims):
			return nil, nil, wrongSubscripts()
		case len(first.Items) != len(second.Items):
			return nil, nil, sqlerr.New("2202E", "mismatched array dimensions")
		}
		return first.Items, second.Items, nil
	}
	switch {
	case len(first.Dims) == 1 && len(first.Items)%2 == 1:
		return nil, nil, sqlerr.New("2202E", "array must have even number of elements")
	case len(first.Dims) == 2 && first.Dims[1].Length != 2:
		return nil, nil, sqlerr.New("2202E", "array must have two columns")
	case len(first.Dims) > 2:
		return nil, nil, wrongSubscripts()
	}
	for i, d := range first.Items {
		if i%2 == 0 {
			keys = append(keys, d)
		} else {
			values = append(values, d)
		}
	}
	return keys, values, nil
}
