package define

import (
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ignoredOptions of CREATE AGGREGATE change how fast an aggregate is and not what it gives.
var ignoredOptions = []string{
	"sspace", "finalfunc_modify", "combinefunc", "serialfunc", "deserialfunc", "parallel", "sortop", "msfunc", "minvfunc", "mstype", "msspace",
	"mfinalfunc", "mfinalfunc_extra", "mfinalfunc_modify", "minitcond",
}

func (c *command) createAggregate(n *ast.CreateAggregate) error {
	for _, name := range slices.Sorted(maps.Keys(n.Options)) {
		if !slices.Contains([]string{"sfunc", "finalfunc", "finalfunc_extra", "initcond"}, name) && !slices.Contains(ignoredOptions, name) {
			return sqlerr.Unsupported("the attribute " + name + " of an aggregate")
		}
	}
	switch {
	case n.State.Name == "":
		return sqlerr.New("42P13", "aggregate stype must be specified")
	case n.Options["sfunc"] == "":
		return sqlerr.New("42P13", "aggregate sfunc must be specified")
	}
	schema, err := c.CreationSchema(ast.TableName{Schema: n.Name.Schema, Name: n.Name.Name})
	if err != nil {
		return err
	}
	f := &catalog.Function{Schema: schema, Owner: c.Env.User, Language: "internal", Body: "aggregate_dummy", Aggregate: &catalog.Aggregate{}}
	f.Name, f.Kind, f.Volatility, f.AggregateKind = n.Name.Name, 'a', 'i', 'n'
	if err := c.parameters(f, n.Params, false); err != nil {
		return err
	}
	if err := c.aggregateFunctions(f, n); err != nil {
		return err
	}
	return c.storeRoutine(f, n.Replace)
}

// aggregateFunctions finds the functions behind an aggregate and the type of its result.
func (c *command) aggregateFunctions(f *catalog.Function, n *ast.CreateAggregate) error {
	g := f.Aggregate
	var err error
	if g.State, _, err = analyze.Type(c.Meaning(), n.State); err != nil {
		return err
	}
	step, err := c.aggregateFunction(n.Options["sfunc"], append([]types.OID{g.State}, f.Args...))
	if err != nil {
		return err
	}
	env := c.Meaning().Values
	if step.Result != g.State && !convert.IsPolymorphic(step.Result) {
		return sqlerr.New("42804", "return type of transition function %s is not %s", step.Name, env.Format(g.State, types.NoTypmod))
	}
	g.Transition, f.Result = step.OID, g.State
	if text, ok := n.Options["initcond"]; ok {
		if g.Initial = &text; !convert.IsPolymorphic(g.State) {
			if _, err := types.ParseTextIn(g.State, types.NoTypmod, text, env); err != nil {
				return err
			}
		}
	} else if step.Strict && (len(f.Args) == 0 || f.Args[0] != g.State && !convert.IsPolymorphic(g.State)) {
		return sqlerr.New("42P13", "must not omit initial value when transition function is strict and transition type is not compatible with input type")
	}
	if n.Options["finalfunc"] == "" {
		return nil
	}
	args := []types.OID{g.State}
	if g.FinalExtra = catalog.IsOn([]string{"extra=" + n.Options["finalfunc_extra"]}, "extra"); g.FinalExtra {
		args = append(args, f.Args...)
	}
	final, err := c.aggregateFunction(n.Options["finalfunc"], args)
	if err != nil {
		return err
	}
	g.Final, f.Result = final.OID, final.Result
	return nil
}

// aggregateFunction finds a function that takes some types, by its name.
func (c *command) aggregateFunction(name string, args []types.OID) (*pgdata.Proc, error) {
	schema, short := "", name
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		schema, short = name[:i], name[i+1:]
	}
	all := c.procsNamed(schema, short)
	env := c.Meaning().Values
	for _, fits := range []func(have, want types.OID) bool{
		func(have, want types.OID) bool { return have == want },
		func(have, want types.OID) bool {
			return have == want || convert.IsPolymorphic(have) || env.CastKind(want, have) == types.Implicit
		},
	} {
		for _, p := range all {
			if p.Kind == 'f' && slices.EqualFunc(p.Args, args, fits) {
				return resolved(env, p, args)
			}
		}
	}
	return nil, c.noFunction(name, args)
}

// procsNamed lists the built-in and the user-defined functions that a name can mean.
func (c *command) procsNamed(schema, name string) []*pgdata.Proc {
	var all []*pgdata.Proc
	if schema == "" || schema == catalog.SchemaCatalog {
		all = append(all, catalog.ServerVersion(c.Tx).ProcsNamed(name)...)
	}
	for _, f := range catalog.FindFunctions(c.Tx, c.Env.Path, schema, name) {
		all = append(all, &f.Proc)
	}
	return all
}

func (c *command) noFunction(name string, args []types.OID) error {
	texts := make([]string, len(args))
	for i, oid := range args {
		texts[i] = c.Meaning().Values.Format(oid, types.NoTypmod)
	}
	return sqlerr.New("42883", "function %s(%s) does not exist", name, strings.Join(texts, ", "))
}

// resolved returns a support function with the result that it has for some arguments. Nothing
// converts those when the aggregate runs.
func resolved(env types.Env, p *pgdata.Proc, args []types.OID) (*pgdata.Proc, error) {
	if p.ReturnsSet {
		return nil, sqlerr.New("42804", "function %s returns a set", p.Name)
	}
	for i, of := range args {
		if cast := pgdata.FindCast(of, p.Args[i]); cast != nil && of != p.Args[i] && cast.Method != 'b' {
			return nil, sqlerr.New("42804", "function %s requires run-time type coercion", p.Name)
		}
	}
	if slices.ContainsFunc(args, convert.IsPolymorphic) {
		return p, nil
	}
	out, converter, ok := *p, convert.New(env), false
	if _, out.Result, ok = converter.Unpolymorph(p.Args, p.Result, args); !ok {
		return nil, sqlerr.New("42883", "function %s does not exist for these types", p.Name)
	}
	return &out, nil
}
