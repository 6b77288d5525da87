package jsons

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// populators has the functions that make records of objects.
func populators() codes {
	out := codes{}
	for _, kind := range []string{"json_", "jsonb_"} {
		out[kind+"populate_record"] = recordOf(kind+"populate_record", 1)
		out[kind+"to_record"] = recordOf(kind+"to_record", 0)
		out[kind+"populate_recordset"] = recordsOf(kind+"populate_recordset", 1)
		out[kind+"to_recordset"] = recordsOf(kind+"to_recordset", 0)
	}
	return out
}

// shape gives the fields to fill and the record whose values stand for missing ones.
func shape(c *core.Context, name string, call core.Call, args []types.Datum, at int) ([]types.Field, *types.Record, error) {
	fields := call.Fields
	var base *types.Record
	if at > 0 {
		if of := c.Values.Info(c.Values.BaseType(call.Args[0])); of.OID != types.RecordOID && of.Kind != 'c' {
			return nil, nil, sqlerr.New("42804", "first argument of %s must be a row type", name)
		}
		if base, _ = args[0].(*types.Record); base != nil && (fields == nil || call.Args[0] == types.RecordOID) {
			fields = base.Fields
		}
	}
	if fields == nil {
		return nil, nil, sqlerr.New("0A000", "could not determine row type for result of %s", name).
			WithHint("Provide a non-null record argument, or call the function in the FROM clause using a column definition list.")
	}
	return fields, base, nil
}

// recordOf makes one record of the value at args[at], before which the base stands.
func recordOf(name string, at int) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			if args[at] == nil {
				return args[0], nil
			}
			fields, base, err := shape(c, name, call, args, at)
			if err != nil {
				return nil, err
			}
			v, err := read(args[at])
			if err != nil {
				return nil, err
			}
			return populated(c, call, fields, base, v)
		}}
	}}
}

func recordsOf(name string, at int) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return rows(func(c *core.Context, args []types.Datum) ([]types.Datum, error) {
			if args[at] == nil {
				return nil, nil
			}
			fields, base, err := shape(c, name, call, args, at)
			if err != nil {
				return nil, err
			}
			v, err := read(args[at])
			switch {
			case err != nil:
				return nil, err
			case v.IsScalar() && isText(args[at]):
				return nil, refused("cannot call %s on a scalar", name)
			case v.Kind == jsonb.Object && isText(args[at]):
				return nil, refused("cannot call %s on an object", name)
			case v.Kind != jsonb.Array:
				return nil, refused("cannot call %s on a non-array", name)
			}
			var out []types.Datum
			for _, item := range v.Items {
				if item.Kind != jsonb.Object {
					return nil, refused("argument of %s must be an array of objects", name)
				}
				r, err := populated(c, call, fields, base, item)
				if err != nil {
					return nil, err
				}
				out = append(out, r)
			}
			return out, nil
		})
	}}
}

// populated makes one record of the call's result, which may be of a domain.
func populated(c *core.Context, call core.Call, fields []types.Field, base *types.Record, v *jsonb.Value) (types.Datum, error) {
	r, err := (&populator{c: c}).record(fields, base, v)
	if err != nil {
		return nil, err
	}
	if t := c.Values.User(call.Result); t != nil && t.Check != nil {
		return r, t.Check(r)
	}
	return r, nil
}

// populator makes SQL values of parts of a json. key is the field that it is at.
type populator struct {
	c   *core.Context
	key string
}

