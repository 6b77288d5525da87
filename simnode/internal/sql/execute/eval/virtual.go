package eval

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// virtual compiles a virtual generated column, as a function of its row.
func (c *Compiler) virtual(v *tree.Virtual) func(*Run, types.Row) (types.Datum, error) {
	c.Fail(v.Err)
	code := c.Expr(v.Expr)
	return func(r *Run, row types.Row) (types.Datum, error) {
		outer := r.Slots
		defer func() { r.Slots = outer }()
		r.Slots = make([]types.Datum, v.Slots)
		return code(&Frame{Run: r, Rows: []types.Row{row}})
	}
}

// groupedVirtual stands in the place of a virtual column in the row of a group, and has the group's value.
type groupedVirtual struct{ value types.Datum }

func (c *Compiler) virtualColumn(e *tree.Column) Eval {
	compute := c.virtual(e.Virtual)
	return func(f *Frame) (types.Datum, error) {
		row := f.up(e.Up).row(e.Rel, e.Version)
		if row == nil {
			return nil, nil
		}
		if grouped, ok := row[e.Attr].(groupedVirtual); ok {
			return grouped.value, nil
		}
		return compute(f.Run, row)
	}
}

// withVirtual returns record, which reads a whole row, with the values of its virtual columns.
func (c *Compiler) withVirtual(record Eval, columns map[int]*tree.Virtual) Eval {
	if len(columns) == 0 {
		return record
	}
	positions := slices.Sorted(maps.Keys(columns))
	computes := make([]func(*Run, types.Row) (types.Datum, error), len(positions))
	for k, i := range positions {
		computes[k] = c.virtual(columns[i])
	}
	return func(f *Frame) (types.Datum, error) {
		d, err := record(f)
		stored, ok := d.(*types.Record)
		if err != nil || !ok {
			return d, err
		}
		out := &types.Record{Fields: stored.Fields, Values: slices.Clone(stored.Values)}
		for k := 0; k < len(positions) && positions[k] < len(out.Values) && err == nil; k++ {
			out.Values[positions[k]], err = computes[k](f.Run, stored.Values)
		}
		return out, err
	}
}
