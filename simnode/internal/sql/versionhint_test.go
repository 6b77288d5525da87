package sql_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const laterSQLSchema = `create table t (id int primary key, j jsonb, g int generated always as (1) stored); create view v as select * from t;
	create role r1; create role r2`

// laterSQL has statements that PostgreSQL 15 refuses, with the simulator's SQLSTATE in that version.
var laterSQL = []struct {
	since     int
	simulated bool // from that version on
	code, sql string
}{
	{16, true, "42883", "select any_value(id) from t"},
	{16, true, "42883", "select pg_input_is_valid('1', 'int')"},
	{16, true, "42883", "select pg_catalog.date_add(now(), '1 day')"},
	{16, true, "42883", "select array_sample(array[1], 1)"},
	{16, true, "42883", "select array_shuffle(array[1])"},
	{16, true, "42703", "select system_user"},
	{16, true, "42883", "select jsonb_agg_strict(1)"},
	{16, true, "42883", "select json_array(1, 2)"},
	{16, true, "42883", "select json_object()"},
	{16, true, "42883", "select json_arrayagg(id order by id, j) from t"},
	{16, true, "42601", "select 'é', json_object(lower('a'): 1)"},
	{16, true, "42601", "select json_objectagg(id value j) from t"},
	{16, true, "42601", "select json_array(select 1)"},
	{16, true, "42601", "select '1' is json"},
	{16, true, "42601", "select 10_000_000_000"},
	{16, true, "42601", "select - 0x1F"},
	{16, true, "42601", "create sequence s cache 1 start 10_000_000_000"},
	{16, true, "42601", "select * from (select 1)"},
	{16, true, "42601", "create view w as select * from t, lateral (values (id))"},
	{16, true, "42601", "do $$ begin perform from (select 1); end $$"},
	{16, true, "42601", "grant r1 to r2 with inherit false"},
	{16, true, "42601", "grant r1 to r2 with admin true"},
	{16, true, "42601", "revoke set option for r1 from r2"},
	{16, true, "42601", "create table u (a text storage external)"},
	{16, true, "42601", "alter table t alter j set storage default"},
	{17, true, "42601", "alter table t alter j set statistics default"},
	{17, true, "42601", "alter table t set access method default"},
	{17, true, "42601", "merge into t using t u on true when not matched by target then do nothing"},
	{18, true, "42883", "select uuidv7()"},
	{18, true, "42P01", "update t set id = 1 returning old.id"},
	{18, true, "42703", "delete from t returning new"},
	{16, false, "42883", "select random_normal()"},
	{16, false, "42883", "select erf(1)"},
	{16, false, "42883", "select * from pg_input_error_info('x', 'int')"},
	{16, false, "42883", "select generate_series(now(), now(), '1 day', 'UTC')"},
	{16, false, "0A000", "select xmlserialize(content '<a/>' as text indent)"},
	{17, true, "0A000", "alter table t alter g set expression as (2)"},
	{17, false, "0A000", "create collation c (provider = builtin, locale = 'C')"},
	{17, false, "42883", "select random(1, 6)"},
	{17, false, "42883", "select to_bin(5)"},
	{17, false, "42883", "select json_value(j, '$.a') from t"},
	{17, false, "42883", "select json_scalar(1)"},
	{17, false, "42601", "select json_query(j, '$.a' with wrapper) from t"},
	{17, false, "42601", "select json_exists(j, '$x' passing 1 as x) from t"},
	{17, false, "42601", "select json_serialize('1' returning text)"},
	{17, false, "42601", "select * from json_table('[]', '$[*]' columns (a int path '$.a'))"},
	{17, false, "0A000", "select json('{}' with unique keys)"},
	{17, false, "42601", "select now() at local"},
	{17, true, "42601", "select jsonb_path_query('1', '$.string()')"},
	{17, true, "42883", "select uuid_extract_version(gen_random_uuid())"},
	{17, false, "42601", "merge into t using t u on true when matched then delete returning merge_action()"},
	{17, false, "42601", "merge into t using t u on true when not matched by source then delete"},
	{17, false, "0A000", "merge into v using t on true when matched then delete"},
	{17, false, "0A000", "with m as (merge into t using t u on true when matched then delete) select 1"},
	{18, false, "42883", "select array_sort(array[1])"},
	{18, false, "42883", "select casefold('A')"},
	{18, false, "42883", "select max(''::bytea)"},
	{18, false, "42883", "select jsonb_strip_nulls('{}', true)"},
	{18, true, "42883", "select regexp_like(string => 'a', pattern => 'a')"},
	{18, true, "42883", "select uuidv4()"},
	{18, true, "42846", "select 1::bytea"},
	{17, true, "42601", "copy t to stdout (log_verbosity verbose)"},
	{17, false, "42601", "explain (memory) table t"},
	{18, false, "22023", "alter table t set (autovacuum_vacuum_max_threshold = 1)"},
	{18, true, "42883", "select uuidv7('1 day')"},
	{18, false, "42601", "delete from t returning with (old as o) o.id"},
	{18, true, "42601", "create table u (a int, b int generated always as ((a + 1) * 2) virtual)"},
	{18, true, "42601", "create table u (a int, b int generated always as (a))"},
	{18, true, "42601", "alter table t add b int generated always as (id)"},
	{18, false, "42601", "create table u (a int check (a > 0) not enforced)"},
	{18, false, "42601", "alter table t add foreign key (id) references t enforced"},
	{18, true, "42601", "create table u (a int4range, b daterange, primary key (a, b without overlaps))"},
	{18, false, "42601", "create table u (a int4range, b daterange, foreign key (a, period b) references u, primary key (a, b without overlaps))"},
	{18, true, "42601", "alter table t add constraint c not null j not valid"},
	{18, false, "42601", "create table u (a int, not null a)"},
	{18, false, "42601", "create table u (a int not null no inherit)"},
	{18, false, "42601", "alter table t alter constraint t_id_not_null inherit"},
	{18, false, "42601", "analyze only t"},
	{18, false, "42601", "alter default privileges grant select on large objects to public"},
}