func (p *populator) record(fields []types.Field, base *types.Record, v *jsonb.Value) (*types.Record, error) {
	switch {
	case v.IsScalar():
		return nil, refused("cannot call populate_composite on a scalar")
	case v.Kind == jsonb.Array:
		return nil, refused("cannot call populate_composite on an array")
	}
	out := &types.Record{Fields: fields, Values: make([]types.Datum, len(fields))}
	for i, f := range fields {
		item := v.Field(f.Name)
		var before *types.Record
		if base != nil && i < len(base.Values) {
			if out.Values[i] = base.Values[i]; item == nil {
				continue
			}
			before, _ = base.Values[i].(*types.Record)
		}
		var err error
		p.key = f.Name
		if out.Values[i], err = p.value(item, f.Type, f.TypMod, before); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// value makes a value of a type; v is nil if there is none. A record takes missing fields from
// base, which may be nil.
func (p *populator) value(v *jsonb.Value, oid types.OID, typmod int32, base *types.Record) (types.Datum, error) {
	env := p.c.Values
	user := env.User(oid)
	if user != nil && user.Kind == 'd' {
		d, err := p.value(v, user.Base, user.TypMod, base)
		if err == nil && user.Check != nil {
			err = user.Check(d)
		}
		return d, err
	}
	switch {
	case v == nil || v.Kind == jsonb.Null:
		return nil, nil
	case oid == types.JSONB:
		return result(v.JSONB())
	case oid == types.JSON && v.Kind == jsonb.String:
		return jsonb.Text(jsonb.AppendQuoted(nil, v.Str)), nil
	case oid == types.JSON:
		return jsonb.Text(v.String()), nil
	case v.Kind == jsonb.String:
	case env.Elem(oid) != 0:
		return p.array(v, env.Elem(oid), typmod)
	case user != nil && user.Kind == 'c':
		r, err := p.record(user.Fields, base, v)
		if err != nil {
			return nil, err
		}
		return r, nil
	}
	text, _ := v.Plain()
	return types.ParseTextIn(oid, typmod, text, env)
}

// arrayBuilder collects the elements of an array. dims is nil until the first element that
// is no array tells how many dimensions there are.
type arrayBuilder struct {
	*populator
	elem   types.OID
	typmod int32
	depth  int // of dimensions, 0 while unknown
	lens   []int32
	items  []types.Datum
	at     []int
}

func (p *populator) array(v *jsonb.Value, elem types.OID, typmod int32) (types.Datum, error) {
	b := &arrayBuilder{populator: p, elem: elem, typmod: typmod}
	if err := b.level(v, 1); err != nil {
		return nil, err
	}
	out := &types.Array{Elem: elem, Items: b.items}
	if len(b.items) > 0 {
		for _, n := range b.lens {
			out.Dims = append(out.Dims, types.Dim{Length: n, Lower: 1})
		}
	}
	return out, nil
}

// expected is the error for something else than an array.
func (b *arrayBuilder) expected() error {
	err := sqlerr.New("22P02", "expected JSON array")
	if len(b.at) == 0 {
		return err.WithHint("See the value of key \"%s\".", b.key)
	}
	var where strings.Builder
	for _, i := range b.at {
		fmt.Fprintf(&where, "[%d]", i)
	}
	return err.WithHint("See the array element %s of key \"%s\".", where.String(), b.key)
}

func (b *arrayBuilder) level(v *jsonb.Value, dim int) error {
	if v.Kind != jsonb.Array {
		return b.expected()
	}
	if b.depth == 0 && (len(v.Items) == 0 || v.Items[0].Kind != jsonb.Array) {
		b.depth, b.lens = dim, make([]int32, dim)
		for i := range b.lens {
			b.lens[i] = -1
		}
	}
	b.at = append(b.at, 0)
	for i, item := range v.Items {
		b.at[dim-1] = i
		if b.depth == 0 && item.Kind != jsonb.Array || b.depth > 0 && dim >= b.depth {
			d, err := b.value(item, b.elem, b.typmod, nil)
			if err != nil {
				return err
			}
			b.items = append(b.items, d)
			continue
		}
		if err := b.level(item, dim+1); err != nil {
			return err
		}
	}
	b.at = b.at[:dim-1]
	if n := int32(len(v.Items)); b.lens[dim-1] < 0 {
		b.lens[dim-1] = n
	} else if b.lens[dim-1] != n {
		return sqlerr.New("22P02", "malformed JSON array").
			WithDetail("Multidimensional arrays must have sub-arrays with matching dimensions.")
	}
	return nil
}
