package analyze

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// callStmt makes a query of CALL: its row has a column for each parameter for output.
func (a *analyzer) callStmt(n *ast.Call) (*tree.Query, error) {
	e := n.Func
	s := &scope{analyzer: a, query: &tree.Query{}, clause: "CALL arguments"}
	// A call of a procedure has arguments for its outputs, too.
	var all []*pgdata.Proc
	a.functions = map[*pgdata.Proc]*catalog.Function{}
	for _, f := range catalog.FindFunctions(a.Catalog, a.Path, e.Schema, e.Name) {
		full := f.Proc
		if f.Kind == 'p' && f.AllArgs != nil {
			full.Args, full.Modes = f.AllArgs, ""
		}
		a.functions[&full] = f
		all = append(all, &full)
	}
	for _, arg := range e.Args {
		if s.voidParam(arg) { // it stands for an output, and takes the type of that
			s.Params[arg.(*ast.Param).N-1] = types.Unknown
		}
	}
	args, w, err := s.callArgs(e, all)
	if err != nil {
		return nil, err
	}
	inputs := typesOf(args)
	name := e.Name
	if e.Schema != "" {
		name = e.Schema + "." + name
	}
	c, ok, err := s.Function(all, func() string { return s.CallText(name, inputs, w) }, inputs, w, e.Position())
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, sqlerr.New("42883", "procedure %s does not exist", s.CallText(name, inputs, w)).At(e.Position()).
			WithHint("No procedure matches the given name and argument types. You might need to add explicit type casts.")
	}
	f := a.functions[c.Proc]
	if f.Kind != 'p' {
		return nil, sqlerr.New("42809", "%s is not a procedure", s.CallText(name, inputs, w)).
			WithHint("To call a function, use SELECT.").At(e.Position())
	}
	if args, _, err = s.prepareArgs(c, args, e.Args); err != nil {
		return nil, err
	}
	return s.callQuery(f, args), nil
}

func (s *scope) callQuery(f *catalog.Function, args []tree.Expr) *tree.Query {
	var in []tree.Expr
	var fields []types.Field
	for i, x := range args {
		mode := byte('i')
		if i < len(f.Modes) {
			mode = f.Modes[i]
		}
		if mode != 'o' {
			in = append(in, x)
		}
		if mode == 'o' || mode == 'b' {
			field := types.Field{Name: "column" + strconv.Itoa(len(fields)+1), Type: f.AllArgs[i], TypMod: types.NoTypmod}
			if i < len(f.Names) && f.Names[i] != "" {
				field.Name = f.Names[i]
			}
			fields = append(fields, field)
		}
	}
	s.use(f)
	call := &tree.Call{T: f.Result, Args: in, Fields: fields}
	call.Fn = core.UserRoutine(f, core.Call{Args: typesOf(in), Result: f.Result, Fields: fields, Collation: tree.CommonCollation(in...)})
	r := &tree.Rel{Name: f.Name, Calls: []*tree.FromCall{{Call: call, Width: max(len(fields), 1), Spread: fields != nil}}}
	q := s.query
	for i, field := range fields {
		column := tree.OutputColumn{Name: field.Name, Type: field.Type, TypMod: field.TypMod}
		r.Columns, q.Columns = append(r.Columns, column), append(q.Columns, column)
		q.Targets = append(q.Targets, &tree.Column{T: field.Type, TypMod: field.TypMod, Attr: i})
	}
	if fields == nil {
		r.Columns = []tree.OutputColumn{{Name: f.Name, Type: f.Result, TypMod: types.NoTypmod}}
	}
	q.Rels, q.From = []*tree.Rel{r}, []tree.FromItem{&tree.RelItem{}}
	return q
}

// userAggregate binds an aggregate that a user made to the types of a call.
func (s *scope) userAggregate(f *catalog.Function, c convert.Candidate, call core.Call, inputs []types.OID) (core.NewAccumulator, error) {
	g := f.Aggregate
	_, state, ok := s.Unpolymorph(c.Args, g.State, inputs)
	if !ok {
		return nil, s.ErrPolymorphic(c.Args, inputs)
	}
	s.use(f)
	args := append([]types.OID{state}, call.Args...)
	out := &core.UserAggregate{}
	var err error
	if out.Step, err = s.routineByOID(g.Transition, core.Call{Args: args, Result: state, Collation: call.Collation}); err != nil {
		return nil, err
	}
	if g.Final != 0 {
		if g.FinalExtra {
			out.Extra = len(call.Args)
		}
		if out.Final, err = s.routineByOID(g.Final, core.Call{Args: args[:1+out.Extra], Result: call.Result, Collation: call.Collation}); err != nil {
			return nil, err
		}
	}
	if g.Initial != nil {
		out.Initial, err = types.ParseTextIn(state, types.NoTypmod, *g.Initial, s.Values)
	}
	return out.New, err
}

