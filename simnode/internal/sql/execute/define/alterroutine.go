package define

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/routine"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// routineOptions sets what clauses say.
func (c *command) routineOptions(f *catalog.Function, o *ast.RoutineOptions) error {
	if o.Volatility != 0 {
		f.Volatility = o.Volatility
	}
	for _, flag := range []struct {
		to   *bool
		from *bool
	}{{&f.Strict, o.Strict}, {&f.Definer, o.Definer}, {&f.Leakproof, o.Leakproof}} {
		if flag.from != nil {
			*flag.to = *flag.from
		}
	}
	switch strings.ToLower(o.Parallel) {
	case "":
	case "safe", "restricted", "unsafe":
		f.Parallel = strings.ToLower(o.Parallel)[0]
	default:
		return sqlerr.New("42601", "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE")
	}
	if err := positive(o.Cost, "COST", &f.Cost); err != nil {
		return err
	}
	if o.Rows != "" && !f.ReturnsSet {
		return sqlerr.New("22023", "ROWS is not applicable when function does not return a set")
	}
	if err := positive(o.Rows, "ROWS", &f.Rows); err != nil {
		return err
	}
	for _, s := range o.Settings {
		if err := c.setInRoutine(f, s); err != nil {
			return err
		}
	}
	return nil
}

// setInRoutine carries out a SET or RESET clause. A setting keeps its place among the others.
func (c *command) setInRoutine(f *catalog.Function, s *ast.Set) error {
	name := settingName(s)
	same := func(have string) bool { return name == "" || strings.HasPrefix(have, name+"=") }
	if f.Settings = slices.Clone(f.Settings); s.Default {
		f.Settings = slices.DeleteFunc(f.Settings, same)
		return nil
	}
	value, err := c.settingValue(s)
	if i := slices.IndexFunc(f.Settings, same); i >= 0 {
		f.Settings[i] = name + "=" + value
	} else {
		f.Settings = append(f.Settings, name+"="+value)
	}
	return err
}

func positive(text, name string, to *float32) error {
	if text == "" {
		return nil
	}
	n, err := strconv.ParseFloat(text, 32)
	if err != nil || n <= 0 {
		return sqlerr.New("22023", "%s must be positive", name)
	}
	*to = float32(n)
	return nil
}

// findRoutine finds the function that a command names; nil if there is none. Of a user's function and a
// built-in one, the first in the path wins.
func (c *command) findRoutine(kind string, n ast.RoutineName) (*catalog.Function, error) {
	args, err := c.argTypes(n.Args)
	if err != nil {
		return nil, err
	}
	all, _ := c.argTypes(n.All) // as in PostgreSQL, the types of OUT arguments need not exist
	if n.Schema != "" {
		if err := catalog.CheckSchema(c.Tx, n.Schema); err != nil {
			return nil, err
		}
	}
	matching := func(candidates []*catalog.Function) (found []*catalog.Function) {
		for _, f := range candidates {
			switch {
			case !n.HasArgs && kindFits(kind, f), slices.Equal(f.Args, args), f.Kind == 'p' && len(all) > 0 && slices.Equal(f.AllArgs, all):
				found = append(found, f)
			}
		}
		return found
	}
	found := matching(catalog.FindFunctions(c.Tx, c.Env.Path, n.Schema, n.Name))
	for _, builtin := range matching(c.builtinRoutines(n)) {
		switch i := slices.IndexFunc(found, func(f *catalog.Function) bool { return slices.Equal(f.Args, builtin.Args) }); {
		case i < 0:
			found = append(found, builtin)
		case !c.Env.Classes(c.Tx).HidesBuiltin(&builtin.Proc):
			found[i] = builtin
		}
	}
	if !n.HasArgs && len(found) > 1 {
		return nil, errNotUnique(kind, n)
	}
	if len(found) == 0 {
		return nil, nil
	}
	f := found[0]
	if !kindFits(kind, f) {
		return nil, sqlerr.New("42809", "%s is not %s", c.routineText(f), map[string]string{
			"FUNCTION": "a function", "PROCEDURE": "a procedure", "AGGREGATE": "an aggregate",
		}[kind])
	}
	return f, nil
}

// builtinRoutines returns the built-in functions that a name can mean.
func (c *command) builtinRoutines(n ast.RoutineName) (out []*catalog.Function) {
	schema := catalog.BuiltinSchema(n.Name)
	if cmp.Or(n.Schema, catalog.SchemaCatalog) != schema {
		return nil
	}
	for _, p := range catalog.ServerVersion(c.Tx).ProcsNamed(n.Name) {
		out = append(out, &catalog.Function{Proc: *p, Schema: schema})
	}
	return out
}

