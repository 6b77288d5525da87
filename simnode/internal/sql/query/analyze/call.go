package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// call resolves a call of a function, an aggregate or a window function, or a cast in
// function notation.
func (s *scope) call(e *ast.Func) (tree.Expr, error) {
	if e.JSON != nil {
		return s.sqlJSON(e)
	}
	e = s.withoutVoid(e)
	procs := s.procs(e.Schema, e.Name)
	args, w, err := s.callArgs(e, procs)
	if err != nil {
		return nil, err
	}
	inputs := typesOf(args)
	procs = s.withoutLaterOverloads(e, procs, inputs, w)
	if cast, err := s.functionCast(e, args, inputs, procs); cast != nil || err != nil {
		return cast, err
	}
	name := e.Name
	if e.Schema != "" {
		name = e.Schema + "." + name
	}
	c, ok, err := s.Function(procs, func() string { return s.CallText(name, inputs, w) }, inputs, w, e.Position())
	if err != nil {
		return nil, err
	}
	if !ok {
		if len(args) == 1 && e.Schema == "" && e.Over == nil && w.Names == nil && onlyAggregates(e) == nil { // x(t) is t.x
			if field, err := s.field(args[0], e.Name, &ast.Pick{Arg: e.Args[0]}); err == nil {
				return field, nil
			}
		}
		return nil, s.noFunction(e, name, inputs, w)
	}
	if f := s.functions[c.Proc]; f != nil && s.Found != nil {
		s.Found(e.Position(), f.Schema, f.OID)
	} else if s.Found != nil && c.Proc.Since > pgdata.V16 { // projects have their own functions of such names, as uuidv7
		s.Found(e.Position(), catalog.SchemaCatalog, c.Proc.OID)
	}
	if s.functions[c.Proc] == nil && !slices.Contains(s.builtins, c.Proc) {
		s.builtins = append(s.builtins, c.Proc)
	}
	switch {
	case c.Proc.Kind == 'p':
		return nil, sqlerr.New("42809", "%s is a procedure", s.CallText(name, inputs, w)).
			WithHint("To call a procedure, use CALL.").At(e.Position())
	case c.Proc.Kind == 'a':
		return s.aggregateCall(e, c, args, tree.JSON{})
	case e.Over != nil:
		return s.windowCall(e, c, args)
	}
	if err := onlyAggregates(e); err != nil {
		return nil, err
	}
	if c.Proc.Kind == 'w' {
		return nil, sqlerr.New("42809", "window function %s requires an OVER clause", e.Name).At(e.Position())
	}
	return s.bind(c, args, e.Args, e.Position())
}

// withoutLaterOverloads drops the functions of users from the candidates of a call in stored SQL, if a built-in one fits.
// Stored SQL qualifies each function of a user, so a bare name means the built-in one, even if a later overload fits better.
// Operators lack this rule, because a keyword such as LIKE can't be qualified.
func (s *scope) withoutLaterOverloads(e *ast.Func, procs []*pgdata.Proc, inputs []types.OID, w convert.Written) []*pgdata.Proc {
	isUsers := func(p *pgdata.Proc) bool { return s.functions[p] != nil }
	if e.Schema != "" || s.IsDefinition || !s.readsStoredSQL() || !slices.ContainsFunc(procs, isUsers) {
		return procs
	}
	builtins := slices.DeleteFunc(slices.Clone(procs), isUsers)
	if _, fits, err := s.Function(builtins, func() string { return e.Name }, inputs, w, e.Position()); fits && err == nil {
		return builtins
	}
	return procs
}

// voidParam reports whether an argument is a parameter that the client has declared void. JDBC
// passes one for each output of {call …}.
func (s *scope) voidParam(arg ast.Expr) bool {
	p, ok := arg.(*ast.Param)
	return ok && s.Variables == nil && p.N >= 1 && p.N <= len(s.Params) && s.Params[p.N-1] == types.VoidOID
}

