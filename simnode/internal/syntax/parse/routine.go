package parse

import (
	"strconv"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// routineCommand translates the commands about functions and triggers; nil for any other.
func (t *translator) routineCommand(n *pgquery.Node) ast.Node {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_CreateFunctionStmt:
		return t.createRoutine(s.CreateFunctionStmt)
	case *pgquery.Node_AlterFunctionStmt:
		return t.alterRoutine(s.AlterFunctionStmt)
	case *pgquery.Node_DoStmt:
		return t.do(s.DoStmt)
	case *pgquery.Node_CallStmt:
		t.carry(s.CallStmt, "funccall")
		call, _ := t.call(s.CallStmt.Funccall).(*ast.Func)
		return &ast.Call{Func: call}
	case *pgquery.Node_CreateEventTrigStmt:
		return t.createEventTrigger(s.CreateEventTrigStmt)
	case *pgquery.Node_AlterEventTrigStmt:
		t.carry(s.AlterEventTrigStmt, "trigname", "tgenabled")
		return &ast.EventTrigger{Verb: "ALTER", Name: s.AlterEventTrigStmt.Trigname, Enabled: s.AlterEventTrigStmt.Tgenabled[0]}
	case *pgquery.Node_CreateTrigStmt:
		return t.createTrigger(s.CreateTrigStmt)
	case *pgquery.Node_DefineStmt:
		if s.DefineStmt.Kind == pgquery.ObjectType_OBJECT_AGGREGATE {
			return t.createAggregate(s.DefineStmt)
		}
		if s.DefineStmt.Kind == pgquery.ObjectType_OBJECT_OPERATOR {
			return t.createOperator(s.DefineStmt)
		}
	}
	return nil
}

func (t *translator) createRoutine(s *pgquery.CreateFunctionStmt) ast.Node {
	t.carry(s, "is_procedure", "replace", "funcname", "parameters", "return_type", "options", "sql_body")
	out := &ast.CreateRoutine{Procedure: s.IsProcedure, Replace: s.Replace, Params: t.parameters(s.Parameters)}
	out.Name.Schema, out.Name.Name = t.qualified(s.Funcname)
	if s.ReturnType != nil {
		result := t.typeName(s.ReturnType)
		out.Returns = &result
	}
	for _, n := range t.distinctOptions(s.Options) {
		d := n.GetDefElem()
		switch d.GetDefname() {
		case "as":
			out.Body = t.names(t.list(d.Arg))
		case "language":
			out.Language = t.name(d.Arg)
		default:
			t.routineOption(&out.RoutineOptions, d)
		}
	}
	if s.SqlBody != nil {
		if out.Body != nil {
			t.fail(sqlerr.New("42P13", "duplicate function body specified"))
		}
		out.Return = s.SqlBody.GetReturnStmt() != nil
		out.Atomic, out.Body = true, []string{t.atomicBody(s.SqlBody)}
		return out
	}
	if len(out.Body) > 0 {
		out.BodyAt = t.bodyAt(out.Body[0])
	}
	return out
}

// bodyAt finds where a body was written, for the places in its errors. A body whose
// text has escapes isn't found.
func (t *translator) bodyAt(body string) int32 {
	for _, quote := range []string{"$", "'"} {
		if i := strings.Index(t.text, quote+body+quote); i >= 0 {
			return int32(t.at(int32(i + 1)))
		}
	}
	return 0
}

// atomicBody writes the statements of BEGIN ATOMIC … END, or the query that RETURN means,
// as text.
func (t *translator) atomicBody(n *pgquery.Node) string {
	if r := n.GetReturnStmt(); r != nil {
		return "SELECT " + t.sql(r.Returnval)
	}
	var texts []string
	for _, outer := range t.list(n) {
		for _, s := range t.list(outer) {
			if r := s.GetReturnStmt(); r != nil {
				texts = append(texts, "SELECT "+t.sql(r.Returnval))
				continue
			}
			texts = append(texts, t.statement(s))
		}
	}
	return strings.Join(texts, ";\n")
}

func (t *translator) parameters(ns []*pgquery.Node) []ast.Parameter {
	var out []ast.Parameter
	for _, n := range ns {
		p := n.GetFunctionParameter()
		if p == nil {
			t.refuse(n)
			return nil
		}
		t.carry(p, "name", "arg_type", "mode", "defexpr")
		out = append(out, ast.Parameter{
			At: t.at(p.ArgType.GetLocation()), Name: p.Name, Mode: parameterMode(p.Mode), Type: t.typeName(p.ArgType),
			Default: t.optional(p.Defexpr), DefaultSQL: t.sql(p.Defexpr),
		})
	}
	return out
}

