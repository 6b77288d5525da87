package routine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// function is a function that is ready to run in one session.
type function struct {
	*catalog.Function
	name      string // as messages have it, with the types of the arguments
	params    []parameter
	variables []variable
	result    types.OID           // as the call has settled it
	collation collation.Collation // of the arguments; variables without their own have it too
	rowTypes  []*catalog.Table    // whose columns its variables have
	body      *plpgsql.Function   // of plpgsql
	queries   []*statement        // of sql
	// statements are the pieces of SQL that have run.
	statements map[*plpgsql.Expr]*statement
}

type parameter struct {
	name string
	mode byte
}

// variable is what is known of a variable before it has a value.
type variable struct {
	name   string
	typ    types.OID
	typmod int32
	// fields are those of a row, whose type has no name if typ is record. A record without
	// fields takes those of its values.
	fields            []types.Field
	notNull, constant bool
	// collate is the name in a COLLATE clause, and collation applies without one.
	collate   string
	collation collation.Collation
}

func (v *variable) isRecord() bool { return v.typ == types.RecordOID }

// fixed reports whether the function sees what its caller sees.
func (f *function) fixed() bool { return f.Volatility != 'v' }

// isOutput reports whether a parameter is one for output.
func isOutput(mode byte) bool { return mode == 'o' || mode == 'b' || mode == 't' }

// outputs gives the places of the parameters for output.
func (f *function) outputs() []int {
	var out []int
	for i, p := range f.params {
		if isOutput(p.mode) {
			out = append(out, i)
		}
	}
	return out
}

// paramsOf lists all parameters of a function with their types.
func paramsOf(f *catalog.Function) ([]parameter, []types.OID) {
	all, oids := []parameter{}, f.AllArgs
	if len(oids) == 0 {
		oids = f.Args
	}
	for i := range oids {
		p := parameter{mode: 'i'}
		if i < len(f.Modes) {
			p.mode = f.Modes[i]
		}
		if i < len(f.Names) {
			p.name = f.Names[i]
		}
		all = append(all, p)
	}
	return all, oids
}

// signature tells package plpgsql what the body must fit.
func signature(f *catalog.Function) plpgsql.Signature {
	sig := plpgsql.Signature{
		Name: f.Name, Procedure: f.Kind == 'p', Void: f.Result == types.VoidOID || f.Result == eventTriggerOID, Sets: f.ReturnsSet,
		Trigger: f.Result == triggerOID, EventTrigger: f.Result == eventTriggerOID, Polymorphic: convert.IsPolymorphic(f.Result),
	}
	params, _ := paramsOf(f)
	for _, p := range params {
		sig.Params = append(sig.Params, p.name)
		sig.Output = append(sig.Output, isOutput(p.mode))
	}
	return sig
}

// Types that have no values.
const (
	triggerOID      types.OID = 2279
	eventTriggerOID types.OID = 3838
)

// compiled gives a function ready to run. on is the table of a trigger, nil for a call.
func (r *runner) compiled(ctx context.Context, tx *mvcc.Txn, f *catalog.Function, call core.Call, on *catalog.Table) (*function, error) {
	if f.Atomic { // its collations were settled at its definition
		call.Collation = collation.Collation{}
	}
	key := functionKey{of: f, on: on, collation: call.Collation}
	for _, oid := range f.Args {
		if convert.IsPolymorphic(oid) {
			key.types = fmt.Sprint(call.Args)
		}
	}
	if fn := r.functions[key]; fn != nil && fn.current(tx) {
		return fn, nil
	}
	if names, ok := catalog.SplitList(f.Setting("search_path")); ok && names != nil {
		defer func(path catalog.Path) { r.env.Path = path }(r.env.Path)
		r.env.Path = catalog.Path(names).WithTemporary(r.env.Temporary.Schema)
	}
	fn, err := r.compile(ctx, tx, f, call)
	if err != nil {
		return nil, err
	}
	fn.noteRowTypes(tx, on)
	if len(r.functions) >= maxCompiled {
		clear(r.functions)
	}
	r.functions[key] = fn
	return fn, nil
}

