package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// compound makes code of what is made of several values, or takes them apart.
func (c *Compiler) compound(e tree.Expr) Eval {
	switch e := e.(type) {
	case *tree.AnyAll:
		return c.inArray(e)
	case *tree.Row:
		items, fields := c.Exprs(e.Items), e.Fields
		return func(f *Frame) (types.Datum, error) {
			row, err := EvalRow(items, f)
			if err != nil {
				return nil, err
			}
			return &types.Record{Fields: fields, Values: row}, nil
		}
	case *tree.WholeRow:
		rel, up, fields := e.Rel, e.Up, e.Fields
		if e.Present != nil {
			fields = e.Present
		}
		return c.withVirtual(func(f *Frame) (types.Datum, error) {
			row := f.up(up).row(rel, e.Version)
			if row == nil {
				return nil, nil
			}
			return &types.Record{Fields: fields, Values: row[:len(fields)]}, nil
		}, e.Virtual)
	case *tree.RowCompare:
		return c.rowCompare(e)
	case *tree.Field:
		arg, n := c.Expr(e.Arg), e.Index
		return func(f *Frame) (types.Datum, error) {
			d, err := arg(f)
			if r, ok := d.(*types.Record); ok && n < len(r.Values) {
				return r.Values[n], err
			}
			return nil, err
		}
	case *tree.Subscript:
		return c.subscript(e)
	case *tree.Store:
		return c.store(e)
	case *tree.GroupingRef:
		return c.groupingBits(e)
	}
	c.Fail(unknown(e))
	return constant(nil)
}

func (c *Compiler) anyAll(e *tree.AnyAll) Eval {
	arg, array, compare, all := c.Expr(e.Arg), c.Expr(e.Array), c.Expr(e.Test), e.All
	slot, itemSlot := e.Slot, e.ItemSlot
	return func(f *Frame) (types.Datum, error) {
		left, err := arg(f)
		if err != nil {
			return nil, err
		}
		d, err := array(f)
		if err != nil || d == nil {
			return nil, err
		}
		f.Slots[slot] = left
		unknown := false
		for _, item := range d.(*types.Array).Items {
			f.Slots[itemSlot] = item
			d, err := compare(f)
			if err != nil {
				return nil, err
			}
			if d == nil {
				unknown = true
			} else if !is(d, all) {
				return !all, nil
			}
		}
		if unknown {
			return nil, nil
		}
		return all, nil
	}
}

func (c *Compiler) array(e *tree.Array) Eval {
	items, elem, nested := c.Exprs(e.Items), e.Elem, e.Nested
	return func(f *Frame) (types.Datum, error) {
		row, err := EvalRow(items, f)
		if err != nil {
			return nil, err
		}
		if !nested {
			return types.NewArray(elem, row), nil
		}
		return nestArrays(elem, row)
	}
}

// nestArrays makes an array of arrays, which must have the same dimensions.
func nestArrays(elem types.OID, parts []types.Datum) (types.Datum, error) {
	out := &types.Array{Elem: elem}
	for i, d := range parts {
		a, _ := d.(*types.Array)
		if a == nil {
			a = &types.Array{}
		}
		if i == 0 {
			if len(a.Dims) > 0 {
				out.Dims = append([]types.Dim{{Length: int32(len(parts)), Lower: 1}}, a.Dims...)
			}
		} else if !slices.Equal(a.Dims, out.Dims[min(1, len(out.Dims)):]) {
			return nil, sqlerr.New("2202E", "multidimensional arrays must have array expressions with matching dimensions")
		}
		out.Items = append(out.Items, a.Items...)
	}
	return out, nil
}

func (c *Compiler) rowCompare(e *tree.RowCompare) Eval {
	equal, less := c.Exprs(e.Equal), c.Exprs(e.Less)
	if less == nil {
		not := e.Op == "<>"
		return func(f *Frame) (types.Datum, error) {
			unknown := false
			for _, eq := range equal {
				d, err := eq(f)
				if err != nil || d == false {
					return not, err
				}
				unknown = unknown || d == nil
			}
			if unknown {
				return nil, nil
			}
			return !not, nil
		}
	}
	orEqual := len(e.Op) == 2
	return func(f *Frame) (types.Datum, error) {
		for i, lt := range less {
			d, err := lt(f)
			if err != nil || d != false {
				return d, err
			}
			if d, err = equal[i](f); err != nil || d != true {
				return d, err
			}
		}
		return orEqual, nil
	}
}

func (c *Compiler) subscript(e *tree.Subscript) Eval {
	arg, slice, steps := c.Expr(e.Arg), e.Slice, c.steps(e.Steps)
	return func(f *Frame) (types.Datum, error) {
		d, err := arg(f)
		if err != nil || d == nil {
			return nil, err
		}
		low, high, known, err := steps.eval(f)
		if err != nil || !known {
			return nil, err
		}
		if slice {
			return d.(*types.Array).Slice(low, high), nil
		}
		if p, ok := d.(types.Point); ok {
			d = p.Coordinates()
		}
		if name, ok := d.(string); ok {
			return letterOf(name, low), nil
		}
		return d.(*types.Array).At(low), nil
	}
}

// letterOf gives one byte of a name, which is an array of them that counts from 0.
func letterOf(name string, at []types.Datum) types.Datum {
	const size = 64
	n, ok := at[0].(int32)
	switch {
	case !ok || len(at) != 1 || n < 0 || n >= size:
		return nil
	case int(n) >= len(name):
		return ""
	}
	return name[n : n+1]
}
