package routine

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// maxDepth bounds calls inside calls. PostgreSQL's stack of 2 MB ends at about as many.
const maxDepth = 1000

// maxNesting bounds the blocks, conditions and loops that are open in all running calls together.
// Go can't recover from the end of a stack.
const maxNesting = 20 * maxDepth

// maxCompiled is how many functions a session keeps ready: more than the schema of an
// ordinary application has. Functions that were replaced are among them.
const maxCompiled = 1000

// runner runs the functions of one session.
type runner struct {
	env       *dml.Env
	functions map[functionKey]*function
	whens     map[*catalog.Trigger]*when
	stack     []*activation // those that run, the innermost last
	nesting   int           // counts the lists of statements that run
	pending   *activation   // of the procedure whose arguments CALL has computed
	// ended are the transactions that COMMIT or ROLLBACK has ended under a DO block.
	ended []*mvcc.Txn
}

// functionKey is a function and, for a polymorphic one, the types of its arguments.
type functionKey struct {
	of        *catalog.Function
	types     string
	on        *catalog.Table      // of a trigger
	collation collation.Collation // of the arguments
}

// Install lets the statements of a session call functions that users made.
func Install(env *dml.Env) {
	if env.Triggers != nil {
		return
	}
	r := &runner{env: env, functions: map[functionKey]*function{}, whens: map[*catalog.Trigger]*when{}}
	env.Call, env.CallRows, env.Triggers = r.call, r.rows, r
}

// transaction is that of the statement that runs.
func (r *runner) transaction() (context.Context, *mvcc.Txn, error) {
	tx, ok := r.env.Catalog.(*mvcc.Txn)
	if !ok || tx == nil {
		return nil, nil, sqlerr.Unsupported("a call of a user's function here")
	}
	ctx := r.env.Ctx
	if ctx == nil {
		ctx = context.Background()
	}
	return ctx, tx, nil
}

// call runs a function that gives one value.
func (r *runner) call(f *catalog.Function, args []types.Datum, call core.Call) (types.Datum, error) {
	if f.Result == triggerOID || f.Result == eventTriggerOID {
		return nil, sqlerr.New("0A000", "trigger functions can only be called as triggers")
	}
	a, err := r.begin(f, args, call, nil)
	if err != nil {
		return nil, err
	}
	if f.Kind == 'p' { // see Call
		r.pending = a
		return nil, nil
	}
	return a.run()
}

// rows runs a function that gives a set. All of it is computed before the first row is
// given, as PostgreSQL does for PL/pgSQL.
func (r *runner) rows(f *catalog.Function, args []types.Datum, call core.Call) iter.Seq2[types.Datum, error] {
	return func(yield func(types.Datum, error) bool) {
		a, err := r.begin(f, args, call, nil)
		if err == nil {
			defer r.env.Memory.Release(&a.setHeld)
			_, err = a.run()
		}
		if err != nil {
			yield(nil, err)
			return
		}
		for _, d := range a.set {
			if !yield(d, nil) {
				return
			}
		}
	}
}

// begin makes the activation of a call.
func (r *runner) begin(f *catalog.Function, args []types.Datum, call core.Call, on *catalog.Table) (*activation, error) {
	ctx, tx, err := r.transaction()
	if err != nil {
		return nil, err
	}
	fn, err := r.compiled(ctx, tx, f, call, on)
	if err != nil {
		return nil, err
	}
	a := &activation{runner: r, fn: fn, ctx: ctx, tx: tx, call: call, vars: make([]types.Datum, len(fn.variables))}
	n := 0
	for i := range fn.params {
		if fn.params[i].mode != 'o' && fn.params[i].mode != 't' {
			a.vars[i] = args[n]
			n++
		}
	}
	return a, nil
}

// activation is one call of a function.
type activation struct {
	*runner
	fn   *function
	ctx  context.Context
	tx   *mvcc.Txn
	call core.Call
	vars []types.Datum
	// set are the values of a function that returns a set.
	set     []types.Datum
	setHeld memory.Hold
	scale   scale
	// result is what PL/pgSQL returns.
	result     types.Datum
	resultType types.OID
	trigger    *dml.TriggerEvent
	place      place
	steps      int

	began *mvcc.Txn // the transaction at the start of a DO block
	view  mvcc.View // of the caller
	// guards counts the open blocks with EXCEPTION, dynamics the running EXECUTEs.
	guards, dynamics int
	rowCount         int64
	handled          []*sqlerr.Error // the errors whose handlers run
}

// run carries the call out.
func (a *activation) run() (types.Datum, error) {
	r := a.runner
	if len(r.stack) >= maxDepth {
		return nil, sqlerr.TooDeep(maxDepth, "calls of functions and triggers inside each other")
	}
	if len(r.stack) == 0 {
		r.ended = nil
	}
	r.stack = append(r.stack, a)
	depth := len(r.stack)
	a.view = a.tx.Visibility.Enter(a.fn.fixed())
	defer func() {
		if a.tx != nil { // nil after a failed COMMIT
			a.tx.Visibility.Leave(a.view)
		}
		r.stack = r.stack[:depth-1]
		r.env.Memory.Release(&a.scale.held)
	}()
	if err := a.keepArguments(); err != nil {
		return nil, err
	}
	restore, err := a.settings()
	if err != nil {
		return nil, err
	}
	defer restore()
	if a.fn.body != nil {
		return a.runBody()
	}
	return a.runSQL()
}

// settings makes the settings of the function's definition hold, until restore is called.
func (a *activation) settings() (restore func(), err error) {
	f := a.fn.Function
	if !f.Definer && len(f.Settings) == 0 {
		return func() {}, nil
	}
	env := a.env
	restoreUser, path := func() {}, env.Path
	if f.Definer {
		restoreUser = env.RunAs(f.Owner)
	}
	before := map[string]string{}
	back := func() {
		for name, value := range before {
			_, _ = env.SetSetting(name, value, true)
		}
		env.Path = path.WithTemporary(env.Temporary.Schema)
		restoreUser()
	}
	for _, s := range f.Settings {
		name, value, _ := strings.Cut(s, "=")
		if env.SetSetting != nil {
			before[name], _ = env.Setting(name)
			if _, err := env.SetSetting(name, value, true); err != nil {
				back()
				return nil, err
			}
		}
		if name != "search_path" {
			continue
		}
		if names, ok := catalog.SplitList(value); ok {
			env.Path = catalog.NewPath(names...).WithTemporary(env.Temporary.Schema)
		}
	}
	return back, nil
}

// alive looks at the context now and then, so that no loop outlives its statement.
func (a *activation) alive() error {
	if a.steps++; a.steps%64 == 0 && a.ctx.Err() != nil {
		return context.Cause(a.ctx)
	}
	return nil
}

// context tells what called what, the innermost first.
func (r *runner) context() string {
	var lines []string
	for _, v := range slices.Backward(r.stack) {
		lines = append(lines, v.where()...)
	}
	return strings.Join(lines, "\n")
}
