package eval

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Compiler makes code of the expressions and queries of one statement. The zero value
// compiles expressions without queries.
type Compiler struct {
	Planner plan.Planner
	Values  types.Env // knows the types of columns
	// Command compiles INSERT, UPDATE and DELETE in WITH.
	Command func(tree.Command) Command
	Err     error // the first one
	// MayRunDDL says that the statement may change the system catalogs while it reads them.
	MayRunDDL  bool
	subqueries map[*tree.Subquery]*Subquery
	// used has the columns that each open query reads, the innermost query last.
	used []usedColumns
	// inConstant is set while the parts of a computedConstant are compiled.
	inConstant bool
	// constants is the number of the next computedConstant.
	constants int
}

// Fail records an error.
func (c *Compiler) Fail(err error) {
	if c.Err == nil {
		c.Err = err
	}
}

// Expr makes a closure of an expression. Errors that PostgreSQL's planner would
// find in constant parts come out of the closure, when it is first reached.
func (c *Compiler) Expr(e tree.Expr) Eval {
	switch e := e.(type) {
	case nil:
		return nil
	case *tree.Const:
		return constant(e.Value)
	case *tree.Param:
		n := e.N - 1
		return func(f *Frame) (types.Datum, error) { return f.params[n], nil }
	case *tree.Column:
		if e.Attr < 0 {
			return c.systemColumn(e)
		}
		if e.Virtual != nil {
			return c.virtualColumn(e)
		}
		c.noteUse(e)
		return column(e)
	case *tree.Call:
		return c.keptIfConstant(e, func() Eval { return c.call(e) })
	case *tree.Cast:
		return c.cast(e)
	case *tree.Array:
		return c.keptIfConstant(e, func() Eval { return c.array(e) })
	case *tree.Held:
		n := e.Slot
		return func(f *Frame) (types.Datum, error) { return f.Slots[n], nil }
	case *tree.AggRef:
		n, up := e.Index, e.Up
		return func(f *Frame) (types.Datum, error) { return f.up(up).aggs[n], nil }
	case *tree.GroupRef:
		n := e.Index
		return func(f *Frame) (types.Datum, error) { return f.groups[n], nil }
	case *tree.WindowRef:
		n := e.Index
		return func(f *Frame) (types.Datum, error) { return f.windows[n], nil }
	case *tree.SetRef:
		n := e.Index
		return func(f *Frame) (types.Datum, error) { return f.sets[n], nil }
	case *tree.Nextval:
		return nextval(e)
	case *tree.SequenceState:
		return func(f *Frame) (types.Datum, error) { return f.sequenceState(e) }
	default:
		return c.construct(e)
	}
}

// Exprs compiles a list; nil stays nil.
func (c *Compiler) Exprs(es []tree.Expr) []Eval {
	if es == nil {
		return nil
	}
	out := make([]Eval, len(es))
	for i, e := range es {
		out[i] = c.Expr(e)
	}
	return out
}

func (c *Compiler) construct(e tree.Expr) Eval {
	switch e := e.(type) {
	case *tree.Logic:
		return c.logic(e)
	case *tree.Not:
		return c.not(e)
	case *tree.IsNull:
		return c.isNull(e)
	case *tree.IsBool:
		arg, want, not := c.Expr(e.Arg), e.Want, e.Not
		return func(f *Frame) (types.Datum, error) {
			d, err := arg(f)
			return (d == want) != not, err
		}
	case *tree.In:
		return c.inList(e)
	case *tree.Distinct:
		return c.distinct(e)
	case *tree.NullIf:
		return c.nullIf(e)
	case *tree.Coalesce:
		return c.coalesce(e)
	case *tree.Extreme:
		return c.extreme(e)
	case *tree.Case:
		return c.caseExpr(e)
	case *tree.Collate:
		return c.Expr(e.Arg)
	case *tree.Subquery:
		return c.subquery(e)
	default:
		return c.compound(e)
	}
}

func constant(d types.Datum) Eval {
	return func(*Frame) (types.Datum, error) { return d, nil }
}

func column(e *tree.Column) Eval {
	rel, attr, up := e.Rel, e.Attr, e.Up
	if e.Version != tree.CurrentRow {
		return func(f *Frame) (types.Datum, error) {
			if row := f.up(up).row(rel, e.Version); row != nil {
				return row[attr], nil
			}
			return nil, nil
		}
	}
	if up > 0 {
		return func(f *Frame) (types.Datum, error) { return f.up(up).value(rel, attr), nil }
	}
	return func(f *Frame) (types.Datum, error) {
		row := f.Rows[rel]
		if row == nil {
			return nil, nil
		}
		return row[attr], nil
	}
}

func (f *Frame) value(rel, attr int) types.Datum {
	if row := f.Rows[rel]; row != nil {
		return row[attr]
	}
	return nil
}