// ownRoutine is findRoutine for a command that needs a function which a user has made.
func (c *command) ownRoutine(kind string, n ast.RoutineName) (*catalog.Function, error) {
	f, err := c.findRoutine(kind, n)
	switch {
	case err != nil:
		return nil, err
	case f == nil:
		return nil, sqlerr.New("42883", "%s", c.missingRoutine(kind, n))
	case f.IsBuiltin() && catalog.FindFunctions(c.Tx, c.Env.Path, "", n.Name) != nil:
		own := catalog.FindFunctions(c.Tx, c.Env.Path, "", n.Name)[0]
		return nil, sqlerr.New("0A000", "this command means the built-in function %s, which the simulated cluster can't change; "+
			"for your own function write %s.%s, or choose a version of PostgreSQL without the built-in one", c.routineText(f), own.Schema, own.Name)
	case f.IsBuiltin():
		return nil, sqlerr.Unsupported("this command for the built-in function " + c.routineText(f))
	}
	return f, nil
}

func kindFits(kind string, f *catalog.Function) bool {
	switch kind {
	case "FUNCTION":
		return f.Kind == 'f' || f.Kind == 'w'
	case "PROCEDURE":
		return f.Kind == 'p'
	case "AGGREGATE":
		return f.Kind == 'a'
	}
	return true
}

func (c *command) argTypes(names []ast.TypeName) ([]types.OID, error) {
	var out []types.OID
	for _, n := range names {
		oid, _, err := analyze.Type(c.Meaning(), n)
		if err != nil {
			return nil, err
		}
		out = append(out, oid)
	}
	return out, nil
}

// missingRoutine is the message about a function that isn't there.
func (c *command) missingRoutine(kind string, n ast.RoutineName) string {
	word := strings.ToLower(kind)
	name := n.Name
	if n.Schema != "" {
		name = n.Schema + "." + name
	}
	if !n.HasArgs {
		return fmt.Sprintf("could not find a %s named \"%s\"", word, name)
	}
	args, _ := c.argTypes(n.Args)
	texts := make([]string, len(args))
	for i, oid := range args {
		texts[i] = c.Meaning().Values.Format(oid, types.NoTypmod)
	}
	if kind == "AGGREGATE" && len(texts) == 0 {
		return fmt.Sprintf("aggregate %s(*) does not exist", name)
	}
	return fmt.Sprintf("%s %s(%s) does not exist", word, name, strings.Join(texts, ", "))
}

func (c *command) alterRoutine(n *ast.AlterRoutine) error {
	f, err := c.ownRoutine(n.Kind, n.Name)
	if err != nil {
		return err
	}
	changed := *f
	if err := c.routineOptions(&changed, &n.RoutineOptions); err != nil {
		return err
	}
	return c.replaceRoutine(f, &changed)
}

// replaceRoutine puts a changed function into the place of the old one, or with nil takes
// it away.
func (c *command) replaceRoutine(old, changed *catalog.Function) error {
	rel, ok := c.Tx.RelationByName(catalog.Space(old.Schema, catalog.KindFunctions), old.Name)
	if !ok {
		return sqlerr.New("XX000", "cache lookup failed for function %d", old.OID)
	}
	all := *rel.Functions
	all.All = nil
	for _, f := range rel.Functions.All {
		if f.OID != old.OID {
			all.All = append(all.All, f)
		} else if changed != nil {
			all.All = append(all.All, changed)
		}
	}
	if len(all.All) == 0 {
		return c.Tx.DropRelation(c.Ctx, all.OID)
	}
	return c.Tx.ReplaceRelation(c.Ctx, all.Relation())
}

func (c *command) dropRoutine(n *ast.DropRoutine) error {
	var targets []object
	for _, name := range n.Names {
		f, err := c.findRoutine(n.Kind, name)
		if err != nil {
			if e, ok := err.(*sqlerr.Error); ok && n.IfExists && (e.Code == "3F000" || e.Code == "42704") { //nolint:errorlint // as made
				c.Env.Tell(sqlerr.New("00000", "%s, skipping", e.Message))
				continue
			}
			return err
		}
		if f == nil {
			if !n.IfExists {
				return sqlerr.New("42883", "%s", c.missingRoutine(n.Kind, name))
			}
			c.Env.Tell(sqlerr.New("00000", "%s, skipping", skipped(n.Kind, name)))
			continue
		}
		if f.IsBuiltin() {
			return sqlerr.New("2BP01", "cannot drop function %s because it is required by the database system", c.routineText(f))
		}
		if x := c.extensionOf(f.OID); x != nil {
			return required(c.routineObject(f).what, "extension "+x.Name)
		}
		if f.ConstructsRange() {
			return required(c.routineObject(f).what, "type "+f.Name)
		}
		targets = append(targets, c.routineObject(f))
	}
	return c.dropAll(targets, n.Cascade)
}

