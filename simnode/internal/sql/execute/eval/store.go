package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// steps are compiled subscripts.
type steps []struct{ low, high Eval }

func (c *Compiler) steps(bounds []tree.Bounds) steps {
	out := make(steps, len(bounds))
	for i, b := range bounds {
		out[i].low, out[i].high = c.Expr(b.Low), c.Expr(b.High)
	}
	return out
}

// eval gives the bounds; one that wasn't written is nil. known is false if one is NULL.
func (s steps) eval(f *Frame) (low, high []types.Datum, known bool, err error) {
	low, high = make([]types.Datum, len(s)), make([]types.Datum, len(s))
	known = true
	for i, step := range s {
		if step.low != nil {
			if low[i], err = step.low(f); err != nil {
				return nil, nil, false, err
			}
			known = known && low[i] != nil
		}
		if step.high != nil {
			if high[i], err = step.high(f); err != nil {
				return nil, nil, false, err
			}
			known = known && high[i] != nil
		}
	}
	return low, high, known, nil
}

// store replaces a part of a value.
func (c *Compiler) store(e *tree.Store) Eval {
	arg, value := c.Expr(e.Arg), c.Expr(e.Value)
	if e.Steps == nil {
		n, fields := e.Index, e.Fields
		return func(f *Frame) (types.Datum, error) {
			before, err := arg(f)
			if err != nil {
				return nil, err
			}
			d, err := value(f)
			if err != nil {
				return nil, err
			}
			out := &types.Record{Fields: fields, Values: make([]types.Datum, len(fields))}
			if r, ok := before.(*types.Record); ok {
				copy(out.Values, r.Values)
			}
			out.Values[n] = d
			return out, nil
		}
	}
	elem, slice, steps := e.Elem, e.Slice, c.steps(e.Steps)
	kind, within := "array", storeIn
	if e.T == types.JSONB {
		kind, within = "jsonb", storeInJSON
	}
	return func(f *Frame) (types.Datum, error) {
		before, err := arg(f)
		if err != nil {
			return nil, err
		}
		low, high, known, err := steps.eval(f)
		if err != nil {
			return nil, err
		}
		if !known {
			return nil, sqlerr.New("22004", "%s subscript in assignment must not be null", kind)
		}
		d, err := value(f)
		if err != nil {
			return nil, err
		}
		if before == nil {
			before = types.NewArray(elem, nil)
		}
		if err := f.Session.Fits(Widened(before, low[0])); err != nil {
			return nil, err
		}
		return within(before, low, high, d, slice)
	}
}

// Widened estimates the bytes of the NULLs that an array gains by an assignment beyond its bounds.
func Widened(before, subscript types.Datum) int64 {
	a, _ := before.(*types.Array)
	at, ok := subscript.(int32)
	if a == nil || !ok || len(a.Dims) != 1 {
		return 0
	}
	place := int64(at) - int64(a.Dims[0].Lower)
	if gap := max(-place, place-int64(len(a.Items))); gap > 0 && gap < types.MaxArrayItems { // more is 54000
		return memory.DatumBytes * gap
	}
	return 0
}

func storeInJSON(before types.Datum, path, _ []types.Datum, d types.Datum, _ bool) (types.Datum, error) {
	by, ok := d.(*jsonb.Value)
	if !ok {
		by = &jsonb.Value{}
	}
	keys := make([]string, len(path))
	for i, key := range path {
		keys[i] = key.(string)
	}
	out, err := before.(*jsonb.Value).Assign(keys, by)
	if err != nil {
		return nil, err
	}
	return out, nil
}

func storeIn(before types.Datum, low, high []types.Datum, d types.Datum, slice bool) (types.Datum, error) {
	a := before.(*types.Array)
	var out *types.Array
	var err error
	switch from, ok := d.(*types.Array); {
	case !slice:
		out, err = a.With(low, d)
	case !ok: // a NULL changes nothing
		return a, nil
	default:
		out, err = a.WithSlice(low, high, from)
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// groupingBits tells which grouping expressions the current group's set lacks: the last one
// is the lowest bit.
func (c *Compiler) groupingBits(e *tree.GroupingRef) Eval {
	groups, up := e.Groups, e.Up
	return func(f *Frame) (types.Datum, error) {
		bits := int32(0)
		for _, n := range groups {
			bits <<= 1
			if f.up(up).lacks[n] {
				bits |= 1
			}
		}
		return bits, nil
	}
}