// errorOfTrial runs a statement and rolls it back. It returns nil if the statement succeeds.
func errorOfTrial(t *testing.T, conn *pgx.Conn, sql string) (e *pgconn.PgError) {
	simbed.Exec(t, conn, "begin")
	defer simbed.Exec(t, conn, "rollback")
	if _, err := conn.Exec(t.Context(), sql); err != nil {
		require.ErrorAs(t, err, &e, sql)
	}
	return e
}

func TestHintsNameTheVersion(t *testing.T) {
	for _, version := range []int{15, 16, 17, 18} {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: version}), 1)
		simbed.Exec(t, conn, laterSQLSchema)
		for _, c := range laterSQL {
			e, flag := errorOfTrial(t, conn, c.sql), "--postgres"
			switch {
			case c.simulated && version >= c.since:
				assert.Nil(t, e, c.sql)
				continue
			case c.simulated:
				flag = fmt.Sprint("--server-version ", c.since)
			}
			if !assert.NotNil(t, e, "%s with version %d", c.sql, version) {
				continue
			}
			if version >= c.since {
				c.code = "0A000"
			}
			assert.Equal(t, c.code, e.Code, "%s with version %d", c.sql, version)
			if c.simulated {
				assert.Contains(t, e.Hint, fmt.Sprint("needs PostgreSQL ", c.since), c.sql)
			} else {
				assert.Contains(t, e.Hint, fmt.Sprintf("came with PostgreSQL %d and isn't simulated", c.since), c.sql)
			}
			text := e.Message + e.Hint
			assert.Regexp(t, fmt.Sprint("PostgreSQL ", c.since, ".*", flag), e.Message, c.sql)
			assert.NotContains(t, strings.Replace(text, flag, "", 1), "--postgres", c.sql)
		}
		assert.Equal(t, "1", simbed.Value(t, conn, "select json('1')::text"))
		for _, mistake := range []string{
			"select nosuch(1)", "select random('a'::text)", "select public.any_value(1)", "select json_object(1)",
			"select json_value(1 2)", "select old.id from t", "select 1 a virtual", "select (", ")",
			"create table u (a int, not null)", "create table u (a int generated always as (1) stord)",
		} {
			assert.NotContains(t, errorOfTrial(t, conn, mistake).Hint, "PostgreSQL", mistake)
		}
	}
}

