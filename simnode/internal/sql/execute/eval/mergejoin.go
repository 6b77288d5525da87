package eval

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// mergeJoin joins two sides that come in the order of their keys. It keeps the inner rows
// of one key.
type mergeJoin struct {
	outer              source
	inner              side // one table
	left               bool
	outerKey, innerKey Eval
	of                 types.OID
	on, filter         Eval
}

func (c *Compiler) mergeJoin(n *plan.MergeJoin) source {
	return &mergeJoin{
		outer: c.node(n.Outer), inner: c.side(n.Inner), left: n.Kind == ast.JoinLeft, of: n.InnerKey.Type(),
		outerKey: c.Expr(n.OuterKey), innerKey: c.Expr(n.InnerKey), on: c.Expr(n.On), filter: c.Expr(n.Filter),
	}
}

func (j *mergeJoin) each(f *Frame, yield func() (bool, error)) (bool, error) {
	in := &mergeCursor{mergeJoin: j, frame: f.NewFrame(f.outer, len(f.Rows))}
	in.frame.ShareCTEs(f)
	next, stop := iter.Pull(in.keys)
	defer stop()
	in.next = next
	partners, matched := scan{rel: j.inner.rels[0], filter: j.on}, false
	match := func() (bool, error) {
		matched = true
		return pass(f, j.filter, yield)
	}
	return j.outer.each(f, func() (bool, error) {
		key, err := j.outerKey(f)
		if err != nil {
			return false, err
		}
		rows, err := in.seek(key)
		if err != nil {
			return false, err
		}
		matched = false
		if more, err := partners.offerAll(f, rows, match); err != nil || !more || matched || !j.left {
			return more, err
		}
		j.inner.missing(f)
		return pass(f, j.filter, yield)
	})
}

// mergeCursor reads the inner side, in a frame of its own.
type mergeCursor struct {
	*mergeJoin
	frame *Frame
	next  func() (types.Datum, bool)
	err   error
	ahead types.Datum // the key of the row that frame shows; nil at the end
	key   types.Datum // of rows; nil before the first seek
	rows  []keyedRow
}

// keys shows each row in the frame and yields its key, unless that is NULL.
func (c *mergeCursor) keys(yield func(types.Datum) bool) {
	_, c.err = c.inner.each(c.frame, func() (bool, error) {
		key, err := c.innerKey(c.frame)
		return err == nil && (key == nil || yield(key)), err
	})
}

// seek gives the rows with a key that is no less than the one before.
func (c *mergeCursor) seek(key types.Datum) ([]keyedRow, error) {
	switch {
	case key == nil:
		return nil, nil
	case c.key == nil:
		c.ahead, _ = c.next()
	case plan.Compare(key, c.key, c.of) == 0:
		return c.rows, nil
	}
	c.key, c.rows = key, c.rows[:0]
	for rel := c.inner.rels[0]; c.ahead != nil; c.ahead, _ = c.next() {
		n := plan.Compare(c.ahead, key, c.of)
		if n > 0 {
			break
		}
		if n == 0 {
			c.rows = append(c.rows, keyedRow{c.frame.Keys[rel], c.frame.Rows[rel]})
		}
	}
	return c.rows, c.err
}
