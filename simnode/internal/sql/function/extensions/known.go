package extensions

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Bodies has PL/pgSQL for the functions of triggers, by their sources.
var Bodies = map[string]string{"moddatetime.moddatetime": `
declare
	kind regtype := (select atttypid from pg_catalog.pg_attribute where attrelid = tg_relid and attname = tg_argv[0]);
begin
	if tg_level <> 'ROW' or tg_when <> 'BEFORE' or tg_op <> 'UPDATE' or tg_nargs <> 1 then
		raise internal_error using message = 'moddatetime: must be fired before update for each row, with one argument';
	elsif kind is null then
		raise triggered_action_exception using message = format('"%s" has no attribute "%s"', tg_table_name, tg_argv[0]);
	elsif kind not in ('timestamp'::regtype, 'timestamptz'::regtype) then
		raise triggered_action_exception using message =
			format('attribute "%s" of "%s" must be type TIMESTAMP or TIMESTAMPTZ', tg_argv[0], tg_table_name);
	end if;
	return jsonb_populate_record(new, jsonb_build_object(tg_argv[0], now()));
end`}

// Views has the statements that make an extension's views; %[1]s is its schema.
var Views = map[string]string{"pg_stat_statements": `
create view %[1]s.pg_stat_statements as select * from %[1]s.pg_stat_statements(true);
create view %[1]s.pg_stat_statements_info as select * from %[1]s.pg_stat_statements_info()`, "pg_buffercache": `
create view %[1]s.pg_buffercache as select * from %[1]s.pg_buffercache_pages() p (bufferid integer, relfilenode oid, reltablespace oid,
	reldatabase oid, relforknumber smallint, relblocknumber bigint, isdirty boolean, usagecount smallint, pinning_backends integer)`}

// statistics is pg_stat_statements as on a server that hasn't loaded it at its start.
func statistics() table {
	unloaded := func() error {
		return sqlerr.New("55000", "pg_stat_statements must be loaded via shared_preload_libraries")
	}
	one := core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) { return nil, unloaded() }}
	return table{
		"pg_stat_statements_reset_1_7": one, "pg_stat_statements_info": one,
		"pg_stat_statements_1_10": core.Listed(func(*core.Context, []types.Datum) ([]types.Datum, error) { return nil, unloaded() }),
	}
}

// available lists the extensions that the cluster has, with the details of their versions or without.
func available(details bool) core.Code {
	return core.Records(func(c *core.Context, _ []types.Datum) [][]types.Datum {
		rows := [][]types.Datum{{"plpgsql", "1.0", true, true, false, "pg_catalog", nil, pgdata.PlpgsqlDescription}}
		for _, x := range pgdata.Extensions() {
			if version := x.DefaultVersion(c.Values.Version); version != "" {
				rows = append(rows, []types.Datum{x.Name, version, true, x.Trusted, true, nil, nil, x.Description()})
			}
		}
		for i, row := range rows {
			if !details {
				rows[i] = append(row[:2], row[len(row)-1])
			}
		}
		return rows
	})
}

// maintenance lists the extensions of PostgreSQL's distribution that inspect or repair pages, buffers,
// the WAL or a connection's TLS. The simulator has none of those to show.
var maintenance = []string{
	"amcheck", "old_snapshot", "pageinspect", "pg_buffercache", "pg_freespacemap", "pg_prewarm", "pg_surgery", "pg_visibility",
	"pg_walinspect", "pgrowlocks", "pgstattuple", "sslinfo",
}

// refusals returns code that fails with 0A000 for each function of an extension. It fails when it
// runs, so that migrations can create views and functions that call it.
func refusals(extension string) table {
	code := table{}
	for _, p := range pgdata.ExtensionNamed(extension).Procs {
		refusal := func() error { return sqlerr.Unsupported("function " + p.Name + "() of extension " + extension) }
		one := core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) { return nil, refusal() }}
		if p.ReturnsSet {
			one = core.Listed(func(*core.Context, []types.Datum) ([]types.Datum, error) { return nil, refusal() })
		}
		code[p.Source] = one
	}
	return code
}
