package routine

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// checkSQL analyses the statements of a function in SQL and compares what the last one
// gives with what the function returns.
func checkSQL(env *dml.Env, tx *mvcc.Txn, f *catalog.Function) error {
	r, ok := env.Triggers.(*runner)
	if !ok {
		return nil
	}
	call := core.Call{Args: f.Args, Result: f.Result}
	if slices.ContainsFunc(append([]types.OID{f.Result}, f.Args...), convert.IsPolymorphic) { // what it means depends on the call
		_, err := env.Parse(env.Strings.Standard(f.Body))
		return err
	}
	fn, err := r.compile(context.Background(), tx, f, call)
	if err != nil {
		return err
	}
	a := &activation{runner: r, fn: fn, ctx: context.Background(), tx: tx, call: call, vars: make([]types.Datum, len(fn.variables))}
	for _, s := range fn.queries {
		if s.node.Kind.IsSession() {
			if f.Atomic && s.node.Kind == ast.KindTransaction {
				return sqlerr.New("0A000", "%s is not yet supported in unquoted SQL function body", commandName(s.node))
			}
			continue
		}
		if _, err := a.prepare(s); err != nil {
			return err
		}
	}
	return a.checkResult()
}

func (a *activation) checkResult() error {
	f := a.fn
	if f.Result == types.VoidOID || f.Kind == 'p' && len(f.outputs()) == 0 {
		return nil
	}
	env := a.values()
	mismatch := sqlerr.New("42P13", "return type mismatch in function declared to return %s", env.Format(f.Result, types.NoTypmod))
	var columns []dml.Column
	if n := len(f.queries); n > 0 && f.queries[n-1].program != nil {
		columns = f.queries[n-1].program.Columns()
	}
	if columns == nil {
		return mismatch.WithDetail("Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.")
	}
	fields := a.fields(f.Result)
	if env.IsDomain(f.Result) { // one column, even over a composite type
		fields = nil
	}
	if outs := f.outputs(); len(outs) > 1 || len(outs) == 1 && f.Kind == 'p' {
		fields = a.outputRow(outs).Fields
	}
	if fields == nil {
		switch {
		case f.Result == types.RecordOID:
			return nil
		case len(columns) != 1:
			return mismatch.WithDetail("Final statement must return exactly one column.")
		case env.CastKind(columns[0].Type, f.Result) < types.Assignment:
			return mismatch.WithDetail("Actual return type is %s.", env.Format(columns[0].Type, types.NoTypmod))
		}
		return nil
	}
	if len(columns) == 1 && env.CastKind(columns[0].Type, f.Result) >= types.Assignment {
		return nil
	}
	for i, c := range columns {
		if i >= len(fields) {
			return mismatch.WithDetail("Final statement returns too many columns.")
		}
		if env.CastKind(c.Type, fields[i].Type) < types.Assignment {
			return mismatch.WithDetail("Final statement returns %s instead of %s at column %d.",
				env.Format(c.Type, types.NoTypmod), env.Format(fields[i].Type, types.NoTypmod), i+1)
		}
	}
	if len(columns) < len(fields) {
		return mismatch.WithDetail("Final statement returns too few columns.")
	}
	return nil
}