// routineByOID finds a function that a catalog names.
func (s *scope) routineByOID(oid uint32, call core.Call) (*core.Routine, error) {
	call.Elem = s.Values.Info(call.Result).Elem
	if p := pgdata.ProcByOID(oid); p != nil {
		fn, ok := function.Bind(p, call)
		if !ok {
			return nil, sqlerr.Unsupported("function " + p.Name)
		}
		return fn, nil
	}
	f, ok := catalog.FunctionByOID(s.Catalog, oid)
	if !ok {
		return nil, sqlerr.New("XX000", "cache lookup failed for function %d", oid)
	}
	s.use(f)
	return core.UserRoutine(f, call), nil
}

// inlined gives what a call of a function in SQL computes, in place of the call: as in
// PostgreSQL only if the body is one plain expression. Nil: it stays a call.
func (s *scope) inlined(f *catalog.Function, call *tree.Call) tree.Expr {
	if !s.Inline {
		return nil
	}
	if !mayInline(f) || call.Fields != nil || call.T == types.RecordOID || slices.Contains(s.inlining, f) {
		return nil
	}
	if s.clause == clauseFromCall && f.Modes != "" {
		return nil // the column is called as the function's output
	}
	stmts, err := s.Parse(s.Strings.Standard(f.Body))
	if err != nil || len(stmts) != 1 {
		return nil
	}
	q, ok := stmts[0].Node.(*ast.Select)
	if !ok || len(q.Targets) != 1 || !reflect.DeepEqual(*q, ast.Select{Targets: q.Targets}) {
		return nil
	}
	a := s.inBody(f, call.Args)
	level := &scope{analyzer: a, query: &tree.Query{}, clause: "SELECT"}
	x, err := level.expr(q.Targets[0].Expr)
	if err == nil && call.T == types.VoidOID && x.Type() != call.T {
		return nil // the call drops the value and gives NULL
	}
	if err == nil {
		x, err = a.Assign(x, call.T, types.NoTypmod, "", q.Targets[0].Expr)
	}
	if err != nil || !reflect.DeepEqual(*level.query, tree.Query{}) || !s.mayReplace(f, x, call.Args) {
		return nil
	}
	// The body's own calls count as they are declared, although some have been inlined.
	// The letters of volatility ascend from immutable to volatile.
	if slices.ContainsFunc(a.used, func(g *catalog.Function) bool { return g.Volatility > f.Volatility || f.Strict && !g.Strict }) {
		return nil
	}
	s.slots, s.used = a.slots, append(s.used, a.used...)
	s.Classes, s.tables = append(s.Classes, a.Classes...), append(s.tables, a.tables...)
	s.choices = append(s.choices, a.choices...)
	x = tree.Map(x, func(e tree.Expr) tree.Expr {
		if p, ok := e.(*tree.Param); ok {
			return call.Args[p.N-1]
		}
		return e
	})
	return s.withCollation(x, tree.CollationOf(call))
}

// mayInline reports whether PostgreSQL's planner reads the body of a function, to see if it can be inlined.
func mayInline(f *catalog.Function) bool {
	return f.Language == "sql" && f.Kind == 'f' && !f.ReturnsSet && f.Result != types.RecordOID && !f.Definer && len(f.Settings) == 0
}

// inBody returns the analyzer for the body of a function that may replace its call.
func (a *analyzer) inBody(f *catalog.Function, args []tree.Expr) *analyzer {
	inner := newAnalyzer(a.Context)
	inner.slots, inner.inlining = a.slots, append(slices.Clone(a.inlining), f)
	inner.Variables, inner.Found = arguments{f, args}, nil
	inner.Path, inner.FollowsPath = a.CallerPath, !f.Atomic
	inner.IsDefinition, inner.PassedOver = false, nil
	if f.Atomic {
		inner.Path, inner.frozen = f.Path, f.Tables
	}
	return inner
}

// mayReplace reports whether a body does the same in place of the call: it may change no
// more often than the function says, and only a repeatable argument is computed twice.
func (s *scope) mayReplace(f *catalog.Function, body tree.Expr, args []tree.Expr) bool {
	uses := make([]int, len(args))
	changes := tree.Any(body, func(e tree.Expr) bool {
		switch e := e.(type) {
		case *tree.Param:
			uses[e.N-1]++
		case *tree.Subquery:
			return true
		case *tree.Call:
			return e.Fn.Volatility == core.Volatile && f.Volatility != 'v'
		}
		return false
	})
	if changes || f.Volatility == 'i' && !immutable(s.Values, body) {
		return false
	}
	if f.Strict && (slices.Contains(uses, 0) || !propagatesNull(body)) {
		return false
	}
	for i, x := range args {
		if uses[i] > 1 && !s.repeatable(x) {
			return false
		}
	}
	return true
}

