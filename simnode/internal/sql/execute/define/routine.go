package define

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/routine"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Types that only functions of a kind return.
const (
	triggerOID      types.OID = 2279
	eventTriggerOID types.OID = 3838
	internalOID     types.OID = 2281
)

func (c *command) createRoutine(n *ast.CreateRoutine) error {
	schema, err := c.CreationSchema(ast.TableName{Schema: n.Name.Schema, Name: n.Name.Name})
	if err != nil {
		return err
	}
	f := &catalog.Function{Schema: schema, Owner: c.Env.User, Atomic: n.Atomic, Return: n.Return, ACL: c.InitialACL('f', schema)}
	f.Name, f.Kind, f.Volatility = n.Name.Name, 'f', 'v'
	if n.Procedure {
		f.Kind = 'p'
	}
	if err := c.language(f, n); err != nil {
		return err
	}
	if err := c.parameters(f, n.Params, n.Procedure); err != nil {
		return err
	}
	if err := c.result(f, n); err != nil {
		return err
	}
	if err := c.routineOptions(f, &n.RoutineOptions); err != nil {
		return err
	}
	if f.Atomic {
		f.Path = c.Env.Path.Lasting()
		_ = storedsql.BindBody(c.Meaning(), f) // checkBody reports the error, with its position
	}
	if err := c.storeRoutine(f, n.Replace); err != nil {
		return err
	}
	return c.checkBody(f, n.BodyAt)
}

// language finds the language and the body.
func (c *command) language(f *catalog.Function, n *ast.CreateRoutine) error {
	f.Language = strings.ToLower(n.Language)
	if n.Atomic && f.Language == "" {
		f.Language = "sql"
	}
	switch f.Language {
	case "":
		return sqlerr.New("42P13", "no language specified")
	case "sql", "plpgsql":
	case "c", "internal":
		return sqlerr.Unsupported("a function in the language " + f.Language)
	default:
		return sqlerr.New("42704", "language \"%s\" does not exist", n.Language)
	}
	switch len(n.Body) {
	case 0:
		return sqlerr.New("42P13", "no function body specified")
	case 1:
		f.Body = n.Body[0]
		return nil
	}
	return sqlerr.New("42P13", "only one AS item needed for language \"%s\"", f.Language)
}

// parameters describes the parameters as pg_proc does.
func (c *command) parameters(f *catalog.Function, params []ast.Parameter, procedure bool) error {
	plain := true
	var names, modes []string
	for i := range params {
		p := &params[i]
		oid, err := c.parameterType(p)
		if err != nil {
			return err
		}
		input := p.Mode != 'o' && p.Mode != 't'
		if f.Variadic != 0 && input {
			return sqlerr.New("42P13", "VARIADIC parameter must be the last input parameter")
		}
		if p.Mode == 'v' {
			if f.Variadic = c.variadic(oid); f.Variadic == 0 {
				return sqlerr.New("42P13", "VARIADIC parameter must be an array")
			}
		}
		if input {
			f.Args = append(f.Args, oid)
		}
		if err := c.parameterDefault(f, p, oid, input); err != nil {
			return err
		}
		if err := checkParameterName(params[:i], p, procedure); err != nil {
			return err
		}
		plain = plain && p.Mode == 'i'
		f.AllArgs, names, modes = append(f.AllArgs, oid), append(names, p.Name), append(modes, string(rune(p.Mode)))
	}
	if strings.Join(names, "") != "" {
		f.Names = names
	}
	f.Modes = strings.Join(modes, "")
	if plain {
		f.AllArgs, f.Modes = nil, ""
	}
	return nil
}

func checkParameterName(before []ast.Parameter, p *ast.Parameter, _ bool) error {
	if p.Name == "" {
		return nil
	}
	in := func(m byte) bool { return m == 'i' || m == 'v' }
	out := func(m byte) bool { return m == 'o' || m == 't' }
	for i := range before {
		// An input and an output of one name may be told apart.
		if before[i].Name == p.Name && !(in(before[i].Mode) && out(p.Mode) || out(before[i].Mode) && in(p.Mode)) {
			return sqlerr.New("42P13", "parameter name \"%s\" used more than once", p.Name)
		}
	}
	return nil
}

