package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// logic is AND and OR: the deciding value ends the evaluation, NULL is
// remembered.
func (c *Compiler) logic(e *tree.Logic) Eval {
	args, decides := c.Exprs(e.Args), e.Or
	otherwise := types.Datum(!e.Or)
	return func(f *Frame) (types.Datum, error) {
		result := otherwise
		for _, arg := range args {
			d, err := arg(f)
			if err != nil {
				return nil, err
			}
			if is(d, decides) {
				return d, nil
			}
			if d == nil {
				result = nil
			}
		}
		return result, nil
	}
}

func (c *Compiler) not(e *tree.Not) Eval {
	arg := c.Expr(e.Arg)
	return func(f *Frame) (types.Datum, error) {
		d, err := arg(f)
		if err != nil || d == nil {
			return nil, err
		}
		return !d.(bool), nil
	}
}

func (c *Compiler) isNull(e *tree.IsNull) Eval {
	arg, not, row := c.Expr(e.Arg), e.Not, e.Row
	return func(f *Frame) (types.Datum, error) {
		d, err := arg(f)
		if r, ok := d.(*types.Record); ok && row {
			for _, field := range r.Values {
				if (field == nil) == not {
					return false, err
				}
			}
			return true, err
		}
		return (d == nil) != not, err
	}
}

func (c *Compiler) in(e *tree.In) Eval {
	arg, slot, not := c.Expr(e.Arg), e.Slot, e.Not
	tests := make([]Eval, len(e.Tests))
	for i, t := range e.Tests {
		tests[i] = c.Expr(t)
	}
	return func(f *Frame) (types.Datum, error) {
		d, err := arg(f)
		if err != nil {
			return nil, err
		}
		f.Slots[slot] = d
		unknown := false
		for i, t := range tests {
			d, err := t(f)
			if err == nil && i >= manyRows { // a long list is as much work as many rows
				err = f.Alive()
			}
			if err != nil {
				return nil, err
			}
			if is(d, true) {
				return !not, nil
			}
			unknown = unknown || d == nil
		}
		if unknown {
			return nil, nil
		}
		return not, nil
	}
}

func (c *Compiler) distinct(e *tree.Distinct) Eval {
	left, right, not := c.Expr(e.Eq.Args[0]), c.Expr(e.Eq.Args[1]), e.Not
	fn := equality(e.Eq)
	return func(f *Frame) (types.Datum, error) {
		l, err := left(f)
		if err != nil {
			return nil, err
		}
		r, err := right(f)
		if err != nil {
			return nil, err
		}
		if l == nil || r == nil {
			return (l == nil) == (r == nil) == not, nil
		}
		equal, err := fn(f, l, r)
		return (equal == true) == not, err
	}
}

// equality calls an operator's code with two values.
func equality(e *tree.Call) func(f *Frame, l, r types.Datum) (types.Datum, error) {
	if fn := e.Fn.Two; fn != nil {
		return func(f *Frame, l, r types.Datum) (types.Datum, error) { return fn(f.Session, l, r) }
	}
	fn := e.Fn.Fn
	return func(f *Frame, l, r types.Datum) (types.Datum, error) { return fn(f.Session, []types.Datum{l, r}) }
}

func (c *Compiler) nullIf(e *tree.NullIf) Eval {
	arg, eq, left, slot := c.Expr(e.Arg), c.Expr(e.Eq), c.Expr(e.Eq.Args[0]), e.Slot
	return func(f *Frame) (types.Datum, error) {
		d, err := arg(f)
		if err != nil {
			return nil, err
		}
		f.Slots[slot] = d
		equal, err := eq(f)
		if err != nil || equal == true {
			return nil, err
		}
		return left(f)
	}
}

func (c *Compiler) coalesce(e *tree.Coalesce) Eval {
	args := c.Exprs(e.Args)
	return func(f *Frame) (types.Datum, error) {
		for _, arg := range args {
			if d, err := arg(f); err != nil || d != nil {
				return d, err
			}
		}
		return nil, nil
	}
}

func (c *Compiler) extreme(e *tree.Extreme) Eval {
	args, t, least := c.Exprs(e.Args), c.orderType(e), e.Least
	return func(f *Frame) (types.Datum, error) {
		var best types.Datum
		for _, arg := range args {
			d, err := arg(f)
			if err != nil {
				return nil, err
			}
			if d == nil {
				continue
			}
			if best == nil || (types.Compare(d, best, t) < 0) == least && types.Compare(d, best, t) != 0 {
				best = d
			}
		}
		return best, nil
	}
}

func (c *Compiler) caseExpr(e *tree.Case) Eval {
	type branch struct{ cond, result Eval }
	arg, slot := c.Expr(e.Arg), e.Slot
	branches := make([]branch, len(e.Whens))
	for i, w := range e.Whens {
		branches[i] = branch{c.Expr(w.Cond), c.Expr(w.Result)}
	}
	otherwise := c.Expr(e.Else)
	return func(f *Frame) (types.Datum, error) {
		if arg != nil {
			d, err := arg(f)
			if err != nil {
				return nil, err
			}
			f.Slots[slot] = d
		}
		for _, b := range branches {
			ok, err := Test(b.cond, f)
			if err != nil {
				return nil, err
			}
			if ok {
				return b.result(f)
			}
		}
		if otherwise == nil {
			return nil, nil
		}
		return otherwise(f)
	}
}