// withoutVoid returns a call without such arguments.
func (s *scope) withoutVoid(e *ast.Func) *ast.Func {
	if e.Within || !slices.ContainsFunc(e.Args, s.voidParam) {
		return e
	}
	out := *e
	out.Args = slices.DeleteFunc(slices.Clone(e.Args), s.voidParam)
	return &out
}

// onlyAggregates refuses what a plain function can't have.
func onlyAggregates(e *ast.Func) error {
	what := ""
	switch {
	case e.Star:
		return sqlerr.New("42809", "%s(*) specified, but %s is not an aggregate function", e.Name, e.Name).At(e.Position())
	case e.Distinct:
		what = "DISTINCT"
	case e.Within:
		what = "WITHIN GROUP"
	case e.OrderBy != nil:
		what = "ORDER BY"
	case e.Filter != nil:
		what = "FILTER"
	default:
		return nil
	}
	return sqlerr.New("42809", "%s specified, but %s is not an aggregate function", what, e.Name).At(e.Position())
}

func typesOf(es []tree.Expr) []types.OID {
	out := make([]types.OID, len(es))
	for i, e := range es {
		out[i] = e.Type()
	}
	return out
}

// procs lists the functions that a name can mean, in the order of their schemas.
func (a *analyzer) procs(schema, name string) []*pgdata.Proc {
	var out []*pgdata.Proc
	beforeBuiltins := 0
	a.needSchema(schema)
	for _, f := range catalog.FindFunctions(a.Catalog, a.Path, schema, name) {
		if a.functions == nil {
			a.functions = map[*pgdata.Proc]*catalog.Function{}
		}
		a.functions[&f.Proc] = f
		out = append(out, &f.Proc)
		if (a.FollowsPath || a.IsDefinition) && slices.Contains(a.Path.BeforeCatalog(), f.Schema) {
			beforeBuiltins++
		}
	}
	if schema == "" || schema == catalog.BuiltinSchema(name) {
		out = slices.Insert(out, beforeBuiltins, a.Values.Version.ProcsNamed(name)...)
	}
	return out
}

// schemaOf returns the schema of a function that procs has listed.
func (a *analyzer) schemaOf(p *pgdata.Proc) string {
	if f := a.functions[p]; f != nil {
		return f.Schema
	}
	return catalog.BuiltinSchema(p.Name)
}

// callArgs analyses the arguments. Those of an aggregate have a scope of their own.
func (s *scope) callArgs(e *ast.Func, procs []*pgdata.Proc) ([]tree.Expr, convert.Written, error) {
	w := convert.Written{Variadic: e.Variadic}
	values := make([]ast.Expr, len(e.Args))
	for i, x := range e.Args {
		values[i] = x
		if n, ok := x.(*ast.NamedArg); ok {
			if w.Names == nil {
				w.Names = make([]string, len(e.Args))
			}
			w.Names[i], values[i] = n.Name, n.Arg
		} else if w.Names != nil {
			return nil, w, sqlerr.New("42601", "positional argument cannot follow named argument").At(ast.Locate(x))
		}
	}
	if e.Within { // the sorted arguments count as arguments
		for _, o := range e.OrderBy {
			values = append(values, o.Expr)
		}
	}
	aggregate := len(procs) > 0 && e.Over == nil && !slices.ContainsFunc(procs, func(p *pgdata.Proc) bool { return p.Kind != 'a' })
	if aggregate {
		defer s.enterAggregate()()
	}
	args, err := s.exprs(values)
	if len(procs) == 1 {
		s.typeCatalogRows(args, procs[0])
	}
	return args, w, err
}

// typeCatalogRows gives a whole row of a system catalog its type where a function asks for that.
// Elsewhere such a row is a record.
func (s *scope) typeCatalogRows(args []tree.Expr, p *pgdata.Proc) {
	for i, arg := range args[:min(len(args), len(p.Args))] {
		if row, ok := arg.(*tree.WholeRow); ok && slices.Equal(row.Fields, catalog.SystemFields(s.Catalog, p.Args[i])) && row.Fields != nil {
			row.T = p.Args[i]
		}
	}
}

