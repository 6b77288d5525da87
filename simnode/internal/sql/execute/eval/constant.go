package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// computedConstant is an expression such as '%' || $1 || '%', whose value is the same for each row. A run keeps
// the value until Run.SetParams or Run.SetValues. It is computed only when a row reaches it, so its errors come no
// earlier than those of any other expression.
type computedConstant struct {
	compute Eval
	// number is its place in Run.constants. Code that was compiled apart, such as a constraint, uses the same
	// numbers, so each keptConstant names its owner.
	number int
}

// keptConstant is the value of a computedConstant in a run.
type keptConstant struct {
	of    *computedConstant
	value types.Datum
}

func (k *computedConstant) eval(f *Frame) (types.Datum, error) {
	if k.number < len(f.constants) && f.constants[k.number].of == k {
		return f.constants[k.number].value, nil
	}
	d, err := k.compute(f)
	if err != nil || f.seen < 2 { // a statement of one row has no use for the value
		return d, err
	}
	if missing := k.number + 1 - len(f.constants); missing > 0 {
		f.constants = append(f.constants, make([]keptConstant, missing)...)
	}
	f.constants[k.number] = keptConstant{k, d}
	return d, nil
}

// keptIfConstant compiles an expression, and makes it a computedConstant if it is the outermost one of that kind.
func (c *Compiler) keptIfConstant(e tree.Expr, compile func() Eval) Eval {
	const maxDepth = 8 // each level of a deeper expression would search all levels below it
	if c.inConstant || !isConstant(e, maxDepth) {
		return compile()
	}
	c.inConstant = true
	defer func() { c.inConstant = false }()
	k := &computedConstant{compute: compile(), number: c.constants}
	c.constants++
	return k.eval
}

// isConstant reports whether an expression depends only on a run's parameters and Values, and is at most levels deep.
// A user's function or type never counts: its code may have effects, whatever it declares.
func isConstant(e tree.Expr, levels int) bool {
	var args []tree.Expr
	switch e := e.(type) {
	case *tree.Const, *tree.Param:
		return true
	case *tree.Call:
		if e.Fn.Volatility != core.Immutable || e.Fn.OID >= catalog.FirstUserOID {
			return false
		}
		args = e.Args
	case *tree.Cast:
		if !isPlainType(e.To) || !isPlainType(e.Arg.Type()) {
			return false
		}
		args = []tree.Expr{e.Arg}
	case *tree.Array:
		args = e.Items
	default:
		return false
	}
	return levels > 0 && !slices.ContainsFunc(args, func(arg tree.Expr) bool { return !isConstant(arg, levels-1) })
}

// isPlainType reports whether a type is built in, and its values don't name objects of the catalog.
func isPlainType(t types.OID) bool {
	return t < catalog.FirstUserOID && t != types.RecordOID && !(types.Env{}).HoldsObjects(t)
}
