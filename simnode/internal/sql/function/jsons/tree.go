package jsons

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// toJSONB makes a jsonb of an SQL value, as to_jsonb does.
func toJSONB(c *core.Context, d types.Datum, oid types.OID) (*jsonb.Value, error) {
	switch v := d.(type) {
	case nil:
		return &jsonb.Value{}, nil
	case jsonb.Text:
		return jsonb.Parse(string(v))
	case *jsonb.Value:
		return v, v.CheckDepth(1)
	case *hstore.Map:
		return v.JSONB(), nil
	case bool:
		return jsonb.NewBool(v), nil
	case *apd.Decimal:
		if v.Form == apd.Finite {
			return jsonb.NewNumber(v), nil
		}
	case *types.Array:
		items := v.Items
		return arrayToJSONB(c, v, 0, &items)
	case *types.Record:
		names, items := make([]string, len(v.Fields)), make([]*jsonb.Value, len(v.Fields))
		for i, f := range v.Fields {
			var err error
			if items[i], err = toJSONB(c, v.Values[i], f.Type); err != nil {
				return nil, err
			}
			names[i] = f.Name
		}
		return jsonb.NewObject(names, items), nil
	}
	text, bare := scalar(c, d, oid)
	if !bare {
		return jsonb.NewString(text), nil
	}
	return jsonb.Parse(text) // a number
}

func arrayToJSONB(c *core.Context, a *types.Array, dim int, items *[]types.Datum) (*jsonb.Value, error) {
	if len(a.Dims) == 0 {
		return jsonb.NewArray(nil), nil
	}
	out := make([]*jsonb.Value, a.Dims[dim].Length)
	for i := range out {
		var err error
		if dim+1 < len(a.Dims) {
			out[i], err = arrayToJSONB(c, a, dim+1, items)
		} else {
			out[i], err = toJSONB(c, (*items)[0], a.Elem)
			*items = (*items)[1:]
		}
		if err != nil {
			return nil, err
		}
	}
	return jsonb.NewArray(out), nil
}
