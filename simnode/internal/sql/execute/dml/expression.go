package dml

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Expression is a compiled expression over the row of one table, for commands that look
// at rows themselves. It belongs to one statement.
type Expression struct {
	code  eval.Eval
	frame *eval.Frame
}

// Expression compiles an expression for a statement that runs. slots is how many held
// values it needs.
func (e *Env) Expression(ctx context.Context, tx *mvcc.Txn, x tree.Expr, slots int) (*Expression, error) {
	c := newCompiler(tx)
	out := &Expression{code: c.Expr(x)}
	r := e.newRun(ctx, tx, e.values(tx), slots, nil)
	out.frame = r.NewFrame(nil, 1)
	return out, c.Err
}

// Eval gives the value for a row.
func (x *Expression) Eval(row types.Row) (types.Datum, error) {
	x.frame.Rows[0] = row
	return x.code(x.frame)
}

// Meaning is what the meaning of a statement depends on. Its parser stops like Env.Parse.
func (e *Env) Meaning(tx *mvcc.Txn) Meaning {
	m := e.meaning(tx)
	m.Parse = e.Parse
	return m
}

// Enter lets functions know the statement that runs, until leave is called.
func (e *Env) Enter(ctx context.Context, tx *mvcc.Txn) (leave func()) {
	before := e.enter(ctx, tx)
	return before.leave
}

// Tell sends a NOTICE to the client.
func (e *Env) Tell(n *Error) { e.notice(n) }

// describe is core.Context.Describe.
func (e *Env) describe(k core.Kept) (core.Expression, error) {
	tx, ok := e.Catalog.(*mvcc.Txn)
	if !ok {
		return core.Expression{}, sqlerr.Unsupported("an expression of a catalog here")
	}
	return storedsql.Describe(e.meaning(tx), e.Classes(tx), k)
}

// definition writes the query of a view: it is core.Context.Definition.
func (e *Env) definition(view uint32, pretty bool) (string, error) {
	tx, ok := e.Catalog.(*mvcc.Txn)
	if !ok {
		return "", sqlerr.Unsupported("the definition of a view here")
	}
	t := catalog.ViewByOID(tx, view)
	if t == nil {
		return "", nil
	}
	q, err := analyze.View(e.meaning(tx), t)
	if err != nil {
		return "", err
	}
	var columns []string
	for _, c := range t.Columns {
		columns = append(columns, c.Name)
	}
	return deparse.Query(q, columns, deparse.Options{Namer: e.Classes(tx), Pretty: pretty, Using: true, Version: e.version})
}

// EvalArgs evaluates the arguments of EXECUTE and coerces them to the types of the
// prepared statement's parameters. Errors are *sqlerr.Error, among them 42601 for a
// wrong number.
func EvalArgs(
	ctx context.Context, env *Env, tx *mvcc.Txn, name string, args []ast.Expr, want []types.OID,
) ([]types.Datum, error) {
	if len(args) != len(want) {
		return nil, sqlerr.New("42601", "wrong number of parameters for prepared statement \"%s\"", name).
			WithDetail("Expected %d parameters but got %d.", len(want), len(args))
	}
	exprs, slots, err := analyze.Arguments(env.meaning(tx), args, want)
	if err != nil {
		return nil, err
	}
	before := env.enter(ctx, tx)
	defer before.leave()
	r := env.newRun(ctx, tx, env.values(tx), slots, nil)
	c := newCompiler(tx)
	code := c.Exprs(exprs)
	if c.Err != nil {
		return nil, c.Err
	}
	return eval.EvalRow(code, r.NewFrame(nil, 0))
}

// TypeOIDs resolves the type names of PREPARE. Errors are *sqlerr.Error: 42704, or
// 0A000 for a type of PostgreSQL's that the cluster does not have.
func TypeOIDs(env *Env, tx *mvcc.Txn, names []ast.TypeName) ([]types.OID, error) {
	return analyze.TypeOIDs(env.Meaning(tx), names)
}

// Scalar is a query that computes one value from nothing but parameters, such as the
// expressions of functions: it runs without what a statement costs.
type Scalar struct {
	*Program
	value eval.Eval
}

// Scalar gives the quick form of a program, nil if it has none.
func (p *Program) Scalar() *Scalar {
	c, ok := p.command.(*selectCommand)
	if !ok || !p.plain {
		return nil
	}
	return &Scalar{p, c.query.Target(0)}
}

// isPlain reports whether a query is one expression that reads no rows.
func isPlain(q *tree.Query) bool {
	alone := len(q.Rels) == 0 && len(q.Targets) == 1 && len(q.Columns) == 1 && len(q.CTEs) == 0 && q.Where == nil && !q.Grouped &&
		q.Having == nil && len(q.SetCalls) == 0 && len(q.WindowCalls) == 0 && q.Limit == nil && q.Offset == nil && len(q.Sort) == 0
	return alone && !tree.Any(q.Targets[0], func(e tree.Expr) bool {
		_, sub := e.(*tree.Subquery)
		return sub
	})
}

// Eval gives the value; params are as for Run.
func (s *Scalar) Eval(ctx context.Context, env *Env, tx *mvcc.Txn, params []types.Datum) (types.Datum, error) {
	before := env.enter(ctx, tx)
	defer before.leave()
	r := env.newRun(ctx, tx, env.values(tx), s.slots, nil)
	r.SetParams(params)
	env.Values = r.Values
	d, err := s.value(r.NewFrame(nil, 0))
	if err == nil {
		env.spare.keep(r)
	}
	return d, err
}

// writable is core.Context.Writable.
func (e *Env) writable(view *catalog.Table, column int, triggers bool) int32 {
	tx, ok := e.Catalog.(*mvcc.Txn)
	if !ok {
		return 0
	}
	return analyze.Writable(e.meaning(tx), view, column, triggers)
}
