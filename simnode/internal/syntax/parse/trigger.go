package parse

import (
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// The bits of CreateTrigStmt's timing and events, as in pg_trigger.tgtype.
const (
	triggerBefore   = 1 << 1
	triggerInsert   = 1 << 2
	triggerDelete   = 1 << 3
	triggerUpdate   = 1 << 4
	triggerTruncate = 1 << 5
	triggerInstead  = 1 << 6
)

func (t *translator) createTrigger(s *pgquery.CreateTrigStmt) ast.Node {
	t.carry(s, "replace", "isconstraint", "trigname", "relation", "funcname", "args", "row", "timing", "events", "columns",
		"when_clause", "transition_rels", "deferrable", "initdeferred", "constrrel")
	out := &ast.CreateTrigger{
		Name: s.Trigname, Replace: s.Replace, Args: t.names(s.Args), EachRow: s.Row, Columns: t.names(s.Columns),
		When: t.optional(s.WhenClause), WhenSQL: t.sql(s.WhenClause), Constraint: s.Isconstraint,
		Deferrable: s.Deferrable, Deferred: s.Initdeferred, Timing: "AFTER",
	}
	out.Table, _ = t.rangeVar(s.Relation)
	out.Function.Schema, out.Function.Name = t.qualified(s.Funcname)
	switch {
	case s.Timing&triggerBefore != 0:
		out.Timing = "BEFORE"
	case s.Timing&triggerInstead != 0:
		out.Timing = "INSTEAD OF"
	}
	for _, e := range []struct {
		bit  int32
		name string
	}{{triggerInsert, "INSERT"}, {triggerDelete, "DELETE"}, {triggerUpdate, "UPDATE"}, {triggerTruncate, "TRUNCATE"}} {
		if s.Events&e.bit != 0 {
			out.Events = append(out.Events, e.name)
		}
	}
	for _, n := range s.TransitionRels {
		if r := n.GetTriggerTransition(); r.GetIsNew() {
			out.New = r.GetName()
		} else {
			out.Old = r.GetName()
		}
	}
	return out
}

func (t *translator) createEventTrigger(s *pgquery.CreateEventTrigStmt) ast.Node {
	t.carry(s, "trigname", "eventname", "whenclause", "funcname")
	out := &ast.EventTrigger{Verb: "CREATE", Name: s.Trigname, Event: s.Eventname, Enabled: 'O'}
	out.Function.Schema, out.Function.Name = t.qualified(s.Funcname)
	for _, n := range s.Whenclause {
		d := n.GetDefElem()
		out.Filters = append(out.Filters, ast.EventFilter{Variable: d.GetDefname(), Values: t.names(t.list(d.GetArg()))})
	}
	return out
}

func (t *translator) createAggregate(s *pgquery.DefineStmt) ast.Node {
	t.carry(s, "kind", "oldstyle", "defnames", "args", "definition", "replace")

	out := &ast.CreateAggregate{Replace: s.Replace, Options: map[string]string{}}
	out.Name.Schema, out.Name.Name = t.qualified(s.Defnames)
	if len(s.Args) == 2 && s.Args[1].GetInteger().GetIval() >= 0 {
		t.unsupported("CREATE AGGREGATE with ORDER BY")
		return nil
	}
	if len(s.Args) > 0 && s.Args[0].GetNode() != nil {
		out.Params = t.parameters(t.list(s.Args[0]))
	}
	for _, n := range s.Definition {
		d := n.GetDefElem()
		name := strings.ToLower(d.GetDefname())
		if name == "basetype" {
			out.Params = []ast.Parameter{{Mode: 'i', Type: t.typeName(d.Arg.GetTypeName())}}
			continue
		}
		if name == "stype" {
			out.State = t.typeName(d.Arg.GetTypeName())
			continue
		}
		switch v := d.GetArg().GetNode().(type) {
		case *pgquery.Node_TypeName: // a function's name looks like a type's
			out.Options[name] = strings.Join(t.names(v.TypeName.Names), ".")
		case *pgquery.Node_String_:
			out.Options[name] = v.String_.Sval
		case *pgquery.Node_List:
			out.Options[name] = strings.Join(t.names(v.List.Items), ".")
		case nil:
			out.Options[name] = "true"
		default:
			out.Options[name] = t.number(d.Arg)
		}
	}
	return out
}