func errNotUnique(kind string, n ast.RoutineName) error {
	word := strings.ToLower(kind)
	return sqlerr.New("42725", "%s name \"%s\" is not unique", word, n.Name).
		WithHint("Specify the argument list to select the %s unambiguously.", word)
}

// skipped is how the notice of IF EXISTS names what isn't there.
func skipped(kind string, n ast.RoutineName) string {
	texts := make([]string, len(n.Args))
	for i, arg := range n.Args {
		texts[i] = typeText(arg)
	}
	name := n.Name
	if n.Schema != "" {
		name = n.Schema + "." + name
	}
	return fmt.Sprintf("%s %s(%s) does not exist", strings.ToLower(kind), name, strings.Join(texts, ","))
}

// triggerFunction is how a trigger names its function.
func triggerFunction(f *catalog.Function) string {
	return catalog.BoundQualifier(f.Schema, f.OID) + catalog.QuoteIdentifier(f.Name)
}

// do carries out DO in a language, whose name is in lower case.
func (c *command) do(language string, n *ast.Do) error {
	switch language {
	case "", "plpgsql":
		return inBody(routine.Do(c.Ctx, c.Env, c.Tx, "plpgsql", n.Body), n.BodyAt)
	case "sql", "c", "internal":
		return sqlerr.New("0A000", "language \"%s\" does not support inline code execution", language)
	}
	return sqlerr.New("42704", "language \"%s\" does not exist", n.Language)
}

// inBody makes the place of an error in a body one in the query string, where the body
// begins at a place; 0 if that isn't known.
func inBody(err error, place int32) error {
	e, ok := errors.AsType[*sqlerr.Error](err)
	if !ok || e.Position == 0 || place == 0 {
		return err
	}
	copied := *e
	copied.Position += place - 1
	return &copied
}

// replaceable checks that CREATE OR REPLACE keeps what others rely on.
func (c *command) replaceable(old, f *catalog.Function) error {
	hint := "Use DROP " + strings.ToUpper(strings.TrimSuffix(kindName(old), " function")) + " " + c.routineText(old) + " first."
	if old.Kind != f.Kind {
		return sqlerr.New("42809", "cannot change routine kind").WithDetail("\"%s\" is %s %s.", old.Name, article(old), kindName(old))
	}
	if old.Result != f.Result || old.ReturnsSet != f.ReturnsSet {
		what := "function"
		if f.Kind == 'p' {
			return sqlerr.New("42P13", "cannot change whether a procedure has output parameters").WithHint("%s", hint)
		}
		return sqlerr.New("42P13", "cannot change return type of existing %s", what).WithHint("%s", hint)
	}
	if f.Result == types.RecordOID && !slices.Equal(outputs(old), outputs(f)) {
		return sqlerr.New("42P13", "cannot change return type of existing function").
			WithDetail("Row type defined by OUT parameters is different.").WithHint("%s", hint)
	}
	was, is := old.InputNames(), f.InputNames()
	for i, name := range was {
		if name != "" && (i >= len(is) || is[i] != name) {
			return sqlerr.New("42P13", "cannot change name of input parameter \"%s\"", name).WithHint("%s", hint)
		}
	}
	if len(f.Defaults) < len(old.Defaults) {
		return sqlerr.New("42P13", "cannot remove parameter defaults from existing function").WithHint("%s", hint)
	}
	return nil
}

func article(f *catalog.Function) string {
	if f.Kind == 'a' {
		return "an"
	}
	return "a"
}

// settingName returns the name that a SET clause stores.
func settingName(s *ast.Set) string {
	for _, spelled := range []string{"DateStyle", "IntervalStyle", "TimeZone"} {
		if strings.EqualFold(strings.ReplaceAll(s.Name, " ", ""), spelled) {
			return spelled
		}
	}
	return strings.ToLower(s.Name)
}

// settingValue returns the value that a SET clause stores.
func (c *command) settingValue(s *ast.Set) (string, error) {
	if s.Current {
		if c.Env.Setting != nil {
			if value, ok := c.Env.Setting(s.Name); ok {
				return value, nil
			}
		}
		return "", sqlerr.New("42704", "unrecognized configuration parameter \"%s\"", s.Name)
	}
	values, err := analyze.SetValues(s)
	if s.Name == "search_path" {
		for i := range values {
			values[i] = catalog.QuoteIdentifier(values[i])
		}
	}
	return strings.Join(values, ", "), err
}
