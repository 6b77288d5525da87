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
	resume, stop := iter.Pull(in.collect)
	defer stop()
	in.resume = resume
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

// mergeCursor reads the inner side in a coroutine, with a frame of its own.
type mergeCursor struct {
	*mergeJoin
	frame *Frame
	// resume runs collect until it has passed the rows of key.
	resume func() (struct{}, bool)
	err    error
	key    types.Datum // of rows; nil before the first seek
	rows   []keyedRow
}

// collect adds the inner rows with the cursor's key to rows. It pauses at a row with a greater key, until seek
// asks for that key or a later one.
func (c *mergeCursor) collect(pause func(struct{}) bool) {
	rel := c.inner.rels[0]
	_, c.err = c.inner.each(c.frame, func() (bool, error) {
		key, err := c.innerKey(c.frame)
		if err != nil || key == nil {
			return err == nil, err
		}
		for {
			switch order := plan.Compare(key, c.key, c.of); {
			case order < 0:
				return true, nil
			case order == 0:
				c.rows = append(c.rows, c.frame.shown(rel))
				return true, nil
			case !pause(struct{}{}):
				return false, nil
			}
		}
	})
}

// seek gives the rows with a key that is no less than the one before.
func (c *mergeCursor) seek(key types.Datum) ([]keyedRow, error) {
	if key == nil {
		return nil, nil
	}
	if c.key != nil && plan.Compare(key, c.key, c.of) == 0 {
		return c.rows, nil
	}
	c.key, c.rows = key, c.rows[:0]
	c.resume()
	return c.rows, c.err
}
