package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// trail computes the columns of SEARCH and CYCLE.
type trail struct {
	*tree.Trail
	width, added  int // the query's own columns, and those of the clauses
	search, cycle []types.Field
	marks         []Eval // for a row that closes a cycle, and for the others
}

// trail also returns the recursive term with the added columns of each row's parent at its end.
func (c *Compiler) trail(n *tree.CTE, right *tree.Query) (*trail, *tree.Query) {
	t := &trail{Trail: n.Trail, width: len(right.Columns), added: len(n.Columns) - len(right.Columns)}
	fields := func(out []types.Field, columns []int) []types.Field {
		for _, i := range columns {
			out = append(out, types.Field{Name: n.Columns[i].Name, Type: n.Columns[i].Type, TypMod: n.Columns[i].TypMod})
		}
		return out
	}
	if t.Breadth {
		t.search = []types.Field{{Name: "*DEPTH*", Type: types.Int8, TypMod: types.NoTypmod}}
	}
	t.search, t.cycle = fields(t.search, t.Search), fields(nil, t.Cycle)
	t.marks = []Eval{c.Expr(t.Marked), c.Expr(t.Unmarked)}
	q := *right
	q.Targets = slices.Clone(q.Targets)
	for i := t.width; i < len(n.Columns); i++ {
		q.Targets = append(q.Targets, &tree.Column{T: n.Columns[i].Type, TypMod: types.NoTypmod, Rel: t.Rel, Attr: i})
	}
	if q.Distinct && q.DistinctOn == nil {
		for i := range t.width {
			q.DistinctOn = append(q.DistinctOn, i)
		}
	}
	q.Columns = make([]tree.OutputColumn, len(q.Targets))
	return t, &q
}

// extend adds the columns to a row of either side, and reports whether the recursion goes on from
// it. A nil trail adds none.
func (t *trail) extend(f *Frame, row types.Row) (out types.Row, goesOn bool, err error) {
	if t == nil {
		return row, true, nil
	}
	parent := make(types.Row, t.added)
	if len(row) > t.width {
		parent = row[len(row)-t.added:]
	}
	out = row[:t.width:t.width]
	switch {
	case t.Breadth:
		depth := int64(0)
		if r, ok := parent[0].(*types.Record); ok {
			depth = r.Values[0].(int64) + 1
		}
		out = append(out, step(t.search, t.Search, row, depth))
	case t.Search != nil:
		out = append(out, longer(parent[0], step(t.search, t.Search, row)))
	}
	if t.Cycle == nil {
		return out, true, nil
	}
	marks, err := EvalRow(t.marks, f)
	if err != nil {
		return nil, false, err
	}
	here, mark := step(t.cycle, t.Cycle, row), marks[1]
	path := longer(parent[t.added-1], here)
	if slices.ContainsFunc(path.Items[:len(path.Items)-1], func(d types.Datum) bool { return types.Compare(d, here, types.RecordOID) == 0 }) {
		mark = marks[0]
	}
	return append(out, mark, path), mark != nil && marks[0] != nil && types.Compare(mark, marks[0], t.Marked.Type()) != 0, nil
}

// step makes a record of some values followed by columns of a row.
func step(fields []types.Field, columns []int, row types.Row, values ...types.Datum) *types.Record {
	for _, i := range columns {
		values = append(values, row[i])
	}
	return &types.Record{Fields: fields, Values: values}
}

// longer gives a path, which may be NULL, with one more step.
func longer(path types.Datum, next *types.Record) *types.Array {
	var items []types.Datum
	if a, ok := path.(*types.Array); ok {
		items = a.Items
	}
	return types.NewArray(types.RecordOID, slices.Concat(items, []types.Datum{next}))
}