func (c *command) parameterType(p *ast.Parameter) (types.OID, error) {
	if p.Type.SetOf {
		return 0, sqlerr.New("42P13", "functions cannot accept set arguments")
	}
	oid, _, err := analyze.Type(c.Meaning(), p.Type)
	if e, ok := err.(*sqlerr.Error); ok && e.Code == "42704" { //nolint:errorlint // as made
		return 0, sqlerr.New("42704", "type %s does not exist", typeText(p.Type))
	}
	return oid, err
}

// typeText is a type as written, with what the grammar has made of its own spellings.
func typeText(n ast.TypeName) string {
	text := n.Name
	if n.Schema != "" {
		text = n.Schema + "." + text
	}
	if n.Array {
		text += "[]"
	}
	return text
}

// variadic gives the element type of an array, 0 for any other type.
func (c *command) variadic(oid types.OID) types.OID {
	switch oid {
	case types.AnyArray:
		return types.AnyElement
	case types.AnyCompatibleArray:
		return types.AnyCompatible
	case types.Any:
		return types.Any
	}
	return c.Meaning().Values.Elem(oid)
}

func (c *command) parameterDefault(f *catalog.Function, p *ast.Parameter, oid types.OID, input bool) error {
	if p.Default == nil {
		if input && len(f.Defaults) > 0 {
			return sqlerr.New("42P13", "input parameters after one with a default value must also have defaults")
		}
		return nil
	}
	if !input {
		return sqlerr.New("42P13", "only input parameters can have default values")
	}
	m := c.Meaning()
	if x, ok := p.Default.(*ast.ColumnRef); ok {
		return sqlerr.New("42703", "column \"%s\" does not exist", x.Name).At(x.Position())
	}
	m.IsDefinition = true
	x, _, err := analyze.Default(m, p.Default)
	if err != nil {
		return err
	}
	if x.Type() != types.Unknown && !convert.IsPolymorphic(oid) && m.Values.CastKind(x.Type(), oid) < types.Assignment {
		return sqlerr.New("42804", "argument of DEFAULT must be type %s, not type %s",
			m.Values.Format(oid, types.NoTypmod), m.Values.Format(x.Type(), types.NoTypmod)).At(ast.Locate(p.Default))
	}
	if !convert.IsPolymorphic(oid) {
		if _, err := analyze.Assign(m, x, oid, types.NoTypmod, "", p.Default); err != nil {
			return err
		}
	}
	sql, err := storedsql.BindDefault(m, p.DefaultSQL, oid)
	f.Defaults = append(f.Defaults, sql)
	return err
}

// result finds what the function returns: of RETURNS, or what its parameters for output
// say.
func (c *command) result(f *catalog.Function, n *ast.CreateRoutine) error {
	var outs []types.OID
	table := false
	for i := range f.Modes {
		if f.Modes[i] != 'i' && f.Modes[i] != 'v' {
			outs = append(outs, f.AllArgs[i])
			table = table || f.Modes[i] == 't'
		}
	}
	implied := types.VoidOID
	switch {
	case len(outs) > 1 || len(outs) == 1 && n.Procedure:
		implied = types.RecordOID
	case len(outs) == 1:
		implied = outs[0]
	}
	f.Result, f.ReturnsSet = implied, table
	switch {
	case n.Procedure:
		return nil
	case n.Returns == nil && len(outs) == 0:
		return sqlerr.New("42P13", "function result type must be specified")
	case n.Returns == nil || table:
		return nil
	}
	returns := *n.Returns
	returns.At = 0 // PostgreSQL names no place
	oid, _, err := analyze.Type(c.Meaning(), returns)
	if err != nil {
		return err
	}
	if len(outs) > 0 && oid != implied {
		return sqlerr.New("42P13", "function result type must be %s because of OUT parameters", c.Meaning().Values.Format(implied, types.NoTypmod))
	}
	f.Result, f.ReturnsSet = oid, n.Returns.SetOf
	return c.checkResult(f)
}

