package systems

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// events are the functions that tell an event trigger about its command.
func events() map[string]core.Code {
	const rewrite = "a table_rewrite event trigger function"
	outside := func(name, place string) error {
		return sqlerr.New("39P03", "%s() can only be called in %s", name, place)
	}
	out := map[string]core.Code{
		"pg_event_trigger_ddl_commands": eventRows(func(e *core.Event) ([]types.Row, error) {
			if e == nil || e.Commands == nil {
				return nil, outside("pg_event_trigger_ddl_commands", "an event trigger function")
			}
			return e.Commands()
		}),
		"pg_event_trigger_dropped_objects": eventRows(func(e *core.Event) ([]types.Row, error) {
			if e == nil || e.Dropped == nil {
				return nil, outside("pg_event_trigger_dropped_objects", "a sql_drop event trigger function")
			}
			return e.Dropped()
		}),
	}
	out["current_query"] = core.Code{Fn: currentQuery}
	for _, name := range []string{"pg_event_trigger_table_rewrite_oid", "pg_event_trigger_table_rewrite_reason"} {
		out[name] = core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) { return nil, outside(name, rewrite) }}
	}
	return out
}

func eventRows(of func(*core.Event) ([]types.Row, error)) core.Code {
	return core.Code{Rows: func(c *core.Context, _ []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			rows, err := of(c.Event)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, row := range rows {
				if !yield(record(row...), nil) {
					return
				}
			}
		}
	}}
}

// currentQuery returns what the client has sent, which may be several statements.
func currentQuery(c *core.Context, _ []types.Datum) (types.Datum, error) {
	if c == nil || c.Activities == nil {
		return nil, nil
	}
	for _, a := range c.Activities() {
		if a.PID == c.BackendPID {
			return a.Query, nil
		}
	}
	return nil, nil
}