// functionCast is type(value), if that is what a call means.
func (s *scope) functionCast(e *ast.Func, args []tree.Expr, inputs []types.OID, procs []*pgdata.Proc) (tree.Expr, error) {
	if len(args) != 1 || e.Star || e.Over != nil || e.Distinct || e.Filter != nil {
		return nil, nil
	}
	for _, p := range procs {
		if len(p.Args) == 1 && p.Args[0] == inputs[0] {
			return nil, nil
		}
	}
	to, err := s.typeNames().Named(ast.TypeName{At: e.At, Schema: e.Schema, Name: e.Name})
	if err != nil || to == types.Bpchar && e.Name == "char" || s.Values.Info(to).Kind == 'c' {
		return nil, nil
	}
	from := inputs[0]
	through := from == types.Unknown || s.CanCoerce(from, to, types.Explicit) && byTextOrBytes(from, to)
	if !through {
		return nil, nil
	}
	if info := s.Values.Info(from); (from == types.RecordOID || info.Kind == 'c') && s.Values.Info(to).Category == types.CategoryString {
		return nil, nil
	}
	return s.Coerce(args[0], to, types.Explicit, ast.Locate(e.Args[0]))
}

// byTextOrBytes reports whether a cast has no function of its own.
func byTextOrBytes(from, to types.OID) bool {
	c := pgdata.FindCast(from, to)
	return c == nil || c.Method != 'f'
}

func (s *scope) noFunction(e *ast.Func, name string, inputs []types.OID, w convert.Written) error {
	if x := pgdata.PlaceholderOf(e.Schema, e.Name); x != "" && catalog.FindExtension(s.Catalog, x) != nil {
		return sqlerr.Unsupported("function " + name + "() of extension " + x).At(e.Position())
	}
	if e.Schema != "" {
		if err := catalog.CheckSchema(s.Catalog, e.Schema); err != nil {
			return sqlerr.Placed(err, e.Position())
		}
	}
	if len(inputs) == 1 && mayBeBuiltin(e) { // perhaps a cast written as a call
		if oid, ok := types.ByName(e.Name); ok && types.Absent(oid) {
			return sqlerr.Unsupported("type " + e.Name).At(e.Position())
		}
	}
	if catalog.Unbound(`"`+e.Schema+`".`) == "" { // stored SQL has a qualifier that nobody wrote
		name = e.Name
	}
	err := sqlerr.New("42883", "function %s does not exist", s.CallText(name, inputs, w)).At(e.Position())
	if s.withFunctionHint(err, e, inputs, w).Hint != "" {
		return err
	}
	if len(e.OrderBy) > 1 && !e.Within {
		return err.WithHint("No aggregate function matches the given name and argument types. Perhaps you misplaced ORDER BY; ORDER BY must appear after all regular arguments of the aggregate.")
	}
	return err.WithHint("No function matches the given name and argument types. You might need to add explicit type casts.")
}

// bind makes the call of a chosen candidate: it settles polymorphic types, coerces the
// arguments, adds defaults and finds the code.
func (s *scope) bind(c convert.Candidate, args []tree.Expr, where []ast.Expr, position int32) (tree.Expr, error) {
	args, call, err := s.prepareArgs(c, args, where)
	if err != nil {
		return nil, err
	}
	out := &tree.Call{T: call.Result, Args: args, Sets: c.Proc.ReturnsSet, Fields: call.Fields}
	out.ByteOrder = s.byteOrder(call.Args...) || s.byteOrder(call.Result)
	out.Variadic = call.Variadic || c.Proc.Variadic != 0 && c.Proc.Variadic != types.Any
	out.Written = writtenArgs(c.Order, where)
	if c.Op != nil {
		s.noteOperator(out, c.Op, position)
	}
	if out.Fn, err = s.routine(c, call, position); err != nil {
		return nil, err
	}
	if out.Sets {
		return s.setCall(out, position)
	}
	if f := s.functions[c.Proc]; f != nil && out.Custom == nil { // IN and its kin need their operator as a call
		if x := s.inlined(f, out); x != nil {
			return x, nil
		}
	}
	if err := s.inICU(out, c.Proc); err != nil {
		return nil, err
	}
	if pattern := byteOperators[out.Op]; pattern != "" && tree.ByBytes(out) && s.Values.Elem(out.Args[0].Type()) == 0 {
		for _, o := range pgdata.OperatorsNamed(pattern) {
			if o.Left == c.Op.Left && o.Right == c.Op.Right {
				out.Fn, _ = function.Bind(pgdata.ProcByOID(o.Proc), call)
			}
		}
	}
	return out, nil
}