func (c *Compiler) call(e *tree.Call) Eval {
	args, strict := c.Exprs(e.Args), e.Fn.Strict
	if e.Fn.Two != nil && len(args) <= 2 {
		return c.two(e, args)
	}
	fn := e.Fn.Fn
	if fn == nil {
		c.Fail(sqlerr.Unsupported("function " + e.Fn.Name + " here"))
		return constant(nil)
	}
	return func(f *Frame) (types.Datum, error) {
		values, err := evalInto(f.takeArgs(len(args)), args, f)
		if err != nil {
			return nil, err
		}
		defer f.returnArgs(values)
		if strict && slices.ContainsFunc(values, func(d types.Datum) bool { return d == nil }) {
			return nil, nil
		}
		return fn(f.Session, values)
	}
}

// two is a call of one or two arguments without a list of them.
func (c *Compiler) two(e *tree.Call, args []Eval) Eval {
	fn, strict, left := e.Fn.Two, e.Fn.Strict, args[0]
	if len(args) == 1 {
		return func(f *Frame) (types.Datum, error) {
			l, err := left(f)
			if err != nil || strict && l == nil {
				return nil, err
			}
			return fn(f.Session, l, nil)
		}
	}
	right := args[1]
	return func(f *Frame) (types.Datum, error) {
		l, err := left(f)
		if err != nil {
			return nil, err
		}
		r, err := right(f)
		if err != nil || strict && (l == nil || r == nil) {
			return nil, err
		}
		return fn(f.Session, l, r)
	}
}

func (c *Compiler) cast(e *tree.Cast) Eval {
	// A cast between numbers depends on no setting. If it fails, the row that reaches it raises the error.
	if k, ok := e.Arg.(*tree.Const); ok && isNumber(k.Type()) && isNumber(e.To) {
		if d, err := CastValue(e, k.Value, c.Values); err == nil {
			return constant(d)
		}
	}
	return c.keptIfConstant(e, func() Eval { return c.conversion(e) })
}

// conversion is a cast that converts each value when it comes.
func (c *Compiler) conversion(e *tree.Cast) Eval {
	arg, convert := c.Expr(e.Arg), converter(e)
	return func(f *Frame) (types.Datum, error) {
		d, err := arg(f)
		if err != nil || d == nil && e.To < catalog.FirstUserOID {
			return nil, err
		}
		if err := f.Session.CastFits(d, e.To); err != nil {
			return nil, err
		}
		return convert(d, f.Values)
	}
}

func isNumber(t types.OID) bool {
	switch t {
	case types.Int2, types.Int4, types.Int8, types.Numeric, types.Float4, types.Float8:
		return true
	}
	return false
}

// CastValue converts one value as the cast says.
func CastValue(e *tree.Cast, d types.Datum, env types.Env) (types.Datum, error) {
	if from := e.Arg.Type(); from != e.To {
		return types.Cast(d, from, e.To, e.TypMod, castContext(e), env)
	}
	if d == nil {
		return nil, nil
	}
	return types.ApplyTypmod(d, e.To, e.TypMod, e.Explicit)
}

// converter returns CastValue for a cast that converts many values.
func converter(e *tree.Cast) func(types.Datum, types.Env) (types.Datum, error) {
	if from := e.Arg.Type(); from != e.To {
		return types.NewConversion(from, e.To, e.TypMod, castContext(e)).Apply
	}
	return func(d types.Datum, env types.Env) (types.Datum, error) { return CastValue(e, d, env) }
}

func castContext(e *tree.Cast) types.CastContext {
	if e.Explicit {
		return types.Explicit
	}
	return types.Assignment
}

func nextval(e *tree.Nextval) Eval {
	sequence, t := e.Sequence, e.T
	return func(f *Frame) (types.Datum, error) {
		n, err := f.nextval(sequence)
		if err != nil {
			return nil, err
		}
		return types.Cast(n, types.Int8, t, types.NoTypmod, types.Assignment, f.Values)
	}
}

// nextval draws from the sequence of a serial column through the session, so
// that currval and lastval know of it.
func (r *Run) nextval(oid uint32) (int64, error) {
	rel, ok := r.Tx.RelationByOID(oid)
	if !ok || rel.Sequence == nil {
		return 0, sqlerr.New("42P01", "relation with OID %d does not exist", oid)
	}
	if r.Session.Nextval == nil {
		return 0, sqlerr.Unsupported("nextval in this context")
	}
	return r.Session.Nextval(r.Ctx, catalog.QuoteIdentifier(rel.Schema)+"."+catalog.QuoteIdentifier(rel.Name))
}

func (r *Run) sequenceState(e *tree.SequenceState) (types.Datum, error) {
	rel, ok := r.Tx.RelationByOID(e.Sequence)
	if !ok || rel.Sequence == nil {
		return nil, sqlerr.New("42P01", "relation with OID %d does not exist", e.Sequence)
	}
	last, called, err := r.Session.LastValue(rel.Sequence)
	if e.Called {
		return called, err
	}
	return last, err
}

// unknown is a node that analyze makes and the compiler lacks, a defect of ours.
func unknown(e any) error { return fmt.Errorf("operator: no code for %T", e) }