// The error names the feature in every version, and is 0A000 in those that have it.
func TestMissingSQLIsNamed(t *testing.T) {
	for _, version := range []int{15, 16, 17, 18} {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: version}), 1)
		simbed.Exec(t, conn, laterSQLSchema)
		for _, c := range []struct {
			since        int
			feature, sql string
		}{
			{17, "JSON_TABLE", "select * from t, json_table(j, '$[*]' columns (a int path '$.a')) x"},
			{17, "JSON_TABLE", "create view w as select * from JSON_TABLE('[]', '$' columns (n for ordinality))"},
			{17, "JSON_VALUE", "create index on t (json_value(j, '$.a' returning int))"},
			{17, "MERGE … RETURNING", "merge into t using t u on true when matched then delete returning t.id"},
			{17, "MERGE … RETURNING", "with m as (merge into t using t u on true when matched then delete returning t.*) table m"},
			{17, "BY SOURCE", "merge into t using t u on true when not matched by source then delete"},
			{17, "AT LOCAL", "select now() at local"},
			{18, "NOT ENFORCED", "alter table t add constraint c check (id > 0) not valid not enforced"},
			{18, "NOT ENFORCED", "create table u (a int references t not enforced)"},
			{18, "NOT ENFORCED", "create table u (a int, foreign key (a) references t (id) on delete cascade not enforced)"},
			{18, "NOT ENFORCED", "alter table t alter constraint c not enforced"},
			{18, "NOT NULL as a table constraint", `create table u (j int, constraint "C" not null "j" no inherit)`},
		} {
			for _, sql := range []string{c.sql, "do $$ begin " + c.sql + "; end $$"} {
				e := errorOfTrial(t, conn, sql)
				require.NotNil(t, e, sql)
				assert.Regexp(t, c.feature+".*--postgres", e.Message, "%s with version %d", sql, version)
				assert.True(t, version < c.since || e.Code == "0A000", "%s with version %d: %v", sql, version, e)
			}
		}
	}
}

// Each statement works on the real server that its hint names, and on none before.
func TestVersion16To18HintsAreTrue(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, version := range []int{16, 17, 18} {
		t.Run(strconv.Itoa(version), func(t *testing.T) {
			server := pgtest.StartFrom(t, fmt.Sprintf("ANYWRITER_PG%d_BIN", version), pgtest.Options{})
			conn, err := pgx.Connect(t.Context(), server.DSN())
			require.NoError(t, err)
			defer func() { require.NoError(t, conn.Close(t.Context())) }()
			simbed.Exec(t, conn, laterSQLSchema)
			for _, c := range laterSQL {
				e := errorOfTrial(t, conn, c.sql)
				assert.Equal(t, c.since <= version, e == nil, "%s: %v", c.sql, e)
			}
		})
	}
}

func TestDSQLHasNothingAfterVersion16(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, DSQL: true}), 1)
	for sql := range strings.SplitSeq(laterSQLSchema, ";") {
		simbed.Exec(t, conn, sql)
	}
	for _, c := range laterSQL {
		if isRefusedByDSQL := regexp.MustCompile(`^do |storage`).MatchString(c.sql); !isRefusedByDSQL {
			assert.Equal(t, c.simulated && c.since == 16, errorOfTrial(t, conn, c.sql) == nil, c.sql)
		}
	}
	for _, sql := range []string{
		"select uuidv7()", "select uuidv4()", "create table u (id uuid default uuidv7())",
		"create function f() returns uuid language sql as 'select pg_catalog.uuidv7()'",
	} {
		e := errorOfTrial(t, conn, sql)
		require.NotNil(t, e, sql)
		assert.Equal(t, "42883", e.Code, sql)
		assert.Contains(t, e.Hint, "needs PostgreSQL 18", sql)
		assert.Regexp(t, "needs PostgreSQL 18$", e.Message, "the DSQL mode has no other version to recommend")
	}
	simbed.Fails(t, conn, "42P01", "update t set id = 1 returning old.id")
	simbed.Fails(t, conn, "42P01", "insert into t values (1) returning new.*")
	simbed.Fails(t, conn, "42703", "delete from t returning old")
	simbed.Fails(t, conn, "42601", "alter table t alter j set statistics default")
	simbed.Fails(t, conn, "0A000", "alter table t set access method default")
	simbed.Fails(t, conn, "0A000", "merge into t using t u on true when not matched by target then do nothing")
	simbed.Exec(t, conn, "alter table t alter j set statistics 0")
	simbed.Fails(t, conn, "42601", "alter statistics s set statistics default")
	simbed.Exec(t, conn, "create function uuidv7() returns uuid language sql as 'select gen_random_uuid()'")
	simbed.Exec(t, conn, "select uuidv7()")
}

func TestParameterWithUnderscores(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: 16}), 1)
	var n int
	require.NoError(t, conn.QueryRow(t.Context(), "select $1::int", "1_000").Scan(&n))
	require.Equal(t, 1000, n)
}
