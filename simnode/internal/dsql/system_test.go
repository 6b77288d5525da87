package dsql_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// onTwoNodes runs a test in virtual time, with connections of admin to nodes 1 and 2.
func onTwoNodes(t *testing.T, run func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{DSQL: true, InMemory: true})
		run(t, sim, simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2))
	})
}

// rows returns a result as text, with spaces between values and commas between rows.
func rows(t *testing.T, conn *pgx.Conn, sql string) string {
	t.Helper()
	results, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
	require.NoError(t, err, sql)
	var lines []string
	for _, row := range results[0].Rows {
		var values []string
		for _, v := range row {
			values = append(values, string(v))
		}
		lines = append(lines, strings.Join(values, " "))
	}
	return strings.Join(lines, ",")
}

func TestIdentity(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, _ *simnode.Sim, a, _ *pgx.Conn) {
		for sql, want := range map[string]string{
			"select version(), sys.dsql_major_version()":              "PostgreSQL 16 1",
			"show server_version_num":                                 "160015",
			"show default_transaction_isolation":                      "repeatable read",
			"show transaction_isolation":                              "repeatable read",
			"show timezone":                                           "UTC",
			"show dsql.enable_batched_nestloop":                       "on",
			"select count(*) from pg_namespace where nspname = 'sys'": "1",
		} {
			require.Equal(t, want, rows(t, a, sql), sql)
		}
		require.Equal(t, "16.15", a.PgConn().ParameterStatus("server_version"))
		require.Empty(t, a.PgConn().ParameterStatus("simnode.cluster_id"))
		simbed.Fails(t, a, "42704", "show lc_collate")

		plain := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true}), 1)
		require.Equal(t, "180006 read committed 0", rows(t, plain, `select current_setting('server_version_num'),
			current_setting('transaction_isolation'), count(*) from pg_namespace where nspname = 'sys'`))
	})
}

func TestCollationIsC(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, "create domain label as text",
			"create table w (s text primary key, v varchar(9), c char(3), d label, j jsonb)",
			"create index async by_v on w (v)", "create index async by_j on w ((j ->> 'k'))", "create index async by_lower on w (lower(s))",
			"create view seen as select s, j ->> 'k' as k from w", "create table child (s text references w)",
			"insert into w select x, x, x, x, jsonb_build_object('k', x) from unnest(array['a', 'B', '_', 'É', 'b']) x",
			"insert into child values ('B'), ('a')")
		const ordered = "B,_,a,b,É"
		for sql, want := range map[string]string{
			"select s from w order by s":                                                                 ordered,
			"select s from w order by v limit 5":                                                         ordered,
			"select s from w order by c":                                                                 ordered,
			"select s from w order by d":                                                                 ordered,
			"select s from w order by j ->> 'k'":                                                         ordered,
			"select s from w order by j ->> 'k' limit 5":                                                 ordered,
			"select k from seen group by k order by k":                                                   ordered,
			"select string_agg(s, ',' order by s) from w":                                                ordered,
			"select x from unnest(array['a', 'B']) x order by x":                                         "B,a",
			"values ('a'), ('B') order by 1":                                                             "B,a",
			"select 'a' union select 'B' order by 1":                                                     "B,a",
			"select 'a' < 'B', 'a' between 'A' and 'Z', upper('é')":                                      "f f é",
			"select ('a', 1) < ('B', 1)":                                                                 "f",
			"select min(s), max(v), min(j ->> 'k'), min(d) from w":                                       "B É B B",
			"select min(array[s]) from w where s = 'a'":                                                  "{a}",
			"select s from w where s < 'a' order by 1":                                                   "B,_",
			"select s from w where not v >= 'a' order by 1":                                              "B,_",
			"select s from w where not j ->> 'k' >= 'a' order by 1":                                      "B,_",
			"select s from w where (s, v) > ('_', '_') order by 1":                                       "a,b,É",
			"select s from w where lower(s) = 'É' or s like 'b%' order by 1":                             "b,É",
			"select s from w join child using (s) order by s":                                            "B,a",
			"select count(collation_name) from information_schema.columns where table_schema = 'public'": "0",
			"select count(*) from pg_indexes where schemaname = 'public' and indexdef ilike '%collate%'": "0",
		} {
			assert.Equal(t, want, rows(t, b, sql), sql)
		}
		for index, condition := range map[string]string{"w_pkey": "s = 'a'", "by_v": "v between 'a' and 'b'", "by_j": "j ->> 'k' = 'a'", "by_lower": "lower(s) = 'a'"} {
			assert.Contains(t, rows(t, b, "explain select * from w where "+condition), index)
		}
		simbed.EqualCaches(t, sim)
	})
}

func TestDumpLeavesOutTheSystem(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		d, err := sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		require.Empty(t, d.Schema)
		execAll(t, a, "create table t (n int)", "create index async on t (n)")
		d, err = sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		require.Len(t, d.Tables, 1)
		require.Len(t, d.Schema, 3)
	})
}
