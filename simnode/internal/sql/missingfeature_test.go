package sql_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const createWorks = `create function works(body text) returns bool immutable language plpgsql as $$
	begin execute body; return true; exception when others then return false; end $$`

func block(body string) string { return "do $do$ begin " + body + "; end $do$" }

func TestNoHandlerCatchesAMissingFeature(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1}), 1)
	simbed.Exec(t, conn, "create extension amcheck; "+createWorks+"; create table docs (body text); create unique index on docs (works(body))")
	for body, feature := range map[string]string{
		"select xmlparse(document '<a/>')":            "XMLPARSE",
		"select xpath('/a', '<a/>')":                  "function xpath(",
		"select bt_index_check('pg_class_oid_index')": "bt_index_check",
	} {
		for _, sql := range []string{"select works($$" + body + "$$)", "insert into docs values ($$" + body + "$$)"} {
			assert.Contains(t, simbed.Fails(t, conn, "0A000", sql).Message, feature)
		}
	}
	simbed.Fails(t, conn, "0A000", block("perform xpath('/a', '<a/>'); exception when feature_not_supported then null"))

	later := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1, ServerVersion: 17}), 1)
	simbed.Exec(t, later, createWorks)
	simbed.Fails(t, later, "0A000", "select works($$select 'a' collate pg_c_utf8$$)")
}

// These commands would get another result than PostgreSQL's.
func TestCommandsThatWouldDifferAreRefused(t *testing.T) {
	const (
		attached = `create table parent (a int, b int) partition by list (a); create table swapped (b int, a int);
			alter table parent attach partition swapped default; insert into swapped (b, a) values (1, 2); insert into swapped default values;
			select exists (select * from swapped), null::swapped; delete from parent where false returning *`
		replaced = `create function f(n int) returns int immutable return n; create table t (n int); create unique index by_f on t (f(n));
			insert into t values (1), (-1); create or replace function f(n int) returns int immutable return abs(n)`
		counted = `create table p (k int, old int) partition by list (k); create table p1 partition of p for values in (1);
			create table p2 partition of p default; insert into p values (1), (2);
			create function seen() returns int immutable language plpgsql as 'begin return (select count(*) from p); end'`
		cast = `create type size as (n int); create function size_of(j json) returns size return row(json_array_length(j))::size;
			create cast (json as size) with function size_of`
		inherited = `create table base (n int); create table heir () inherits (base);
			create function rows_of_base() returns int stable language sql as 'select count(*) from base'`
		watched = `create table t (n int primary key); create function note() returns event_trigger language plpgsql as 'begin end';
			create event trigger note on ddl_command_end execute function note()`
	)
	for sql, test := range map[string]struct{ schema, feature string }{
		"insert into swapped values (1, 2)":                           {attached, "INSERT without a list of columns"},
		"copy swapped to stdout":                                      {attached, "COPY without a list of columns"},
		"table swapped":                                               {attached, "a star"},
		"select s.* from parent p join swapped s using (a)":           {attached, "a star"},
		"alter table p add n int generated always as (seen()) stored": {counted, "reads p while ALTER TABLE"},
		"alter table p drop old, add n int default seen() + random()": {counted, "reads p while ALTER TABLE"},
		"select json_array(1 returning size)":                         {cast, "a cast of your own"},
		"alter table base add c int default rows_of_base()":           {inherited, "reads base while ALTER TABLE"},
		"create materialized view m as select 'base'::regclass::text": {inherited, "a regclass constant"},
		"delete from swapped returning *":                             {attached, "a star"},
		"insert into swapped (a) values (1) returning swapped":        {attached, "a whole row"},
		"select (swapped).* from swapped":                             {attached, "a whole row"},
		"select row_to_json(s.*) from swapped s":                      {attached, "a whole row"},
		"select x from swapped s (x, y)":                              {attached, "a list of aliases"},
		"select row(1, 2)::swapped":                                   {attached, "a cast to the row type"},
		"create table copied (like swapped)":                          {attached, "LIKE"},
		"vacuum full t":                                               {replaced, "duplicates from a replaced function"},
		"cluster t using by_f":                                        {replaced, "duplicates from a replaced function"},
		"reindex table t":                                             {watched, "REINDEX while an event trigger"},
		"select age(timestamp 'infinity', 'epoch')":                   {"select", "infinite interval"},
	} {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1, ServerVersion: 17}), 1)
		simbed.Exec(t, conn, test.schema)
		_, err := conn.Exec(t.Context(), sql)
		assert.ErrorContains(t, err, test.feature, sql)
		assert.Equal(t, "0A000", simbed.CodeOf(err), sql)
	}
}

func TestAnAttachedTablesOwnIdentityIsRefused(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1, ServerVersion: 16}), 1)
	simbed.Exec(t, conn, `create table lots (k int, id int generated by default as identity) partition by list (k);
		create table lot (k int, id int generated by default as identity (start 100)); alter table lots attach partition lot default;
		insert into lots (k) values (1); insert into lot values (1, 7)`)
	assert.Contains(t, simbed.Fails(t, conn, "0A000", "insert into lot (k) values (1)").Message, "identity column")
}

func TestNoHandlerCatchesTheLimitOfMemory(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1, StatementMemoryBytes: 1 << 20}), 1)
	simbed.Fails(t, conn, "53200", block("perform repeat('x', 1 << 24); exception when others then null"))
	simbed.Exec(t, conn, block("raise out_of_memory; exception when others then null"))
}

func TestAHandlerThatCatchesAMissingExtensionCausesAWarning(t *testing.T) {
	cfg, err := pgconn.ParseConfig(simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: 15}).DSN())
	require.NoError(t, err)
	var warnings []string
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		warnings = append(warnings, n.Severity+" "+n.Code+" "+n.Message)
	}
	conn, err := pgconn.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer conn.Close(context.Background())
	require.NoError(t, conn.Exec(t.Context(), strings.Replace(createWorks, "immutable ", "", 1)).Close())

	const postgis = "create extension postgis"
	for body, feature := range map[string]string{
		postgis:                  `extension "postgis"`,
		"select random_normal()": "random_normal", // PostgreSQL 15 has the same error
		"set local client_min_messages = error; " + postgis:                  "postgis",
		block(postgis + "; exception when feature_not_supported then raise"): "postgis",
		block(postgis + "; exception when others then raise 'no maps'"):      "postgis",

		block("raise feature_not_supported"):                                                     "",
		block("raise 'xpath is not supported by the simulated cluster' using errcode = '0A000'"): "",
		"select count(*) from pg_class for update":                                               "", // PostgreSQL's own 0A000
		"select 1 / 0":       "",
		"select '0x1F'::int": "", // PostgreSQL 15 refuses it too
	} {
		for range 2 { // each statement gets one warning, however many rows it has
			warnings = nil
			result := conn.ExecParams(t.Context(), "select bool_or(works($1)) from generate_series(1, 3)", [][]byte{[]byte(body)}, nil, nil, nil).Read()
			require.NoError(t, result.Err, body)
			assert.Equal(t, "f", string(result.Rows[0][0]), body)
			if feature == "" {
				assert.Empty(t, warnings, body)
			} else if assert.Len(t, warnings, 1, body) {
				assert.Regexp(t, "^WARNING 01000 an exception handler has caught .*"+feature+".*--postgres", warnings[0])
			}
		}
	}

	warnings = nil
	require.ErrorContains(t, conn.Exec(t.Context(), block(postgis+"; exception when division_by_zero then null")).Close(), "0A000")
	require.Empty(t, warnings, "the client has the error itself")
}