func (c *command) checkResult(f *catalog.Function) error {
	env := c.Meaning().Values
	if convert.IsPolymorphic(f.Result) && !slices.ContainsFunc(f.Args, convert.IsPolymorphic) {
		return sqlerr.New("42P13", "cannot determine result data type").
			WithDetail("A result of type %s requires at least one input of type anyelement, anyarray, anynonarray, anyenum, anyrange, or anymultirange.",
				env.Format(f.Result, types.NoTypmod))
	}
	switch {
	case f.Result == eventTriggerOID && f.Language == "sql":
		return sqlerr.New("42P13", "SQL functions cannot return type event_trigger")
	case f.Result == eventTriggerOID && len(f.Args) > 0:
		return sqlerr.New("42P13", "event trigger functions cannot have declared arguments")
	case f.Result == triggerOID && f.Language == "sql":
		return sqlerr.New("42P13", "SQL functions cannot return type trigger")
	case f.Result == triggerOID && len(f.Args) > 0:
		return sqlerr.New("42P13", "trigger functions cannot have declared arguments").
			WithHint("The arguments of the trigger can be accessed through TG_NARGS and TG_ARGV instead.")
	case f.Result == internalOID:
		return sqlerr.New("42P13", "%s functions cannot return type internal", strings.ToUpper(f.Language))
	}
	return nil
}

// storeRoutine stores a function beside the others of its name.
func (c *command) storeRoutine(f *catalog.Function, replace bool) error {
	rel, ok := c.Tx.RelationByName(catalog.Space(f.Schema, catalog.KindFunctions), f.Name)
	var err error
	if f.OID == 0 { // a renamed function keeps its OID
		if f.OID, err = c.NextOID(); err != nil {
			return err
		}
	}
	if !ok {
		all := &catalog.Functions{Schema: f.Schema, Name: f.Name, All: []*catalog.Function{f}}
		if all.OID, err = c.NextOID(); err != nil {
			return err
		}
		return c.Tx.CreateRelation(c.Ctx, all.Relation())
	}
	all := *rel.Functions
	all.All = slices.Clone(all.All)
	i := slices.IndexFunc(all.All, func(old *catalog.Function) bool { return slices.Equal(old.Args, f.Args) })
	if i < 0 {
		all.All = append(all.All, f)
		return c.Tx.ReplaceRelation(c.Ctx, all.Relation())
	}
	old := all.All[i]
	if !replace {
		return sqlerr.New("42723", "function \"%s\" already exists with same argument types", f.Name)
	}
	if err := cmp.Or(c.User().RequireOwner(privilege.OnFunction(old)), c.replaceable(old, f)); err != nil {
		return err
	}
	f.OID, f.Owner, f.Comment, f.ACL = old.OID, old.Owner, old.Comment, old.ACL
	all.All[i] = f
	return c.Tx.ReplaceRelation(c.Ctx, all.Relation())
}

// outputs describes the row that parameters for output make.
func outputs(f *catalog.Function) []types.Field {
	var out []types.Field
	for i := range f.Modes {
		if f.Modes[i] == 'i' || f.Modes[i] == 'v' {
			continue
		}
		field := types.Field{Type: f.AllArgs[i]}
		if i < len(f.Names) {
			field.Name = f.Names[i]
		}
		out = append(out, field)
	}
	return out
}

// routineText writes a function's name with the types of its arguments.
func (c *command) routineText(f *catalog.Function) string {
	args := make([]string, len(f.Args))
	env := c.Meaning().Values
	for i, oid := range f.Args {
		args[i] = env.Format(oid, types.NoTypmod)
	}
	return catalog.QuoteIdentifier(f.Name) + "(" + strings.Join(args, ",") + ")"
}

// checkBody looks at the body, unless the session asks not to.
func (c *command) checkBody(f *catalog.Function, place int32) error {
	if c.Env.Setting != nil {
		if on, ok := c.Env.Setting("check_function_bodies"); ok && on == "off" {
			return nil
		}
	}
	return inBody(routine.Check(c.Env, c.Tx, f), place)
}