func (r *runner) compile(_ context.Context, tx *mvcc.Txn, f *catalog.Function, call core.Call) (*function, error) {
	fn := &function{Function: f, result: call.Result, name: nameOf(r.env.Meaning(tx), f), statements: map[*plpgsql.Expr]*statement{}}
	fn.collation = call.Collation
	var oids []types.OID
	fn.params, oids = paramsOf(f)
	input := 0
	m := r.env.Meaning(tx)
	for i, p := range fn.params {
		v := variable{name: p.name, typ: oids[i], typmod: types.NoTypmod, collation: fn.collation}
		if p.mode != 'o' && p.mode != 't' {
			if input < len(call.Args) {
				v.typ = call.Args[input]
			}
			input++
		} else if convert.IsPolymorphic(v.typ) {
			v.typ = polymorphicOutput(fn, i, call)
		}
		v.fields = fieldsOf(m, v.typ)
		fn.variables = append(fn.variables, v)
	}
	switch f.Language {
	case "sql":
		return fn, r.compileSQL(fn)
	case "plpgsql":
		return fn, r.compileBody(tx, fn)
	}
	return nil, sqlerr.Unsupported("a function in the language " + f.Language)
}

// polymorphicOutput gives the type of a parameter for output, which the call has settled.
func polymorphicOutput(fn *function, i int, call core.Call) types.OID {
	outs := fn.outputs()
	if len(outs) == 1 {
		return call.Result
	}
	for n, at := range outs {
		if at == i && n < len(call.Fields) {
			return call.Fields[n].Type
		}
	}
	return types.Text
}

func fieldsOf(m analyze.Context, oid types.OID) []types.Field {
	if t := m.Values.User(m.Values.BaseType(oid)); t != nil && t.Kind == 'c' {
		return t.Fields
	}
	return catalog.SystemFields(m.Catalog, oid)
}

// nameOf writes a function's name and arguments as messages do.
func nameOf(m analyze.Context, f *catalog.Function) string {
	args := make([]string, len(f.Args))
	for i, oid := range f.Args {
		args[i] = m.Values.Format(oid, types.NoTypmod)
	}
	name := catalog.QuoteIdentifier(f.Name)
	if found := catalog.FindFunctions(m.Catalog, m.Path, "", f.Name); !containsFunction(found, f) {
		name = catalog.QuoteIdentifier(f.Schema) + "." + name
	}
	return name + "(" + strings.Join(args, ",") + ")"
}

func containsFunction(fs []*catalog.Function, f *catalog.Function) bool {
	for _, one := range fs {
		if one.OID == f.OID {
			return true
		}
	}
	return false
}

// compileBody reads PL/pgSQL and finds out the types of its variables. Of several errors it reports
// the first in the text, as PostgreSQL does, which checks types and SQL while it reads.
func (r *runner) compileBody(tx *mvcc.Txn, fn *function) error {
	sig := signature(fn.Function)
	body, malformed := dml.Read(r.env.Ctx, r.env, r.env.Strings.Standard(fn.Body), func(text string) (*plpgsql.Function, error) { return plpgsql.Parse(text, sig) })
	if body == nil {
		return malformed
	}
	for _, v := range body.Variables[len(fn.params):] {
		resolved, err := r.variable(tx, fn, v)
		if e, ok := errors.AsType[*sqlerr.Error](err); ok && e.Code == "42704" {
			err = e.At(v.Type.Place)
		}
		if err != nil {
			return cmp.Or(r.checkSyntax(fn, body.Exprs[:v.ExprsBefore]), err)
		}
		fn.variables = append(fn.variables, resolved)
	}
	if malformed != nil {
		return cmp.Or(r.checkSyntax(fn, body.Exprs), malformed)
	}
	fn.body = body
	return nil
}

// givenTypes are the types of the variables that PL/pgSQL itself declares; new and old are
// records.
func givenType(name string) types.OID {
	switch name {
	case "found":
		return types.Bool
	case "new", "old", "__case__variable__":
		return types.RecordOID
	case "tg_name", "tg_relname", "tg_table_name", "tg_table_schema":
		return types.Name
	case "tg_relid":
		return types.OidOID
	case "tg_nargs":
		return types.Int4
	case "tg_argv":
		return types.TextArray
	}
	return types.Text // sqlstate, sqlerrm, tg_op and the rest
}

