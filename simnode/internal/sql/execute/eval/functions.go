package eval

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// setEval is a compiled call that gives a set.
type setEval func(f *Frame) iter.Seq2[types.Datum, error]

func (c *Compiler) setCall(e *tree.Call) setEval {
	args, fn := c.Exprs(e.Args), e.Fn
	return func(f *Frame) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			values, err := EvalRow(args, f)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, d := range values {
				if d == nil && fn.Strict {
					return
				}
			}
			for d, err := range fn.Rows(f.Session, values) {
				if err == nil {
					err = f.Alive()
				}
				if !yield(d, err) {
					return
				}
			}
		}
	}
}

// functions gives the rows of functions in FROM, side by side: those that end early are
// NULL from then on.
func (c *Compiler) functions(r *tree.Rel) producer {
	var calls []functionColumns
	width := 0
	for _, call := range r.Calls {
		fc := functionColumns{at: width, width: call.Width, spread: call.Spread}
		if e, ok := call.Call.(*tree.Call); ok && e.Sets {
			fc.set = c.setCall(e)
		} else {
			one := c.Expr(call.Call)
			fc.set = func(f *Frame) iter.Seq2[types.Datum, error] {
				return func(yield func(types.Datum, error) bool) { yield(one(f)) }
			}
		}
		if call.Defined {
			fc.set = defined(fc.set, r.Columns[width:width+call.Width])
		}
		calls, width = append(calls, fc), width+call.Width
	}
	if r.Ordinality {
		width++
	}
	return func(f *Frame, yield func(types.Row) (bool, error)) error {
		if len(calls) == 1 {
			return calls[0].alone(f, width, r.Ordinality, yield)
		}
		return sideBySide(f, calls, width, r.Ordinality, yield)
	}
}

// functionColumns is a function's part of the row.
type functionColumns struct {
	set       setEval
	at, width int
	spread    bool // the value is a composite, a column for each field
}

func (c *functionColumns) put(row types.Row, d types.Datum) {
	if !c.spread {
		row[c.at] = d
		return
	}
	if r, ok := d.(*types.Record); ok {
		copy(row[c.at:c.at+c.width], r.Values)
	}
}

func (c *functionColumns) alone(f *Frame, width int, ordinality bool, yield func(types.Row) (bool, error)) error {
	n := int64(0)
	for d, err := range c.set(f) {
		if err != nil {
			return err
		}
		n++
		row := make(types.Row, width)
		c.put(row, d)
		if ordinality {
			row[width-1] = n
		}
		if more, err := yield(row); err != nil || !more {
			return err
		}
	}
	return nil
}

func sideBySide(f *Frame, calls []functionColumns, width int, ordinality bool, yield func(types.Row) (bool, error)) error {
	sets := make([]setEval, len(calls))
	for i := range calls {
		sets[i] = calls[i].set
	}
	n := int64(0)
	_, err := zip(f, sets, func(values []types.Datum) (bool, error) {
		row := make(types.Row, width)
		for i, d := range values {
			calls[i].put(row, d)
		}
		if n++; ordinality {
			row[width-1] = n
		}
		return yield(row)
	})
	return err
}

// zip reads several sets in step until the longest has ended. Those that end early give NULL.
func zip(f *Frame, sets []setEval, yield func([]types.Datum) (bool, error)) (bool, error) {
	nexts := make([]func() (types.Datum, error, bool), len(sets))
	for i, set := range sets {
		next, stop := iter.Pull2(set(f))
		defer stop()
		nexts[i] = next
	}
	for {
		values, found := make([]types.Datum, len(sets)), false
		for i, next := range nexts {
			d, err, ok := next()
			if err != nil {
				return false, err
			}
			values[i], found = d, found || ok
		}
		if !found {
			return true, nil
		}
		if more, err := yield(values); err != nil || !more {
			return false, err
		}
	}
}

// spread sets the frame to every value of the longest of the set-returning calls in the
// targets.
func (q *Query) spread(f *Frame, yield func() (bool, error)) (bool, error) {
	show := func(values []types.Datum) (bool, error) {
		if err := f.Alive(); err != nil {
			return false, err
		}
		f.sets = values
		return yield()
	}
	if len(q.sets) == 1 {
		for d, err := range q.sets[0](f) {
			if err != nil {
				return false, err
			}
			if more, err := show([]types.Datum{d}); err != nil || !more {
				return false, err
			}
		}
		return q.spreadEnd(f)
	}
	more, err := zip(f, q.sets, show)
	if err != nil || !more {
		return false, err
	}
	return q.spreadEnd(f)
}

func (q *Query) spreadEnd(f *Frame) (bool, error) {
	_, err := EvalRow(q.last, f)
	return err == nil, err
}

func isVolatile(e tree.Expr) bool {
	if c, ok := e.(*tree.Call); ok {
		return c.Fn.Volatility == core.Volatile
	}
	_, ok := e.(*tree.Nextval)
	return ok
}

// afterSets gives the targets that can take numbers from sequences. PostgreSQL finds that sets
// have ended while it computes one more row, which costs a number; not if values of sets are
// part of larger expressions, as rows are then put together later.
func afterSets(q *tree.Query) []tree.Expr {
	var out []tree.Expr
	for _, t := range q.Targets {
		if _, ok := t.(*tree.SetRef); ok {
			continue
		}
		if tree.Any(t, func(e tree.Expr) bool { _, ok := e.(*tree.SetRef); return ok }) {
			return nil
		}
		if tree.Any(t, isVolatile) {
			out = append(out, t)
		}
	}
	return out
}