// writtenArgs returns tree.Call.Written for a candidate's order of arguments.
func writtenArgs(order []int, args []ast.Expr) []tree.WrittenArg {
	if order == nil {
		return nil
	}
	out := make([]tree.WrittenArg, len(args))
	for i, arg := range args {
		out[i].Index = slices.Index(order, i)
		if named, ok := arg.(*ast.NamedArg); ok {
			out[i].Name = named.Name
		}
	}
	return out
}

// byteOperators are the comparisons of texts by their bytes.
var byteOperators = map[string]string{"<": "~<~", "<=": "~<=~", ">": "~>~", ">=": "~>=~"}

// routine finds the code behind a candidate, or says that the cluster has none.
func (s *scope) routine(c convert.Candidate, call core.Call, position int32) (*core.Routine, error) {
	if f := s.functions[c.Proc]; f != nil {
		s.use(f)
		if f.Language != "c" { // those of extensions are in the library
			return core.UserRoutine(f, call), nil
		}
	}
	isOfLaterVersion := c.Proc.Since != 0 && c.Proc.Since > s.Values.Version
	worksInEveryVersion := c.Proc.Name == "uuidv7" && len(c.Proc.Args) == 0
	fn, ok := function.Bind(c.Proc, call)
	if ok && (!isOfLaterVersion || worksInEveryVersion) {
		return fn, nil
	}
	if c.Op != nil {
		return nil, sqlerr.Unsupported("operator " + s.OperatorText(c.Op.Name, c.Args)).At(position)
	}
	refusal := s.withProcHint(sqlerr.Unsupported("function "+s.signature(c.Proc)), c.Proc)
	if isOfLaterVersion || types.Absent(call.Result) {
		return nil, refusal.At(position)
	}
	return refusingRoutine(c.Proc, call, *refusal), nil
}

// refusingRoutine stands in for a function without code. It fails only when it is called, so that a
// migration can convert the rows of a table that has none.
func refusingRoutine(p *pgdata.Proc, call core.Call, refusal sqlerr.Error) *core.Routine {
	refuse := func() error {
		copied := refusal // the callers add their context to it
		return &copied
	}
	code := core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) { return nil, refuse() }}
	if p.ReturnsSet {
		code = core.Listed(func(*core.Context, []types.Datum) ([]types.Datum, error) { return nil, refuse() })
	}
	return core.NewRoutine(p, code, call)
}

// prepareArgs coerces the arguments to what the candidate takes, in its order.
func (s *scope) prepareArgs(c convert.Candidate, args []tree.Expr, where []ast.Expr) ([]tree.Expr, core.Call, error) {
	inputs := typesOf(args)
	declared, result, ok := s.Unpolymorph(c.Args, c.Proc.Result, inputs)
	if !ok {
		return nil, core.Call{}, s.ErrPolymorphic(c.Args, inputs)
	}
	out := make([]tree.Expr, len(args))
	for i, x := range args {
		var err error
		if x.Type() != types.Unknown && (declared[i] == types.RecordOID || declared[i] == types.Any) {
			out[i] = x
			continue
		}
		if out[i], err = s.Coerce(x, declared[i], types.Implicit, place(where, i)); err != nil {
			return nil, core.Call{}, err
		}
	}
	out, err := s.arrange(c, out)
	if err != nil {
		return nil, core.Call{}, err
	}
	call := core.Call{Args: typesOf(out), Result: result, Elem: s.Values.Info(result).Elem, Collation: tree.CommonCollation(out...)}
	call.Collation.Bytes = call.Collation.Bytes || !call.Collation.IsICU() && s.byteOrder(call.Args...)
	call.Fields = s.resultFields(c.Proc, result, call.Args)
	call.Variadic = c.Proc.Variadic == types.Any && !c.Spread
	return out, call, nil
}

