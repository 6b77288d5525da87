package eval

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
)

// loop joins by reading the inner side again for each row of the outer one.
type loop struct {
	outer, inner side
	left         bool // rows of outer stay without a partner
	keep         bool
	most         int // rows of inner that are kept
	on, filter   Eval
}

func (c *Compiler) loop(n *plan.Loop) source {
	return &loop{
		outer: c.side(n.Outer), inner: c.side(n.Inner), left: n.Kind == ast.JoinLeft, keep: n.Keep, most: mostKept(n.Inner),
		on: c.Expr(n.On), filter: c.Expr(n.Filter),
	}
}

func (l *loop) each(f *Frame, yield func() (bool, error)) (bool, error) {
	inner := l.inner.each
	if l.keep {
		held := new(memory.Hold)
		defer f.release(held)
		inner = l.inner.remember(l.most, held)
	}
	matched := false
	match := func() (bool, error) {
		ok, err := Test(l.on, f)
		if err != nil || !ok {
			return err == nil, err
		}
		matched = true
		return pass(f, l.filter, yield)
	}
	return l.outer.each(f, func() (bool, error) {
		matched = false
		more, err := inner(f, match)
		if err != nil || !more || matched || !l.left {
			return more, err
		}
		l.inner.missing(f)
		return pass(f, l.filter, yield)
	})
}

// mostKept bounds the rows that a loop keeps of a side that is about as quick to read again.
func mostKept(n plan.Node) int {
	const most = 1 << 14 // about 2 MB
	switch n := n.(type) {
	case *plan.Scan:
		if n.Filter == nil {
			return most
		}
	case *plan.RelScan:
		if n.Filter == nil && n.Of.Calls != nil && !(&tree.Query{Rels: []*tree.Rel{n.Of}}).Volatile() {
			return most
		}
	}
	return math.MaxInt
}

// remember gives a source that notes the rows of the side as it passes them on, and from then on
// repeats them. A side with more than most rows is read again instead.
func (s side) remember(most int, held *memory.Hold) func(f *Frame, yield func() (bool, error)) (bool, error) {
	rows := tuples{rels: s.rels}
	begun := false
	return func(f *Frame, yield func() (bool, error)) (bool, error) {
		if !begun || rows.len > most {
			begun = true
			return s.each(f, func() (bool, error) {
				if rows.len > most {
					return yield()
				}
				if err := f.keep(held, rows.save(f)); err != nil {
					return false, err
				}
				return yield()
			})
		}
		for i := range rows.len {
			if err := f.Alive(); err != nil {
				return false, err
			}
			rows.restore(f, i)
			if more, err := yield(); err != nil || !more {
				return false, err
			}
		}
		return true, nil
	}
}
