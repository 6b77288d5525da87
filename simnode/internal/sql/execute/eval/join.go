package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
)

// side is one side of a join: its source, and the relations that it sets.
type side struct {
	source
	rels []int
}

func (c *Compiler) side(n plan.Node) side {
	return side{c.node(n), relsOf(n)}
}

func relsOf(n plan.Node) []int {
	switch n := n.(type) {
	case *plan.Scan:
		return []int{n.Rel}
	case *plan.RelScan:
		return []int{n.Rel}
	}
	var out []int
	for _, in := range plan.Inputs(n) {
		out = append(out, relsOf(in)...)
	}
	return out
}

// missing sets the relations of a side to rows that aren't there.
func (s side) missing(f *Frame) {
	for _, r := range s.rels {
		f.Rows[r] = nil
	}
}

// tuples is a list of what a side has set the frame to.
type tuples struct {
	rels []int
	rows stack.Of[keyedRow] // rows has one entry for each relation of each tuple.
	len  int
}

// save appends the tuple that the frame shows, and returns an estimate of its memory.
func (t *tuples) save(f *Frame) (bytes int64) {
	bytes = 3 * memory.SliceBytes
	for _, r := range t.rels {
		t.rows.Push(f.shown(r))
		bytes += f.shown(r).bytes()
	}
	t.len++
	return bytes
}

// restore makes the frame show tuple n.
func (t *tuples) restore(f *Frame, n int) {
	for i, r := range t.rels {
		saved := t.rows.At(n*len(t.rels) + i)
		f.Rows[r], f.Keys[r] = saved.row, saved.key
	}
}

// pass yields what the frame shows if it meets a condition.
func pass(f *Frame, filter Eval, yield func() (bool, error)) (bool, error) {
	ok, err := Test(filter, f)
	if err != nil || !ok {
		return err == nil, err
	}
	return yield()
}

// skippable keeps a node from running a subquery whose rows could only be matched with an empty
// table. PostgreSQL's hash join doesn't run it either, and so doesn't raise its errors.
func skippable(n plan.Node, s source) source {
	switch n := n.(type) {
	case *plan.Scan:
		if slices.ContainsFunc(n.Path.Equal, func(v plan.Values) bool { return v.Query != nil && !v.Query.Query.Volatile() }) {
			return &unlessEmpty{s, n.Table}
		}
	case *plan.Loop:
		first, _ := n.Outer.(*plan.RelScan)
		table, ok := n.Inner.(*plan.Scan)
		if ok && n.Kind == ast.JoinInner && first != nil && first.Of.Query != nil && !first.Of.Query.Volatile() {
			return &unlessEmpty{s, table.Table}
		}
	}
	return s
}

// unlessEmpty is a source that has no rows if a table has none.
type unlessEmpty struct {
	source
	table *catalog.Table
}

func (s *unlessEmpty) each(f *Frame, yield func() (bool, error)) (bool, error) {
	if f.Tx.Rows(s.table) > 0 {
		return s.source.each(f, yield)
	}
	for range f.Tx.Scan(s.table, false) { // Rows is an estimate, and doesn't count as a read
		return s.source.each(f, yield)
	}
	return true, nil
}