func place(where []ast.Expr, i int) int32 {
	if i < len(where) {
		return ast.Locate(where[i])
	}
	return 0
}

// arrange puts named arguments in their places, adds defaults, and makes an array of the
// elements of a variadic one.
func (s *scope) arrange(c convert.Candidate, args []tree.Expr) ([]tree.Expr, error) {
	if c.Order != nil {
		ordered := make([]tree.Expr, len(c.Order))
		for i, from := range c.Order {
			if from >= 0 {
				ordered[i] = args[from]
				continue
			}
			text := c.Proc.Defaults[i-(len(c.Proc.Args)-len(c.Proc.Defaults))]
			x, err := s.stored(text)
			if err != nil {
				return nil, err
			}
			if ordered[i], err = s.Coerce(x, c.Proc.Args[i], types.Implicit, 0); err != nil {
				return nil, err
			}
		}
		return ordered, nil
	}
	if !c.Spread || c.Proc.Variadic == types.Any {
		return args, nil
	}
	fixed := len(c.Proc.Args) - 1
	items := args[fixed:]
	elem := c.Proc.Variadic
	if convert.IsPolymorphic(elem) {
		elem = items[0].Type()
	}
	array := &tree.Array{T: s.Values.Info(elem).Array, Elem: elem, Items: items}
	return append(slices.Clone(args[:fixed]), array), nil
}

// resultFields describes a result that is a composite, or a record by parameters for
// output.
func (s *scope) resultFields(p *pgdata.Proc, result types.OID, inputs []types.OID) []types.Field {
	if t := s.Values.User(s.Values.BaseType(result)); t != nil && t.Kind == 'c' {
		return t.Fields
	}
	if result != types.RecordOID || p.Modes == "" {
		return catalog.SystemFields(s.Catalog, result)
	}
	simple, compatible, _ := s.Elements(p.Args, inputs)
	var out []types.Field
	for i, mode := range p.Modes {
		if mode != 'o' && mode != 'b' && mode != 't' {
			continue
		}
		f := types.Field{Type: p.AllArgs[i], TypMod: types.NoTypmod}
		if i < len(p.Names) {
			f.Name = p.Names[i]
		}
		if convert.IsSimplePolymorphic(f.Type) {
			f.Type = s.Concrete(f.Type, simple)
		} else if convert.IsCompatiblePolymorphic(f.Type) {
			f.Type = s.Concrete(f.Type, compatible)
		}
		out = append(out, f)
	}
	return out
}

// setCall makes a set-returning call one of the query's select list, which has a row for
// each of its values.
func (s *scope) setCall(c *tree.Call, position int32) (tree.Expr, error) {
	if !s.setting {
		return nil, sqlerr.New("0A000", "set-returning functions are not allowed in %s", s.clause).At(position)
	}
	if s.clause != "SELECT" && s.query.Targets != nil { // a key means the select list's call
		if i := slices.IndexFunc(s.query.SetCalls, func(have *tree.Call) bool { return tree.Same(have, c) }); i >= 0 {
			return &tree.SetRef{T: c.T, Index: i, Fields: c.Fields, Collation: tree.CollationOf(c)}, nil
		}
	}
	s.query.SetCalls = append(s.query.SetCalls, c)
	return &tree.SetRef{T: c.T, Index: len(s.query.SetCalls) - 1, Fields: c.Fields, Collation: tree.CollationOf(c)}, nil
}
