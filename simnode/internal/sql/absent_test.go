package sql_test

import (
	"context"
	"os"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestAbsentIsNamed compares calls with a real PostgreSQL: what it carries out is
// carried out here too; what it refuses is refused with its code.
func TestAbsentIsNamed(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Referee(t)
	real, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer real.Close(context.Background())
	_, ours, _, _ := simbed.Trio(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
	for _, call := range []string{
		"* from generate_series(now(), now(), '1 day')",
		"* from generate_series(now(), now(), 1)",
		"* from generate_series('2026-01-01'::date, '2026-01-02'::date, '1 day')",
		"* from generate_series(1.5, 3)", "* from generate_series('x'::text, 'y'::text)", "* from generate_series(1, 2, 3, 4)",
		"now() - now()", "now() - '2026-01-01'", "now() + now()", "'2026-01-01'::date - '2026-01-01'::date",
		"'2026-01-01'::date + now()", "'2026-01-01'::date - now()", "now() - '2026-01-01'::date", "now() + 1",
		"sum(now())", "avg('2026-01-01'::date)", "sum('a'::text)", "max(true)", "min('a'::bytea)", "max(1::oid)", "count(1, 2)",
		"round(1.5::float8, 2)", "round(1.55, 1)", "round('a'::text)", "round(true)", "abs('1'::text)", "abs('x')",
		"length(1)", "length('a'::bytea)", "length('a'::bytea, 'utf8')", "substr('a'::bytea, 1)", "substr(1, 1)",
		"substring('abc', 'b')", "substring('abc'::bytea, 1)", "substring('abc', 1, 2, 3)", "overlay('abc', 'x', 1)",
		"upper(1)", "lower('a'::bytea)", "concat(1, true, null)", "concat()", "concat_ws(',', 1)", "replace('a', 'b')", "replace(1, 2, 3)",
		"pg_sleep(now())", "pg_sleep_for('0')", "coalesce(1, 2)", "power(2, 3)", "power('a'::text, 1)", "sqrt(true)", "mod(5, 2)", "mod(5.5::float8, 2)",
		"div(7, 2)", "floor('2026-01-01'::date)", "md5('a')", "md5('a'::bytea)", "md5(1)", "encode('a', 'hex')", "encode('a'::text, 'hex')",
		"date_trunc('day', now())", "date_trunc('day', now(), 'UTC')", "extract(epoch from now())", "to_char(1, '9')", "to_char(now(), 'YYYY')",
		"1 << 2", "1 # 2", "'a' ~ 'b'", "true + false", "1 + true", "'a'::text + 1", "'a'::text * 2", "-'a'::text", "-true", "@ -1", "|/ 4",
		"true || false", "1 || 2", "'a' || 1", "'a'::bytea || 'b'::bytea", "'a'::bytea || 'b'::text", "gen_random_uuid() + 1",
		"interval('1 day'::text)", "int4range('[1,2)')", "isfinite(now())", "to_tsvector('a')",
		"width_bucket(1, 2, 3, 4)", "regexp_replace('a', 'b', 'c')", "regexp_replace(1, 2, 3)", "json_typeof(1)", "pg_typeof(1)",
		"1 && 2", "now() <-> now()", "1 -> 2", "'a'::text -> 'b'",
		"nosuch(1)", "1 nosuch 2", "pg_catalog.nosuch()", "array_agg(1)", "string_agg('a', ',')", "json_build_object('a', 1)", "random(1)",
	} {
		_, refusal := real.Exec(t.Context(), "select "+call)
		_, err := ours.Exec(t.Context(), "select "+call)
		want, got := simbed.CodeOf(refusal), simbed.CodeOf(err)
		assert.Equal(t, want, got, "%s: PostgreSQL says %v, the simulator %v", call, refusal, err)
	}
}

func TestChangesOfBuiltinFunctionsAreRefused(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}), 1)
	for _, sql := range []string{
		"alter function pg_sleep(float8) cost 5", "alter function pg_sleep rename to nap", "alter routine pg_sleep owner to postgres",
		"alter function pg_catalog.pg_sleep set schema public", "comment on function lower(text) is 'a'", "comment on aggregate sum(int) is 'a'",
	} {
		assert.Contains(t, simbed.Fails(t, conn, "0A000", sql).Message, "built-in function")
	}
}

func TestAbsentFunctionFailsWhenARowReachesIt(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}), 1)
	const update = "update docs set title = (xpath('/a', body))[1]::text"
	simbed.Exec(t, conn, "create table docs (body xml, title text);"+update)
	simbed.Exec(t, conn, "insert into docs values ('<a/>')")
	for _, sql := range []string{update, "select xpath('/a', '<a/>')", "select * from docs, unnest(xpath('/a', body))", "create index on docs (xpath_exists('/a', body))"} {
		assert.Regexp(t, `^function xpath(_exists)?\(text, ?xml\) is not supported by the simulated cluster; .*--postgres`, simbed.Fails(t, conn, "0A000", sql).Message)
	}
	simbed.Fails(t, conn, "0A000", "select * from pg_ls_dir('.')")
	simbed.Fails(t, conn, "42883", "create table later (id uuid default uuidv4())") // as PostgreSQL 15 does
}

func TestTheListNamesTheMissingSystemViews(t *testing.T) {
	page, err := os.ReadFile("missing-features.md")
	require.NoError(t, err)
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}), 1)
	missing := map[string][]string{}
	for _, r := range pgdata.Relations() {
		if _, err := conn.Exec(t.Context(), "select from "+r.Schema+"."+r.Name+" limit 1"); err != nil {
			require.Equal(t, "0A000", simbed.CodeOf(err), r.Name)
			missing[r.Schema] = append(missing[r.Schema], r.Name)
		}
	}
	for _, schema := range []string{"information_schema", "pg_catalog"} {
		row := regexp.MustCompile("(?m)^\\| views of `" + schema + "` \\|(.*)$").FindSubmatch(page)
		require.NotNil(t, row, schema)
		var named []string
		for _, name := range regexp.MustCompile("`(\\w+)`").FindAllSubmatch(row[1], -1) {
			named = append(named, string(name[1]))
		}
		assert.ElementsMatch(t, missing[schema], named, schema)
	}
}

func TestAnOwnFunctionBehindABuiltinOneIsNamed(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true}), 1)
	simbed.Exec(t, conn, "create function uuidv7() returns uuid return gen_random_uuid()")
	assert.Contains(t, simbed.Fails(t, conn, "0A000", "comment on function uuidv7() is 'own'").Message, "write public.uuidv7")
}
