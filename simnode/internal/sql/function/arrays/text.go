package arrays

import (
	"iter"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func texts() map[string]core.Code {
	toArray := fn(func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		if args[0] == nil {
			return nil, nil
		}
		return types.NewArray(types.Text, split(args)), nil
	})
	toTable := core.Code{Rows: func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			if args[0] == nil {
				return
			}
			for _, d := range split(args) {
				if !yield(d, nil) {
					return
				}
			}
		}
	}}
	toText := fn(func(c *core.Context, args []types.Datum) (types.Datum, error) {
		if args[0] == nil || args[1] == nil {
			return nil, nil
		}
		return join(c, arrayOf(args[0]), args[1].(string), args[2:])
	})
	return map[string]core.Code{
		"text_to_array": toArray, "text_to_array_null": toArray,
		"text_to_table": toTable, "text_to_table_null": toTable,
		"array_to_text": toText, "array_to_text_null": toText,
		"oidvectortypes": fn(func(c *core.Context, args []types.Datum) (types.Datum, error) {
			var names []string
			for _, d := range arrayOf(args[0]).Items {
				names = append(names, c.Values.Format(d.(uint32), types.NoTypmod))
			}
			return strings.Join(names, ", "), nil
		}),
	}
}

// split takes a text apart: a text, a separator and perhaps what stands for NULL. A NULL
// separator lies between all characters, an empty one nowhere.
func split(args []types.Datum) []types.Datum {
	text := args[0].(string)
	if text == "" {
		return nil
	}
	parts := []string{text}
	switch separator := args[1].(type) {
	case nil:
		parts = strings.Split(text, "")
	case string:
		if separator != "" {
			parts = strings.Split(text, separator)
		}
	}
	out := make([]types.Datum, len(parts))
	for i, p := range parts {
		if len(args) < 3 || args[2] != types.Datum(p) {
			out[i] = p
		}
	}
	return out
}

// join writes the elements with a separator between. null, if it has a value, stands for
// NULLs, which are left out otherwise.
func join(c *core.Context, a *types.Array, separator string, null []types.Datum) (types.Datum, error) {
	var b strings.Builder
	written := false
	for _, d := range a.Items {
		var text []byte
		switch {
		case d != nil:
			var err error
			if text, err = types.AppendStyled(nil, a.Elem, d, c.Location, c.Times); err != nil {
				return nil, err
			}
		case len(null) == 1 && null[0] != nil:
			text = []byte(null[0].(string))
		default:
			continue
		}
		if written {
			b.WriteString(separator)
		}
		b.Write(text)
		written = true
	}
	return b.String(), nil
}
