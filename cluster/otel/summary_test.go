package otel

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSummary(t *testing.T) {
	for _, c := range []struct{ sql, name, summary string }{
		// Common table expressions.
		{"with d as (delete from jobs where id = $1 returning *) select * from d", "SELECT", "DELETE jobs SELECT d"},
		{"with d as (delete from a returning *) insert into b select * from d", "INSERT", "DELETE a INSERT b SELECT d"},
		{"WITH a AS (UPDATE ONLY s.t SET x = 1, y = 2 RETURNING x), b (x) AS (INSERT INTO u VALUES (1) RETURNING 1) DELETE FROM v USING a, b", "DELETE", "UPDATE s.t INSERT u DELETE v a b"},
		{"with a as materialized (select 1 from t), b as not materialized (update u set x = 1 returning x) table b", "TABLE", "SELECT t UPDATE u TABLE b"},
		{"with recursive r (n) as (values (1) union all select n + 1 from r) search depth first by n set o cycle n set c using p select * from r", "SELECT", "VALUES SELECT r SELECT r"},
		{"with a as (with b as (select 1 from t) update u set x = 1 from b returning x) select * from a", "SELECT", "SELECT t UPDATE u b SELECT a"},
		{"/* c */ with -- delete from x\n a as /* ) */ (select ')' from t) merge into u using a on true when matched then delete when not matched then insert values (1, 2)", "MERGE", "SELECT t MERGE u a"},
		{"((with a as (select 1 from t) (select * from a) union (select * from b)))", "SELECT", "SELECT t SELECT a SELECT b"},
		{`with update as (select 1), "select" as (select 2), delete (x) as (select 3) update t set x = 1`, "UPDATE", "SELECT SELECT SELECT UPDATE t"},
		{"with values (x) as (select 1) delete from t", "DELETE", "SELECT DELETE t"},
		{"with a as (delete from t returning *) select 1; with b as (select 1) values (1)", "", "DELETE t SELECT SELECT VALUES"},
		{"with a as (", "WITH", "WITH"},

		// EXPLAIN and COPY contain a statement.
		{"explain analyze verbose with d as (delete from t returning *) select * from d", "EXPLAIN", "EXPLAIN DELETE t SELECT d"},
		{"explain (analyze, format json) update t set x = 1", "EXPLAIN", "EXPLAIN UPDATE t"},
		{"explain (select * from t)", "EXPLAIN", "EXPLAIN SELECT t"},
		{"explain execute p (1)", "EXPLAIN", "EXPLAIN EXECUTE"},
		{"copy (delete from t returning *) to stdout with (format csv)", "COPY", "COPY DELETE t"},
		{"copy t (a, b) from stdin", "COPY", "COPY t"},

		// Several operations and targets.
		{"insert into a (x, y) select x, y from b on conflict (x) do update set x = 1, y = 2 returning x, y", "INSERT", "INSERT a SELECT b"},
		{`select * from a, "b ""c""" x left join s."d" using (id) join e on e.k = array[1, k], f order by x, y`, "SELECT", `SELECT a "b ""c""" s."d" e f`},
		{"select x from (select * from a join b on true) s, (c cross join d), lateral (values (1)) v", "SELECT", "SELECT SELECT a b c d"},
		{"select * from rows from (f(1)), g(a, b) for update of a, b", "SELECT", "SELECT f g"},
		{"update t set x = (select 1 from u), y = 2 where z in (select z from v)", "UPDATE", "UPDATE t SELECT u SELECT v"},
		{"select " + strings.Repeat("a, ", 2000) + "b from t", "SELECT", "SELECT t"},

		// Keywords that are no operations, and literals.
		{"select t.select, 1 as from, (update is null), substring(a from b), (values + 1) from t", "SELECT", "SELECT t"},
		{"select * from 'secret', $$secret$$, $1, 5", "SELECT", "SELECT"},
		{"grant select, update on t to r", "GRANT", "GRANT"},
		{"select 1)) from t", "SELECT", "SELECT t"},
	} {
		assert.Equal(t, c.name, operationsOf([]string{c.sql}), c.sql)
		assert.Equal(t, c.summary, summaryOf([]string{c.sql}), c.sql)
	}
}

// Each call is summarized, because the metric of durations needs that even if the span isn't sampled.
func BenchmarkSummary(b *testing.B) {
	for name, sql := range map[string]string{
		"short":     "select id, balance from accounts where id = $1",
		"1000 rows": "insert into t values " + strings.Repeat("(12345, 'some text'), ", 999) + "(1, '')",
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				summaryOf([]string{sql})
			}
		})
	}
}