func parameterMode(m pgquery.FunctionParameterMode) byte {
	switch m {
	case pgquery.FunctionParameterMode_FUNC_PARAM_OUT:
		return 'o'
	case pgquery.FunctionParameterMode_FUNC_PARAM_INOUT:
		return 'b'
	case pgquery.FunctionParameterMode_FUNC_PARAM_VARIADIC:
		return 'v'
	case pgquery.FunctionParameterMode_FUNC_PARAM_TABLE:
		return 't'
	default:
		return 'i'
	}
}

func (t *translator) routineOption(out *ast.RoutineOptions, d *pgquery.DefElem) {
	on := d.Arg.GetBoolean().GetBoolval()
	switch d.Defname {
	case "volatility":
		out.Volatility = t.name(d.Arg)[0]
	case "strict":
		out.Strict = &on
	case "security":
		out.Definer = &on
	case "leakproof":
		out.Leakproof = &on
	case "parallel":
		out.Parallel = t.name(d.Arg)
	case "cost":
		out.Cost = t.number(d.Arg)
	case "rows":
		out.Rows = t.number(d.Arg)
	case "set":
		out.Settings = append(out.Settings, t.setClause(d.Arg.GetVariableSetStmt()))
	case "window":
		t.unsupported("CREATE FUNCTION … WINDOW")
	case "support":
		t.unsupported("CREATE FUNCTION … SUPPORT")
	case "transform":
		t.unsupported("CREATE FUNCTION … TRANSFORM")
	default:
		t.unsupported("the option " + d.Defname + " of a function")
	}
}

// number reads a numeric option as text.
func (t *translator) number(n *pgquery.Node) string {
	switch v := n.GetNode().(type) {
	case *pgquery.Node_Integer:
		return strconv.Itoa(int(v.Integer.Ival))
	case *pgquery.Node_Float:
		return v.Float.Fval
	}
	t.refuse(n)
	return ""
}

func (t *translator) alterRoutine(s *pgquery.AlterFunctionStmt) ast.Node {
	t.carry(s, "objtype", "func", "actions")
	out := &ast.AlterRoutine{Kind: routineKind(s.Objtype), Name: t.routineName(s.Func)}
	for _, n := range t.distinctOptions(s.Actions) {
		t.routineOption(&out.RoutineOptions, n.GetDefElem())
	}
	return out
}

func routineKind(k pgquery.ObjectType) string {
	switch k {
	case pgquery.ObjectType_OBJECT_FUNCTION:
		return "FUNCTION"
	case pgquery.ObjectType_OBJECT_PROCEDURE:
		return "PROCEDURE"
	case pgquery.ObjectType_OBJECT_ROUTINE:
		return "ROUTINE"
	case pgquery.ObjectType_OBJECT_AGGREGATE:
		return "AGGREGATE"
	}
	return ""
}

func (t *translator) routineName(o *pgquery.ObjectWithArgs) ast.RoutineName {
	out := ast.RoutineName{HasArgs: !o.GetArgsUnspecified()}
	out.Schema, out.Name = t.qualified(o.GetObjname())
	for _, a := range nonEmpty(o.GetObjargs()) {
		out.Args = append(out.Args, t.typeName(a.GetTypeName()))
	}
	for _, a := range nonEmpty(o.GetObjfuncargs()) {
		out.All = append(out.All, t.typeName(a.GetFunctionParameter().GetArgType()))
	}
	return out
}

// dropRoutine translates DROP of functions and triggers; nil for anything else.
func (t *translator) dropRoutine(s *pgquery.DropStmt) ast.Node {
	cascade := s.Behavior == pgquery.DropBehavior_DROP_CASCADE
	if s.RemoveType == pgquery.ObjectType_OBJECT_TRIGGER {
		parts := t.list(s.Objects[0])
		last := len(parts) - 1
		out := &ast.DropTrigger{Name: t.name(parts[last]), IfExists: s.MissingOk, Cascade: cascade}
		out.Table.Schema, out.Table.Name = t.qualified(parts[:last])
		return out
	}
	kind := routineKind(s.RemoveType)
	if kind == "" {
		return nil
	}
	out := &ast.DropRoutine{Kind: kind, IfExists: s.MissingOk, Cascade: cascade}
	for _, n := range s.Objects {
		out.Names = append(out.Names, t.routineName(n.GetObjectWithArgs()))
	}
	return out
}

func (t *translator) do(s *pgquery.DoStmt) ast.Node {
	t.carry(s, "args")
	out := &ast.Do{}
	for _, n := range t.distinctOptions(s.Args) {
		switch d := n.GetDefElem(); d.GetDefname() {
		case "as":
			out.Body = t.name(d.Arg)
			out.BodyAt = t.bodyAt(out.Body)
		case "language":
			out.Language = t.name(d.Arg)
		}
	}
	return out
}
