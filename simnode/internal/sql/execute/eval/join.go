package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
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

// tuple is what a side sets the frame to.
type tuple struct {
	rows []types.Row
	keys []txlog.Key
}

func (s side) save(f *Frame) tuple {
	t := tuple{make([]types.Row, len(s.rels)), make([]txlog.Key, len(s.rels))}
	for i, r := range s.rels {
		t.rows[i], t.keys[i] = f.Rows[r], f.Keys[r]
	}
	return t
}

// bytes estimates the memory of a tuple in a list.
func (t tuple) bytes() int64 {
	n := int64(3 * memory.SliceBytes)
	for _, row := range t.rows {
		n += keyedBytes + memory.Row(row)
	}
	return n
}

func (s side) restore(f *Frame, t tuple) {
	for i, r := range s.rels {
		f.Rows[r], f.Keys[r] = t.rows[i], t.keys[i]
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