func (r *runner) variable(tx *mvcc.Txn, fn *function, v *plpgsql.Variable) (variable, error) {
	out := variable{name: v.Name, typ: types.RecordOID, typmod: types.NoTypmod, notNull: v.NotNull, constant: v.Constant}
	out.collate, out.collation = v.Collation, fn.collation
	m := r.env.Meaning(tx)
	var err error
	switch t := v.Type; {
	case v.Given && v.Name == "$0":
		out.typ, out.fields = cmp.Or(fn.result, types.Int4), fieldsOf(m, fn.result)
	case v.Given:
		out.typ = givenType(v.Name)
	case t.Like != nil:
		like := fn.variables[t.Like.Index]
		out.typ, out.typmod, out.fields = like.typ, like.typmod, like.fields
		out.collate, out.collation = cmp.Or(v.Collation, like.collate), like.collation
	case t.Column != nil:
		n := ast.TypeName{Of: t.Column[len(t.Column)-1], Name: t.Column[len(t.Column)-2]}
		if len(t.Column) > 2 {
			n.Schema = t.Column[len(t.Column)-3]
		}
		var column types.Field
		column, err = analyze.ColumnType(m, n)
		out.typ, out.typmod, out.collation, out.fields = column.Type, column.TypMod, column.Collation, fieldsOf(m, column.Type)
	case t.Row != nil:
		schema, name := "", t.Row[len(t.Row)-1]
		if len(t.Row) > 1 {
			schema = t.Row[len(t.Row)-2]
		}
		err = out.rowOf(m, schema, name)
	case t.SQL != "":
		err = r.namedType(m, &out, t.SQL)
	}
	return out, err
}

// namedType finds a type by its text. A table's name is the type of its rows.
func (r *runner) namedType(m analyze.Context, out *variable, text string) error {
	stmts, err := m.Parse("SELECT NULL::" + text)
	if err != nil {
		return err
	}
	q, ok := stmts[0].Node.(*ast.Select)
	if !ok {
		return sqlerr.New("42601", "invalid type name \"%s\"", text)
	}
	cast, ok := q.Targets[0].Expr.(*ast.Cast)
	if !ok {
		return sqlerr.New("42601", "invalid type name \"%s\"", text)
	}
	name := cast.Type // the parsed statement is shared
	name.At = 0
	if out.typ, out.typmod, err = analyze.Type(m, name); err == nil && (out.typ >= catalog.FirstUserOID || m.Values.Info(out.typ).Kind != 'c') {
		out.fields = fieldsOf(m, out.typ)
		return nil
	}
	if !cast.Type.Array && out.rowOf(m, cast.Type.Schema, cast.Type.Name) == nil {
		return nil
	}
	return err
}

// rowOf makes a variable for the rows of a table or of a composite type.
func (v *variable) rowOf(m analyze.Context, schema, name string) error {
	t, err := catalog.FindTable(m.Catalog, m.Path, schema, name)
	if err != nil {
		if oid, ok := catalog.FindType(m.Catalog, m.Path, schema, name); ok {
			v.typ, v.fields = oid, fieldsOf(m, oid)
			return nil
		}
		return err
	}
	v.typ, v.fields = rowType(t), t.Fields()
	return nil
}

func rowType(t *catalog.Table) types.OID {
	if t.RowType < catalog.FirstUserOID {
		return types.RecordOID
	}
	return t.RowType
}

// noteRowTypes gives new and old the row type of a trigger's table, and notes the tables whose
// columns the variables have.
func (f *function) noteRowTypes(r catalog.Reader, on *catalog.Table) {
	for i := range f.variables {
		v := &f.variables[i]
		if on != nil && f.body.Variables[i].Given && (v.name == "new" || v.name == "old") {
			v.typ, v.fields = rowType(on), on.Fields()
		} else if row, ok := r.RelationByOID(v.typ); ok && row.Type != nil {
			if rel, ok := r.RelationByOID(row.Type.Table); ok {
				f.rowTypes = append(f.rowTypes, rel.Table)
			}
		}
	}
}

// current reports whether the row types of the variables are unchanged.
func (f *function) current(r catalog.Reader) bool {
	return !slices.ContainsFunc(f.rowTypes, func(t *catalog.Table) bool {
		rel, ok := r.RelationByOID(t.OID)
		return !ok || rel.Table != t
	})
}