// maxRepeatedCost is the highest cost of an argument that inlining computes twice, as in PostgreSQL.
const maxRepeatedCost = 10

// repeatable reports whether an argument is cheap, not volatile and free of subqueries. A built-in
// function costs 1, and a user's function its COST.
func (s *scope) repeatable(arg tree.Expr) bool {
	var cost float32
	refused := tree.Any(arg, func(e tree.Expr) bool {
		switch e := e.(type) {
		case *tree.Subquery:
			return true
		case *tree.Call:
			i := slices.IndexFunc(s.used, func(f *catalog.Function) bool { return f.OID == e.Fn.OID && f.Language != "c" })
			if i >= 0 {
				cost += cmp.Or(s.used[i].Cost, 100)
			} else {
				cost++
			}
		}
		return cost > maxRepeatedCost
	})
	return !refused && !tree.Volatile(arg)
}

// propagatesNull reports whether an expression is NULL whenever one of its parameters is.
func propagatesNull(body tree.Expr) bool {
	return !tree.Any(body, func(e tree.Expr) bool {
		switch e := e.(type) {
		case *tree.Const, *tree.Param, *tree.Cast, *tree.Collate, *tree.Not:
			return false
		case *tree.Call:
			return !e.Fn.Strict
		}
		return true
	})
}

// arguments are the variables of a body that is put in place of a call.
type arguments struct {
	f    *catalog.Function
	args []tree.Expr
}

// Find implements Variables.
func (a arguments) Find(names []string) (*Variable, error) {
	if len(names) == 2 && names[0] == a.f.Name {
		names = names[1:]
	}
	if len(names) != 1 {
		return nil, nil
	}
	var order collation.Collation
	if !a.f.Atomic { // whose collations were settled at its definition
		order = tree.CommonCollation(a.args...)
	}
	named := slices.Index(a.f.InputNames(), names[0])
	for i, x := range a.args {
		if names[0] == "$"+strconv.Itoa(i+1) || i == named {
			return &Variable{N: i + 1, Type: x.Type(), TypMod: types.NoTypmod, Collation: order}, nil
		}
	}
	return nil, nil
}

// Rows implements Variables.
func (arguments) Rows(string) *Variable { return nil }

// Function implements Variables.
func (a arguments) Function() *catalog.Function { return a.f }

// Precedence implements Variables.
func (arguments) Precedence() Precedence { return ColumnFirst }

// onlyOutput gives the name of the only parameter for output of a function that a user
// made, "" if there is none: it names the column of the function's value.
func (s *scope) onlyOutput(e tree.Expr) string {
	c, ok := e.(*tree.Call)
	if !ok {
		return ""
	}
	for _, f := range s.used {
		if f.OID != c.Fn.OID {
			continue
		}
		name := ""
		for i, mode := range f.Modes {
			if mode == 'i' || mode == 'v' {
				continue
			}
			if name != "" || i >= len(f.Names) {
				return ""
			}
			name = f.Names[i]
		}
		return name
	}
	return ""
}

// rebind tells the code of a call that returns record what columns are wanted.
func (s *scope) rebind(c *tree.Call) {
	call := core.Call{Args: typesOf(c.Args), Result: c.T, Fields: c.Fields, Collation: tree.CollationOf(c)}
	for _, f := range s.used {
		if f.OID == c.Fn.OID && f.Language != "c" { // those of extensions are in the library
			c.Fn = core.UserRoutine(f, call)
			return
		}
	}
	if p := pgdata.ProcByOID(c.Fn.OID); p != nil {
		if fn, ok := function.Bind(p, call); ok {
			c.Fn = fn
		}
	}
}

// UserCast implements convert.Casts.
func (a *analyzer) UserCast(from, to types.OID) (types.Coercion, func(tree.Expr) (tree.Expr, error)) {
	e := catalog.FindEntry(a.Catalog, catalog.ClassCast, "", from, to)
	if e.OID == 0 {
		return 0, nil
	}
	kind := map[string]types.Coercion{"i": types.Implicit, "a": types.Assignment, "e": types.Explicit}[e.Options[0]]
	return kind, func(x tree.Expr) (tree.Expr, error) {
		a.Classes = append(a.Classes, e.OID)
		if e.OIDs[2] == 0 {
			text := &tree.Cast{To: types.Text, TypMod: types.NoTypmod, Arg: x, Explicit: true}
			return &tree.Cast{To: to, TypMod: types.NoTypmod, Arg: text, Explicit: true}, nil
		}
		fn, err := (&scope{analyzer: a}).routineByOID(e.OIDs[2], core.Call{Args: []types.OID{from}, Result: to, Collation: tree.CommonCollation(x)})
		return &tree.Call{T: to, Fn: fn, Args: []tree.Expr{x}}, err
	}
}
