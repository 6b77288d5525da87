package routine

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

var _ dml.Triggers = (*runner)(nil)

// Fire implements dml.Triggers.
func (r *runner) Fire(ctx context.Context, tx *mvcc.Txn, e *dml.TriggerEvent) (types.Row, bool, error) {
	before, catalogBefore := r.env.Ctx, r.env.Catalog
	r.env.Ctx, r.env.Catalog = ctx, tx
	defer func() { r.env.Ctx, r.env.Catalog = before, catalogBefore }()
	if e.Trigger.When != "" && e.Trigger.Timing != "AFTER" {
		if holds, err := r.Holds(ctx, tx, e); err != nil || !holds {
			return nil, false, err
		}
	}
	if code := builtinTriggers[e.Trigger.Function]; code != nil {
		return fireBuiltin(code, tx, e)
	}
	f, ok := triggerFunction(tx, e.Trigger)
	if !ok {
		return nil, false, sqlerr.New("42883", "function %s() does not exist", e.Trigger.Function)
	}
	if e.Trigger.Part != 0 {
		if rel, ok := tx.RelationByOID(e.Trigger.Part); ok {
			e.Table = rel.Table
		}
	}
	r.env.TriggerDepth++
	defer func() { r.env.TriggerDepth-- }()
	a, err := r.begin(f, nil, core.Call{Result: triggerOID}, e.Table)
	if err != nil {
		return nil, false, err
	}
	a.trigger = withoutGenerated(e)
	d, err := a.run()
	if err != nil {
		return nil, false, err
	}
	record, ok := d.(*types.Record)
	if !ok {
		return nil, true, nil
	}
	if !e.Trigger.EachRow || e.Trigger.Timing == "AFTER" {
		return nil, true, nil
	}
	a.call.Fields = e.Table.Fields()
	fitted, err := a.exact(record, "returned row structure does not match the structure of the triggering table")
	if err != nil {
		return nil, false, a.leaving(err)
	}
	return fitted.(*types.Record).Values, true, nil
}

// withoutGenerated returns the event as PL/pgSQL shows it: before an update, the generated columns
// of NEW are NULL, since they are computed after the triggers.
func withoutGenerated(e *dml.TriggerEvent) *dml.TriggerEvent {
	generated := func(c catalog.Column) bool { return c.Generated != "" }
	if e.Trigger.Timing != "BEFORE" || e.Old == nil || e.New == nil || !slices.ContainsFunc(e.Table.Columns, generated) {
		return e
	}
	shown := *e
	shown.New = slices.Clone(e.New)
	for i := range e.Table.Columns {
		if generated(e.Table.Columns[i]) {
			shown.New[i] = nil
		}
	}
	return &shown
}

// FireEvent calls the function of an event trigger. env has entered its transaction.
func FireEvent(env *dml.Env, f *catalog.Function, e *core.Event) error {
	r, ok := env.Triggers.(*runner)
	if !ok {
		return sqlerr.Unsupported("an event trigger here")
	}
	defer func(outer *core.Event) { env.Event = outer }(env.Event)
	env.Event = e
	a, err := r.begin(f, nil, core.Call{Result: eventTriggerOID}, nil)
	if err != nil {
		return err
	}
	for i, v := range a.fn.body.Variables {
		switch {
		case v.Given && v.Name == "tg_event":
			a.vars[i] = e.Name
		case v.Given && v.Name == "tg_tag":
			a.vars[i] = e.Tag
		}
	}
	_, err = a.run()
	return err
}

// triggerFunction finds the function of a trigger by its name.
func triggerFunction(r catalog.Reader, t *catalog.Trigger) (*catalog.Function, bool) {
	parts, ok := catalog.SplitName(t.Function)
	if !ok || len(parts) != 2 {
		return nil, false
	}
	for _, f := range catalog.FindFunctions(r, nil, parts[0], parts[1]) {
		if len(f.Args) == 0 {
			return f, true
		}
	}
	return nil, false
}

// recordOf makes a row of a table a value; nil stays nil.
func recordOf(t *catalog.Table, row types.Row) types.Datum {
	if row == nil {
		return nil
	}
	return &types.Record{Fields: t.Fields(), Values: row}
}

// fillTrigger sets the variables of a trigger's function.
func fillTrigger(e *dml.TriggerEvent, a *activation) {
	t, level := e.Trigger, "STATEMENT"
	if t.EachRow {
		level = "ROW"
	}
	on := e.Table
	if rel, ok := a.tx.RelationByOID(e.Part); ok {
		on = rel.Table
	}
	values := map[string]types.Datum{
		"new": recordOf(e.Table, e.New), "old": recordOf(e.Table, e.Old), "tg_name": t.Name, "tg_when": t.Timing, "tg_level": level,
		"tg_op": e.Event, "tg_relid": on.OID, "tg_relname": on.Name, "tg_table_name": on.Name,
		"tg_table_schema": on.Schema, "tg_argv": nil, "tg_nargs": int32(len(t.Args)),
	}
	args := &types.Array{Elem: types.Text}
	for _, arg := range t.Args {
		args.Items = append(args.Items, arg)
	}
	if len(args.Items) > 0 { // counted from 0, unlike other arrays
		args.Dims = []types.Dim{{Length: int32(len(args.Items))}}
		values["tg_argv"] = args
	}
	for i, v := range a.fn.variables {
		if d, ok := values[v.name]; ok && i > 0 && i <= len(values) {
			a.vars[i] = d
		}
	}
}
